/* Commits of written bytes, to the byte, and what becomes of objects. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "common/object_id.h"
#include "tests/lib/apply_world.h"
#include "tests/lib/meta_commit.h"

/* ---------------------------------------------------------------- commit */

/* What is written over "0+1000@1:0 1000+20=abcdefghijklmnopqrst
 * 2000+1000@1:2000" and what is there then. */
static const struct {
    size_t n;
    struct commit_piece pieces[COMMIT_EXTENTS_MAX];
    const char *expected;
    int64_t live; /* of the old object */
} overwrites[] = {
    { 1,
      { { 0, 1000, 1, 0 } },
      "0+1000@2:0 1000+20=abcdefghijklmnopqrst 2000+1000@1:2000",
      1000 },
    { 1,
      { { 100, 200, 1, 5 } },
      "0+100@1:0 100+200@2:5 300+700@1:300 "
      "1000+20=abcdefghijklmnopqrst 2000+1000@1:2000",
      1800 },
    { 1,
      { { 990, 20, 1, 0 } },
      "0+990@1:0 990+20@2:0 1010+10=klmnopqrst 2000+1000@1:2000",
      1990 },
    { 1,
      { { 1005, 3, 1, 7 } },
      "0+1000@1:0 1000+5=abcde 1005+3@2:7 1008+12=ijklmnopqrst "
      "2000+1000@1:2000",
      2000 },
    { 1,
      { { 1019, 2, 0, 0 } },
      "0+1000@1:0 1000+21=abcdefghijklmnopqrsab 2000+1000@1:2000",
      2000 },
    { 1,
      { { 500, 2000, 1, 0 } },
      "0+500@1:0 500+2000@2:0 2500+500@1:2500",
      1000 },
    { 1, { { 0, 3000, 1, 0 } }, "0+3000@2:0", 0 },
    { 1, { { 0, 5000, 1, 0 } }, "0+5000@2:0", 0 },
    { 1,
      { { 3000, 10, 0, 0 } },
      "0+1000@1:0 1000+20=abcdefghijklmnopqrst 2000+1000@1:2000 "
      "3000+10=abcdefghij",
      2000 },
    { 1,
      { { 1500, 100, 1, 0 } },
      "0+1000@1:0 1000+20=abcdefghijklmnopqrst 1500+100@2:0 2000+1000@1:2000",
      2000 },
    { 3,
      { { 10, 10, 1, 0 }, { 20, 10, 1, 500 }, { 2999, 5, 1, 100 } },
      "0+10@1:0 10+10@2:0 20+10@2:500 30+970@1:30 "
      "1000+20=abcdefghijklmnopqrst 2000+999@1:2000 2999+5@2:100",
      1979 },
    { 2,
      { { 1, 1, 1, 1 }, { 3, 1, 1, 3 } },
      "0+1@1:0 1+1@2:1 2+1@1:2 3+1@2:3 4+996@1:4 "
      "1000+20=abcdefghijklmnopqrst 2000+1000@1:2000",
      1998 },
};

START_TEST(commit_replaces_extents_to_the_byte)
{
    static const struct commit_piece old[] = { { 0, 1000, 1, 0 },
                                               { 1000, 20, 0, 0 },
                                               { 2000, 1000, 1, 2000 } };
    uint64_t ino = meta_fixture_file(&f, ROOT, "file");

    ck_assert_int_eq(meta_commit_pieces(&f, ino, old, 3), 0);
    ck_assert_str_eq(
        meta_commit_layout(&f, ino),
        "0+1000@1:0 1000+20=abcdefghijklmnopqrst 2000+1000@1:2000");
    ck_assert_int_eq(
        meta_commit_pieces(&f, ino, overwrites[_i].pieces, overwrites[_i].n),
        0);
    ck_assert_str_eq(meta_commit_layout(&f, ino), overwrites[_i].expected);
    ck_assert_int_eq(meta_commit_live(&f, 1), overwrites[_i].live);
    ck_assert_int_eq((int64_t)meta_fixture_attr(&f, ino).allocated,
                     meta_fixture_query(&f, "SELECT sum(length) FROM extent"));
}
END_TEST

