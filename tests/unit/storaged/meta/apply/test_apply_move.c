/* Moving bytes of files to new objects, while files change. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/meta/jobs/rewrite_plan.h"
#include "storaged/meta/jobs/sparse_objects.h"
#include "storaged/meta/query/meta_read_freeing.h"
#include "tests/lib/meta_commit.h"
#include "tests/run_suite.h"

#define PIECES_MAX 8u

static struct meta_fixture f;
static uint64_t file;
static uint64_t other;

/* What the rewriter has copied, and is about to commit. */
static struct plan {
    struct meta_piece pieces[PIECES_MAX];
    size_t n;
} plan;

static int run_own(Gabion__Op__BodyCase which, void *body)
{
    return meta_fixture_apply_own(&f, which, body)->error;
}

static int claim(uint64_t number)
{
    Gabion__ClaimObject body = GABION__CLAIM_OBJECT__INIT;

    body.number = number;
    return run_own(GABION__OP__BODY_CLAIM_OBJECT, &body);
}

static void write_file(uint64_t ino, uint64_t offset, uint64_t length)
{
    ck_assert_int_eq(meta_fixture_write(&f, ino, offset, length), 0);
}

/* A file of three objects, 1 to 3, side by side. */
static void setup(void)
{
    meta_fixture_open(&f);
    file = meta_fixture_file(&f, META_ROOT_INO, "file");
    other = meta_fixture_file(&f, META_ROOT_INO, "other");
    write_file(file, 0, 1000);
    write_file(file, 1000, 1000);
    write_file(file, 2000, 1000);
    ck_assert_int_eq(claim(1), 0);
    ck_assert_int_eq(
        meta_read_pieces(f.reader, file, 0, PIECES_MAX, plan.pieces, &plan.n),
        0);
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

/* Commit the plan as object `number` of the shard. */
static int move_as(uint64_t number)
{
    Gabion__MoveExtents body = GABION__MOVE_EXTENTS__INIT;
    Gabion__ObjectInfo object;
    Gabion__MovedPiece pieces[PIECES_MAX];
    Gabion__MovedPiece *pointers[PIECES_MAX];
    ProtobufCBinaryData old[PIECES_MAX];
    uint8_t ids[PIECES_MAX + 1][OBJECT_ID_SIZE];
    struct object_id id = { OBJECT_SESSION_SHARD, number };
    uint64_t size = 0;

    for (size_t i = 0; i < plan.n; i++) {
        const struct meta_piece *piece = &plan.pieces[i];

        gabion__moved_piece__init(&pieces[i]);
        pieces[i].ino = piece->ino;
        pieces[i].offset = piece->offset;
        pieces[i].length = piece->length;
        pieces[i].old = (uint32_t)i;
        pieces[i].old_offset = piece->object_offset;
        pointers[i] = &pieces[i];
        object_id_encode(&piece->object.id, ids[i]);
        old[i] = (ProtobufCBinaryData){ OBJECT_ID_SIZE, ids[i] };
        size += piece->length;
    }
    object = meta_fixture_object(&f, size, ids[plan.n]);
    object_id_encode(&id, ids[plan.n]);
    body.object = &object;
    body.n_old = body.n_piece = plan.n;
    body.old = old;
    body.piece = pointers;
    return run_own(GABION__OP__BODY_MOVE_EXTENTS, &body);
}

/* The extents of a file: "offset+length=object:offset ...", objects of the
 * shard itself as "new". */
static const char *layout(uint64_t ino)
{
    static char text[512];
    struct meta_piece pieces[PIECES_MAX];
    size_t length = 0;
    size_t n;

    text[0] = '\0';
    ck_assert_int_eq(meta_read_pieces(f.reader, ino, 0, PIECES_MAX, pieces, &n),
                     0);
    for (size_t i = 0; i < n; i++) {
        const struct meta_piece *piece = &pieces[i];
        char object[24] = "new";

        if (piece->object.id.session != OBJECT_SESSION_SHARD) {
            (void)snprintf(object, sizeof object, "%" PRIu64,
                           piece->object.id.serial);
        }
        length += (size_t)snprintf(text + length, sizeof text - length,
                                   "%s%" PRIu64 "+%" PRIu64 "=%s:%" PRIu64,
                                   i > 0 ? " " : "", piece->offset,
                                   piece->length, object, piece->object_offset);
    }
    return text;
}

static int64_t n_garbage(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM object WHERE live = 0");
}

START_TEST(what_was_copied_is_joined_in_its_new_place)
{
    Gabion__Attr before = meta_fixture_attr(&f, file);
    Gabion__Attr after;

    ck_assert_int_eq(move_as(1), 0);
    ck_assert_str_eq(layout(file), "0+3000=new:0");
    ck_assert_int_eq(n_garbage(), 3);
    after = meta_fixture_attr(&f, file);
    ck_assert_uint_eq(after.data_version, before.data_version + 1);
    ck_assert_uint_eq(after.size, before.size);
    ck_assert_uint_eq(after.allocated, before.allocated);
    ck_assert_int_eq(after.mtime_ns, before.mtime_ns);
    ck_assert_int_eq(after.ctime_ns, before.ctime_ns);
}
END_TEST

static void nothing(void)
{
}

static void overwrite_the_middle(void)
{
    write_file(file, 1200, 300);
}

static void overwrite_all(void)
{
    write_file(file, 0, 5000);
}

static void truncate_file(void)
{
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 1500), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 5000), 0);
}

