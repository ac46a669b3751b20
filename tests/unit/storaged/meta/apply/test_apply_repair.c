/* Which objects are marked for repair, and under which layout all others are
 * known to be at home. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "storaged/meta/query/meta_read_repair.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define LAYOUT 0xfedcba9876543210u
#define OTHER  7u

static struct meta_fixture f;
static uint64_t file;

static void setup(void)
{
    meta_fixture_open(&f);
    file = meta_fixture_file(&f, META_ROOT_INO, "file");
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

static int run_own(Gabion__Op__BodyCase which, void *body)
{
    return meta_fixture_apply_own(&f, which, body)->error;
}

static int set_layout(uint64_t layout, uint64_t pass)
{
    Gabion__SetLayout body = GABION__SET_LAYOUT__INIT;

    body.layout = layout;
    body.pass = pass;
    return run_own(GABION__OP__BODY_SET_LAYOUT, &body);
}

static int mark(uint64_t serial, uint32_t lacking, bool more)
{
    Gabion__MarkObjects body = GABION__MARK_OBJECTS__INIT;
    Gabion__MarkedObject object = GABION__MARKED_OBJECT__INIT;
    Gabion__MarkedObject *objects = &object;
    struct object_id id = { f.session, serial };
    uint8_t bytes[OBJECT_ID_SIZE];

    object_id_encode(&id, bytes);
    object.id = (ProtobufCBinaryData){ sizeof bytes, bytes };
    object.lacking = lacking;
    body.n_object = 1;
    body.object = &objects;
    body.more = more;
    return run_own(GABION__OP__BODY_MARK_OBJECTS, &body);
}

static int settle(uint64_t layout, uint64_t serial, uint64_t seen)
{
    Gabion__SettleObjects body = GABION__SETTLE_OBJECTS__INIT;
    Gabion__SettledObject object = GABION__SETTLED_OBJECT__INIT;
    Gabion__SettledObject *objects = &object;
    struct object_id id = { f.session, serial };
    uint8_t bytes[OBJECT_ID_SIZE];

    object_id_encode(&id, bytes);
    object.id = (ProtobufCBinaryData){ sizeof bytes, bytes };
    object.mark = seen;
    body.layout = layout;
    body.n_object = 1;
    body.object = &objects;
    return run_own(GABION__OP__BODY_SETTLE_OBJECTS, &body);
}

/* Write a new object, the next serial. */
static void write_object(uint64_t layout, uint32_t missing)
{
    Gabion__CommitWrites commit = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite write = GABION__FILE_WRITE__INIT;
    Gabion__FileWrite *writes = &write;
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__Extent *extents = &extent;
    Gabion__ObjectInfo info;
    Gabion__ObjectInfo *infos = &info;
    uint8_t id[OBJECT_ID_SIZE];

    info = meta_fixture_object(&f, 1000, id);
    info.layout = layout;
    info.missing = missing;
    extent.offset = f.serial * 1000;
    extent.length = 1000;
    extent.object = 1;
    write.ino = file;
    write.n_extent = 1;
    write.extent = &extents;
    commit.n_object = 1;
    commit.object = &infos;
    commit.n_file = 1;
    commit.file = &writes;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_COMMIT_WRITES, &commit)->error,
        0);
}

/* The marked objects, most endangered first: "serial:margin serial:margin". */
static const char *marked(void)
{
    static char text[256];
    struct meta_stored_object objects[8];
    size_t length = 0;
    size_t n;

    text[0] = '\0';
    ck_assert_int_eq(
        meta_read_repairs(f.reader, INT64_MAX, NULL, 8, objects, &n), 0);
    for (size_t i = 0; i < n; i++) {
        ck_assert(objects[i].is_marked);
        length += (size_t)snprintf(
            text + length, sizeof text - length, "%s%d:%d", i > 0 ? " " : "",
            (int)objects[i].id.serial, (int)objects[i].margin);
    }
    return text;
}

