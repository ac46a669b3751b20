/* Seeded random changes, moves of data, snapshots, deletions and pruning. Each
 * snapshot must always read as the live state did when it was taken, and
 * meta_check() must find the invariants of history.h intact. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/mix64.h"
#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "tests/lib/apply_world.h"
#include "tests/lib/view_digest.h"
#include "tests/run_suite.h"

constexpr unsigned STEPS = 2500;
constexpr unsigned INODES_MAX = 1024;
constexpr unsigned N_SNAPSHOTS = 5;
constexpr unsigned FILE_MAX = 600;
constexpr unsigned PIECES_MAX = 4;

enum plant {
    PLANT_NONE,
    PLANT_JOIN,
    PLANT_NO_OLD_CUT,
    PLANT_EARLY_PRUNE,
    N_PLANTS
};

static struct {
    uint64_t random;
    struct {
        uint64_t number; /* 0: none */
        uint64_t digests[INODES_MAX];
        int64_t links; /* sum_links() */
    } snapshots[N_SNAPSHOTS];
    uint8_t copies[STEPS][PIECES_MAX * 2 * FILE_MAX]; /* the shard's objects */
    bool joins_all;                                   /* PLANT_JOIN is active */
    enum plant plant;
    unsigned n_old_moves;
    unsigned n_in_place;
    unsigned n_changed; /* digests that have differed */
} w;

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's names */
typeof(history_is_seen) __real_history_is_seen, __wrap_history_is_seen;

int __wrap_history_is_seen(struct history *history,
                           uint64_t ino,
                           uint64_t born,
                           uint64_t died,
                           bool *ret_is_seen)
{
    return __real_history_is_seen(history, ino, w.joins_all ? died : born, died,
                                  ret_is_seen);
}
/* NOLINTEND(bugprone-reserved-identifier) */

static uint64_t below(uint64_t limit)
{
    return mix64(++w.random) % limit;
}

static ProtobufCBinaryData random_bytes(size_t size)
{
    static uint8_t bytes[2000];

    for (size_t i = 0; i < size; i++) {
        bytes[i] = (uint8_t)below(256);
    }
    return (ProtobufCBinaryData){ size, bytes };
}

static const char *random_name(void)
{
    return &"abcdef"[below(6)];
}

/* The query's value for a random number as ?1, or 0. */
static int64_t pick(const char *query, int64_t second)
{
    int64_t value = 0;
    int rc = meta_sql_fetch(&f.db->writer, query,
                            (int64_t[]){ (int64_t)below(100000), second }, 2,
                            &value);

    return rc == 0 ? value : 0;
}

static uint64_t random_inode(uint32_t type)
{
    int64_t ino = pick("SELECT ino FROM inode WHERE mode & 61440 = ?2 ORDER BY "
                       "ino * ?1 % 1009",
                       type);

    return ino != 0 ? (uint64_t)ino : ROOT;
}

/* An inode whose bytes have stayed in place (H6), or 0. */
static uint64_t random_in_place(void)
{
    return (uint64_t)pick(
        "SELECT ino FROM old_extent WHERE " HISTORY_IS_IN_PLACE
        " ORDER BY ino * ?1 % ?2",
        1009);
}

static uint8_t object_byte(const struct object_id *id, uint64_t offset)
{
    return id->session == OBJECT_SESSION_SHARD
               ? w.copies[id->serial][offset]
               : (uint8_t)mix64(id->serial << 20 | offset);
}

/* ---------------------------------------------------------- clients' changes
 */

static void change_name(void)
{
    static const uint32_t types[] = { S_IFREG, S_IFREG, S_IFREG, S_IFLNK,
                                      S_IFDIR };
    uint64_t parent = below(2) == 0 ? ROOT : random_inode(S_IFDIR);
    uint64_t other = random_inode(S_IFDIR);
    const char *name = random_name();
    uint32_t flags = below(3) == 0 ? 2 : 0;

    f.held_open = below(2) == 0;
    switch (below(7)) {
    case 0:
    case 1:
        (void)meta_fixture_create(&f, parent, name, types[below(5)] | 0755,
                                  &other);
        break;
    case 2:
        (void)meta_fixture_link(&f, random_inode(S_IFREG), parent, name);
        break;
    case 3:
        (void)meta_fixture_rename(&f, parent, name, other, random_name(),
                                  flags);
        break;
    default:
        (void)meta_fixture_unlink(&f, parent, name, below(3) == 0);
    }
}