/* Bytes of any value, NUL included; a full extent is followed by another. */
START_TEST(small_appends_grow_one_inline_extent)
{
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");
    static const uint8_t bytes[41] = { 0, 255, 'a', 0xc3, 0, '\n' };
    struct meta_commit c;

    for (uint64_t at = 0; at < 401 * sizeof bytes; at += sizeof bytes) {
        meta_commit_init(&c, &f, 0);
        meta_commit_add(&c, ino,
                        (struct commit_piece[]){ { at, sizeof bytes, 0, 0 } },
                        1, 0);
        c.extents[0][0].data =
            (ProtobufCBinaryData){ sizeof bytes, (uint8_t *)(uintptr_t)bytes };
        ck_assert_int_eq(meta_commit_run(&c), 0);
    }
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM extent"), 2);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM extent WHERE "
                                            "length = length(data) AND "
                                            "typeof(data) = 'blob'"),
                     2);
    ck_assert_int_eq(
        meta_fixture_query(
            &f, "SELECT replace(hex(data), '00FF61C3000A' || "
                "hex(zeroblob(35)), '') = '' FROM extent WHERE offset = 0"),
        1);
    ck_assert_int_eq((int64_t)meta_fixture_attr(&f, ino).allocated, 401 * 41);
}
END_TEST

START_TEST(commit_writes_several_files_at_once)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    uint64_t b = meta_fixture_file(&f, ROOT, "b");
    const int64_t before = f.now_ns;
    struct meta_commit c;

    meta_commit_init(&c, &f, 2);
    meta_commit_add(&c, a, (struct commit_piece[]){ { 0, 100, 1, 0 } }, 1, 100);
    meta_commit_add(&c, b, (struct commit_piece[]){ { 50, 100, 1, 100 } }, 1,
                    4000);
    c.files[0].ctime_ns = before + 5;
    c.files[1].mtime_ns = c.files[1].ctime_ns = 99;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_uint_eq(last()->n_attr, 2);
    ck_assert_uint_eq(last()->attr[0]->ino, a);
    ck_assert_uint_eq(last()->attr[0]->size, 100);
    ck_assert_int_ne(last()->attr[0]->mtime_ns, f.now_ns);
    ck_assert_int_eq(last()->attr[0]->ctime_ns, before + 5);
    ck_assert_uint_eq(last()->attr[1]->ino, b);
    ck_assert_uint_eq(last()->attr[1]->size, 4000);
    ck_assert_uint_eq(last()->attr[1]->allocated, 100);
    ck_assert_int_eq(last()->attr[1]->mtime_ns, 99);
    ck_assert_msg(last()->attr[1]->ctime_ns > 99, "ctime went back");
    ck_assert_int_eq(meta_commit_live(&f, 1), 200);
    ck_assert_int_eq(meta_commit_live(&f, 2),
                     0); /* named, but not used: garbage */
}
END_TEST

START_TEST(later_part_of_a_commit_wins)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    struct meta_commit c;

    meta_commit_init(&c, &f, 2);
    meta_commit_add(&c, a, (struct commit_piece[]){ { 0, 100, 1, 0 } }, 1, 0);
    meta_commit_add(&c, a, (struct commit_piece[]){ { 0, 100, 2, 0 } }, 1, 0);
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_str_eq(meta_commit_layout(&f, a), "0+100@2:0");
    ck_assert_int_eq(meta_commit_live(&f, 1), 0);
    ck_assert_int_eq(meta_commit_live(&f, 2), 100);
}
END_TEST

START_TEST(commit_passes_over_vanished_files)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    struct meta_garbage garbage[4];
    struct meta_commit c;
    size_t n;

    meta_commit_init(&c, &f, 2);
    meta_commit_add(&c, 999, (struct commit_piece[]){ { 0, 100, 2, 0 } }, 1,
                    100);
    meta_commit_add(&c, a, (struct commit_piece[]){ { 0, 100, 1, 100 } }, 1,
                    100);
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_uint_eq(last()->n_attr, 2);
    ck_assert_uint_eq(last()->attr[0]->ino, 0);
    ck_assert_uint_eq(last()->attr[1]->ino, a);
    ck_assert_int_eq(meta_commit_live(&f, 1), 100);
    ck_assert_int_eq(meta_read_garbage(f.reader, NULL, 4, garbage, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_mem_eq(garbage[0].object, c.ids[1], 16);
    ck_assert_int_eq(
        meta_read_garbage(f.reader, &garbage[0], 3, garbage + 1, &n), 0);
    ck_assert_uint_eq(n, 0);
}
END_TEST

START_TEST(object_may_be_named_again_while_it_lives)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    struct meta_commit c;

    meta_commit_init(&c, &f, 1);
    meta_commit_add(&c, a, (struct commit_piece[]){ { 0, 100, 1, 0 } }, 1, 0);
    ck_assert_int_eq(meta_commit_run(&c), 0);
    c.extents[0][0].offset = 100;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_int_eq(meta_commit_live(&f, 1), 200);
    c.infos[0].missing = 32; /* known since the first commit */
    ck_assert_int_eq(meta_commit_run(&c), 0);
    c.infos[0].size = 9999;
    ck_assert_int_eq(meta_commit_run(&c), EINVAL);
}
END_TEST

