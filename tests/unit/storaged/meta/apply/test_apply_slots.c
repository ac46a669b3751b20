/* Moves of slots between three databases, driven by the real mover. The shard
 * simulator covers the faults of nodes and networks; these tests cover every
 * table. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "storaged/meta/slots/slot_tables.h"
#include "storaged/meta/snapshot/rows/history_prune.h"
#include "tests/lib/slot_fixture.h"
#include "tests/lib/view_digest.h"
#include "tests/run_suite.h"

/* The table's name, from the statement that inserts its rows. */
static const char *table_name(enum slot_table table)
{
    static char names[SLOT_TABLES][32];
    struct slot_tables tables = { .sql = &first->db->writer };
    sqlite3_stmt *insert;

    ck_assert_int_eq(slot_tables_get(&tables, table, SLOT_INSERT, &insert), 0);
    ck_assert_int_eq(sscanf(sqlite3_sql(insert),
                            "INSERT OR REPLACE INTO %31[^(]", names[table]),
                     1);
    slot_tables_close(&tables);
    return names[table];
}

/* The rows of the slot as text, except for what each shard numbers itself. The
 * caller frees it with sqlite3_free(). */
static char *dump_slot(struct meta_fixture *f)
{
    sqlite3_str *text = sqlite3_str_new(nullptr);

    for (unsigned i = 0; i < SLOT_TABLES; i++) {
        char *query = sqlite3_mprintf(
            "SELECT * FROM %s WHERE %s >> 53 = %u ORDER BY %s", table_name(i),
            strstr(table_name(i), "dentry") != nullptr ? "parent"
            : i == SLOT_TABLE_USAGE                    ? "base"
            : i == SLOT_TABLE_USAGE_IN                 ? "directory"
                                                       : "ino",
            SLOT,
            strstr(table_name(i), "old_") != nullptr ? "2, 4, 5"
            : i == SLOT_TABLE_INLINE_DATA            ? "2, 3"
                                                     : "1, 2");
        sqlite3_stmt *rows = nullptr;

        (void)sqlite3_prepare_v2(f->sqlite, query, -1, &rows, nullptr);
        ck_assert_ptr_nonnull(rows);
        while (sqlite3_step(rows) == SQLITE_ROW) {
            for (int j = 0; j < sqlite3_column_count(rows); j++) {
                const char *name = sqlite3_column_name(rows, j);

                if (strcmp(name, "id") != 0 && strcmp(name, "orphan") != 0) {
                    sqlite3_str_appendf(text, "%s=%Q ", name,
                                        sqlite3_column_text(rows, j));
                }
            }
        }
        (void)sqlite3_finalize(rows);
        sqlite3_free(query);
    }
    return sqlite3_str_finish(text);
}

static void check_same(char *expected, char *found)
{
    ck_assert_ptr_nonnull(expected);
    ck_assert(found != nullptr && strcmp(expected, found) == 0);
    sqlite3_free(expected);
    sqlite3_free(found);
}

START_TEST(every_table_moves_or_is_known_to_stay)
{
    static const char staying[] =
        " meta counter object repair refused forgotten loan refused_loan"
        " link_offer name_pass quota trash_total receipt receipt_session"
        " trash_undo feed feed_state feed_writer feed_vacancy"
        " journal journal_file journal_lost claim"
        " session gone_session result orphan cluster_map txn intent lock"
        " tombstone mark inline_upgrade hold kept catalog history epoch "
        "epoch_realm prune old_run ";
    sqlite3_stmt *names = nullptr;

    (void)sqlite3_prepare_v2(
        first->sqlite,
        "SELECT name, ' ' || name || ' ' FROM sqlite_schema"
        " WHERE type = 'table' AND name NOT LIKE 'sqlite%'",
        -1, &names, nullptr);
    ck_assert_ptr_nonnull(names);
    while (sqlite3_step(names) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(names, 0);
        bool is_known =
            strstr(staying, (const char *)sqlite3_column_text(names, 1)) !=
            nullptr;

        for (unsigned i = 0; i < SLOT_TABLES; i++) {
            is_known = is_known || strcmp(name, table_name(i)) == 0;
        }
        ck_assert_msg(is_known, "see slot_tables.h about table %s", name);
    }
    (void)sqlite3_finalize(names);
}
END_TEST

START_TEST(these_tests_have_rows_in_every_table_that_moves)
{
    for (unsigned i = 0; i < SLOT_TABLES; i++) {
        char sql[64];

        (void)snprintf(sql, sizeof sql, "SELECT count(*) FROM %s",
                       table_name(i));
        ck_assert_msg(meta_fixture_query(first, sql) > 0, "%s is 0", sql);
    }
}
END_TEST

