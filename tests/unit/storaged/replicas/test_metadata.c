/* Replicated metadata of a whole cluster, in one process over loopback. */
#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/replicas/metadata_bootstrap.h"
#include "tests/lib/metadata_mounts.h"
#include "tests/run_suite.h"

static struct metadata_world world;

static void teardown(void)
{
    metadata_world_close(&world);
}

/* --------------------------------------------------------------------- tests
 */

START_TEST(a_lone_replica_serves)
{
    struct mount mount;

    start_world(&world, 1, 1);
    mount = mount_open(&world);
    ck_assert_int_eq(mount_create(&mount, "a"), 0);
    ck_assert_int_eq(mount_create(&mount, "a"), -EEXIST);
    metadata_world_stop(&world, 1);
    metadata_world_start(&world, 1);
    ck_assert_int_eq(mount_create(&mount, "a"), -EEXIST);
    ck_assert_int_eq(mount_create(&mount, "b"), 0);
}
END_TEST

START_TEST(replicas_are_equal)
{
    struct mount mount;
    char name[32];

    start_world(&world, 3, 1);
    mount = mount_open(&world);
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(name, sizeof name, "f%u", i);
        ck_assert_int_eq(mount_create(&mount, name), 0);
    }
    check_replicas_are_equal(&world, 0);
}
END_TEST

START_TEST(another_leader_goes_on_when_one_stops)
{
    struct mount mount;
    char name[32];

    start_world(&world, 3, 1);
    mount = mount_open(&world);
    for (unsigned i = 0; i < 5; i++) {
        uint32_t leader = metadata_world_leader(&world, 0);

        (void)snprintf(name, sizeof name, "before%u", i);
        ck_assert_int_eq(mount_create(&mount, name), 0);
        metadata_world_stop(&world, leader);
        ck_assert_int_eq(mount_create(&mount, name), -EEXIST);
        (void)snprintf(name, sizeof name, "after%u", i);
        ck_assert_int_eq(mount_create(&mount, name), 0);
        metadata_world_start(&world, leader);
    }
    check_replicas_are_equal(&world, 0);
}
END_TEST

START_TEST(an_op_sent_again_to_the_next_leader_is_applied_once)
{
    struct op_box box;
    struct mount mount;
    uint64_t first = 0;
    uint64_t again = 0;

    start_world(&world, 3, 1);
    mount = mount_open(&world);
    op_reserve(&box, mount.session, ++mount.sequence, 10);
    ck_assert_int_eq(metadata_world_submit(&world, 0, &box.op, &first), 0);
    metadata_world_stop(&world, metadata_world_leader(&world, 0));
    ck_assert_int_eq(metadata_world_submit(&world, 0, &box.op, &again), 0);
    ck_assert_uint_eq(first, again);
}
END_TEST

START_TEST(without_a_majority_nobody_answers)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    ProtobufCMessage *message;
    uint32_t leader;
    int rc;

    start_world(&world, 3, 1);
    (void)mount_open(&world);
    leader = metadata_world_leader(&world, 0);
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != leader) {
            metadata_world_stop(&world, i);
        }
    }
    request.cluster = WORLD_CLUSTER;
    request.ino = META_ROOT_INO;
    rc = metadata_world_call(&world, leader, &rpc_meta_get_attr, &request.base,
                             &message);
    if (rc == 0) {
        ck_assert_int_eq(((const Gabion__AttrReply *)message)->error, EREMCHG);
        protobuf_c_message_free_unpacked(message, NULL);
    }
}
END_TEST

START_TEST(shards_have_their_leaders_where_the_map_prefers_them)
{
    int64_t end_ms;
    unsigned n_right = 0;

    start_world(&world, 3, 6);
    end_ms = clock_mono_ms() + 30000;
    while (n_right < 6) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        n_right = 0;
        for (uint32_t i = 0; i < 6; i++) {
            n_right += metadata_world_leader(&world, i) ==
                       world.map->shards[i].replicas[0];
        }
    }
}
END_TEST

static void create_many(struct mount *mount, const char *prefix, unsigned n)
{
    char name[32];

    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(name, sizeof name, "%s%u", prefix, i);
        ck_assert_int_eq(mount_create(mount, name), 0);
    }
}

static void check_that_all_exist(struct mount *mount,
                                 const char *prefix,
                                 unsigned n)
{
    char name[32];

    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(name, sizeof name, "%s%u", prefix, i);
        ck_assert_int_eq(mount_create(mount, name), -EEXIST);
    }
}