static void punch(void)
{
    ck_assert_int_eq(meta_fixture_allocate(&f, file, 500, 1000, 2), 0);
}

static void clone_to_other(void)
{
    ck_assert_int_eq(meta_fixture_clone(&f, file, 500, other, 0, 1000), 0);
}

/* The bytes of object 1 in another place. */
static void clone_from_itself(void)
{
    ck_assert_int_eq(meta_fixture_clone(&f, file, 0, file, 1000, 1000), 0);
}

static void clone_within_an_object(void)
{
    ck_assert_int_eq(meta_fixture_clone(&f, file, 0, file, 500, 500), 0);
}

static void unlink_file(void)
{
    ck_assert_int_eq(meta_fixture_unlink(&f, META_ROOT_INO, "file", false), 0);
}

/* What happens between the copying and the commit. */
static const struct {
    void (*change)(void);
    const char *file;
    const char *other;
    int64_t n_garbage;
} changes[] = {
    { nothing, "0+3000=new:0", "", 3 },
    { overwrite_the_middle, "0+1200=new:0 1200+300=4:0 1500+1500=new:1500", "",
      3 },
    { overwrite_all, "0+5000=4:0", "", 4 },
    { truncate_file, "0+1500=new:0", "", 3 },
    { punch, "0+500=new:0 1500+1500=new:1500", "", 3 },
    { clone_to_other, "0+3000=new:0", "0+500=1:500 500+500=2:0", 1 },
    { clone_from_itself, "0+1000=new:0 1000+1000=1:0 2000+1000=new:2000", "",
      2 },
    { clone_within_an_object, "0+500=new:0 500+500=1:0 1000+2000=new:1000", "",
      2 },
    { unlink_file, "", "", 4 },
};

START_TEST(what_has_changed_is_left_alone)
{
    changes[_i].change();
    ck_assert_int_eq(move_as(1), 0);
    ck_assert_str_eq(layout(file), changes[_i].file);
    ck_assert_str_eq(layout(other), changes[_i].other);
    ck_assert_int_eq(n_garbage(), changes[_i].n_garbage);
}
END_TEST

START_TEST(a_second_commit_changes_nothing)
{
    char *before;
    char *after;

    ck_assert_int_eq(move_as(1), 0);
    before = meta_fixture_dump(&f);
    ck_assert_int_eq(move_as(1), 0);
    after = meta_fixture_dump(&f);
    ck_assert_str_eq(before, after);
    free(before);
    free(after);
}
END_TEST

