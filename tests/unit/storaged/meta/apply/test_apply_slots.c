/* Moves of slots between three databases, driven by the real mover. The shard
 * simulator covers the faults of nodes and networks; these tests cover every
 * table, and what clients see in each phase. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "proto/ino.h"
#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/history/history_prune.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "storaged/meta/slots/slot_tables.h"
#include "tests/lib/slot_mover.h"
#include "tests/lib/view_digest.h"
#include "tests/run_suite.h"

#define N_FILES 8u

/* Shards 1 and 2 are new, and start without slots. */
static struct meta_fixture *const first = &shards[0];
static uint64_t directory; /* in SLOT, like its files */
static uint64_t files[N_FILES];

/* ------------------------------------------------------------------ clients */

static int lock_file(struct meta_fixture *f, uint64_t ino, uint64_t byte)
{
    Gabion__LockFile op = GABION__LOCK_FILE__INIT;

    op.ino = ino;
    op.owner = byte;
    op.type = 2;
    op.first = op.last = byte;
    return meta_fixture_run(f, GABION__OP__BODY_LOCK_FILE, &op)->error;
}

static int write_inline(struct meta_fixture *f, uint64_t ino, uint64_t offset)
{
    static uint8_t bytes[1000];
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__CommitWrites op = GABION__COMMIT_WRITES__INIT;
    Gabion__Extent *extents = &extent;
    Gabion__FileWrite *writes = &file;

    memset(bytes, (int)f->sequence, sizeof bytes);
    extent.offset = offset;
    extent.length = sizeof bytes;
    extent.data = (ProtobufCBinaryData){ sizeof bytes, bytes };
    file.ino = ino;
    file.extent = &extents;
    file.n_extent = 1;
    op.file = &writes;
    op.n_file = 1;
    return meta_fixture_run(f, GABION__OP__BODY_COMMIT_WRITES, &op)->error;
}

static int annotate(struct meta_fixture *f, uint64_t ino)
{
    Gabion__Annotate op = GABION__ANNOTATE__INIT;

    op.ino = ino;
    op.annotation = meta_fixture_bytes("note");
    return meta_fixture_run(f, GABION__OP__BODY_ANNOTATE, &op)->error;
}

static void fill_trash(void)
{
    Gabion__TrashRule rule = { .ino = directory, .is_set = true };
    Gabion__ChangeTrash op = { .rule = &rule, .turns_on = true };

    (void)meta_fixture_apply_own(first, GABION__OP__BODY_CHANGE_TRASH, &op);
    (void)meta_fixture_file(first, directory, "binned");
    (void)meta_fixture_unlink(first, directory, "binned", false);
    op = (Gabion__ChangeTrash){ .turns_off = true };
    (void)meta_fixture_apply_own(first, GABION__OP__BODY_CHANGE_TRASH, &op);
}

/* Add the file "kept", whose period ends at 1000 ms. */
static void add_retained_file(void)
{
    Gabion__Retention retention = GABION__RETENTION__INIT;
    Gabion__SetRetention op = GABION__SET_RETENTION__INIT;

    retention.mode = GABION__RETENTION_MODE__RETENTION_COMPLIANCE;
    retention.until_ms = 1000;
    op.ino = meta_fixture_file(first, directory, "kept");
    op.retention = &retention;
    op.sets_period = true;
    (void)meta_fixture_run(first, GABION__OP__BODY_SET_RETENTION, &op);
}

/* Apply an op of a client whose map has the moves up to `moved`. */
static int run_with_map(struct meta_fixture *f,
                        uint64_t moved,
                        Gabion__Op__BodyCase which,
                        void *body)
{
    Gabion__Op op = GABION__OP__INIT;

    op.session = f->session;
    op.sequence = ++f->sequence;
    op.slots_version = moved + 1;
    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    return meta_fixture_apply(f, &op)->error;
}

