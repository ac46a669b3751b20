/* Removing very many extents from a file: each entry deletes a bounded number
 * of rows, and the removed bytes never come back. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <check.h>

#include "common/feature.h"
#include "common/mix64.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_rewrite.h"
#include "storaged/meta/jobs/rewrite_plan.h"
#include "storaged/meta/query/meta_read_cut.h"
#include "storaged/meta/query/meta_read_rewrite.h"
#include "tests/lib/meta_commit.h"
#include "tests/run_suite.h"

constexpr unsigned ROOT = 1;

/* The file has extents of LENGTH bytes, STRIDE apart. */
constexpr unsigned N_EXTENTS = 2 * META_CUT_ROWS_MAX + 1000;
constexpr unsigned LENGTH = 3;
constexpr unsigned STRIDE = 4;
constexpr uint64_t SIZE = (uint64_t)N_EXTENTS * STRIDE;

constexpr unsigned HOW_PUNCH = 2;

static struct meta_fixture f;
static uint64_t ino;

/* For each byte of the file, the object's serial and the offset in it; 0 in a
 * hole. */
static uint64_t model[SIZE];

static uint64_t address(uint64_t serial, uint64_t object_offset)
{
    return serial << 32 | object_offset;
}

static int64_t n_rows(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM extent");
}

static int64_t n_cuts(void)
{
    return meta_fixture_query(&f, "SELECT count(*) FROM cut");
}

static void fill(uint64_t target)
{
    Gabion__Extent *extents = calloc(N_EXTENTS, sizeof *extents);
    Gabion__Extent **pointers = calloc(N_EXTENTS, sizeof(Gabion__Extent *));
    struct meta_commit c;

    ck_assert(extents != nullptr && pointers != nullptr);
    meta_commit_init(&c, &f, 1);
    c.infos[0].size = SIZE;
    meta_commit_add(&c, target, nullptr, 0, SIZE);
    for (uint64_t i = 0; i < N_EXTENTS; i++) {
        gabion__extent__init(&extents[i]);
        extents[i].offset = extents[i].object_offset = i * STRIDE;
        extents[i].length = LENGTH;
        extents[i].object = 1;
        pointers[i] = &extents[i];
    }
    c.files[0].extent = pointers;
    c.files[0].n_extent = N_EXTENTS;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    free(pointers);
    free(extents);
}

static void open_file(uint32_t level)
{
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;

    meta_fixture_open(&f);
    migrate.feature_level = level;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &migrate)->error,
        0);
    ino = meta_fixture_file(&f, ROOT, "file");
}

static void setup(void)
{
    open_file(FEATURE_LEVEL_WHOLE_FILES);
    fill(ino);
    for (uint64_t i = 0; i < SIZE; i++) {
        model[i] = i % STRIDE < LENGTH ? address(f.serial, i) : 0;
    }
}

static void teardown(void)
{
    meta_fixture_check_and_close(&f);
}

/* Add a page of the layout to `found`. Returns the offset of the next. */
static uint64_t read_page(uint64_t file, uint64_t offset, uint64_t *found)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    Gabion__GetLayoutReply *reply;
    bool is_valid = true;

    request.ino = file;
    request.offset = offset;
    request.limit = 1000;
    ck_assert_int_eq(meta_read_layout(f.reader, &request, &reply), 0);
    ck_assert(reply->error == 0 && (reply->end || reply->n_extent > 0));
    for (size_t i = 0; i < reply->n_extent && is_valid; i++) {
        const Gabion__Extent *extent = reply->extent[i];
        struct object_id id;

        is_valid = extent->length > 0 && extent->offset >= offset &&
                   extent->offset + extent->length <= reply->attr->size;
        object_id_decode(reply->object[extent->object - 1]->id.data, &id);
        for (uint64_t j = 0; is_valid && j < extent->length; j++) {
            found[extent->offset + j] =
                address(id.serial, extent->object_offset + j);
        }
        offset = extent->offset + extent->length;
    }
    ck_assert(is_valid);
    offset = reply->end ? SIZE : offset;
    gabion__get_layout_reply__free_unpacked(reply, nullptr);
    return offset;
}

static void expect_model(uint64_t file)
{
    static uint64_t found[SIZE];

    memset(found, 0, sizeof found);
    for (uint64_t offset = 0; offset < SIZE;) {
        offset = read_page(file, offset, found);
    }
    ck_assert(memcmp(found, model, sizeof model) == 0);
}

static void expect_bounded(int64_t n_before)
{
    ck_assert_int_le(n_before - n_rows(), META_CUT_ROWS_MAX + 1);
}

static void set_size(uint64_t size)
{
    int64_t n_before = n_rows();

    ck_assert_int_eq(meta_fixture_set_size(&f, ino, size), 0);
    memset(model + size, 0, (SIZE - size) * sizeof *model);
    expect_bounded(n_before);
}