/* The answer to a commit was lost, and the mount commits again, with what has
 * been written meanwhile. Between the two another one has cut the file off. */
START_TEST(what_was_committed_and_is_garbage_does_not_come_back)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    uint64_t version;
    struct meta_commit c;

    meta_commit_init(&c, &f, 2);
    c.body.n_object = 1;
    meta_commit_add(&c, a, (struct commit_piece[]){ { 0, 100, 1, 0 } }, 1, 500);
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, a, 0), 0);
    ck_assert_int_eq(meta_commit_live(&f, 1), 0);
    version = meta_fixture_attr(&f, a).data_version;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_str_eq(meta_commit_layout(&f, a), "");
    ck_assert_uint_eq(meta_fixture_attr(&f, a).size, 0);
    ck_assert_uint_gt(meta_fixture_attr(&f, a).data_version, version + 1);

    c.body.n_object = 2;
    c.body.n_file = 0;
    meta_commit_add(&c, a,
                    (struct commit_piece[]){ { 0, 100, 1, 0 },
                                             { 100, 100, 2, 0 },
                                             { 200, 50, 1, 200 } },
                    3, 500);
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_str_eq(meta_commit_layout(&f, a), "100+100@2:0");
    ck_assert_uint_eq(meta_fixture_attr(&f, a).size, 200);
}
END_TEST

/* A mount that was away for so long that its session has expired goes on under
 * another number, with objects that it made under the old one. */
START_TEST(objects_of_a_session_that_has_ended_are_taken)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    Gabion__CloseSession end = GABION__CLOSE_SESSION__INIT;
    struct meta_commit c;

    meta_commit_init(&c, &f, 1);
    meta_commit_add(&c, a, (struct commit_piece[]){ { 0, 100, 1, 0 } }, 1, 100);
    meta_fixture_open_session(&f, 2);
    f.session = 2;
    ck_assert_int_eq(meta_commit_run(&c), EINVAL); /* the other one lives */
    f.session = 1;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CLOSE_SESSION, &end)->error, 0);
    f.session = 2;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_int_eq(meta_commit_live(&f, 1), 100);
    c.ids[0][7] = 3;
    ck_assert_int_eq(meta_commit_run(&c), EINVAL); /* there was none */
}
END_TEST

static void spoil_set(struct meta_commit *c)
{
    static Gabion__SetAttr set;

    gabion__set_attr__init(&set);
    set.valid = 8; /* size */
    c->files[0].set = &set;
}

static void spoil_session(struct meta_commit *c)
{
    c->ids[0][7] ^= 1;
}
static void spoil_shard(struct meta_commit *c)
{
    c->ids[0][8] = 1;
}
static void spoil_id_length(struct meta_commit *c)
{
    c->infos[0].id.len = 15;
}
static void spoil_object_index(struct meta_commit *c)
{
    c->extents[0][0].object = 3;
}
static void spoil_object_end(struct meta_commit *c)
{
    c->extents[0][0].object_offset = 9901;
}
static void spoil_object_offset(struct meta_commit *c)
{
    c->extents[0][0].object_offset = UINT64_MAX - 50;
}
static void spoil_length(struct meta_commit *c)
{
    c->extents[0][0].length = 0;
}
static void spoil_offset(struct meta_commit *c)
{
    c->extents[0][0].offset = INT64_MAX;
}
static void spoil_order(struct meta_commit *c)
{
    c->extents[0][1].offset = 99;
}
static void spoil_data(struct meta_commit *c)
{
    c->extents[0][1].data.len--;
}
static void spoil_data_too(struct meta_commit *c)
{
    c->extents[0][0].data = c->extents[0][1].data;
}
static void spoil_type(struct meta_commit *c)
{
    c->files[0].ino = ROOT;
}
static void spoil_end(struct meta_commit *c)
{
    c->files[0].end = UINT64_MAX;
}
static void spoil_twin(struct meta_commit *c)
{
    memcpy(c->ids[1], c->ids[0], 16);
    c->infos[1].size = 7;
}
static void spoil_second_file(struct meta_commit *c)
{
    meta_commit_add(c, ROOT, (struct commit_piece[]){ { 0, 5, 1, 0 } }, 1, 0);
}

