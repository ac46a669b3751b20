/* The rules of a shard's history, one at a time. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_find.h"
#include "storaged/meta/snapshot/rows/history_prune.h"
#include "tests/lib/apply_world.h"
#include "tests/lib/meta_commit.h"
#include "tests/lib/view_digest.h"

constexpr unsigned REALM = 7;

static void take(uint64_t number)
{
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(BEGIN_EPOCH), number),
                     0);
}

static void drop(uint64_t number)
{
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(DROP), number), 0);
    meta_fixture_prune(&f);
}

/* An op on a snapshot of REALM. `ms` is the end of its lock, and the time. */
static int change(Gabion__HistoryAction action, uint64_t number, int64_t ms)
{
    Gabion__ShardSnapshot snapshot = GABION__SHARD_SNAPSHOT__INIT;
    Gabion__ChangeHistory op = GABION__CHANGE_HISTORY__INIT;

    snapshot.number = number;
    snapshot.realm = (uint32_t[]){ REALM };
    snapshot.n_realm = 1;
    op.agreed_ms = snapshot.locked_until_ms = ms;
    op.action = action;
    op.snapshot = &snapshot;
    return meta_fixture_apply_own(&f, GABION__OP__BODY_CHANGE_HISTORY, &op)
        ->error;
}

/* Migrate, and create "file" with the 1000 bytes of object 1. */
static uint64_t begin(void)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");

    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 1000), 0);
    meta_fixture_migrate(&f, FEATURE_LEVEL_FLOOR);
    return ino;
}

static uint64_t digest(uint64_t snapshot, uint64_t ino)
{
    return view_digest(&(struct digest_view){ f.reader, snapshot, nullptr },
                       ino);
}

static int64_t n_old_inodes(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM old_inode");
}

/* The bytes that deleting the first snapshot, the last and all would free. */
static void check_freed(uint64_t first, uint64_t last_size, uint64_t all)
{
    Gabion__ReadHistoryRequest request = GABION__READ_HISTORY_REQUEST__INIT;
    Gabion__ReadHistoryReply *reply;

    request.with_sizes = true;
    ck_assert_int_eq(meta_read_history(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->snapshot[0]->freed_size, first);
    ck_assert_uint_eq(reply->snapshot[reply->n_snapshot - 1]->freed_size,
                      last_size);
    ck_assert_uint_eq(reply->freed_size, all);
    ck_assert_uint_eq(reply->freed_raw_size, all * 3 / 2);
    gabion__read_history_reply__free_unpacked(reply, nullptr);
}

START_TEST(no_number_is_used_twice)
{
    Gabion__Leap leap = GABION__LEAP__INIT;

    ck_assert_int_eq(change(HISTORY_OP(BEGIN_EPOCH), 1, 0), EOPNOTSUPP);
    (void)begin();
    ck_assert_uint_eq(digest(1, ROOT), ESTALE);
    take(5);
    ck_assert_int_eq(change(HISTORY_OP(BEGIN_EPOCH), 5, 0), ESTALE);
    ck_assert_uint_eq(last()->length, 6);
    ck_assert_uint_eq(digest(4, ROOT), ESTALE);
    drop(9);
    ck_assert_int_eq(change(HISTORY_OP(BEGIN_EPOCH), 9, 0), ESTALE);
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_LEAP, &leap);
    ck_assert_int_eq(change(HISTORY_OP(BEGIN_EPOCH), 1000000, 0), ESTALE);
    ck_assert_uint_eq(digest(5, ROOT), digest(0, ROOT));
}
END_TEST

START_TEST(neither_a_client_nor_an_early_op_deletes_a_snapshot)
{
    Gabion__ShardSnapshot snapshot = GABION__SHARD_SNAPSHOT__INIT;
    Gabion__ChangeHistory op = GABION__CHANGE_HISTORY__INIT;

    (void)begin();
    take(1);
    snapshot.number = 1;
    op.action = HISTORY_OP(DROP);
    op.snapshot = &snapshot;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CHANGE_HISTORY, &op)->error,
        EINVAL);
    ck_assert_int_eq(change(HISTORY_OP(LOCK), 1, 500), 0);
    ck_assert_int_eq(change(HISTORY_OP(LOCK), 1, 100), 0);
    ck_assert_int_eq(change(HISTORY_OP(DROP), 1, 499), EPERM);
    ck_assert_int_eq(change(HISTORY_OP(DROP), 1, 500), 0);
    ck_assert_int_eq(change(HISTORY_OP(LOCK), 1, 900), ESTALE);
}
END_TEST