static void write_inline(uint64_t ino, uint64_t offset, uint64_t length)
{
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__CommitWrites op = GABION__COMMIT_WRITES__INIT;

    extent.offset = offset;
    extent.length = length;
    extent.data = random_bytes(length);
    file.ino = ino;
    file.extent = (Gabion__Extent *[]){ &extent };
    op.file = (Gabion__FileWrite *[]){ &file };
    op.n_file = file.n_extent = 1;
    (void)meta_fixture_run(&f, GABION__OP__BODY_COMMIT_WRITES, &op);
}

/* Replace a small file. The new one may get the inode number of a freed one. */
static void replace_small_file(void)
{
    const char *name = &"ghij"[below(4)];
    uint64_t next_ino = f.next_ino;
    uint64_t ino;

    f.held_open = below(4) == 0;
    (void)meta_fixture_unlink(&f, ROOT, name, false);
    ino = random_in_place();
    w.n_in_place += ino != 0;
    if (ino != 0 && below(4) == 0) {
        f.next_ino = ino;
    }
    if (meta_fixture_create(&f, ROOT, name, S_IFREG | 0644, &ino) == 0) {
        write_inline(ino, below(4) == 0 ? 50 : 0, 200);
    }
    f.next_ino = next_ino + 1;
}

/* Punch a hole as in a file with thousands of extents. */
static void leave_cut(uint64_t ino, uint64_t from, uint64_t to)
{
    struct meta_inode inode;
    uint64_t budget = 0;

    ck_assert(meta_db_begin(f.db) == 0 &&
              meta_inode_get(f.db, ino, &inode) == 0 &&
              meta_cut_punch(f.db, &inode, from, to, &budget) == 0 &&
              meta_inode_put(f.db, &inode) == 0 &&
              meta_object_flush(f.db) == 0 && meta_db_commit(f.db) == 0);
}

static void change_data(void)
{
    uint64_t ino = random_inode(S_IFREG);
    uint64_t offset = 50 * below(FILE_MAX / 50);
    uint64_t length = 50 + 50 * below(4);

    switch (below(10)) {
    case 0:
        (void)meta_fixture_set_size(&f, ino, below(FILE_MAX));
        break;
    case 1:
        (void)meta_fixture_allocate(&f, ino, offset + 7, length, 2);
        break;
    case 2:
        (void)meta_fixture_clone(&f, random_inode(S_IFREG), 30, ino, offset,
                                 length);
        break;
    case 3:
        leave_cut(ino, offset, offset + length);
        break;
    case 4:
    case 5:
    case 6:
        write_inline(ino, offset, length);
        break;
    default:
        (void)meta_fixture_write(&f, ino, offset, length);
    }
}

static void change_attributes(void)
{
    Gabion__RemoveXattr remove = GABION__REMOVE_XATTR__INIT;
    Gabion__Annotate annotate = GABION__ANNOTATE__INIT;
    uint64_t ino = random_inode(below(3) == 0 ? S_IFDIR : S_IFREG);
    const char *name = below(2) == 0 ? "user.a" : "user.b";
    ProtobufCBinaryData value = random_bytes(below(4) == 0 ? 2000 : below(3));

    remove.ino = annotate.ino = ino;
    remove.name = meta_fixture_bytes(name);
    annotate.expected = meta_fixture_bytes(&"xy"[below(3)]);
    annotate.annotation = meta_fixture_bytes(&"xy"[below(3)]);
    switch (below(5)) {
    case 0:
        (void)set_attr(ino, 1 | 32, (uint32_t)below(0777), f.now_ns);
        break;
    case 1:
        (void)meta_fixture_run(&f, GABION__OP__BODY_REMOVE_XATTR, &remove);
        break;
    case 2:
        (void)meta_fixture_set_xattr(&f, ino, name, value.data, value.len, 0);
        break;
    default:
        (void)meta_fixture_run(&f, GABION__OP__BODY_ANNOTATE, &annotate);
    }
}

/* ---------------------------------------------------------- the shard's jobs
 */

static void reap(void)
{
    Gabion__ReapOrphans op = GABION__REAP_ORPHANS__INIT;
    uint64_t ino =
        (uint64_t)pick("SELECT ino FROM orphan ORDER BY ino * ?1 % ?2", 1009);

    op.ino = &ino;
    op.n_ino = ino != 0;
    op.cut_file = below(2) == 0 ? random_inode(S_IFREG) : 0;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_REAP_ORPHANS, &op);
}

/* A MoveExtents with its parts. */
struct move {
    Gabion__MoveExtents op;
    Gabion__ObjectInfo object;
    uint8_t *content; /* borrowed: of the object */
    Gabion__MovedPiece pieces[PIECES_MAX];
    Gabion__PackedExtent packed[PIECES_MAX];
    uint8_t ids[PIECES_MAX + 1][OBJECT_ID_SIZE];
};