static const struct {
    void (*spoil)(struct meta_commit *c);
    int error;
} bad_commits[] = {
    { spoil_set, EINVAL },         { spoil_session, EINVAL },
    { spoil_id_length, EINVAL },   { spoil_object_index, EINVAL },
    { spoil_object_end, EINVAL },  { spoil_object_offset, EINVAL },
    { spoil_length, EINVAL },      { spoil_offset, EINVAL },
    { spoil_order, EINVAL },       { spoil_data, EINVAL },
    { spoil_data_too, EINVAL },    { spoil_type, EISDIR },
    { spoil_end, EFBIG },          { spoil_twin, EINVAL },
    { spoil_second_file, EISDIR }, { spoil_shard, EINVAL },
};

START_TEST(commit_refuses_all_or_nothing)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    struct meta_commit c;

    meta_commit_init(&c, &f, 2);
    meta_commit_add(
        &c, a, (struct commit_piece[]){ { 0, 100, 1, 0 }, { 100, 20, 0, 0 } },
        2, 0);
    bad_commits[_i].spoil(&c);
    ck_assert_int_eq(meta_commit_run(&c), bad_commits[_i].error);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM object"), 0);
    ck_assert_str_eq(meta_commit_layout(&f, a), "");
}
END_TEST

START_TEST(garbage_is_forgotten_and_nothing_else)
{
    uint64_t a = meta_fixture_file(&f, ROOT, "a");
    Gabion__ForgetObjects body = GABION__FORGET_OBJECTS__INIT;
    Gabion__Op op = GABION__OP__INIT;
    uint8_t ids[3][16];
    ProtobufCBinaryData list[4];

    ck_assert_int_eq(meta_fixture_write(&f, a, 0, 100), 0);
    ck_assert_int_eq(meta_fixture_write(&f, a, 0, 100), 0);
    for (uint64_t i = 0; i < 3; i++) {
        struct object_id id = { 1, i + 1 };

        object_id_encode(&id, ids[i]);
        list[i] = (ProtobufCBinaryData){ 16, ids[i] };
    }
    list[3] = (ProtobufCBinaryData){ 0, NULL };
    body.n_id = 4;
    body.id = list;
    op.body_case = GABION__OP__BODY_FORGET_OBJECTS;
    op.forget_objects = &body;
    ck_assert_int_eq(meta_fixture_apply(&f, &op)->error, 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM object"), 1);
    ck_assert_int_eq(meta_commit_live(&f, 2), 100);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT n_objects FROM counter"),
                     1);
}
END_TEST

/* What has happened to a file since a mount that was cut off has heard of it,
 * and whether bytes that it wrote before are taken then. */
static const struct {
    uint64_t version;     /* one less: somebody has written, or moved bytes */
    int64_t mtime_ns;     /* that was known, of 1000 now */
    int64_t new_mtime_ns; /* of the late bytes */
    int expected;
} late_writes[] = {
    { 0, 1000, 900, 0 },     /* bytes were moved */
    { 0, 800, 1000, 0 },     /* these ones are here already */
    { 0, 800, 900, ESTALE }, /* somebody has written */
    { 1, 800, 900, 0 },      /* only times were set */
};

START_TEST(late_bytes_do_not_replace_those_of_others)
{
    static const struct commit_piece piece = { 0, 3, 0, 0 };
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");
    struct meta_commit c;

    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, &piece, 1, 3);
    c.files[0].mtime_ns = 1000;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    c.files[0].is_late = true;
    c.files[0].known_version =
        meta_fixture_attr(&f, ino).data_version - 1 + late_writes[_i].version;
    c.files[0].known_mtime_ns = late_writes[_i].mtime_ns;
    c.files[0].mtime_ns = late_writes[_i].new_mtime_ns;
    ck_assert_int_eq(meta_commit_run(&c), late_writes[_i].expected);
}
END_TEST

/* ------------------------------------------------------- encrypted, inline */

/* Write letters that begin at `position` of a key stream. */
static int write_encrypted(uint64_t ino,
                           uint64_t offset,
                           uint64_t length,
                           uint64_t position)
{
    const struct commit_piece piece = { offset, length, 0, 0 };
    struct meta_commit c;

    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, &piece, 1, 0);
    c.extents[0][0].stream = UINT64_C(1) << OBJECT_KEY_SHIFT | 77;
    c.extents[0][0].object_offset = position;
    return meta_commit_run(&c);
}