START_TEST(files_of_one_object_are_moved_together)
{
    size_t n;

    write_file(other, 0, 500);
    ck_assert_int_eq(
        meta_read_pieces(f.reader, other, 0, 1, &plan.pieces[plan.n], &n), 0);
    plan.n += n;
    ck_assert_int_eq(move_as(1), 0);
    ck_assert_str_eq(layout(file), "0+3000=new:0");
    ck_assert_str_eq(layout(other), "0+500=new:3000");
}
END_TEST

START_TEST(a_number_is_given_out_once)
{
    ck_assert_int_eq(claim(1), ESTALE);
    ck_assert_int_eq(claim(3), ESTALE);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(claim(1), ESTALE);
    ck_assert_int_eq(move_as(2), EINVAL);
    ck_assert_int_eq(claim(2), 0);
    ck_assert_int_eq(move_as(2), 0);
}
END_TEST

START_TEST(who_comes_too_late_changes_nothing)
{
    Gabion__RefuseObjects body = GABION__REFUSE_OBJECTS__INIT;
    struct object_id id = { OBJECT_SESSION_SHARD, 1 };
    uint8_t bytes[OBJECT_ID_SIZE];
    ProtobufCBinaryData ids = { sizeof bytes, bytes };

    object_id_encode(&id, bytes);
    body.n_id = 1;
    body.id = &ids;
    ck_assert_int_eq(run_own(GABION__OP__BODY_REFUSE_OBJECTS, &body), 0);
    ck_assert_int_eq(move_as(1), ESTALE);
    ck_assert_str_eq(layout(file), "0+1000=1:0 1000+1000=2:0 2000+1000=3:0");
}
END_TEST

static int claim_id(const struct object_id *id)
{
    Gabion__ClaimObject body = GABION__CLAIM_OBJECT__INIT;

    body.number = id->serial;
    body.session = id->session;
    return run_own(GABION__OP__BODY_CLAIM_OBJECT, &body);
}

START_TEST(a_claim_is_listed_until_its_commit)
{
    struct object_id ids[] = { { OBJECT_SESSION_SHARD, 2 },
                               { OBJECT_SESSION_SHARD, 3 } };
    struct object_id found;

    object_id_set_realm(&ids[1], 7);
    object_id_set_key(&ids[1], 2);
    object_id_mark(&ids[1]);
    meta_fixture_migrate(&f, FEATURE_LEVEL_NARROW);
    ck_assert_int_eq(claim_id(&ids[0]), EOPNOTSUPP);
    meta_fixture_migrate(&f, FEATURE_LEVEL_DORMANCY);
    ck_assert_int_eq(claim_id(&ids[0]), 0);
    ck_assert_int_eq(claim_id(&ids[1]), 0);
    ck_assert_int_eq(meta_read_claim(f.reader, 0, &found), 0);
    ck_assert_int_eq(object_id_compare(&found, &ids[0]), 0);
    ck_assert_int_eq(move_as(2), 0);
    ck_assert_int_eq(meta_read_claim(f.reader, 0, &found), 0);
    ck_assert_int_eq(object_id_compare(&found, &ids[1]), 0);
}
END_TEST

START_TEST(a_discarded_copy_is_not_revived_after_its_deletion)
{
    Gabion__ForgetObjects body = GABION__FORGET_OBJECTS__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__MoveExtents discard = GABION__MOVE_EXTENTS__INIT;
    struct object_id id = { OBJECT_SESSION_SHARD, 2 };
    uint8_t bytes[OBJECT_ID_SIZE];
    Gabion__ObjectInfo object = meta_fixture_object(&f, 1, bytes);

    meta_fixture_migrate(&f, FEATURE_LEVEL_DORMANCY);
    ck_assert_int_eq(claim_id(&id), 0);
    object_id_encode(&id, bytes);
    discard.object = &object;
    op.body_case = GABION__OP__BODY_MOVE_EXTENTS;
    op.move_extents = &discard;
    ck_assert_int_eq(meta_fixture_apply(&f, &op)->error, 0);
    ck_assert_int_eq(meta_read_claim(f.reader, 0, &id), -ENOENT);
    ck_assert_int_eq(move_as(2), ESTALE);
    body.n_id = 1;
    body.id = &object.id;
    ck_assert_int_eq(run_own(GABION__OP__BODY_FORGET_OBJECTS, &body), 0);
    ck_assert_int_eq(move_as(2), ESTALE);
    ck_assert_str_eq(layout(file), "0+1000=1:0 1000+1000=2:0 2000+1000=3:0");
}
END_TEST