static void add_piece(struct move *move, sqlite3_stmt *row, uint64_t ino)
{
    size_t i = move->op.n_piece++;
    Gabion__MovedPiece *piece = move->op.piece[i] = &move->pieces[i];
    struct object_id id = { (uint64_t)sqlite3_column_int64(row, 3),
                            (uint64_t)sqlite3_column_int64(row, 4) };
    uint64_t length = (uint64_t)sqlite3_column_int64(row, 2);
    uint64_t margin = below(4) == 0 ? length / 3 : 0;

    gabion__moved_piece__init(piece);
    piece->ino = ino;
    piece->died = (uint64_t)sqlite3_column_int64(row, 0);
    piece->offset = (uint64_t)sqlite3_column_int64(row, 1) + margin;
    piece->length = length - 2 * margin;
    piece->old = (uint32_t)i;
    piece->old_offset = (uint64_t)sqlite3_column_int64(row, 5) + margin;
    object_id_encode(&id, move->ids[i]);
    move->op.old[move->op.n_old++] =
        (ProtobufCBinaryData){ OBJECT_ID_SIZE, move->ids[i] };
    for (uint64_t j = 0; j < piece->length; j++) {
        move->content[move->object.size++] =
            object_byte(&id, piece->old_offset + j);
    }
}

static void add_packed(struct move *move, sqlite3_stmt *row, uint64_t ino)
{
    size_t i = move->op.n_packed++;
    Gabion__PackedExtent *packed = move->op.packed[i] = &move->packed[i];

    gabion__packed_extent__init(packed);
    packed->ino = ino;
    packed->died = (uint64_t)sqlite3_column_int64(row, 0);
    packed->offset = (uint64_t)sqlite3_column_int64(row, 1);
    packed->length = (uint64_t)sqlite3_column_int64(row, 2);
    packed->data_version =
        packed->died == 0 ? meta_fixture_attr(&f, ino).data_version : 0;
    memcpy(&move->content[move->object.size], sqlite3_column_blob(row, 6),
           packed->length);
    move->object.size += packed->length;
}

static void plan_move(struct move *move)
{
    uint64_t ino = w.n_in_place > 0 && below(5) == 0 ? random_in_place()
                                                     : random_inode(S_IFREG);
    bool packs = below(3) == 0;
    bool is_old = below(2) == 0;
    sqlite3_stmt *rows = nullptr;

    ck_assert_int_eq(
        meta_sql_query(
            &f.db->writer,
            "SELECT died, offset, length, session, serial, object_offset,"
            " coalesce(e.data, d.data) FROM old_extent e"
            " LEFT JOIN inline_data d USING (ino, offset)"
            " WHERE ino = ?1 AND (session = 0) = ?2 AND ?3"
            " UNION ALL SELECT 0, offset, length, session, serial, "
            "object_offset,"
            " coalesce(e.data, d.data) FROM extent e LEFT JOIN inline_data d"
            " USING (ino, offset) WHERE ino = ?1 AND (session = 0) = ?2"
            " AND NOT ?3 ORDER BY 2, 1 LIMIT ?4",
            (int64_t[]){ (int64_t)ino, packs, is_old, PIECES_MAX }, 4, &rows),
        0);
    while (meta_sql_row(rows) == 0) {
        (packs ? add_packed : add_piece)(move, rows, ino);
        w.n_old_moves += is_old;
    }
}

/* Rewrite or pack some extents of a file, which may change meanwhile. */
static void move_data(void)
{
    Gabion__ClaimObject claim = GABION__CLAIM_OBJECT__INIT;
    struct object_id id = { OBJECT_SESSION_SHARD, f.db->counters.next_object };
    struct move move = { .op = GABION__MOVE_EXTENTS__INIT,
                         .content = w.copies[id.serial] };

    move.object = meta_fixture_object(&f, 0, move.ids[PIECES_MAX]);
    object_id_encode(&id, move.ids[PIECES_MAX]);
    move.op.object = &move.object;
    move.op.old = (ProtobufCBinaryData[PIECES_MAX]){ { 0 } };
    move.op.piece = (Gabion__MovedPiece *[PIECES_MAX]){ nullptr };
    move.op.packed = (Gabion__PackedExtent *[PIECES_MAX]){ nullptr };
    plan_move(&move);
    if (move.object.size == 0) {
        return;
    }
    claim.number = id.serial;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_CLAIM_OBJECT, &claim);
    change_data();
    w.joins_all = w.plant == PLANT_JOIN;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_MOVE_EXTENTS, &move.op)
            ->error,
        0);
    w.joins_all = false;
}

/* ---------------------------------------------------------------- snapshots */

