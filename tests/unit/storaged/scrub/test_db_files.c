/* A damaged Raft log: noticed while the node runs, handled when it starts. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "storaged/block/block_index.h"
#include "storaged/block/index_place.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/scrub/db_files.h"
#include "storaged/scrub/db_scrubber.h"
#include "storaged/sql/page_format.h"
#include "tests/lib/file_damage.h"
#include "tests/lib/host_dirs.h"
#include "tests/lib/synthetic_store.h"
#include "tests/run_suite.h"

constexpr unsigned CLUSTER = 7;
constexpr int WAIT_MS = 120000;

static struct superblock *superblock;
static struct db_scrubber *scrubber;
static struct block_store *store;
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
    raft_log = nullptr;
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
    block_store_close(store);
    store = nullptr;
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

START_TEST(an_interrupted_creation_leaves_no_index_that_looks_damaged)
{
    struct block_index *index;
    struct rlimit limit;
    int rc;

    (void)snprintf(path, sizeof path, "%s/index.db", data_dir(0));
    (void)signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    (void)setrlimit(RLIMIT_FSIZE, &(struct rlimit){ 100, limit.rlim_max });
    rc = block_index_open(path, &index, &msg);
    (void)setrlimit(RLIMIT_FSIZE, &limit);
    ck_assert_int_lt(rc, 0);
    ck_assert_int_eq(access(path, F_OK), -1);
}
END_TEST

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

START_TEST(a_log_that_has_lost_a_recorded_turn_moves_aside)
{
    struct log_entry entry = {
        .index = 1, .term = 1, .kind = ENTRY_NOOP, .data = buf_new(8)
    };
    const struct raft_write write = { .entries = &entry, .n_entries = 1 };

    ck_assert_ptr_nonnull(entry.data);
    memset(entry.data->data, 0, entry.data->size);
    raft_log_allow_redo(raft_log);
    add_replica(2);
    ck_assert_int_eq(raft_log_begin(raft_log), 0);
    ck_assert_int_eq(raft_log_write(raft_log, 2, &write), 0);
    ck_assert_int_eq(raft_log_commit(raft_log), 0);
    buf_unref(entry.data);
    ck_assert_int_eq(raft_log_begin(raft_log), 0); /* no flush at the close */
    close_log();
    file_damage_run("truncate -s 0 %s-redo", path);
    ck_assert_int_eq(check(), 0);
    file_damage_run("cd %s/meta && test ! -e raft.db -a ! -e raft.db-redo"
                    " -a ! -e raft.db-redo-seal -a -e damaged-*/shard-0.db",
                    data_dir(0));

    /* As after a start that was interrupted. */
    file_damage_run("cd %s/meta && mv damaged-* damaged-leaving && mv "
                    "damaged-*/shard-0.db .",
                    data_dir(0));
    ck_assert_int_eq(check(), 0);
    file_damage_run(
        "cd %s/meta/damaged-[0-9]* && test -e raft.db -a -e shard-0.db",
        data_dir(0));

    /* As after a command that was interrupted. */
    file_damage_run("cd %s/meta && mv damaged-* damaged-returning && mv "
                    "damaged-*/raft.db .",
                    data_dir(0));
    ck_assert_int_eq(check(), -EBADMSG);
    db_scrubber_free(
        scrubber); /* it would create seals, as in a running node */
    ck_assert_int_eq(db_files_accept_older(data_dir(0), CLUSTER, &msg), 0);
    ck_assert_int_eq(db_scrubber_new(data_dir(0), &scrubber), 0);
    ck_assert_int_eq(check(), 0);
    file_damage_run("cd %s/meta && test -e raft.db -a -e shard-0.db",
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

START_TEST(an_only_replica_is_not_discarded)
{
    close_log();
    map->shards[0].n_replicas = 1;
    map->shards[0].replicas[0] = 1;
    ck_assert_int_eq(db_files_discard(data_dir(0), superblock, map, 1, &msg),
                     -EPERM);
    ck_assert_int_eq(access(path, F_OK), 0);
}
END_TEST

START_TEST(a_log_with_a_damaged_page_is_not_accepted)
{
    close_log();
    damage(DAMAGE_FLIP);
    ck_assert_int_eq(check(), 0);
    ck_assert_int_eq(db_files_accept_older(data_dir(0), CLUSTER, &msg),
                     -EBADMSG);
}
END_TEST

static struct cluster_map *get_map(void *)
{
    return cluster_map_ref(map);
}

static void start_scrubber(void)
{
    static const struct cluster_view view = { .map = get_map };

    ck_assert_int_eq(db_scrubber_start(scrubber, &view, store), 0);
}

static void open_store(uint64_t n_rows)
{
    char blocks[128];
    const struct block_store_options options = { .dir = blocks };

    (void)snprintf(blocks, sizeof blocks, "%s/blocks", data_dir(0));
    file_damage_run("mkdir %s", blocks);
    ck_assert_int_eq(
        synthetic_store_create(blocks, n_rows, n_rows / 1000, &msg), 0);
    ck_assert_int_eq(block_store_open(&options, &store, &msg), 0);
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
    int64_t end_ms = clock_mono_ms() + WAIT_MS;

    open_store(1000);
    start_scrubber();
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

/* Rows of an index that has more than DB_SCRUB_START_PAGES pages. */
constexpr unsigned LARGE_ROWS = 300000;

static void damage_index(uint32_t page)
{
    char index[128];

    (void)snprintf(index, sizeof index, "%s/" INDEX_PLACE_LOCAL, data_dir(0));
    file_damage(index, DAMAGE_FLIP, page_offset(page));
}

static void replace_scrubber(void)
{
    db_scrubber_stop(scrubber);
    db_scrubber_free(scrubber);
    ck_assert_int_eq(db_scrubber_new(data_dir(0), &scrubber), 0);
}

static bool needs_restart_within(int64_t ms)
{
    int64_t end_ms = clock_mono_ms() + ms;

    while (!db_scrubber_needs_restart(scrubber) && clock_mono_ms() < end_ms) {
        (void)usleep(10000);
    }
    return db_scrubber_needs_restart(scrubber);
}

START_TEST(a_start_repeats_only_the_beginning_of_a_finished_pass)
{
    open_store(LARGE_ROWS);
    start_scrubber();
    scrub_now();
    replace_scrubber();
    damage_index(DB_SCRUB_START_PAGES + 100);
    start_scrubber();
    ck_assert(!needs_restart_within(1500));
    replace_scrubber();
    damage_index(DB_SCRUB_START_PAGES - 100);
    start_scrubber();
    ck_assert(needs_restart_within(WAIT_MS));
}
END_TEST

START_TEST(a_start_resumes_an_unfinished_pass)
{
    uint64_t saved[3] = { 0 }; /* the pass's start, database and pages */

    open_store(LARGE_ROWS);
    map->scrub_period_s = 0;
    for (unsigned i = 0;
         i < 1000 && (saved[1] == 0 || saved[2] > DB_SCRUB_START_PAGES); i++) {
        start_scrubber();
        db_scrubber_request_pass(scrubber);
        (void)usleep(5000);
        replace_scrubber();
        ck_assert_int_eq(
            block_store_get_variables(store, BLOCK_VAR_DB_SCRUBBER, 3, saved),
            0);
    }
    damage_index(DB_SCRUB_START_PAGES + 100);
    start_scrubber();
    ck_assert(needs_restart_within(WAIT_MS));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("db_files");
    TCase *tcase = tcase_create("db_files");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 300);
    tcase_add_test(tcase, an_intact_log_stays);
    tcase_add_test(tcase,
                   an_interrupted_creation_leaves_no_index_that_looks_damaged);
    tcase_add_test(tcase, an_only_replica_is_not_discarded);
    tcase_add_test(tcase, a_log_with_a_damaged_page_is_not_accepted);
    tcase_add_loop_test(tcase, a_damaged_log_moves_aside_with_the_shards, 0,
                        N_DAMAGES);
    tcase_add_test(tcase, a_log_that_has_lost_a_recorded_turn_moves_aside);
    tcase_add_test(tcase, a_damaged_log_stays_if_no_others_can_replace_it);
    tcase_add_loop_test(tcase, damage_to_the_open_log_calls_for_a_restart, 0,
                        N_DAMAGES);
    tcase_add_test(tcase,
                   a_start_repeats_only_the_beginning_of_a_finished_pass);
    tcase_add_test(tcase, a_start_resumes_an_unfinished_pass);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