static int take_lease(uint64_t ino, uint64_t moved)
{
    Gabion__TakeLease op = GABION__TAKE_LEASE__INIT;

    op.ino = ino;
    return run_with_map(first, moved, GABION__OP__BODY_TAKE_LEASE, &op);
}

static int reserve(struct meta_fixture *f, uint64_t moved)
{
    Gabion__ReserveInodes op = GABION__RESERVE_INODES__INIT;

    op.count = 10;
    return run_with_map(f, moved, GABION__OP__BODY_RESERVE_INODES, &op);
}

static int get_attr_error(struct meta_fixture *f, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int error;

    request.ino = ino;
    ck_assert_int_eq(meta_read_attr(f->reader, &request, &reply), 0);
    error = reply->error;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

/* Make change number `n` in the slot. Some of them fail. */
static void change(uint64_t n)
{
    uint64_t ino = files[n % N_FILES];
    char name[16];
    char other[16];

    (void)snprintf(name, sizeof name, "name%d", (int)(n % 7));
    (void)snprintf(other, sizeof other, "name%d", (int)(n % 5));
    switch (n % 11) {
    case 0:
        (void)meta_fixture_create(first, directory, name, S_IFLNK | 0777, &ino);
        break;
    case 1:
        (void)meta_fixture_rename(first, directory, name, directory, other, 0);
        break;
    case 2:
        (void)meta_fixture_unlink(first, directory, name, false);
        break;
    case 3:
        (void)meta_fixture_set_xattr(first, ino, "user.a", name, n % 4, 0);
        break;
    case 4:
        (void)write_inline(first, ino, n % 3 * 700);
        break;
    case 5:
        (void)meta_fixture_set_size(first, ino, n % 4 * 500);
        break;
    case 6:
        (void)lock_file(first, ino, n % 3);
        break;
    case 7:
        (void)annotate(first, ino);
        break;
    default:
        (void)meta_fixture_write(first, ino, n % 3 * 900, 1000);
    }
}

/* Give the tables rows that change() does not reach. The cut has no extents,
 * because an op leaves one only for thousands of them. */
static uint64_t add_large_file(const char *name)
{
    static const char value[2000];
    uint64_t ino = meta_fixture_file(first, directory, name);
    char sql[96];

    ck_assert_int_eq(
        meta_fixture_set_xattr(first, ino, "user.a", value, sizeof value, 0),
        0);
    ck_assert_int_eq(write_inline(first, ino, 0), 0);
    ck_assert_int_eq(meta_fixture_write(first, ino, UINT64_C(1) << 32, 100), 0);
    ck_assert_int_eq(meta_fixture_write(first, ino, UINT64_C(1) << 33, 100), 0);
    (void)snprintf(sql, sizeof sql,
                   "INSERT INTO cut(ino, end, start) VALUES (%" PRIu64
                   ", 9000, 8000)",
                   ino);
    ck_assert_int_eq(meta_sql_exec(&first->db->writer, sql), 0);
    ck_assert_int_eq(annotate(first, ino), 0);
    return ino;
}

/* Take snapshot 1, and give each of the history tables a row. */
static void add_history(void)
{
    uint64_t ino = add_large_file("old");

    ck_assert_int_eq(meta_fixture_link(first, ino, directory, "hard"), 0);

    (void)meta_fixture_symlink(first, directory, "link");
    ck_assert_int_eq(meta_fixture_history(first, HISTORY_OP(BEGIN_EPOCH), 1),
                     0);
    ck_assert_int_eq(meta_fixture_write(first, ino, 8000, 1000), 0);
    first->held_open = false;
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "hard", false), 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "old", false), 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "link", false), 0);
    first->held_open = true;
}

