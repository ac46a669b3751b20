/* Backups that come back, one of them more than once. */
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "storaged/backup/backup_manifest.h"
#include "storaged/backup/restore.h"
#include "storaged/extract/file_copy.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_restore.h"
#include "storaged/offline.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/replicas/metadata_bootstrap.h"
#include "storaged/replicas/recover.h"
#include "storaged/state/state_file.h"
#include "tests/lib/host_dirs.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

static struct meta_fixture f;
static char backup[96];

/* Numbers that must never be given twice. */
struct numbers {
    int64_t sequence;
    int64_t session;
    int64_t object;
    int64_t version; /* of the cluster map */
};

/* The fixture's database, with a first map, is the only shard of the backup. */
static void setup(void)
{
    Gabion__BackupShard shard = GABION__BACKUP_SHARD__INIT;
    Gabion__BackupShard *shards = &shard;
    Gabion__Backup list = GABION__BACKUP__INIT;
    struct cluster_map *map;
    char *path;

    make_hosts(1);
    map = make_map(FIXTURE_CLUSTER, 1, "copies:1");
    for (size_t i = 0; i < map->n_shards; i++) {
        map->shards[i].replica_ids[0] = i + 1;
    }
    meta_fixture_open(&f);
    meta_fixture_remake(&f, map);
    cluster_map_unref(map);
    meta_fixture_reopen(&f);
    (void)snprintf(backup, sizeof backup, "%s/backup", dir);
    run("mkdir -p %s/meta", backup);
    path = backup_manifest_shard_path(backup, 0);
    ck_assert_int_eq(file_copy_database(f.path, path), 0);
    ck_assert_int_eq(
        backup_manifest_checksum(path, &shard.size, &shard.checksum), 0);
    free(path);
    shard.first_slot = meta_fixture_id.first_slot;
    shard.last_slot = meta_fixture_id.last_slot;
    list.cluster = FIXTURE_CLUSTER;
    list.n_shard = 1;
    list.shard = &shards;
    ck_assert_int_eq(backup_manifest_save(backup, &list), 0);
}

static void teardown(void)
{
    meta_fixture_close(&f);
    remove_hosts();
}

/* What the restored node does with the map when it runs. */
static void save_map(sqlite3_stmt *row)
{
    Gabion__ClusterMap *map =
        gabion__cluster_map__unpack(NULL, (size_t)sqlite3_column_bytes(row, 3),
                                    sqlite3_column_blob(row, 3));
    int fd = open(data_dir(0), O_RDONLY | O_DIRECTORY);

    ck_assert_ptr_nonnull(map);
    ck_assert_int_eq(state_file_save(fd, "map", &map->base), 0);
    ck_assert_int_eq(close(fd), 0);
    gabion__cluster_map__free_unpacked(map, NULL);
}

/* Restore, run for a moment, and lose the metadata again. */
static struct numbers restore(bool saves_map)
{
    const struct restore what = { .backup = backup,
                                  .data = data_dir(0),
                                  .cluster = FIXTURE_CLUSTER,
                                  .node = 1,
                                  .incarnation = 5 };
    char *path = backup_manifest_shard_path(data_dir(0), 0);
    struct errmsg msg = { "" };
    struct numbers numbers;
    int64_t taken_ns;
    sqlite3_stmt *row;
    sqlite3 *db;

    ck_assert_msg(restore_run(&what, &taken_ns, &msg) == 0, "%s", msg.text);
    ck_assert_int_eq(sqlite3_open(path, &db), SQLITE_OK);
    ck_assert_int_eq(
        sqlite3_prepare_v2(db,
                           "SELECT next_sequence, next_session, next_object,"
                           " map, version FROM counter, cluster_map",
                           -1, &row, NULL),
        SQLITE_OK);
    ck_assert_int_eq(sqlite3_step(row), SQLITE_ROW);
    numbers = (struct numbers){ sqlite3_column_int64(row, 0),
                                sqlite3_column_int64(row, 1),
                                sqlite3_column_int64(row, 2), 0 };
    numbers.version = sqlite3_column_int64(row, 4);
    if (saves_map) {
        save_map(row);
    }
    ck_assert_int_eq(sqlite3_finalize(row), SQLITE_OK);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
    free(path);
    run("rm -r %s/meta", data_dir(0));
    return numbers;
}