START_TEST(a_file_in_a_frozen_slot_is_left_alone)
{
    uint64_t ino;

    f.next_ino = ino_make(5, f.next_ino);
    ino = meta_fixture_directory(&f, META_ROOT_INO, "moving");
    ino = meta_fixture_file(&f, ino, "frozen");
    write_file(ino, 0, 1000);
    ck_assert_int_eq(
        meta_read_pieces(f.reader, ino, 0, PIECES_MAX, plan.pieces, &plan.n),
        0);
    meta_fixture_freeze(&f, 5);
    meta_fixture_migrate(&f, FEATURE_LEVEL_DORMANCY);
    ck_assert_int_eq(meta_read_check_served(f.reader, file), 0);
    ck_assert_int_eq(meta_read_check_served(f.reader, ino), -EAGAIN);
    ck_assert_int_eq(move_as(1), 0);
    ck_assert_str_eq(layout(ino), "0+1000=4:0");
    meta_fixture_close(&f); /* a shard cannot be checked during a move */
    meta_fixture_open(&f);
}
END_TEST

START_TEST(a_file_in_a_transaction_is_left_alone)
{
    Gabion__TxnPrepare body = GABION__TXN_PREPARE__INIT;
    Gabion__TxnStep step = GABION__TXN_STEP__INIT;
    Gabion__TxnStep *steps = &step;

    step.kind = 3; /* one more name in another shard */
    step.ino = file;
    body.coordinator = 1;
    body.number = 1;
    body.part = 1;
    body.session = f.session;
    body.n_step = 1;
    body.step = &steps;
    ck_assert_int_eq(run_own(GABION__OP__BODY_TXN_PREPARE, &body), 0);
    ck_assert_int_eq(move_as(1), 0);
    ck_assert_str_eq(layout(file), "0+1000=1:0 1000+1000=2:0 2000+1000=3:0");
}
END_TEST

/* ------------------------------------------------------------------- notes */

static struct meta_rewrite_item note_of(uint64_t ino)
{
    struct meta_rewrite_item note;
    int rc = meta_read_rewrite_item(f.reader, ino - 1, &note);

    ck_assert(rc == 0 || rc == -ENOENT);
    return rc == 0 && note.ino == ino ? note : (struct meta_rewrite_item){ 0 };
}

static void settle(const struct meta_rewrite_item *note)
{
    Gabion__SettleFiles body = GABION__SETTLE_FILES__INIT;
    Gabion__NotedFile noted = GABION__NOTED_FILE__INIT;
    Gabion__NotedFile *files = &noted;

    noted.ino = note->ino;
    noted.mark = note->mark;
    body.n_file = 1;
    body.file = &files;
    ck_assert_int_eq(run_own(GABION__OP__BODY_SETTLE_FILES, &body), 0);
}

START_TEST(short_writes_to_a_longer_file_are_noted)
{
    struct meta_rewrite_item note = note_of(file);

    ck_assert_uint_eq(note.why, META_REWRITE_FRAGMENTS);
    ck_assert_int_eq(note.changed_ns, meta_fixture_attr(&f, file).ctime_ns);
    write_file(other, 0, 1000);
    ck_assert_uint_eq(note_of(other).why, 0); /* that is all it has */
    settle(&note);
    ck_assert_uint_eq(note_of(file).why, 0);
}
END_TEST

static void set_policy(uint64_t ino, uint32_t policy)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;

    set.ino = ino;
    set.valid = 64;
    set.policy = policy;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &set)->error, 0);
}