/* Clients change the slot between any two calls, and in all runs but the first
 * the mover's node crashes at every few calls. */
START_TEST(target_gets_the_rows_that_the_source_had_last)
{
    static const unsigned crash_every[] = { CALLS_MAX, 11, 13, 17 };
    char *expected = nullptr;

    begin_move(0, 1);
    for (unsigned i = 1; !is_in(0, PHASE(IDLE)); i++) {
        ck_assert_uint_lt(i, CALLS_MAX);
        serve_call(i % crash_every[_i] != 0);
        if (expected == nullptr && is_in(0, PHASE(FROZEN))) {
            expected = dump_slot(first);
        } else if (i < 300) {
            change(i + (unsigned)_i);
        }
    }
    check_same(expected, dump_slot(&shards[1]));
    ck_assert_ptr_null(dump_slot(first));
    ck_assert_int_eq(meta_fixture_query(first, "SELECT n_inodes FROM counter"),
                     1);
}
END_TEST

/* Released versions have stored 0 to 11 for their tables, and 12 for the end.
 */
START_TEST(stored_cursors_keep_their_meaning_with_more_tables)
{
    Gabion__SlotState *state = nullptr;

    for (uint32_t table = 0; table < 20; table++) {
        uint32_t cursor = slot_table_to_cursor(table);

        ck_assert(table < 12 ? cursor == table : cursor > 12);
        ck_assert_uint_eq(slot_table_from_cursor(cursor), table);
    }
    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    ck_assert_int_eq(meta_slots_read_state(&shards[1].db->writer, &state), 0);
    ck_assert_uint_eq(state->cursor->table, 12);
    gabion__slot_state__free_unpacked(state, nullptr);
    run_until(0, PHASE(IDLE));
}
END_TEST

/* Simulate the migration that adds the table inode_extra. */
static void add_table(struct meta_fixture *f)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    ck_assert_int_eq(meta_sql_exec(&f->db->writer,
                                   "CREATE TABLE inode_extra(ino INTEGER"
                                   " PRIMARY KEY, version_offset, draft,"
                                   " annotation BLOB, born)"),
                     0);
    migrate.feature_level = FEATURE_LEVEL_MAX;
    (void)meta_fixture_apply_own(f, GABION__OP__BODY_MIGRATE, &migrate);
}

/* The source migrates after its scan, and the target later still. */
START_TEST(table_that_is_added_during_a_move_is_moved)
{
    char *expected;

    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(
            meta_sql_exec(&shards[i].db->writer, "DROP TABLE inode_extra"), 0);
    }
    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    add_table(first);
    ck_assert_int_eq(annotate(first, directory), 0);
    expected = dump_slot(first);
    for (unsigned i = 0; i < 20; i++) {
        serve_call(true);
    }
    ck_assert(is_in(1, PHASE(IMPORTING)));
    add_table(&shards[1]);
    run_until(0, PHASE(IDLE));
    check_same(expected, dump_slot(&shards[1]));
}
END_TEST

static void end_retention(struct meta_fixture *f)
{
    Gabion__EndRetention op = GABION__END_RETENTION__INIT;

    op.agreed_ms = 1000;
    (void)meta_fixture_apply_own(f, GABION__OP__BODY_END_RETENTION, &op);
}

START_TEST(retention_is_ended_only_by_the_shard_that_serves_it)
{
    struct meta_fixture *target = &shards[1];

    begin_move(0, 1);
    run_until(0, PHASE(FROZEN));
    end_retention(first);
    end_retention(target);
    run_until(0, PHASE(IDLE));
    target->session = first->session;
    target->sequence = first->sequence;
    ck_assert_int_eq(meta_fixture_unlink(target, directory, "kept", false),
                     EPERM);
    end_retention(target);
    ck_assert_int_eq(meta_fixture_unlink(target, directory, "kept", false), 0);
}
END_TEST

START_TEST(move_ends_although_clients_outpace_it)
{
    begin_move(0, 1);
    for (unsigned i = 0; !is_in(0, PHASE(FROZEN)); i++) {
        ck_assert_uint_lt(i, CALLS_MAX);
        serve_call(true);
        for (unsigned j = 0; j < ROWS_MAX; j++) {
            (void)annotate(first, directory);
            (void)meta_fixture_set_size(first, files[(i + j) % N_FILES], i);
        }
    }
    run_until(0, PHASE(IDLE));
}
END_TEST

/* A session that ends, or a backup, changes frozen rows. The next leader must
 * not try to send them to a target that has had the last chunk. */