START_TEST(a_snapshot_keeps_and_shows_only_its_realms)
{
    uint64_t file = begin();
    uint64_t volume;
    uint64_t before;

    f.next_ino = ino_in_realm(f.next_ino, REALM);
    volume = meta_fixture_directory(&f, ROOT, "volume");
    before = digest(0, volume);
    take(1);
    ck_assert_int_eq(change(HISTORY_OP(BEGIN_EPOCH), 2, 0), 0);
    ck_assert_int_eq(meta_fixture_write(&f, file, 0, 1000), 0);
    (void)meta_fixture_file(&f, volume, "new");
    drop(1);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    ck_assert_int_eq(n_old_inodes(), 1);
    ck_assert_int_eq(meta_commit_live(&f, 1), 0);
    ck_assert_uint_eq(digest(2, volume), before);
    ck_assert_uint_eq(digest(2, ROOT), EXDEV);
}
END_TEST

START_TEST(leases_and_access_times_do_not_affect_a_snapshot)
{
    Gabion__TakeLease lease = GABION__TAKE_LEASE__INIT;
    Gabion__NoteReads reads = GABION__NOTE_READS__INIT;
    uint64_t ino = begin();
    uint64_t before = digest(0, ino);

    take(1);
    reads.ino = &ino;
    reads.atime_ns = (int64_t[]){ INT64_MAX };
    reads.n_ino = reads.n_atime_ns = 1;
    (void)meta_fixture_run(&f, GABION__OP__BODY_NOTE_READS, &reads);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).atime_ns, INT64_MAX);
    lease.ino = ino;
    lease.is_file_lease = true;
    (void)meta_fixture_run(&f, GABION__OP__BODY_TAKE_LEASE, &lease);
    ck_assert_uint_eq(digest(0, ino), EINPROGRESS);
    ck_assert_uint_eq(digest(1, ino), before);
    ck_assert_int_eq(n_old_inodes(), 0);
}
END_TEST

START_TEST(a_file_that_was_already_unlinked_is_not_kept)
{
    Gabion__ReapOrphans reap = GABION__REAP_ORPHANS__INIT;
    uint64_t ino = begin();

    take(1);
    f.held_open = true;
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    take(2);
    reap.ino = &ino;
    reap.n_ino = 1;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_REAP_ORPHANS, &reap);
    ck_assert_int_eq(meta_commit_live(&f, 1), 1000);
    drop(1);
    ck_assert_int_eq(meta_commit_live(&f, 1), 0);
}
END_TEST

START_TEST(the_sizes_predict_what_deleting_frees)
{
    uint64_t ino = begin();

    take(1);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 100), 0);
    take(2);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 80, 320), 0);
    check_freed(100, 20, 420);
    drop(1);
    ck_assert_int_eq(meta_commit_live(&f, 1), 900);
    check_freed(320, 320, 320);
}
END_TEST

START_TEST(bytes_that_a_clone_shares_are_not_counted_as_freed)
{
    uint64_t ino = begin();
    uint64_t clone = meta_fixture_file(&f, ROOT, "clone");

    take(1);
    ck_assert_int_eq(meta_fixture_clone(&f, ino, 0, clone, 0, 600), 0);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    check_freed(400, 400, 400);
}
END_TEST

START_TEST(pruning_takes_bounded_steps_past_the_rows_that_stay)
{
    const int64_t n = HISTORY_PRUNE_ROWS + 10;

    (void)begin();
    take(1);
    take(2);
    ck_assert_int_eq(
        meta_sql_change(
            &f.db->writer,
            "WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 2 * ?1)"
            " INSERT INTO old_inode(ino, born, died) SELECT i, 1 + (i > ?1), 3 "
            "FROM n",
            &n, 1),
        0);
    ck_assert_int_eq(history_note_added(&f.db->history, HISTORY_INODE, 3), 0);
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(DROP), 2), 0);
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(PRUNE), 0), 0);
    ck_assert_int_eq(n_old_inodes(), 2 * n);
    meta_fixture_reopen(&f);
    meta_fixture_prune(&f);
    ck_assert_int_eq(n_old_inodes(), n);
}
END_TEST

