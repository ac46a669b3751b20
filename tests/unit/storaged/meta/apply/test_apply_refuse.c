/* What a shard says of objects that nodes hold blocks of, and that it takes no
 * commit of one that it has given up. */
#include <errno.h>
#include <string.h>

#include <check.h>
#include <sqlite3.h>

#include "common/feature.h"
#include "common/object/write_quorum.h"
#include "storaged/access/parity_guard.h"
#include "storaged/meta/query/meta_read_verdict.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define LAYOUT 77u

static struct meta_fixture f;
static uint64_t file;
static uint64_t long_ago; /* of ForgetObjects */

static void setup(void)
{
    long_ago = 0;
    meta_fixture_open(&f);
    file = meta_fixture_file(&f, META_ROOT_INO, "file");
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

static void run_own(Gabion__Op__BodyCase which, void *body)
{
    ck_assert_int_eq(meta_fixture_apply_own(&f, which, body)->error, 0);
}

static void run_on(Gabion__Op__BodyCase which, uint64_t serial)
{
    Gabion__RefuseObjects refuse = GABION__REFUSE_OBJECTS__INIT;
    Gabion__ForgetObjects forget = GABION__FORGET_OBJECTS__INIT;
    struct object_id id = { f.session, serial };
    uint8_t bytes[OBJECT_ID_SIZE];
    ProtobufCBinaryData ids = { sizeof bytes, bytes };

    object_id_encode(&id, bytes);
    refuse.n_id = forget.n_id = 1;
    refuse.id = forget.id = &ids;
    forget.long_ago = long_ago;
    run_own(which, which == GABION__OP__BODY_REFUSE_OBJECTS ? (void *)&refuse
                                                            : (void *)&forget);
}

static void refuse(uint64_t serial)
{
    run_on(GABION__OP__BODY_REFUSE_OBJECTS, serial);
}

/* Commit 100 bytes of the object to the file. */
static int commit(uint64_t serial)
{
    f.serial = serial - 1;
    return meta_fixture_write(&f, file, serial * 1000, 100);
}

static uint32_t verdict(uint64_t serial)
{
    struct object_id id = { f.session, serial };
    uint64_t layout;
    uint32_t found;

    ck_assert_int_eq(meta_read_verdicts(f.reader, &id, 1, &found, &layout), 0);
    return found;
}

START_TEST(commit_after_the_refusal_is_told)
{
    refuse(5);
    ck_assert_uint_eq(verdict(5), OBJECT_REFUSED);
    ck_assert_int_eq(commit(5), ESTALE);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM object"), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM extent"), 0);
    meta_fixture_reopen(&f);
    ck_assert_int_eq(commit(5), ESTALE);
}
END_TEST

START_TEST(committed_object_is_never_refused)
{
    ck_assert_int_eq(commit(5), 0);
    refuse(5);
    ck_assert_uint_eq(verdict(5), OBJECT_MISPLACED);
    ck_assert_int_eq(commit(5), 0); /* named again: its answer was lost */
    refuse(9);
    ck_assert_uint_eq(verdict(5), OBJECT_MISPLACED);
    ck_assert_int_eq(commit(5), 0);
}
END_TEST

START_TEST(what_was_begun_before_is_refused_too_nothing_after)
{
    struct object_id stranger = { f.session + 1, 3 };
    uint64_t layout;
    uint32_t found;

    refuse(5);
    refuse(3);
    ck_assert_int_eq(commit(4), ESTALE);
    ck_assert_int_eq(commit(6), 0);
    ck_assert_uint_eq(verdict(7), OBJECT_UNKNOWN);
    ck_assert_int_eq(
        meta_read_verdicts(f.reader, &stranger, 1, &found, &layout), 0);
    ck_assert_uint_eq(found, OBJECT_UNKNOWN);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM refused"), 1);
}
END_TEST

static void delete_object(uint64_t serial)
{
    ck_assert_int_eq(commit(serial), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    run_on(GABION__OP__BODY_FORGET_OBJECTS, serial);
}

START_TEST(forgotten_object_may_be_refused)
{
    ck_assert_int_eq(commit(5), 0);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 0), 0);
    ck_assert_uint_eq(verdict(5), OBJECT_GARBAGE);
    refuse(5);
    ck_assert_uint_eq(verdict(5), OBJECT_GARBAGE);
    run_on(GABION__OP__BODY_FORGET_OBJECTS, 5);
    ck_assert_uint_eq(verdict(5), OBJECT_UNKNOWN);
    refuse(5);
    ck_assert_uint_eq(verdict(5), OBJECT_REFUSED);
}
END_TEST

START_TEST(forgotten_object_does_not_come_back)
{
    delete_object(5);
    ck_assert_int_eq(commit(5), 0); /* its answer was lost */
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM object"), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM extent"), 0);
    ck_assert_int_eq(commit(4), 0); /* begun before, and only late */
}
END_TEST