/* With the saved map, and without it. */
START_TEST(a_backup_goes_on_with_other_numbers_each_time)
{
    struct numbers before = { 0 };

    for (int i = 0; i < 3; i++) {
        struct numbers numbers = restore(_i == 0);

        ck_assert_int_gt(numbers.sequence, before.sequence + 1000000000);
        ck_assert_int_gt(numbers.session, before.session + 1000000000);
        ck_assert_int_gt(numbers.object, before.object + 1000000000);
        ck_assert_int_gt(numbers.version, before.version);
        before = numbers;
    }
}
END_TEST

/* Two sets of counters are well apart. The chance that any two in these tests
 * are not is below 10^-6. */
static void expect_apart(const struct numbers *a, const struct numbers *b)
{
    ck_assert_int_gt(llabs(a->sequence - b->sequence), 100);
    ck_assert_int_gt(llabs(a->session - b->session), 10000);
    ck_assert_int_gt(llabs(a->object - b->object), 1000000);
}

/* From an empty data directory each time, and with all files kept. */
START_TEST(a_backup_can_be_restored_again_and_again)
{
    struct numbers all[36];

    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        all[i] = restore(true);
        for (size_t j = 0; j < i; j++) {
            expect_apart(&all[i], &all[j]);
        }
        if (_i == 0) {
            run("find %s -mindepth 1 -delete", data_dir(0));
        }
    }
}
END_TEST

/* Give node 1 a log of shard 0 that begins after `index`. */
static void make_log(uint64_t index)
{
    struct raft_saved saved = { .replica = 7, .term = 1 };
    struct raft_snapshot_ref snapshot = { .index = index,
                                          .term = 1,
                                          .members_index = 1 };
    struct raft_write write = { .serial = 1, .snapshot = &snapshot };
    char *path = metadata_log_path(data_dir(0));
    struct errmsg msg = { "" };
    struct raft_log *log;

    snapshot.members.n = 1;
    snapshot.members.member[0] = (struct raft_member){ 7, 1, MEMBER_VOTER };
    ck_assert_int_eq(raft_log_create(path, FIXTURE_CLUSTER, &msg), 0);
    ck_assert_int_eq(raft_log_open(path, FIXTURE_CLUSTER, &log, &msg), 0);
    ck_assert_int_eq(raft_log_begin(log), 0);
    ck_assert_int_eq(raft_log_add(log, 0, &saved), 0);
    ck_assert_int_eq(raft_log_write(log, 0, &write), 0);
    ck_assert_int_eq(raft_log_commit(log), 0);
    raft_log_close(log);
    free(path);
}

/* The op that a recovery appends to a log of one entry. */
static Gabion__Batch *recover_once(bool is_lossless)
{
    struct recover what = { .dir = data_dir(0),
                            .cluster = FIXTURE_CLUSTER,
                            .node = 1,
                            .shards = "0",
                            .file = tmpfile(),
                            .is_lossless = is_lossless };
    char *path = metadata_log_path(what.dir);
    struct raft_saved saved = { 0 };
    struct errmsg msg = { "" };
    struct raft_log *log;
    Gabion__Batch *batch;

    make_log(1);
    ck_assert_msg(recover_run(&what, &msg) == 0, "%s", msg.text);
    ck_assert_int_eq(raft_log_open(path, FIXTURE_CLUSTER, &log, &msg), 0);
    ck_assert_int_eq(raft_log_load(log, 0, &saved, &msg), 0);
    ck_assert_uint_eq(saved.n_entries, 2);
    batch = gabion__batch__unpack(NULL, saved.entries[1].data->size,
                                  saved.entries[1].data->data);
    ck_assert_ptr_nonnull(batch);
    raft_saved_close(&saved);
    raft_log_close(log);
    ck_assert_int_eq(fclose(what.file), 0);
    free(path);
    run("find %s -mindepth 1 -delete", data_dir(0));
    return batch;
}

/* The counters after the op, applied to the fixture's database and undone. */
static struct numbers try_leap(const Gabion__Leap *leap, uint32_t level)
{
    const struct meta_counters *counters = &f.db->counters;
    struct numbers numbers;

    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(meta_migrate(f.db, level), 0);
    ck_assert_int_eq(meta_leap(f.db, leap->by, leap->seed), 0);
    numbers = (struct numbers){ (int64_t)counters->next_sequence,
                                (int64_t)counters->next_session,
                                (int64_t)counters->next_object, 0 };
    meta_db_rollback(f.db);
    return numbers;
}