/* Add a hard link, and a share from another slot. */
static void add_usage(void)
{
    Gabion__UsageShare share = GABION__USAGE_SHARE__INIT;
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;

    ck_assert_int_eq(
        meta_fixture_link(first, meta_fixture_file(first, directory, "one"),
                          directory, "two"),
        0);
    share.directory = directory;
    op.action = GABION__USAGE_ACTION__USAGE_DELIVER;
    op.share = &(Gabion__UsageShare *){ &share };
    op.n_share = 1;
    (void)meta_fixture_apply_own(first, GABION__OP__BODY_CHANGE_USAGE, &op);
}

static void setup(void)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    memset(&mover, 0, sizeof mover);
    meta_fixture_open(first);
    migrate.feature_level = FEATURE_LEVEL_MAX;
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        if (i > 0) {
            meta_fixture_open_empty(&shards[i], i);
        }
        (void)meta_fixture_apply_own(&shards[i], GABION__OP__BODY_MIGRATE,
                                     &migrate);
    }
    first->held_open = true;
    first->next_ino = ino_make(SLOT, first->next_ino);
    directory = meta_fixture_directory(first, META_ROOT_INO, "directory");
    for (unsigned i = 0; i < N_FILES; i++) {
        files[i] = meta_fixture_file(first, directory,
                                     (char[]){ (char)('a' + i), '\0' });
    }
    for (unsigned i = 0; i < 90; i++) {
        change(i);
    }
    (void)add_large_file("large");
    add_history();
    add_retained_file();
    fill_trash();
    add_usage();
}

static void teardown(void)
{
    stop_mover();
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        meta_fixture_check_and_close(&shards[i]);
    }
}

/* -------------------------------------------------------------------- tests */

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
    sqlite3_str *text = sqlite3_str_new(NULL);

    for (unsigned i = 0; i < SLOT_TABLES; i++) {
        char *query = sqlite3_mprintf(
            "SELECT * FROM %s WHERE %s >> 53 = %u ORDER BY %s", table_name(i),
            strstr(table_name(i), "dentry") != NULL ? "parent"
            : i == SLOT_TABLE_USAGE                 ? "base"
            : i == SLOT_TABLE_USAGE_IN              ? "directory"
                                                    : "ino",
            SLOT,
            strstr(table_name(i), "old_") != NULL ? "2, 4, 5"
            : i == SLOT_TABLE_INLINE_DATA         ? "2, 3"
                                                  : "1, 2");
        sqlite3_stmt *rows = NULL;

        (void)sqlite3_prepare_v2(f->sqlite, query, -1, &rows, NULL);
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
    ck_assert(found != NULL && strcmp(expected, found) == 0);
    sqlite3_free(expected);
    sqlite3_free(found);
}