/* A checksum of the rows of `link` that a snapshot sees. */
static int64_t sum_links(uint64_t number)
{
    return pick(
        "SELECT sum(ino * 10007 + parent * 11 + length(name)) FROM"
        " (SELECT ino, parent, name FROM link WHERE born <= ?2 UNION ALL"
        " SELECT ino, parent, name FROM old_link WHERE born <= ?2 AND died > "
        "?2)",
        (int64_t)number);
}

static void take(size_t i)
{
    const struct digest_view live = { f.reader, 0, object_byte };

    ck_assert_uint_le(f.next_ino, INODES_MAX);
    for (uint64_t ino = 1; ino < f.next_ino; ino++) {
        w.snapshots[i].digests[ino] = view_digest(&live, ino);
    }
    w.snapshots[i].links = sum_links(INT64_MAX);
    w.snapshots[i].number = meta_db_epoch(f.db) + below(2);
    w.snapshots[i].number += w.snapshots[i].number == 0;
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(BEGIN_EPOCH),
                                          w.snapshots[i].number),
                     0);
}

static void verify_and_drop(size_t i)
{
    static const char *const damage[N_PLANTS] = {
        [PLANT_NO_OLD_CUT] = "DELETE FROM old_cut",
        [PLANT_EARLY_PRUNE] = "DELETE FROM old_inode_extra",
    };
    const struct digest_view view = { f.reader, w.snapshots[i].number,
                                      object_byte };

    if (damage[w.plant] != nullptr) {
        ck_assert_int_eq(meta_sql_exec(&f.db->writer, damage[w.plant]), 0);
    }
    for (uint64_t ino = 1; ino < f.next_ino; ino++) {
        w.n_changed += view_digest(&view, ino) != w.snapshots[i].digests[ino];
    }
    w.n_changed += sum_links(view.snapshot) != w.snapshots[i].links;
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(DROP), view.snapshot),
                     0);
    ck_assert_uint_eq(view_digest(&view, ROOT), ESTALE);
    w.snapshots[i].number = 0;
}

static void check_soundness(void)
{
    struct meta_findings findings;

    ck_assert_int_eq(meta_check(f.db, nullptr, nullptr, &findings), 0);
    ck_assert_msg(findings.n == 0 || w.plant != PLANT_NONE, "%s",
                  findings.texts[0]);
    meta_findings_clear(&findings);
}

static void change_snapshots(void)
{
    size_t i = below(N_SNAPSHOTS);

    (w.snapshots[i].number == 0 ? take : verify_and_drop)(i);
    if (below(2) == 0) {
        meta_fixture_prune(&f);
    }
    if (below(8) == 0) {
        check_soundness();
        meta_fixture_reopen(&f);
    }
}

static void run(uint64_t seed, enum plant plant)
{
    static void (*const steps[])(
        void) = { change_name, change_name,       change_data, change_data,
                  change_data, change_attributes, move_data,   reap };

    memset(&w, 0, sizeof w);
    w.random = seed << 32;
    w.plant = plant;
    meta_fixture_migrate(&f, FEATURE_LEVEL_MAX);
    for (unsigned i = 0; i < STEPS && w.n_changed == 0; i++) {
        steps[below(sizeof steps / sizeof steps[0])]();
        if (i > STEPS / 2 && below(8) == 0) {
            replace_small_file();
        }
        if (i > 100 && below(25) == 0) {
            change_snapshots();
        }
    }
    for (size_t i = 0; i < N_SNAPSHOTS; i++) {
        if (w.snapshots[i].number != 0) {
            verify_and_drop(i);
        }
    }
}

START_TEST(snapshots_never_change_and_leave_nothing_behind)
{
    run((uint64_t)_i, PLANT_NONE);
    ck_assert_uint_eq(w.n_changed, 0);
    ck_assert_uint_gt(w.n_old_moves, 0);
    ck_assert_uint_gt(w.n_in_place, 0);
    meta_fixture_prune(&f);
    check_soundness();
    ck_assert_int_eq(meta_fixture_query(
                         &f, "SELECT size + (SELECT count(*) FROM old_inode)"
                             " + (SELECT count(*) FROM old_run) FROM history"),
                     0);
}
END_TEST

START_TEST(planted_bugs_are_found)
{
    run(1, (enum plant)_i);
    ck_assert_uint_gt(w.n_changed, 0);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_set_timeout(tcase, 300);
    tcase_add_loop_test(tcase, snapshots_never_change_and_leave_nothing_behind,
                        0, (int)test_sized(3, 20));
    tcase_add_loop_test(tcase, planted_bugs_are_found, PLANT_JOIN, N_PLANTS);
}

int main(void)
{
    return run_apply_suite("history_model", add_tests);
}