START_TEST(recoveries_of_equal_replicas_continue_with_different_numbers)
{
    Gabion__Batch *first = recover_once(false);
    Gabion__Batch *second = recover_once(false);
    const Gabion__Leap *leap = first->op[0]->leap;
    struct numbers a = try_leap(leap, FEATURE_LEVEL_INTEGRITY);
    struct numbers b = try_leap(second->op[0]->leap, FEATURE_LEVEL_INTEGRITY);

    expect_apart(&a, &b);
    /* At the base level the op means what it means to older releases. */
    a = try_leap(leap, FEATURE_LEVEL_BASE);
    ck_assert_uint_eq(a.sequence, f.db->counters.next_sequence + leap->by);
    ck_assert_uint_eq(a.session, f.db->counters.next_session + leap->by);
    ck_assert_uint_eq(a.object, f.db->counters.next_object + leap->by);
    ck_assert_uint_ne(leap->by, second->op[0]->leap->by);
    gabion__batch__free_unpacked(first, NULL);
    gabion__batch__free_unpacked(second, NULL);
}
END_TEST

START_TEST(the_counters_have_room_for_a_thousand_takeovers)
{
    const struct meta_counters *counters = &f.db->counters;
    Gabion__Batch *batch = recover_once(true);

    ck_assert_int_eq(meta_db_begin(f.db), 0);
    ck_assert_int_eq(meta_migrate(f.db, FEATURE_LEVEL_COHERENCE), 0);
    for (uint64_t seed = 1; seed <= 1000; seed++) {
        uint64_t object = counters->next_object;

        ck_assert_int_eq(meta_leap(f.db, batch->op[0]->leap->by, seed), 0);
        ck_assert_uint_gt(counters->next_object - object, UINT32_MAX);
    }
    ck_assert_uint_lt(counters->next_sequence, META_SEQUENCE_MAX / 2);
    meta_db_rollback(f.db);
    gabion__batch__free_unpacked(batch, NULL);
}
END_TEST

static const struct {
    const char *command; /* changes the database */
    uint64_t n_missed;   /* entries that neither the log nor the database has */
    int rc;
} databases[] = {
    { "test -f %s", 0, 0 },
    { "test -f %s", 1, -ENODATA },
    { "rm %s*", 0, -ENODATA },
    { "db=%s; truncate -s -7 $db && echo damage >>$db", 0, -EBADMSG },
};

START_TEST(a_takeover_needs_the_entries_that_have_left_the_log)
{
    const struct recover what = { .dir = data_dir(0),
                                  .cluster = FIXTURE_CLUSTER,
                                  .node = 1 };
    struct cluster_shard shard = { .last_slot = meta_fixture_id.last_slot };
    const struct cluster_map map = { .shards = &shard, .n_shards = 1 };
    char *path = metadata_database_path(what.dir, 0);
    struct errmsg msg = { "" };

    meta_fixture_migrate(&f, FEATURE_LEVEL_COHERENCE);
    meta_fixture_reopen(&f);
    make_log(meta_db_applied(f.db) + databases[_i].n_missed);
    ck_assert_int_eq(file_copy_database(f.path, path), 0);
    run(databases[_i].command, path);
    ck_assert_int_eq(recover_check_lossless(&what, &map, &msg),
                     databases[_i].rc);
    free(path);
}
END_TEST

/* The node's user, 4711, owns all files, and only root can read the backup. */
START_TEST(tools_run_by_root_leave_the_files_to_the_node)
{
    struct daemon_options options = { .id = 1, .data = strdup(data_dir(0)) };
    struct cluster_map *map = make_map(FIXTURE_CLUSTER, 1, "copies:1");
    struct restore what = { .backup = backup };
    struct errmsg msg = { "" };
    int64_t taken_ns;

    run("chown 4711:4712 %s", options.data);
    ck_assert_msg(offline_restore(&options, map, &what, &taken_ns, &msg) == 0,
                  "%s", msg.text);
    run("test -s %s/meta/shard-0.db", options.data);
    run("! find %s ! -uid 4711 -o ! -gid 4712 | grep .", options.data);

    ck_assert_msg(offline_recover(&options, map, "0", &msg) == 0, "%s",
                  msg.text);
    run("test -s %s/meta/recovered-0", options.data);
    run("! find %s ! -uid 4711 -o ! -gid 4712 | grep .", options.data);

    /* A tool that fails has created the lock file. */
    run("rm %s/lock", options.data);
    ck_assert_int_eq(offline_recover(&options, map, "9", &msg), -ENOENT);
    run("test $(stat -c %%u %s/lock) = 4711", options.data);
    cluster_map_unref(map);
    daemon_options_clear(&options);
}
END_TEST

