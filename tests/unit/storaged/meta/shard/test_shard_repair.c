/* A replica with a damaged database is replaced without a command. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/meta/shard/shard_internal.h"
#include "storaged/replicas/metadata_internal.h"
#include "storaged/sql/page_format.h"
#include "storaged/sql/page_scrub.h"
#include "tests/lib/file_damage.h"
#include "tests/lib/metadata_mounts.h"
#include "tests/run_suite.h"

constexpr unsigned FILES = 30;
constexpr int WAIT_MS = 60000;

static struct metadata_world world;
static struct mount mount;
static unsigned n_files;

static void teardown(void)
{
    metadata_world_close(&world);
}

static const char *path_of(uint32_t node)
{
    static char path[128];

    (void)snprintf(path, sizeof path, "%s/node%u/shard-0.db", world.dir, node);
    return path;
}

static struct shard *shard_of(uint32_t node)
{
    return meta_service_shard(world.nodes[node].metadata->replicas[0].service);
}

static void create_files(void)
{
    for (unsigned i = 0; i < FILES; i++) {
        char name[16];

        (void)snprintf(name, sizeof name, "f%u", n_files++);
        ck_assert_int_eq(mount_create(&mount, name), 0);
    }
}

static void wait_for_service(uint32_t node)
{
    int64_t end_ms = clock_mono_ms() + WAIT_MS;

    while (applied(&world, node, 0) == 0) {
        ck_assert_msg(clock_mono_ms() < end_ms, "node %u never serves", node);
        pause_ms(20);
    }
}

/* With `trims`, the log of each node gets a snapshot. */
static void start(unsigned n_nodes, bool trims)
{
    struct shard_stats stats;

    metadata_world_init(&world, nullptr, n_nodes, 1);
    world.snapshot_entries = trims ? 5 : 0;
    world.trailing = trims ? 2 : 0;
    for (uint32_t i = 1; i <= n_nodes; i++) {
        metadata_world_start(&world, i);
    }
    n_files = 0;
    mount = mount_open(&world);
    for (uint32_t i = 1; i <= n_nodes; i++) {
        do {
            create_files();
            shard_get_stats(shard_of(i), &stats);
        } while (trims && stats.snapshots == 0);
    }
}

static void check_all_files(uint32_t node)
{
    check_replicas_are_equal(&world, 0);
    ck_assert_int_eq(query(&world, node, 0, "SELECT count(*) FROM dentry"),
                     n_files);
    ck_assert_int_eq(page_scrub_closed(path_of(node)), 0);
}

START_TEST(a_replica_damaged_while_stopped_is_fetched_again)
{
    start(3, true);
    metadata_world_stop(&world, 1);
    if (_i == DAMAGE_OLDER) { /* with its seal: only the log can show it */
        file_damage_keep(path_of(1));
        metadata_world_start(&world, 1);
        create_files();
        for (struct shard_stats stats = { 0 };
             stats.snapshots + stats.installs == 0;) {
            create_files();
            shard_get_stats(shard_of(1), &stats);
        }
        metadata_world_stop(&world, 1);
        file_damage_run("rm %s-seal", path_of(1));
    }
    file_damage(path_of(1), _i, page_offset(4));
    metadata_world_start(&world, 1);
    wait_for_service(1);
    create_files();
    check_all_files(1);
}
END_TEST

START_TEST(a_damaged_leader_stops_serving_at_once_and_returns)
{
    uint32_t leader;

    start(3, true);
    leader = metadata_world_leader(&world, 0);
    shard_report_damage(shard_of(leader), "it differs from the others");
    ck_assert_ptr_null(shard_hold(shard_of(leader)));
    create_files();
    if (_i == 1) {
        metadata_world_stop(&world, leader);
        metadata_world_start(&world, leader);
    }
    wait_for_service(leader);
    ck_assert(!shard_is_damaged(shard_of(leader)));
    check_all_files(leader);
}
END_TEST