START_TEST(a_note_of_a_changed_policy_is_not_lost)
{
    struct meta_rewrite_item note = note_of(file);

    for (int i = 0; i < 2; i++) {
        set_policy(file, i == 0 ? policy_pack(1, 2) : 0);
        settle(&note);
        note = note_of(file);
        ck_assert_uint_eq(note.why,
                          META_REWRITE_FRAGMENTS | META_REWRITE_CODING);
    }
    ck_assert_uint_eq(note.policy, 0);
    write_file(file, 100, 100); /* which is known already */
    settle(&note);
    ck_assert_uint_eq(note_of(file).why, 0);
}
END_TEST

/* By a mount that has not heard that its directory is not encrypted any more.
 */
START_TEST(encrypted_bytes_are_noted_where_none_are_wanted)
{
    const struct commit_piece piece = { 0, 20, (uint32_t)_i, 0 };
    uint64_t plain = meta_fixture_file(&f, META_ROOT_INO, "plain");
    struct object_id id;
    struct meta_commit c;

    meta_commit_init(&c, &f, (size_t)_i);
    meta_commit_add(&c, plain, &piece, 1, 0);
    if (_i == 0) {
        c.extents[0][0].stream = UINT64_C(1) << OBJECT_KEY_SHIFT | 77;
    } else {
        object_id_decode(c.ids[0], &id);
        object_id_set_key(&id, 1);
        object_id_encode(&id, c.ids[0]);
    }
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_uint_eq(note_of(plain).why, META_REWRITE_CODING);
}
END_TEST

/* The fixture's objects are of ec:4+2. */
START_TEST(bytes_of_another_code_are_noted_whenever_they_come)
{
    uint64_t copy = meta_fixture_file(&f, META_ROOT_INO, "copy");
    struct meta_rewrite_item note;

    set_policy(other, policy_pack(4, 2));
    write_file(other, 0, 1000);
    ck_assert_uint_eq(note_of(other).why, 0);

    /* By a mount that has not heard of the new policy. */
    set_policy(copy, policy_pack(1, 2));
    ck_assert_uint_eq(note_of(copy).why, 0);
    write_file(copy, 0, 1000);
    note = note_of(copy);
    ck_assert_uint_eq(note.why, META_REWRITE_CODING);

    /* From a file that is yet to be rewritten. */
    set_policy(other, policy_pack(1, 2));
    settle(&note);
    ck_assert_int_eq(meta_fixture_clone(&f, other, 0, copy, 0, 1000), 0);
    ck_assert_uint_eq(note_of(copy).why, META_REWRITE_CODING);
    note = note_of(other);
    settle(&note);
    note = note_of(copy);
    settle(&note);
    ck_assert_int_eq(meta_fixture_clone(&f, other, 0, copy, 0, 1000), 0);
    ck_assert_uint_eq(note_of(copy).why, 0);
}
END_TEST