static struct meta_stored_object first_marked(void)
{
    struct meta_stored_object object;
    size_t n;

    ck_assert_int_eq(
        meta_read_repairs(f.reader, INT64_MAX, NULL, 1, &object, &n), 0);
    ck_assert_uint_eq(n, 1);
    return object;
}

START_TEST(what_is_written_home_needs_no_repair)
{
    write_object(LAYOUT, 0); /* 1: the shard knows no layout yet */
    ck_assert_int_eq(set_layout(LAYOUT, 5), 0);
    write_object(LAYOUT, 0); /* 2 */
    write_object(0, 0);      /* 3: on a spare */
    write_object(OTHER, 0);  /* 4: by an old map */
    write_object(0, 0x21);   /* 5: two blocks could not be stored */
    write_object(LAYOUT, 8); /* 6: the writer contradicts itself */
    ck_assert_str_eq(marked(), "5:0 6:1 1:2 3:2 4:2");
}
END_TEST

START_TEST(an_object_is_settled_as_it_was_seen)
{
    struct meta_stored_object seen;

    ck_assert_int_eq(set_layout(LAYOUT, 5), 0);
    write_object(0, 2);
    seen = first_marked();
    ck_assert_uint_eq(seen.size, 1000);
    ck_assert_uint_eq(seen.k, 4);
    ck_assert_uint_eq(seen.m, 2);
    ck_assert_uint_eq(seen.unit, 262144);
    ck_assert(seen.is_live);
    ck_assert_int_eq(mark(1, 1, true), 0); /* damage, meanwhile */
    ck_assert_int_eq(settle(LAYOUT, 1, seen.mark), 0);
    ck_assert_str_eq(marked(), "1:0");
    ck_assert_int_eq(settle(OTHER, 1, first_marked().mark), ESTALE);
    ck_assert_str_eq(marked(), "1:0");
    ck_assert_int_eq(settle(LAYOUT, 1, first_marked().mark), 0);
    ck_assert_str_eq(marked(), "");
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT missing FROM object"), 0);
    ck_assert_int_eq(settle(LAYOUT, 1, seen.mark), 0); /* once more */
}
END_TEST

START_TEST(only_live_objects_are_marked)
{
    ck_assert_int_eq(set_layout(LAYOUT, 5), 0);
    write_object(LAYOUT, 0);
    write_object(LAYOUT, 0);
    ck_assert_int_eq(mark(1, 3, false), 0);
    ck_assert_int_eq(mark(1, 1, false), 0);
    ck_assert_int_eq(mark(9, 1, false), 0);
    ck_assert_str_eq(marked(), "1:1");
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_int_eq(mark(2, 1, false), 0);
    ck_assert_str_eq(marked(), "1:1");
    ck_assert(!first_marked().is_live);
}
END_TEST

START_TEST(a_forgotten_object_is_not_marked)
{
    Gabion__ForgetObjects body = GABION__FORGET_OBJECTS__INIT;
    struct object_id id = { f.session, 1 };
    uint8_t bytes[OBJECT_ID_SIZE];
    ProtobufCBinaryData ids = { sizeof bytes, bytes };

    write_object(0, 0);
    object_id_encode(&id, bytes);
    body.n_id = 1;
    body.id = &ids;
    ck_assert_int_eq(run_own(GABION__OP__BODY_FORGET_OBJECTS, &body), 0);
    ck_assert_str_eq(marked(), "1:2"); /* it lives */
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_int_eq(run_own(GABION__OP__BODY_FORGET_OBJECTS, &body), 0);
    ck_assert_str_eq(marked(), "");
}
END_TEST

static void check_place(uint64_t layout, uint64_t pass)
{
    Gabion__ShardStatsReply *stats;
    uint64_t found_layout;
    uint64_t found_pass;

    ck_assert_int_eq(
        meta_read_target_layout(f.reader, &found_layout, &found_pass), 0);
    ck_assert_uint_eq(found_layout, layout);
    ck_assert_uint_eq(found_pass, pass);
    meta_fixture_reach_floor(&f);
    ck_assert_int_eq(meta_read_stats(f.reader, &stats), 0);
    ck_assert_uint_eq(stats->layout, pass == 0 ? layout : 0);
    gabion__shard_stats_reply__free_unpacked(stats, NULL);
}