START_TEST(move_ends_although_rows_change_after_the_last_chunk)
{
    begin_move(0, 1);
    run_until(1, PHASE(IMPORTED));
    ck_assert_int_eq(
        meta_sql_exec(&first->db->writer, "UPDATE inode SET uid = uid"), 0);
    start_mover();
    run_until(0, PHASE(IDLE));
}
END_TEST

static int64_t count_live(struct meta_fixture *f)
{
    return meta_fixture_query(f, "SELECT count(*) FROM object WHERE live > 0");
}

START_TEST(objects_stay_live_over_further_moves_and_back)
{
    char *expected = dump_slot(first);
    int64_t n_live = count_live(first);

    ck_assert_int_gt(n_live, 0);
    move(0, 1);
    move(1, 2);
    ck_assert_int_eq(count_live(&shards[1]), 0);
    ck_assert_int_eq(count_live(&shards[2]), n_live);
    ck_assert_int_eq(meta_fixture_query(
                         first, "SELECT count(*) FROM loan WHERE borrower = 2"),
                     n_live);
    move(2, 0);
    ck_assert_int_eq(count_live(first), n_live);
    check_same(expected, dump_slot(first));
}
END_TEST

START_TEST(a_removed_directory_has_no_parent_in_its_new_shard)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    Gabion__AttrReply *reply;

    request.parent = meta_fixture_directory(first, directory, "removed");
    request.name = meta_fixture_bytes("..");
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "removed", true), 0);
    move(0, 1);
    ck_assert_int_eq(get_attr_error(&shards[1], request.parent), 0);
    ck_assert_int_eq(meta_read_lookup(shards[1].reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, ENOENT);
    gabion__attr_reply__free_unpacked(reply, nullptr);
}
END_TEST

static uint64_t digest_slot(struct meta_fixture *f, uint64_t snapshot)
{
    const struct digest_view view = { f->reader, snapshot, nullptr };
    uint64_t sum = 0;

    for (uint64_t ino = directory; ino < first->next_ino; ino++) {
        sum += view_digest(&view, ino);
    }
    return sum;
}

/* The target lists only snapshot 2, which the source has dropped. Until the
 * last chunk, no snapshot of its list sees the rows that it imports. */
START_TEST(a_new_shard_serves_exactly_the_snapshots_of_the_source)
{
    struct meta_fixture *target = &shards[1];
    uint64_t expected = digest_slot(first, 1);

    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(
            meta_fixture_history(&shards[i], HISTORY_OP(BEGIN_EPOCH), 2), 0);
    }
    for (unsigned i = 0; i < 30; i++) {
        change(i);
    }
    ck_assert_int_eq(meta_fixture_history(first, HISTORY_OP(DROP), 2), 0);
    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    ck_assert_int_eq(history_prune_enqueue(&target->db->history, 0, 9), 0);
    meta_fixture_prune(target);
    run_until(0, PHASE(IDLE));
    meta_fixture_prune(target);
    target->session = first->session;
    ck_assert_int_eq(meta_fixture_unlink(target, directory, "large", false), 0);
    ck_assert_uint_eq(digest_slot(target, 1), expected);
    ck_assert_int_eq(meta_fixture_history(target, HISTORY_OP(LOCK), 2), ESTALE);
}
END_TEST

START_TEST(a_source_of_level_2_hands_its_rows_to_a_newer_target)
{
    uint64_t ino;

    meta_fixture_close(first);
    meta_fixture_open(first);
    meta_fixture_migrate(first, FEATURE_LEVEL_WHOLE_FILES);
    first->next_ino = ino_make(SLOT, first->next_ino);
    directory = meta_fixture_directory(first, META_ROOT_INO, "directory");
    ino = add_large_file("large");
    (void)meta_fixture_symlink(first, directory, "link");
    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    meta_fixture_reach_floor(first); /* the upgrade interrupts the move */
    run_until(0, PHASE(IDLE));
    ck_assert_int_eq(get_attr_error(&shards[1], ino), 0);
    ck_assert_int_eq(
        meta_fixture_history(&shards[1], HISTORY_OP(BEGIN_EPOCH), 1), 0);
    ck_assert_uint_eq(digest_slot(&shards[1], 1), digest_slot(&shards[1], 0));
}
END_TEST