START_TEST(a_scan_by_epoch_neither_sorts_nor_reads_a_whole_table)
{
    sqlite3_stmt *rows;

    (void)begin();
    take(1);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    ck_assert_int_eq(meta_sql_query(&f.db->writer,
                                    history_tables[HISTORY_INODE].scan,
                                    (int64_t[]){ 2, 1, 9 }, 3, &rows),
                     0);
    ck_assert_int_eq(meta_sql_row(rows), 0);
    ck_assert_int_eq(meta_sql_row(rows), -ENOENT);
    ck_assert_int_eq(sqlite3_stmt_status(rows, SQLITE_STMTSTATUS_SORT, 0), 0);
    ck_assert_int_eq(
        sqlite3_stmt_status(rows, SQLITE_STMTSTATUS_FULLSCAN_STEP, 0), 0);
}
END_TEST

/* In the live extents, and in the old ones. */
START_TEST(found_extents_name_their_snapshots)
{
    Gabion__FindExtentsRequest request = GABION__FIND_EXTENTS_REQUEST__INIT;
    Gabion__FindExtentsReply *reply;
    uint8_t id[OBJECT_ID_SIZE];
    uint64_t ino = begin();

    take(1);
    take(2);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 100), 0);
    take(3);
    object_id_encode(&(struct object_id){ f.session, 1 }, id);
    request.object = &(ProtobufCBinaryData){ sizeof id, id };
    request.n_object = 1;
    request.in_history = _i;
    ck_assert_int_eq(meta_read_find_extents(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->n_extent, 1);
    ck_assert_uint_eq(reply->extent[0]->ino, ino);
    ck_assert_uint_eq(reply->extent[0]->first_snapshot, 1);
    ck_assert_uint_eq(reply->extent[0]->last_snapshot, _i == 0 ? 3 : 2);
    gabion__find_extents_reply__free_unpacked(reply, nullptr);
}
END_TEST

static const char *const damages[][2] = {
    { "DELETE FROM old_extent", "in snapshot 1 its extents are off by -1000" },
    { "UPDATE object SET live = 0", "live 0, extents of 1000" },
    { "UPDATE old_extent SET object_offset = 1", "has lost its bytes" },
    { "DELETE FROM old_inode", "in snapshot 1 refers to missing inode" },
    { "UPDATE inode SET born = 1", "overlaps another version" },
    { "DELETE FROM epoch_realm", "no snapshot sees its old dentry" },
    { "DELETE FROM old_run", "old inode row 1 is in no run" },
    { "INSERT INTO inline_data VALUES (1, 9, 0, x'00')",
      "belong to no extent" },
    { "UPDATE history SET size = 1", "size 1, counted 1000" },
    { "UPDATE history SET epoch = 1", "is not before epoch 1" },
};

START_TEST(the_check_finds_damaged_history)
{
    struct meta_findings findings;
    bool is_found = false;

    (void)begin();
    take(1);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    ck_assert_int_eq(meta_sql_exec(&f.db->writer, damages[_i][0]), 0);
    ck_assert_int_eq(meta_check(f.db, nullptr, nullptr, &findings), 0);
    for (size_t i = 0; i < findings.n_texts; i++) {
        is_found =
            is_found || strstr(findings.texts[i], damages[_i][1]) != nullptr;
    }
    meta_findings_clear(&findings);
    ck_assert_msg(is_found, "not found: %s", damages[_i][1]);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_test(tcase, no_number_is_used_twice);
    tcase_add_test(tcase, neither_a_client_nor_an_early_op_deletes_a_snapshot);
    tcase_add_test(tcase, a_snapshot_keeps_and_shows_only_its_realms);
    tcase_add_test(tcase, leases_and_access_times_do_not_affect_a_snapshot);
    tcase_add_test(tcase, a_file_that_was_already_unlinked_is_not_kept);
    tcase_add_test(tcase, the_sizes_predict_what_deleting_frees);
    tcase_add_test(tcase, bytes_that_a_clone_shares_are_not_counted_as_freed);
    tcase_add_test(tcase, pruning_takes_bounded_steps_past_the_rows_that_stay);
    tcase_add_test(tcase,
                   a_scan_by_epoch_neither_sorts_nor_reads_a_whole_table);
    tcase_add_loop_test(tcase, found_extents_name_their_snapshots, 0, 2);
    tcase_add_loop_test(tcase, the_check_finds_damaged_history, 0,
                        sizeof damages / sizeof damages[0]);
}

int main(void)
{
    return run_apply_suite("history", add_tests);
}