/* Restore with `metadata` set to the directory "ssd". */
static int restore_to_ssd(void)
{
    struct daemon_options options = { .id = 1, .data = strdup(data_dir(0)) };
    struct cluster_map *map = make_map(FIXTURE_CLUSTER, 1, "copies:1");
    struct restore what = { .backup = backup };
    struct errmsg msg = { "" };
    int64_t taken_ns;
    int rc;

    ck_assert_int_gt(asprintf(&options.metadata, "%s/ssd", dir), 0);
    ck_assert_int_gt(asprintf(&options.metadata_record, "%s/record", dir), 0);
    rc = offline_restore(&options, map, &what, &taken_ns, &msg);
    cluster_map_unref(map);
    daemon_options_clear(&options);
    return rc;
}

/* Commands that leave the data directory in some state. */
static const char *const ssd_states[] = {
    "cd %s",
    /* The node has started without metadata. */
    "cd %s && mkdir ../ssd/node-1-old && ln -s ../ssd/node-1-old meta",
    /* The SSD has been replaced. */
    "ln -s ../ssd/node-1-old %s/meta",
    /* A restore was interrupted. */
    ("cd %s && mkdir restoring ../ssd/node-1-old"
     " && ln -s ../../ssd/node-1-old restoring/meta"
     " && touch restoring/meta/shard-0.db"),
};

START_TEST(metadata_is_restored_to_its_own_disk)
{
    ck_assert_int_eq(restore_to_ssd(), -ENOENT); /* creates the superblock */
    run("mkdir %s/ssd", dir);
    run(ssd_states[_i], data_dir(0));
    ck_assert_int_eq(restore_to_ssd(), 0);
    run("cd %s && test meta -ef ../ssd/node-1-*", data_dir(0));
    run("cd %s && test -s meta/shard-0.db -a ! -e restoring", data_dir(0));
    ck_assert_int_eq(restore_to_ssd(), -EEXIST);
}
END_TEST

START_TEST(a_restore_keeps_the_block_index_on_the_metadata_disk)
{
    ck_assert_int_eq(restore_to_ssd(), -ENOENT);
    run("cd %s && mkdir -p ../ssd/old && ln -s ../ssd/old meta", data_dir(0));
    run("cd %s/meta && touch index.db index.db-seal", data_dir(0));
    ck_assert_int_eq(restore_to_ssd(), 0);
    run("cd %s/meta && test -e index.db -a -e index.db-seal", data_dir(0));
}
END_TEST

START_TEST(a_failed_restore_leaves_nothing_on_the_metadata_disk)
{
    ck_assert_int_eq(restore_to_ssd(), -ENOENT);
    run("cd %s && mkdir ssd && (echo data = $PWD/ssd;"
        " echo mount_point = $PWD/ssd) >record",
        dir);
    ck_assert_int_eq(restore_to_ssd(), -ENODEV);
    run("cd %s && rm record && echo >>backup/meta/shard-0.db", dir);
    ck_assert_int_eq(restore_to_ssd(), -EBADMSG);
    run("cd %s && rmdir ../ssd && test ! -L meta", data_dir(0));
}
END_TEST

START_TEST(root_leaves_the_metadata_disk_to_the_node)
{
    run("cd %s && mkdir -m 755 ../ssd && chown 4711:4712 .", data_dir(0));
    ck_assert_int_eq(restore_to_ssd(), -EACCES);
    run("chown 4711:4712 %s/ssd", dir);
    ck_assert_int_eq(restore_to_ssd(), 0);
    run("! find %s/ssd ! -uid 4711 -o ! -gid 4712 | grep .", dir);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("restore");
    TCase *tcase = tcase_create("restore");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, a_backup_goes_on_with_other_numbers_each_time, 0,
                        2);
    tcase_add_loop_test(tcase, a_backup_can_be_restored_again_and_again, 0, 2);
    tcase_add_test(
        tcase, recoveries_of_equal_replicas_continue_with_different_numbers);
    tcase_add_test(tcase, the_counters_have_room_for_a_thousand_takeovers);
    tcase_add_loop_test(tcase,
                        a_takeover_needs_the_entries_that_have_left_the_log, 0,
                        sizeof databases / sizeof *databases);
    tcase_add_loop_test(tcase, metadata_is_restored_to_its_own_disk, 0,
                        sizeof ssd_states / sizeof *ssd_states);
    tcase_add_test(tcase, a_restore_keeps_the_block_index_on_the_metadata_disk);
    tcase_add_test(tcase, a_failed_restore_leaves_nothing_on_the_metadata_disk);
    if (geteuid() == 0) {
        tcase_add_test(tcase, root_leaves_the_metadata_disk_to_the_node);
        tcase_add_test(tcase, tools_run_by_root_leave_the_files_to_the_node);
    }
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