static void punch(uint64_t offset, uint64_t length)
{
    int64_t n_before = n_rows();

    ck_assert_int_eq(meta_fixture_allocate(&f, ino, offset, length, HOW_PUNCH),
                     0);
    memset(model + offset, 0, length * sizeof *model);
    expect_bounded(n_before);
}

static void write_at(uint64_t offset, uint64_t length)
{
    ck_assert_int_eq(meta_fixture_write(&f, ino, offset, length), 0);
    for (uint64_t i = 0; i < length; i++) {
        model[offset + i] = address(f.serial, i);
    }
}

/* One entry of the reaper. Returns false if it has nothing to do. */
static bool reap_once(void)
{
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;
    int64_t n_before = n_rows();
    uint64_t start;

    if (meta_read_cut_file(f.reader, 0, &body.cut_file, &start) == -ENOENT) {
        return false;
    }
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_REAP_ORPHANS, &body)->error,
        0);
    expect_bounded(n_before);
    return true;
}

static void reap_all(void)
{
    for (unsigned i = 0; reap_once(); i++) {
        ck_assert_uint_lt(i, 10);
    }
}

START_TEST(a_truncation_takes_effect_at_once_and_frees_its_rows_later)
{
    uint64_t serial = f.serial;

    set_size(0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).allocated, 0);
    ck_assert_int_gt(meta_commit_live(&f, serial), 0);
    meta_fixture_reopen(&f);
    set_size(SIZE);
    expect_model(ino);
    reap_all();
    ck_assert_int_eq(n_rows(), 0);
    ck_assert_int_eq(meta_commit_live(&f, serial), 0);
}
END_TEST

START_TEST(writes_beyond_the_new_size_leave_holes_between_them)
{
    set_size(1);
    write_at(SIZE - 1001, 2);
    write_at(SIZE - 2002, 500);
    expect_model(ino);
    reap_all();
    expect_model(ino);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).allocated, 503);
}
END_TEST

START_TEST(a_hole_may_begin_and_end_within_extents)
{
    punch(1, SIZE - STRIDE);
    ck_assert_int_eq(n_cuts(), 1);
    expect_model(ino);
    reap_all();
    expect_model(ino);
    ck_assert_int_eq(n_rows(), 2);
}
END_TEST

START_TEST(the_holes_of_a_commit_share_one_budget)
{
    Gabion__ByteRange holes[2] = { GABION__BYTE_RANGE__INIT,
                                   GABION__BYTE_RANGE__INIT };
    Gabion__ByteRange *pointers[2] = { &holes[0], &holes[1] };
    struct meta_commit c;

    holes[0].length = holes[1].length = holes[1].offset = SIZE / 2;
    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, nullptr, 0, 0);
    c.files[0].hole = pointers;
    c.files[0].n_hole = 2;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    expect_bounded(N_EXTENTS);
    ck_assert_str_eq(meta_commit_layout(&f, ino), "");
}
END_TEST

START_TEST(inline_bytes_are_clipped_by_a_cut)
{
    const struct commit_piece piece = { SIZE - 10, 10, 0, 0 };
    struct meta_commit c;

    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, &piece, 1, 0);
    ck_assert_int_eq(meta_commit_run(&c), 0);
    punch(0, SIZE - 3);
    ck_assert_str_eq(strchr(meta_commit_layout(&f, ino), '+'), "+3=hij");
}
END_TEST

static void clone_all(uint64_t source, uint64_t target)
{
    for (uint64_t offset = 0; offset < SIZE;) {
        int64_t n_before = n_rows();

        ck_assert_int_eq(meta_fixture_clone(&f, source, offset, target, offset,
                                            SIZE - offset),
                         0);
        ck_assert_uint_gt(f.results.results[0]->length, 0);
        offset += f.results.results[0]->length;
        expect_bounded(n_before);
    }
}

START_TEST(a_clone_skips_cuts_and_replaces_its_target_in_parts)
{
    uint64_t target = meta_fixture_file(&f, ROOT, "target");

    fill(target);
    punch(5, SIZE - 100);
    clone_all(ino, target);
    expect_model(target);
}
END_TEST

/* Clone a hole of another shard's file over the start of the file. */
static int clone_borrowed(uint64_t length)
{
    Gabion__BorrowedExtents borrowed = GABION__BORROWED_EXTENTS__INIT;
    Gabion__Clone body = GABION__CLONE__INIT;
    struct meta_commit c;

    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, nullptr, 0, length);
    borrowed.content = &c.body;
    borrowed.session = f.session;
    body.ino = ino;
    body.length = length;
    body.borrowed = &borrowed;
    return meta_fixture_run(&f, GABION__OP__BODY_CLONE, &body)->error;
}