START_TEST(encrypted_bytes_know_their_place)
{
    static const struct commit_piece middle = { 5, 3, 1, 0 };
    static const struct commit_piece end = { 25, 3, 0, 0 };
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");
    uint64_t other = meta_fixture_file(&f, ROOT, "b");

    ck_assert_int_eq(write_encrypted(ino, 0, 20, 100), 0);
    ck_assert_int_eq(write_encrypted(ino, 20, 5, 900), 0);
    ck_assert_int_eq(meta_commit_pieces(&f, ino, &end, 1), 0);
    ck_assert_str_eq(meta_commit_layout(&f, ino),
                     "0+20=abcdefghijklmnopqrst~100 20+5=abcde~900 25+3=abc");
    ck_assert_int_eq(meta_commit_pieces(&f, ino, &middle, 1), 0);
    ck_assert_int_eq(meta_fixture_clone(&f, ino, 10, other, 0, 12), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 15), 0);
    ck_assert_str_eq(meta_commit_layout(&f, ino),
                     "0+5=abcde~100 5+3@2:0 8+7=ijklmno~108");
    ck_assert_str_eq(meta_commit_layout(&f, other),
                     "0+10=klmnopqrst~110 10+2=ab~900");
    ck_assert_int_eq(write_encrypted(ino, 0, 5, UINT64_MAX), EINVAL);
}
END_TEST

START_TEST(a_copy_replaces_only_what_it_is_of)
{
    static const struct commit_piece piece = { 0, 3, 0, 0 };
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");
    struct meta_commit c;
    Gabion__Attr before;

    ck_assert_int_eq(write_encrypted(ino, 0, 3, 100), 0);
    before = meta_fixture_attr(&f, ino);
    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, &piece, 1, 0);
    c.files[0].is_copy = true;
    c.files[0].known_version = before.data_version - 1;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_COMMIT_WRITES, &c.body)
            ->error,
        ESTALE);
    c.files[0].known_version = before.data_version;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_COMMIT_WRITES, &c.body)
            ->error,
        0);
    ck_assert_str_eq(meta_commit_layout(&f, ino), "0+3=abc");
    ck_assert_int_eq(meta_fixture_attr(&f, ino).mtime_ns, before.mtime_ns);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).ctime_ns, before.ctime_ns);
}
END_TEST

START_TEST(layout_comes_in_pages)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    Gabion__GetLayoutReply *reply;
    uint64_t ino = meta_fixture_file(&f, ROOT, "a");

    for (uint64_t i = 0; i < 5; i++) {
        ck_assert_int_eq(meta_fixture_write(&f, ino, i * 100, 50), 0);
    }
    request.ino = ino;
    request.offset = 149;
    request.limit = 2;
    ck_assert_int_eq(meta_read_layout(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->n_extent, 2);
    ck_assert_uint_eq(reply->n_object, 2);
    ck_assert_uint_eq(reply->extent[0]->offset, 100);
    ck_assert_uint_eq(reply->attr->size, 450);
    ck_assert(!reply->end);
    gabion__get_layout_reply__free_unpacked(reply, NULL);
    request.offset = 150;
    request.limit = 3;
    ck_assert_int_eq(meta_read_layout(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->extent[0]->offset, 200);
    ck_assert(reply->end);
    gabion__get_layout_reply__free_unpacked(reply, NULL);
    request.ino = ROOT;
    ck_assert_int_eq(meta_read_layout(f.reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, EISDIR);
    gabion__get_layout_reply__free_unpacked(reply, NULL);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_loop_test(tcase, commit_replaces_extents_to_the_byte, 0,
                        sizeof overwrites / sizeof overwrites[0]);
    tcase_add_test(tcase, small_appends_grow_one_inline_extent);
    tcase_add_test(tcase, commit_writes_several_files_at_once);
    tcase_add_test(tcase, later_part_of_a_commit_wins);
    tcase_add_test(tcase, commit_passes_over_vanished_files);
    tcase_add_test(tcase, object_may_be_named_again_while_it_lives);
    tcase_add_test(tcase, what_was_committed_and_is_garbage_does_not_come_back);
    tcase_add_test(tcase, objects_of_a_session_that_has_ended_are_taken);
    tcase_add_loop_test(tcase, commit_refuses_all_or_nothing, 0,
                        sizeof bad_commits / sizeof bad_commits[0]);
    tcase_add_test(tcase, garbage_is_forgotten_and_nothing_else);
    tcase_add_loop_test(tcase, late_bytes_do_not_replace_those_of_others, 0,
                        sizeof late_writes / sizeof late_writes[0]);
    tcase_add_test(tcase, encrypted_bytes_know_their_place);
    tcase_add_test(tcase, a_copy_replaces_only_what_it_is_of);
    tcase_add_test(tcase, layout_comes_in_pages);
}

int main(void)
{
    return run_apply_suite("apply_commit", add_tests);
}
