/* A damaged Raft log: noticed while the node runs, handled when it starts. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/raft/raft_log.h"
#include "storaged/scrub/db_files.h"
#include "storaged/scrub/db_scrubber.h"
#include "storaged/sql/page_format.h"
#include "tests/lib/file_damage.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

#define CLUSTER 7u
#define WAIT_MS 30000

static struct superblock *superblock;
static struct db_scrubber *scrubber;
static struct cluster_map *map;
static struct raft_log *raft_log;
static struct errmsg msg;
static char path[128];

static void add_replica(uint32_t group)
{
    const struct raft_saved saved = { .replica = 1 + group };

    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    ck_assert_int_eq(raft_log_add(raft_log, group, &saved), 0);
    ck_assert_int_eq(raft_log_commit(raft_log), 0);
}

static void close_log(void)
{
    raft_log_close(raft_log);
    raft_log = NULL;
}

/* An open log that has been changed since an older copy was kept. */
static void setup(void)
{
    make_hosts(3);
    map = make_map(CLUSTER, 3, "copies:3");
    ck_assert_uint_eq(map->shards[0].n_replicas, 3);
    ck_assert_int_eq(
        superblock_open(data_dir(0), CLUSTER, 1, &superblock, &msg), 0);
    ck_assert_int_eq(
        superblock_require_level(superblock, FEATURE_LEVEL_INTEGRITY), 0);
    file_damage_run("mkdir %s/meta", data_dir(0));
    (void)snprintf(path, sizeof path, "%s/" DB_FILES_LOG, data_dir(0));
    ck_assert_int_eq(db_scrubber_new(data_dir(0), &scrubber), 0);
    ck_assert_int_eq(raft_log_create(path, CLUSTER, &msg), 0);
    file_damage_keep(path);
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, &msg), 0);
    add_replica(0);
    close_log();
    file_damage_run("cp %s %s/meta/shard-0.db", path, data_dir(0));
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, &msg), 0);
    add_replica(1);
}

static void teardown(void)
{
    db_scrubber_stop(scrubber);
    db_scrubber_free(scrubber);
    close_log();
    superblock_close(superblock);
    cluster_map_unref(map);
    remove_hosts();
}

static int check(void)
{
    ck_assert_int_eq(db_files_convert(data_dir(0), superblock, &msg), 0);
    return db_files_check_log(data_dir(0), superblock, map, 1, &msg);
}

/* In a page that the write-ahead log does not have. */
static void damage(int kind)
{
    file_damage(path, kind, page_offset(4));
}

START_TEST(an_intact_log_stays)
{
    close_log();
    ck_assert_int_eq(check(), 0);
    ck_assert_int_eq(raft_log_open(path, CLUSTER, &raft_log, &msg), 0);
}
END_TEST

START_TEST(a_damaged_log_moves_aside_with_the_shards)
{
    close_log();
    damage(_i);
    ck_assert_int_eq(check(), 0);
    ck_assert_int_eq(access(path, F_OK), -1);
    file_damage_run("cd %s/meta && test ! -e shard-0.db -a ! -e raft.db-seal"
                    " -a -e damaged-*/shard-0.db",
                    data_dir(0));
}
END_TEST

START_TEST(a_damaged_log_stays_if_no_others_can_replace_it)
{
    close_log();
    damage(DAMAGE_FLIP);
    map->shards[0].n_replicas = 1;
    map->shards[0].replicas[0] = 1;
    ck_assert_int_eq(check(), -EBADMSG);
    ck_assert_ptr_nonnull(strstr(msg.text, path));
    ck_assert_int_eq(access(path, F_OK), 0);
}
END_TEST

static struct cluster_map *get_map(void *context)
{
    (void)context;
    return cluster_map_ref(map);
}

static void scrub_now(void)
{
    int64_t end_ms = clock_mono_ms() + WAIT_MS;

    db_scrubber_request_pass(scrubber);
    while (db_scrubber_has_request(scrubber)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
}

START_TEST(damage_to_the_open_log_calls_for_a_restart)
{
    static const struct cluster_view view = { .map = get_map };
    int64_t end_ms = clock_mono_ms() + WAIT_MS;

    ck_assert_int_eq(db_scrubber_start(scrubber, &view), 0);
    scrub_now();
    ck_assert(!db_scrubber_needs_restart(scrubber));
    damage(_i);
    if (_i < DAMAGE_TRUNCATE) { /* the probe finds the others */
        scrub_now();
        ck_assert(db_scrubber_needs_restart(scrubber));
    }
    while (!db_scrubber_needs_restart(scrubber)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
    db_scrubber_stop(scrubber);
    close_log();
    ck_assert_int_eq(check(), 0);
    ck_assert_int_eq(access(path, F_OK), -1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("db_files");
    TCase *tcase = tcase_create("db_files");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, an_intact_log_stays);
    tcase_add_loop_test(tcase, a_damaged_log_moves_aside_with_the_shards, 0,
                        N_DAMAGES);
    tcase_add_test(tcase, a_damaged_log_stays_if_no_others_can_replace_it);
    tcase_add_loop_test(tcase, damage_to_the_open_log_calls_for_a_restart, 0,
                        N_DAMAGES);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