START_TEST(every_table_moves_or_is_known_to_stay)
{
    static const char staying[] =
        " meta counter object repair refused forgotten loan refused_loan"
        " link_offer name_pass quota trash_total"
        " session gone_session result orphan cluster_map txn intent lock"
        " tombstone mark inline_upgrade hold kept catalog history epoch "
        "epoch_realm prune old_run ";
    sqlite3_stmt *names = NULL;

    (void)sqlite3_prepare_v2(
        first->sqlite,
        "SELECT name, ' ' || name || ' ' FROM sqlite_schema"
        " WHERE type = 'table' AND name NOT LIKE 'sqlite%'",
        -1, &names, NULL);
    ck_assert_ptr_nonnull(names);
    while (sqlite3_step(names) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(names, 0);
        bool is_known =
            strstr(staying, (const char *)sqlite3_column_text(names, 1)) !=
            NULL;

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
    char *expected = NULL;

    begin_move(0, 1);
    for (unsigned i = 1; !is_in(0, PHASE(IDLE)); i++) {
        ck_assert_uint_lt(i, CALLS_MAX);
        serve_call(i % crash_every[_i] != 0);
        if (expected == NULL && is_in(0, PHASE(FROZEN))) {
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
    Gabion__SlotState *state = NULL;

    for (uint32_t table = 0; table < 20; table++) {
        uint32_t cursor = slot_table_to_cursor(table);

        ck_assert(table < 12 ? cursor == table : cursor > 12);
        ck_assert_uint_eq(slot_table_from_cursor(cursor), table);
    }
    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    ck_assert_int_eq(meta_slots_read_state(&shards[1].db->writer, &state), 0);
    ck_assert_uint_eq(state->cursor->table, 12);
    gabion__slot_state__free_unpacked(state, NULL);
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

static uint64_t digest_slot(struct meta_fixture *f, uint64_t snapshot)
{
    const struct digest_view view = { f->reader, snapshot, NULL };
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
    move(0, 1);
    ck_assert_int_eq(get_attr_error(&shards[1], ino), 0);
    ck_assert_int_eq(
        meta_fixture_history(&shards[1], HISTORY_OP(BEGIN_EPOCH), 1), 0);
    ck_assert_uint_eq(digest_slot(&shards[1], 1), digest_slot(&shards[1], 0));
}
END_TEST

START_TEST(slot_is_served_by_at_most_one_shard)
{
    struct meta_findings findings;

    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    ck_assert_int_eq(get_attr_error(first, files[0]), 0);
    ck_assert_int_eq(get_attr_error(&shards[1], files[0]), EBADSLT);
    ck_assert_int_eq(meta_check(shards[1].db, NULL, NULL, &findings), -EBUSY);
    run_until(0, PHASE(FROZEN));
    ck_assert_int_eq(get_attr_error(first, files[0]), EINPROGRESS);
    ck_assert_int_eq(meta_fixture_set_size(first, files[0], 1), EINPROGRESS);
    ck_assert_int_eq(
        meta_fixture_set_xattr(first, META_ROOT_INO, "user.a", "", 0, 0), 0);
    run_until(0, PHASE(PURGING));
    ck_assert_int_eq(get_attr_error(first, files[N_FILES - 1]), EBADSLT);
    ck_assert_int_eq(write_inline(first, files[0], 0), EBADSLT);
    ck_assert_int_eq(
        meta_fixture_unlink(first, META_ROOT_INO, "directory", true), EREMOTE);
    ck_assert_int_eq(get_attr_error(&shards[1], files[0]), 0);
    run_until(0, PHASE(IDLE));
    ck_assert_int_eq(get_attr_error(first, files[0]), EBADSLT);
}
END_TEST

START_TEST(retry_gets_its_first_result_after_moves)
{
    uint64_t before = first->sequence;

    ck_assert_int_eq(meta_fixture_unlink(first, directory, "a", false), 0);
    move(0, 1);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "b", false),
                     EBADSLT);
    first->sequence = before;
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "a", false), 0);
    move(1, 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "b", false),
                     EBADSLT);
}
END_TEST

static void note_lease(void *ino, const struct meta_lease_conflict *lease)
{
    *(uint64_t *)ino = lease->ino;
}

/* The lease of a directory, or that of a file's locks. */
START_TEST(freeze_waits_for_leases_and_none_is_granted)
{
    Gabion__GiveLeases give = GABION__GIVE_LEASES__INIT;
    uint64_t ino =
        _i == 0 ? directory : meta_fixture_file(first, directory, "x");
    uint64_t listed = 0;

    ck_assert_int_eq(take_lease(ino, 0), 0);
    begin_move(0, 1);
    run_until(0, PHASE(DRAINING));
    for (unsigned i = 0; i < 100; i++) {
        serve_call(true);
    }
    ck_assert(is_in(0, PHASE(DRAINING)));
    ck_assert_int_eq(meta_read_leases(first->reader, note_lease, &listed), 0);
    ck_assert_uint_eq(listed, ino);
    give.ino = &ino;
    give.n_ino = 1;
    (void)meta_fixture_run(first, GABION__OP__BODY_GIVE_LEASES, &give);
    ck_assert_int_eq(take_lease(ino, 0), EBUSY);
    run_until(0, PHASE(IDLE));
}
END_TEST