START_TEST(a_pass_is_ended_by_whoever_made_it)
{
    check_place(0, 0);
    ck_assert_int_eq(set_layout(LAYOUT, 5), 0);
    ck_assert_int_eq(set_layout(OTHER, 6), 0);
    ck_assert_int_eq(set_layout(LAYOUT, 8), 0);
    ck_assert_int_eq(set_layout(0, 5), ESTALE);
    check_place(LAYOUT, 8);
    meta_fixture_reopen(&f);
    check_place(LAYOUT, 8);
    ck_assert_int_eq(set_layout(0, 8), 0);
    check_place(LAYOUT, 0);
    ck_assert_int_eq(set_layout(0, 8), ESTALE);
}
END_TEST

START_TEST(objects_come_in_portions)
{
    struct meta_stored_object objects[4];
    struct meta_stored_object after;
    size_t n;

    ck_assert_int_eq(set_layout(LAYOUT, 5), 0);
    for (int i = 0; i < 5; i++) {
        write_object(LAYOUT, 0);
    }
    ck_assert_int_eq(mark(2, 2, false), 0);
    ck_assert_int_eq(mark(4, 0, false), 0);
    ck_assert_int_eq(mark(5, 3, false), 0);
    ck_assert_int_eq(meta_read_objects(f.reader, NULL, 4, objects, &n), 0);
    ck_assert_uint_eq(n, 4);
    for (size_t i = 0; i < 4; i++) {
        ck_assert_uint_eq(objects[i].id.serial, i + 1);
        ck_assert_int_eq(objects[i].is_marked, i % 2 == 1);
    }
    ck_assert_int_eq(
        meta_read_objects(f.reader, &objects[3].id, 4, objects, &n), 0);
    ck_assert_uint_eq(n, 1);
    ck_assert_uint_eq(objects[0].id.serial, 5);
    ck_assert_int_eq(objects[0].margin, -1);
    after = objects[0];
    ck_assert_int_eq(
        meta_read_repairs(f.reader, INT64_MAX, &after, 4, objects, &n), 0);
    ck_assert_uint_eq(n, 2);
    ck_assert_uint_eq(objects[0].id.serial, 2);
    ck_assert_uint_eq(objects[1].id.serial, 4);
}
END_TEST

START_TEST(stats_tell_of_the_danger)
{
    Gabion__ShardStatsReply *stats;

    ck_assert_int_eq(set_layout(LAYOUT, 5), 0);
    for (int i = 0; i < 4; i++) {
        write_object(LAYOUT, 0);
    }
    ck_assert_int_eq(mark(1, 1, false), 0);
    ck_assert_int_eq(mark(2, 2, false), 0);
    ck_assert_int_eq(mark(3, 3, false), 0);
    meta_fixture_reach_floor(&f);
    ck_assert_int_eq(meta_read_stats(f.reader, &stats), 0);
    ck_assert_uint_eq(stats->n_repair, 3);
    ck_assert_uint_eq(stats->n_endangered, 2);
    ck_assert_int_eq(stats->margin, -1);
    gabion__shard_stats_reply__free_unpacked(stats, NULL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_repair");
    TCase *tcase = tcase_create("apply_repair");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, what_is_written_home_needs_no_repair);
    tcase_add_test(tcase, an_object_is_settled_as_it_was_seen);
    tcase_add_test(tcase, only_live_objects_are_marked);
    tcase_add_test(tcase, a_forgotten_object_is_not_marked);
    tcase_add_test(tcase, a_pass_is_ended_by_whoever_made_it);
    tcase_add_test(tcase, objects_come_in_portions);
    tcase_add_test(tcase, stats_tell_of_the_danger);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