START_TEST(objects_of_which_little_is_live_are_found)
{
    struct object_id ids[4];
    struct meta_piece pieces[4];
    size_t n;

    write_file(other, 0, 200000);      /* 4 */
    write_file(other, 200000, 100000); /* 5 */
    write_file(other, 0, 120000);      /* 6: 80000 are left of 4 */
    write_file(other, 200000, 60000);  /* 7: less than half of 5, but little */
    ck_assert_int_eq(
        meta_read_sparse(f.reader, &(struct object_id){ 0, 0 }, 4, ids, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_uint_eq(ids[0].serial, 4);
    meta_fixture_reach_floor(&f);
    ck_assert_int_eq(meta_read_on_object(f.reader, &ids[0], 4, pieces, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_uint_eq(pieces[0].ino, other);
    ck_assert_uint_eq(pieces[0].offset, 120000);
    ck_assert_uint_eq(pieces[0].length, 80000);
    ck_assert_uint_eq(pieces[0].object_offset, 120000);
    ck_assert_uint_eq(pieces[0].object.size, 200000);
    ck_assert_int_eq(meta_read_sparse(f.reader, &ids[0], 4, ids, &n), 0);
    ck_assert_uint_eq(n, 0);
}
END_TEST

/* It may be a while from the look for sparse objects to its turn. */
START_TEST(an_object_that_was_cloned_since_is_not_copied)
{
    static struct rewrite_plan planned;
    struct objio_policy policy = { .k = 4, .m = 2, .min_write = 5 };
    struct object_id id = { f.session, 4 };
    size_t n;

    meta_fixture_reach_floor(&f);
    write_file(other, 0, 200000); /* 4 */
    write_file(other, 0, 120000);
    ck_assert_int_eq(
        rewrite_plan_objects(f.reader, &policy, &id, 1, &planned, &n), 0);
    ck_assert_uint_eq(planned.n, 1);
    ck_assert_int_eq(meta_fixture_clone(&f, other, 120000, file, 0, 80000), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, other, 120000, file, 80000, 40000),
                     0); /* its extents are now as long as the object */
    ck_assert_int_eq(
        rewrite_plan_objects(f.reader, &policy, &id, 1, &planned, &n), 0);
    ck_assert_uint_eq(planned.n, 0);
    ck_assert_uint_eq(n, 1);
}
END_TEST

START_TEST(it_is_known_since_when_objects_are_sparse)
{
    struct sparse_objects objects = { 0 };
    struct object_id ids[4];

    write_file(other, 0, 200000); /* 4 */
    write_file(other, 0, 120000); /* 5 */
    ck_assert_int_eq(sparse_objects_update(&objects, f.reader, 1000, 1000), 0);
    ck_assert_uint_eq(sparse_objects_pick(&objects, 4, ids), 0);
    write_file(other, 200000, 200000); /* 6 */
    write_file(other, 200000, 120000); /* 7 */
    ck_assert_int_eq(sparse_objects_update(&objects, f.reader, 2000, 1000), 0);
    ck_assert_uint_eq(sparse_objects_pick(&objects, 4, ids), 1);
    ck_assert_uint_eq(ids[0].serial, 4);
    ck_assert_int_eq(sparse_objects_update(&objects, f.reader, 3000, 1000), 0);
    ck_assert_uint_eq(sparse_objects_pick(&objects, 1, ids), 1);
    ck_assert_uint_eq(sparse_objects_pick(&objects, 4, ids), 1);
    ck_assert_uint_eq(ids[0].serial, 6);
    write_file(other, 0, 400000); /* nothing is left of them */
    ck_assert_int_eq(sparse_objects_update(&objects, f.reader, 4000, 1000), 0);
    ck_assert_uint_eq(objects.n, 0);
    sparse_objects_close(&objects);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_move");
    TCase *tcase = tcase_create("apply_move");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, what_was_copied_is_joined_in_its_new_place);
    tcase_add_loop_test(tcase, what_has_changed_is_left_alone, 0,
                        sizeof changes / sizeof changes[0]);
    tcase_add_test(tcase, a_second_commit_changes_nothing);
    tcase_add_test(tcase, files_of_one_object_are_moved_together);
    tcase_add_test(tcase, a_number_is_given_out_once);
    tcase_add_test(tcase, who_comes_too_late_changes_nothing);
    tcase_add_test(tcase, a_claim_is_listed_until_its_commit);
    tcase_add_test(tcase, a_discarded_copy_is_not_revived_after_its_deletion);
    tcase_add_test(tcase, a_file_in_a_frozen_slot_is_left_alone);
    tcase_add_test(tcase, a_file_in_a_transaction_is_left_alone);
    tcase_add_test(tcase, short_writes_to_a_longer_file_are_noted);
    tcase_add_test(tcase, a_note_of_a_changed_policy_is_not_lost);
    tcase_add_test(tcase, bytes_of_another_code_are_noted_whenever_they_come);
    tcase_add_loop_test(tcase, encrypted_bytes_are_noted_where_none_are_wanted,
                        0, 2);
    tcase_add_test(tcase, objects_of_which_little_is_live_are_found);
    tcase_add_test(tcase, an_object_that_was_cloned_since_is_not_copied);
    tcase_add_test(tcase, it_is_known_since_when_objects_are_sparse);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