/* Its pages are intact, but a row is in the way of the next name. */
START_TEST(a_follower_that_cannot_apply_an_entry_is_fetched_again)
{
    uint32_t follower;

    start(3, true);
    follower = metadata_world_leader(&world, 0) % 3 + 1;
    while (query(&world, follower, 0, "SELECT count(*) FROM dentry") <
           n_files) {
        pause_ms(20);
    }
    while (query(&world, follower, 0, "SELECT count(*) FROM dentry") ==
           n_files) {
        (void)query(&world, follower, 0,
                    "INSERT INTO dentry(parent, name, cookie)"
                    " SELECT parent, x'78', max(cookie) + 1 FROM dentry");
    }
    ck_assert_int_eq(mount_create(&mount, "next"), 0);
    n_files++;
    for (uint64_t last = applied(&world, metadata_world_leader(&world, 0), 0);
         applied(&world, follower, 0) < last;) {
        pause_ms(20);
    }
    check_all_files(follower);
}
END_TEST

START_TEST(a_damaged_majority_is_fetched_from_the_intact_replica)
{
    uint32_t leader;

    start(3, true);
    leader = metadata_world_leader(&world, 0);
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != leader) {
            shard_report_damage(shard_of(i), "it differs from the leader");
        }
    }
    for (uint32_t i = 1; i <= 3; i++) {
        wait_for_service(i);
    }
    check_all_files(leader % 3 + 1);
}
END_TEST

START_TEST(the_only_replica_is_rebuilt_from_a_complete_log)
{
    start(1, false);
    metadata_world_stop(&world, 1);
    file_damage(path_of(1), DAMAGE_FLIP, page_offset(4));
    file_damage_keep(path_of(1));
    metadata_world_start(&world, 1);
    wait_for_service(1);
    create_files();
    check_all_files(1);
    file_damage_run("cd %s/node1 && cmp shard-0.db.older shard-0.db.damaged",
                    world.dir);
}
END_TEST

START_TEST(the_last_copy_is_kept_and_not_served)
{
    start(1, true);
    metadata_world_stop(&world, 1);
    file_damage(path_of(1), DAMAGE_FLIP, page_offset(4));
    file_damage_keep(path_of(1));
    metadata_world_start(&world, 1);
    for (int i = 0; i < 25; i++) { /* through several attempts at a repair */
        ck_assert_uint_eq(applied(&world, 1, 0), 0);
        pause_ms(100);
    }
    metadata_world_stop(&world, 1);
    file_damage_run("cd %s/node1 && cmp shard-0.db.older shard-0.db",
                    world.dir);
}
END_TEST

/* As when the disk is full: the database can still be read. */
START_TEST(a_failed_replica_does_not_report_that_it_is_current)
{
    int64_t end_ms = clock_mono_ms() + WAIT_MS;
    Gabion__ShardStatsReply *reply = nullptr;
    struct raft_view view;

    start(1, false);
    while (reply == nullptr) { /* until a query falls before the restart */
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        shard_fail(shard_of(1), "the disk is full");
        pause_ms(20);
        if (shard_view(shard_of(1), &view) == 0 ||
            meta_service_get_stats(world.nodes[1].metadata->replicas[0].service,
                                   &reply) != 0) {
            reply = nullptr;
        } else if (reply->term != 0) {
            gabion__shard_stats_reply__free_unpacked(reply, nullptr);
            reply = nullptr;
        }
    }
    ck_assert(reply->catching_up);
    gabion__shard_stats_reply__free_unpacked(reply, nullptr);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_repair");
    TCase *tcase = tcase_create("shard_repair");

    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_set_timeout(tcase, 110);
    tcase_add_loop_test(tcase, a_replica_damaged_while_stopped_is_fetched_again,
                        0, N_DAMAGES);
    tcase_add_loop_test(
        tcase, a_damaged_leader_stops_serving_at_once_and_returns, 0, 2);
    tcase_add_test(tcase,
                   a_damaged_majority_is_fetched_from_the_intact_replica);
    tcase_add_test(tcase,
                   a_follower_that_cannot_apply_an_entry_is_fetched_again);
    tcase_add_test(tcase, the_only_replica_is_rebuilt_from_a_complete_log);
    tcase_add_test(tcase, the_last_copy_is_kept_and_not_served);
    tcase_add_test(tcase, a_failed_replica_does_not_report_that_it_is_current);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