START_TEST(outdated_client_gets_no_lease_and_no_inode_numbers)
{
    uint64_t staying;

    first->next_ino = ino_sequence(first->next_ino);
    staying = meta_fixture_directory(first, META_ROOT_INO, "staying");
    begin_move(0, 1);
    run_until(0, PHASE(FROZEN));
    ck_assert_int_eq(reserve(first, 0), EINPROGRESS);
    run_until(0, PHASE(IDLE));
    ck_assert_uint_eq(shards[1].db->counters.next_sequence,
                      first->db->counters.next_sequence);
    ck_assert_int_eq(reserve(first, 0), EBADSLT);
    ck_assert_int_eq(take_lease(staying, 0), EBUSY);
    ck_assert_int_eq(reserve(first, 1), 0);
    ck_assert_int_eq(take_lease(staying, 1), 0);
}
END_TEST

/* Release 92a8e1c sends no version, so its map may be outdated. */
START_TEST(legacy_client_gets_inode_numbers_but_no_lease_after_a_move)
{
    Gabion__TakeLease take = GABION__TAKE_LEASE__INIT;
    Gabion__ReserveInodes numbers = GABION__RESERVE_INODES__INIT;

    first->next_ino = ino_sequence(first->next_ino);
    take.ino = meta_fixture_directory(first, META_ROOT_INO, "staying");
    numbers.count = 1;
    begin_move(0, 1);
    run_until(0, PHASE(FROZEN));
    run_until(0, PHASE(IDLE));
    ck_assert_int_eq(
        meta_fixture_run(first, GABION__OP__BODY_TAKE_LEASE, &take)->error,
        EBUSY);
    ck_assert_int_eq(
        meta_fixture_run(first, GABION__OP__BODY_RESERVE_INODES, &numbers)
            ->error,
        0);
}
END_TEST

START_TEST(locks_and_open_files_keep_their_sessions)
{
    struct meta_fixture *target = &shards[1];
    struct meta_orphan orphans[64];
    size_t n_before;
    size_t n;

    ck_assert_int_eq(lock_file(first, files[1], 77), 0);
    ck_assert_int_eq(meta_fixture_unlink(first, directory, "a", false), 0);
    ck_assert_int_eq(
        meta_read_orphans(first->reader, 0, 64, orphans, &n_before), 0);
    begin_move(0, 1);
    run_until(1, PHASE(IMPORTED));
    ck_assert_int_eq(meta_read_orphans(target->reader, 0, 64, orphans, &n), 0);
    ck_assert_uint_eq(n, 0);
    run_until(0, PHASE(IDLE));
    ck_assert_int_eq(meta_read_orphans(target->reader, 0, 64, orphans, &n), 0);
    ck_assert_uint_eq(n, n_before);
    meta_fixture_open_session(target, first->session);
    meta_fixture_open_session(target, 9);
    target->session = 9;
    target->sequence = 1;
    ck_assert_int_eq(lock_file(target, files[1], 77), EBUSY);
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
    ck_assert_int_eq(validate_move_slots(&op, NULL), -EINVAL);
    run_until(0, PHASE(IDLE));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_slots");
    TCase *tcase = tcase_create("moves");

    tcase_add_checked_fixture(tcase, setup, teardown);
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
    tcase_add_test(tcase, slot_is_served_by_at_most_one_shard);
    tcase_add_test(tcase, retry_gets_its_first_result_after_moves);
    tcase_add_loop_test(tcase, freeze_waits_for_leases_and_none_is_granted, 0,
                        2);
    tcase_add_test(tcase, outdated_client_gets_no_lease_and_no_inode_numbers);
    tcase_add_test(tcase,
                   legacy_client_gets_inode_numbers_but_no_lease_after_a_move);
    tcase_add_test(tcase, locks_and_open_files_keep_their_sessions);
    tcase_add_loop_test(tcase, malformed_steps_change_nothing, 0, 3);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