START_TEST(a_source_of_level_3_hands_its_trash_to_a_newer_target)
{
    Gabion__ChangeTrash op = { .turns_on = true };

    meta_fixture_close(first);
    meta_fixture_open(first);
    meta_fixture_migrate(first, FEATURE_LEVEL_TRASH);
    first->next_ino = ino_make(SLOT, first->next_ino);
    directory = meta_fixture_directory(first, META_ROOT_INO, "directory");
    (void)meta_fixture_apply_own(first, GABION__OP__BODY_CHANGE_TRASH, &op);
    (void)meta_fixture_file(first, directory, "binned");
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "binned", false), 0);
    move(0, 1);
    ck_assert_int_eq(
        meta_fixture_query(&shards[1], "SELECT n_unindexed FROM trash_total"),
        1);
}
END_TEST

START_TEST(a_source_of_level_4_hands_over_inodes_without_birth_times)
{
    uint64_t expected;

    meta_fixture_close(first);
    meta_fixture_open(first);
    meta_fixture_migrate(first, FEATURE_LEVEL_REVOCATION);
    first->next_ino = ino_make(SLOT, first->next_ino);
    directory = meta_fixture_directory(first, META_ROOT_INO, "directory");
    ck_assert_int_eq(meta_fixture_history(first, HISTORY_OP(BEGIN_EPOCH), 1),
                     0);
    (void)meta_fixture_file(first, directory, "later");
    expected = digest_slot(first, 1);
    move(0, 1);
    ck_assert_uint_eq(digest_slot(&shards[1], 1), expected);
    ck_assert_int_eq(meta_fixture_attr(&shards[1], directory).birth_ns, 0);
}
END_TEST

START_TEST(malformed_steps_change_nothing)
{
    Gabion__SlotTransfer transfer = GABION__SLOT_TRANSFER__INIT;
    Gabion__SlotCursor next = GABION__SLOT_CURSOR__INIT;
    Gabion__SlotChunk chunk = GABION__SLOT_CHUNK__INIT;
    Gabion__MoveSlots op = GABION__MOVE_SLOTS__INIT;
    Gabion__SlotRow row;
    Gabion__SlotRow *rows = &row;
    int64_t ino = (int64_t)(_i == 0 ? META_ROOT_INO : files[0]);

    begin_move(0, 1);
    run_until(1, PHASE(IMPORTING));
    transfer.number = transfer.to = 1;
    transfer.slots = (ProtobufCBinaryData){ sizeof mover.move.slots.bits,
                                            mover.move.slots.bits };
    gabion__slot_row__init(&row);
    row.table = _i == 1 ? SLOT_TABLES : SLOT_TABLE_SYMLINK;
    row.types = (char[]){ 'i', _i == 2 ? '\0' : 'n', '\0' };
    row.integer = &ino;
    row.n_integer = chunk.n_row = next.n_chunks = 1;
    chunk.next = &next;
    chunk.row = &rows;
    op.move = &transfer;
    op.action = GABION__SLOT_ACTION__SLOTS_IMPORT;
    op.chunk = &chunk;
    ck_assert_int_eq(
        meta_fixture_apply_own(&shards[1], GABION__OP__BODY_MOVE_SLOTS, &op)
            ->error,
        EINVAL);
    row.n_integer = 0;
    ck_assert_int_eq(validate_move_slots(&op, nullptr), -EINVAL);
    run_until(0, PHASE(IDLE));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_slots");
    TCase *tcase = tcase_create("moves");

    tcase_add_checked_fixture(tcase, slot_fixture_setup, slot_fixture_teardown);
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, every_table_moves_or_is_known_to_stay);
    tcase_add_test(tcase, these_tests_have_rows_in_every_table_that_moves);
    tcase_add_loop_test(tcase, target_gets_the_rows_that_the_source_had_last, 0,
                        4);
    tcase_add_test(tcase, stored_cursors_keep_their_meaning_with_more_tables);
    tcase_add_test(tcase, table_that_is_added_during_a_move_is_moved);
    tcase_add_test(tcase, move_ends_although_clients_outpace_it);
    tcase_add_test(tcase, retention_is_ended_only_by_the_shard_that_serves_it);
    tcase_add_test(tcase, move_ends_although_rows_change_after_the_last_chunk);
    tcase_add_test(tcase, objects_stay_live_over_further_moves_and_back);
    tcase_add_test(tcase,
                   a_new_shard_serves_exactly_the_snapshots_of_the_source);
    tcase_add_test(tcase, a_source_of_level_2_hands_its_rows_to_a_newer_target);
    tcase_add_test(tcase,
                   a_source_of_level_3_hands_its_trash_to_a_newer_target);
    tcase_add_test(tcase,
                   a_source_of_level_4_hands_over_inodes_without_birth_times);
    tcase_add_loop_test(tcase, malformed_steps_change_nothing, 0, 3);
    tcase_add_test(tcase, a_removed_directory_has_no_parent_in_its_new_shard);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