START_TEST(what_was_forgotten_long_ago_is_refused)
{
    delete_object(5);
    delete_object(7);
    long_ago = (uint64_t)meta_fixture_query(
        &f, "SELECT mark FROM forgotten WHERE serial = 7");
    delete_object(8);
    ck_assert_int_eq(commit(5), ESTALE);
    ck_assert_int_eq(commit(7), 0);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM forgotten"),
                     2);
}
END_TEST

START_TEST(object_is_settled_only_when_the_pass_is_over)
{
    Gabion__SetLayout layout = GABION__SET_LAYOUT__INIT;

    layout.layout = LAYOUT;
    layout.pass = 1;
    run_own(GABION__OP__BODY_SET_LAYOUT, &layout);
    ck_assert_int_eq(commit(1), 0); /* marked: no layout is told */
    ck_assert_uint_eq(verdict(1), OBJECT_MISPLACED);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM repair"), 1);
    ck_assert_int_eq(
        sqlite3_exec(f.sqlite, "DELETE FROM repair", NULL, NULL, NULL), 0);
    ck_assert_uint_eq(verdict(1), OBJECT_MISPLACED);
    layout.layout = 0;
    run_own(GABION__OP__BODY_SET_LAYOUT, &layout);
    ck_assert_uint_eq(verdict(1), OBJECT_HEALTHY);
}
END_TEST

/* A new object with `m` parity blocks, which lacks all of them, meets a leader
 * whose map has two nodes and a default policy with `default_m`. */
static const struct {
    uint32_t level, m, default_m;
    bool is_marked, is_detached;
    int error;
} unprotected[] = {
    { FEATURE_LEVEL_DORMANCY, 1, 1, true, false, ERR_MUST_COPY },
    { FEATURE_LEVEL_DORMANCY, 1, 0, true, false, ERR_MUST_COPY },
    { FEATURE_LEVEL_DORMANCY, 0, 1, true, false, ERR_MUST_COPY },
    { FEATURE_LEVEL_DORMANCY, 1, 1, true, true, 0 },
    { FEATURE_LEVEL_DORMANCY, 0, 0, true, false, 0 },
    { FEATURE_LEVEL_DORMANCY, 0, 1, false, false, 0 },
    { FEATURE_LEVEL_NARROW, 1, 1, true, false, 0 },
};

START_TEST(object_needs_the_redundancy_of_the_leaders_map)
{
    struct cluster_node nodes[] = {
        { .incarnation = 1 },
        { .incarnation = 2, .is_dead = unprotected[_i].is_detached },
    };
    const struct cluster_map map = {
        .feature_level = unprotected[_i].level,
        .policy.m = unprotected[_i].default_m,
        .nodes = nodes,
        .n_nodes = 2,
        .shards = &(struct cluster_shard){ .n_replicas = 2 },
    };
    uint8_t id[OBJECT_ID_SIZE];
    Gabion__ObjectInfo object = meta_fixture_object(&f, 100, id);
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__FileWrite write = GABION__FILE_WRITE__INIT;
    Gabion__CommitWrites body = GABION__COMMIT_WRITES__INIT;
    Gabion__Op op = GABION__OP__INIT;

    meta_fixture_migrate(&f, map.feature_level);
    object.k = 1;
    object.m = object.missing = unprotected[_i].m;
    object.layout = 0;
    object.partial_layout = unprotected[_i].is_marked ? LAYOUT_UNPROTECTED : 0;
    extent.length = write.end = object.size;
    extent.object = 1;
    write.ino = file;
    write.extent = &(Gabion__Extent *){ &extent };
    body.object = &(Gabion__ObjectInfo *){ &object };
    body.file = &(Gabion__FileWrite *){ &write };
    write.n_extent = body.n_object = body.n_file = 1;
    op.body_case = GABION__OP__BODY_COMMIT_WRITES;
    op.commit_writes = &body;
    parity_guard_mark(&map, &(Gabion__SubmitRequest){
                                .op = &(Gabion__Op *){ &op }, .n_op = 1 });
    ck_assert_int_eq(meta_fixture_run(&f, op.body_case, &body)->error,
                     unprotected[_i].error);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM object"),
                     unprotected[_i].error == 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_refuse");
    TCase *tcase = tcase_create("apply_refuse");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, commit_after_the_refusal_is_told);
    tcase_add_test(tcase, committed_object_is_never_refused);
    tcase_add_test(tcase, what_was_begun_before_is_refused_too_nothing_after);
    tcase_add_test(tcase, forgotten_object_may_be_refused);
    tcase_add_test(tcase, forgotten_object_does_not_come_back);
    tcase_add_test(tcase, what_was_forgotten_long_ago_is_refused);
    tcase_add_test(tcase, object_is_settled_only_when_the_pass_is_over);
    tcase_add_loop_test(tcase, object_needs_the_redundancy_of_the_leaders_map,
                        0, sizeof unprotected / sizeof *unprotected);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