START_TEST(a_clone_from_another_shard_is_refused_over_too_many_extents)
{
    ck_assert_int_eq(clone_borrowed(SIZE), ERR_MUST_COPY);
    ck_assert_int_eq(n_rows(), N_EXTENTS);
    ck_assert_int_eq(clone_borrowed((uint64_t)META_CUT_ROWS_MAX * STRIDE), 0);
    ck_assert_int_eq(n_rows(), N_EXTENTS - META_CUT_ROWS_MAX);
}
END_TEST

START_TEST(the_cuts_of_a_deleted_file_are_reaped)
{
    set_size(0);
    ck_assert(reap_once());
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    ck_assert_int_eq(n_rows(), 0);
    reap_all();
    ck_assert_int_eq(n_cuts(), 0);
}
END_TEST

START_TEST(random_changes_match_a_model)
{
    punch(7 + (uint64_t)_i, SIZE - 20);
    for (uint64_t i = 0; i < 30; i++) {
        uint64_t random = mix64((uint64_t)_i * 1000 + i + 1);
        uint64_t offset = SIZE - 1 - (random >> 8) % 2000;
        uint64_t length = 1 + (random >> 32) % MIN(SIZE - offset, 100);

        if (random % 8 < 5) {
            write_at(offset, length);
        } else if (random % 8 < 7) {
            punch(offset, length);
        } else {
            set_size(offset);
        }
        expect_model(ino);
    }
    reap_all();
    expect_model(ino);
}
END_TEST

START_TEST(below_level_2_a_truncation_deletes_all_rows)
{
    open_file(FEATURE_LEVEL_INTEGRITY);
    fill(ino);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 0), 0);
    ck_assert_int_eq(n_rows(), 0);
    teardown();
}
END_TEST

static void write_fragments(uint64_t region)
{
    for (uint64_t i = 0; i < REWRITE_FRAGMENTS_MIN; i++) {
        ck_assert_int_eq(
            meta_fixture_write(&f, ino, region * META_REGION_SIZE + i * 9, 9),
            0);
    }
}

static void settle_note(void)
{
    Gabion__SettleFiles settle = GABION__SETTLE_FILES__INIT;
    Gabion__NotedFile file = GABION__NOTED_FILE__INIT;
    Gabion__NotedFile *files = &file;
    struct meta_rewrite_item note;

    ck_assert_int_eq(meta_read_rewrite_item(f.reader, 0, &note), 0);
    file.ino = ino;
    file.mark = note.mark;
    settle.file = &files;
    settle.n_file = 1;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_SETTLE_FILES, &settle);
}

START_TEST(the_rewriter_skips_the_regions_that_have_not_changed)
{
    const struct objio_policy policy = { .k = 4, .m = 2 };
    static struct rewrite_plan plan;
    struct meta_rewrite_item note;
    uint64_t offset = 0;

    open_file(FEATURE_LEVEL_WHOLE_FILES);
    write_fragments(3);
    settle_note();
    write_fragments(7);
    ck_assert_int_eq(meta_read_rewrite_item(f.reader, 0, &note), 0);
    ck_assert_int_eq(
        rewrite_plan_file(f.reader, &policy, &note, &offset, &plan), 0);
    ck_assert_uint_eq(plan.n, REWRITE_FRAGMENTS_MIN);
    ck_assert_uint_eq(plan.pieces[0].offset, 7 * META_REGION_SIZE);
    teardown();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_cut");
    TCase *cuts = tcase_create("cuts");
    TCase *others = tcase_create("others");

    tcase_set_timeout(cuts, 120);
    tcase_add_checked_fixture(cuts, setup, teardown);
    tcase_add_test(cuts,
                   a_truncation_takes_effect_at_once_and_frees_its_rows_later);
    tcase_add_test(cuts, writes_beyond_the_new_size_leave_holes_between_them);
    tcase_add_test(cuts, a_hole_may_begin_and_end_within_extents);
    tcase_add_test(cuts, the_holes_of_a_commit_share_one_budget);
    tcase_add_test(cuts, inline_bytes_are_clipped_by_a_cut);
    tcase_add_test(cuts, a_clone_skips_cuts_and_replaces_its_target_in_parts);
    tcase_add_test(cuts,
                   a_clone_from_another_shard_is_refused_over_too_many_extents);
    tcase_add_test(cuts, the_cuts_of_a_deleted_file_are_reaped);
    tcase_add_loop_test(cuts, random_changes_match_a_model, 0, 3);
    suite_add_tcase(suite, cuts);
    tcase_set_timeout(others, 120);
    tcase_add_test(others, below_level_2_a_truncation_deletes_all_rows);
    tcase_add_test(others,
                   the_rewriter_skips_the_regions_that_have_not_changed);
    suite_add_tcase(suite, others);
    return run_suite(suite);
}