START_TEST(five_replicas_go_on_without_two)
{
    struct mount mount;
    uint32_t leader;

    start_world(&world, 5, 1);
    mount = mount_open(&world);
    for (uint32_t round = 0; round < 2; round++) {
        const char *prefix = round == 0 ? "a" : "b";
        uint32_t other;

        leader = metadata_world_leader(&world, 0);
        other = leader % 5 + 1;
        create_many(&mount, prefix, 10);
        metadata_world_stop(&world, leader);
        metadata_world_stop(&world, other);
        check_that_all_exist(&mount, prefix, 10);
        create_many(&mount, round == 0 ? "c" : "d", 10);
        metadata_world_start(&world, leader);
        metadata_world_start(&world, other);
    }
    check_replicas_are_equal(&world, 0);
}
END_TEST

START_TEST(all_stop_at_once_and_nothing_is_lost)
{
    struct mount mount;

    start_world(&world, 3, 1);
    mount = mount_open(&world);
    create_many(&mount, "a", 50);
    for (uint32_t i = 1; i <= 3; i++) {
        metadata_world_stop(&world, i);
    }
    for (uint32_t i = 1; i <= 3; i++) {
        metadata_world_start(&world, i);
    }
    check_that_all_exist(&mount, "a", 50);
    create_many(&mount, "b", 10);
    check_replicas_are_equal(&world, 0);
}
END_TEST

/* Wait until the node has applied an entry from after its start. The leader
 * then no longer keeps the log for it. */
static void wait_until_caught_up(struct mount *mount,
                                 uint32_t node,
                                 const char *name)
{
    for (unsigned i = 0; i < 2; i++) {
        uint64_t index = applied(&world, metadata_world_leader(&world, 0), 0);

        while (applied(&world, node, 0) < index) {
            pause_ms(10);
        }
        ck_assert_int_eq(mount_create(mount, name), i == 0 ? 0 : -EEXIST);
    }
}

/* The copy does not have what only the replaced database had. */
START_TEST(a_replica_left_far_behind_takes_a_copy)
{
    struct mount mount;
    uint32_t behind;

    metadata_world_init(&world, NULL, 3, 1);
    world.snapshot_entries = 30;
    world.trailing = 5;
    for (uint32_t i = 1; i <= 3; i++) {
        metadata_world_start(&world, i);
    }
    mount = mount_open(&world);
    for (unsigned round = 0; round < 3; round++) {
        const char *prefixes[] = { "a", "b", "c" };

        behind = metadata_world_leader(&world, 0) % 3 + 1;
        metadata_world_stop(&world, behind);
        (void)query(&world, behind, 0, "CREATE TABLE IF NOT EXISTS marker(x)");
        create_many(&mount, prefixes[round], 100);
        metadata_world_start(&world, behind);
        check_that_all_exist(&mount, prefixes[round], 100);
        wait_until_caught_up(&mount, behind, prefixes[round]);
    }
    check_replicas_are_equal(&world, 0);
    ck_assert_int_eq(query(&world, behind, 0,
                           "SELECT count(*) FROM sqlite_schema "
                           "WHERE name = 'marker'"),
                     0);
}
END_TEST

/* A node that has no replica of the shard founds none, and what has been
 * founded is not founded again. */
START_TEST(replicas_are_founded_once)
{
    struct metadata_bootstrap_info bootstrap = { .created_ns = 1 };
    struct raft_log *log;
    struct errmsg msg = { "" };
    uint32_t *groups;
    size_t n;
    char path[128];

    metadata_world_init(&world, NULL, 3, 2);
    bootstrap.map = world.map;
    for (unsigned times = 0; times < 2; times++) {
        ck_assert_int_eq(
            metadata_bootstrap(world.dir, times == 0 ? 9 : 1, &bootstrap, &msg),
            0);
        (void)snprintf(path, sizeof path, "%s/raft.db", world.dir);
        ck_assert_int_eq(raft_log_open(path, WORLD_CLUSTER, &log, &msg), 0);
        ck_assert_int_eq(raft_log_groups(log, &groups, &n), 0);
        ck_assert_uint_eq(n, 0);
        free(groups);
        raft_log_close(log);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("metadata");
    TCase *tcase = tcase_create("metadata");

    tcase_add_checked_fixture(tcase, NULL, teardown);
    tcase_set_timeout(tcase, 90);
    tcase_add_test(tcase, a_lone_replica_serves);
    tcase_add_test(tcase, replicas_are_equal);
    tcase_add_test(tcase, another_leader_goes_on_when_one_stops);
    tcase_add_test(tcase, an_op_sent_again_to_the_next_leader_is_applied_once);
    tcase_add_test(tcase, without_a_majority_nobody_answers);
    tcase_add_test(tcase, shards_have_their_leaders_where_the_map_prefers_them);
    tcase_add_test(tcase, five_replicas_go_on_without_two);
    tcase_add_test(tcase, all_stop_at_once_and_nothing_is_lost);
    tcase_add_test(tcase, a_replica_left_far_behind_takes_a_copy);
    tcase_add_test(tcase, replicas_are_founded_once);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
