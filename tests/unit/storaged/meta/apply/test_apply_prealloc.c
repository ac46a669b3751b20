/* Preallocated ranges, reservations, and the ctime that a commit leaves. */
#include <string.h>
#include <sys/param.h>

#include <check.h>

#include "common/feature.h"
#include "common/mix64.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_prealloc.h"
#include "tests/lib/meta_commit.h"
#include "tests/run_suite.h"

constexpr unsigned ROOT = 1;
constexpr unsigned SIZE = 300;

static struct meta_fixture f;
static uint64_t ino;

static void open_file(uint32_t level)
{
    meta_fixture_open(&f);
    meta_fixture_migrate(&f, level);
    ino = meta_fixture_file(&f, ROOT, "file");
}

static uint64_t space(void)
{
    const Gabion__Attr attr = meta_fixture_attr(&f, ino);

    return attr.allocated + attr.unwritten;
}

static void allocate(uint64_t from, uint64_t to, uint32_t how)
{
    ck_assert_int_eq(meta_fixture_allocate(&f, ino, from, to - from, how), 0);
}

static int commit_preallocation(uint64_t from, uint64_t to)
{
    Gabion__ByteRange range = GABION__BYTE_RANGE__INIT;
    Gabion__ByteRange *list = &range;
    struct meta_commit c;

    range.offset = from;
    range.length = to - from;
    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, nullptr, 0, 0);
    c.files[0].preallocated = &list;
    c.files[0].n_preallocated = 1;
    return meta_commit_run(&c);
}

struct model {
    uint8_t has_space[SIZE];
    uint64_t size;
};

static void change(struct model *model, uint64_t number)
{
    uint64_t from = mix64(number) % (SIZE - 40);
    uint64_t to = from + 1 + mix64(number + 1) % 40;
    uint32_t how = (uint32_t)(mix64(number + 2) % 10);

    if (how == 0) {
        ck_assert_int_eq(meta_fixture_set_size(&f, ino, from), 0);
        memset(model->has_space + from, 0,
               from <= model->size ? SIZE - from : 0);
        model->size = from;
    } else if (how == ALLOCATE_PUNCH) {
        allocate(from, to, how);
        memset(model->has_space + from, 0,
               MAX(MIN(to, model->size), from) - from);
    } else if (how == ALLOCATE_KEEP + 1) {
        ck_assert_int_eq(commit_preallocation(from, to), 0);
        memset(model->has_space + from, 1, to - from);
    } else {
        ck_assert_int_eq(
            how > ALLOCATE_KEEP
                ? meta_fixture_write(&f, ino, from, to - from)
                : meta_fixture_allocate(&f, ino, from, to - from, how),
            0);
        memset(model->has_space + from, 1, to - from);
        if (how != ALLOCATE_ZERO && how != ALLOCATE_KEEP) {
            model->size = MAX(model->size, to);
        }
    }
}

START_TEST(the_space_is_that_of_data_and_preallocated_ranges)
{
    struct model model = { .size = 0 };

    open_file(FEATURE_LEVEL_NARROW);
    for (uint64_t i = 0; i < 1500; i++) {
        uint64_t wanted = 0;

        change(&model, 3 * i);
        for (size_t j = 0; j < SIZE; j++) {
            wanted += model.has_space[j];
        }
        ck_assert_uint_eq(space(), wanted);
        ck_assert_uint_eq(meta_fixture_attr(&f, ino).size, model.size);
        if (i % 500 == 0) {
            meta_fixture_reopen(&f);
        }
    }
    meta_fixture_check_and_close(&f);
}
END_TEST

START_TEST(a_file_that_is_fully_written_keeps_no_ranges)
{
    open_file(FEATURE_LEVEL_NARROW);
    allocate(0, 100, ALLOCATE_KEEP);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 99), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).preallocated_to, 100);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 99, 1), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).preallocated_to, 0);
    meta_fixture_check_and_close(&f);
}
END_TEST

/* As rsync --sparse --preallocate does. With `_i`, the ranges are written. */
START_TEST(the_list_is_bounded_and_loses_no_range)
{
    const uint64_t n = UINT64_C(3) * META_PREALLOC_RANGES_MAX;

    open_file(FEATURE_LEVEL_NARROW);
    allocate(0, 10 * n, ALLOCATE_EXTEND);
    for (uint64_t i = 0; i < n; i++) {
        ck_assert_int_eq(_i ? meta_fixture_write(&f, ino, 10 * i, 7) : 0, 0);
        allocate(10 * i + 7, 10 * i + 10, ALLOCATE_PUNCH);
    }
    ck_assert_uint_ge(space(), 7 * n);
    ck_assert_uint_le(space(), _i ? 7 * n : 10 * n - 1);
    ck_assert_int_le(
        meta_fixture_query(&f, "SELECT max(length(preallocated)) FROM inode"),
        (int64_t)16 * META_PREALLOC_RANGES_MAX);
    meta_fixture_check_and_close(&f);
}
END_TEST

/* The removal frees only the last extents, and leaves the rest to the reaper.
 */
START_TEST(a_late_commit_can_write_to_a_half_freed_file)
{
    const uint64_t n = 8200; /* more than one op frees */

    open_file(FEATURE_LEVEL_NARROW);
    allocate(0, n + 1, ALLOCATE_EXTEND);
    for (uint64_t i = 0; i < n; i++) {
        ck_assert_int_eq(meta_fixture_write(&f, ino, i, 1), 0);
    }
    f.held_open = false;
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    ck_assert_uint_gt(meta_fixture_attr(&f, ino).allocated, 0);
    ck_assert_uint_lt(meta_fixture_attr(&f, ino).allocated, n - 10);
    ck_assert_int_eq(meta_fixture_write(&f, ino, n - 10, 10), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).unwritten, 0);
    meta_fixture_check_and_close(&f);
}
END_TEST

START_TEST(level_5_preallocates_nothing)
{
    open_file(FEATURE_LEVEL_COHERENCE);
    allocate(0, 100, ALLOCATE_EXTEND);
    ck_assert_uint_eq(space(), 0);
    meta_fixture_check_and_close(&f);
}
END_TEST

static const struct {
    int64_t shown_ns; /* relative to the file's ctime */
    int64_t raised_ns;
    uint32_t level;
    bool is_late;
} overtaken[] = {
    { 0, 0, FEATURE_LEVEL_NARROW, false },
    { -1, 1, FEATURE_LEVEL_NARROW,
      false }, /* another client's change followed */
    { 0, 1, FEATURE_LEVEL_NARROW, true },
    { 0, 1, FEATURE_LEVEL_COHERENCE, false },
};

START_TEST(a_commit_keeps_only_a_ctime_that_was_shown_with_its_data)
{
    const struct commit_piece piece = { .length = 3 };
    struct meta_commit c;
    Gabion__Attr before;

    open_file(overtaken[_i].level);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 10), 0);
    before = meta_fixture_attr(&f, ino);
    meta_commit_init(&c, &f, 0);
    meta_commit_add(&c, ino, &piece, 1, 3);
    c.files[0].ctime_ns = before.ctime_ns - 5;
    c.files[0].shown_ctime_ns = before.ctime_ns + overtaken[_i].shown_ns;
    c.files[0].is_late = overtaken[_i].is_late;
    c.files[0].known_version = before.data_version;
    ck_assert_int_eq(meta_commit_run(&c), 0);
    ck_assert_int_eq(meta_fixture_attr(&f, ino).ctime_ns,
                     before.ctime_ns + overtaken[_i].raised_ns);
    meta_fixture_check_and_close(&f);
}
END_TEST

/* That is how the result of an op in another shard reaches a mount. */
START_TEST(the_attributes_of_another_shard_keep_the_ranges)
{
    const struct meta_inode inode = { .mode = S_IFREG,
                                      .unwritten = 7,
                                      .preallocated = { 1, 20, true } };
    Gabion__Attr *attr = meta_inode_attr(&inode);
    struct meta_inode copy = apply_inode_of_attr(attr);

    ck_assert_uint_eq(copy.unwritten, 7);
    ck_assert_uint_eq(copy.preallocated.from, 1);
    ck_assert_uint_eq(copy.preallocated.to, 20);
    ck_assert(copy.preallocated.has_gaps);
    gabion__attr__free_unpacked(attr, nullptr);
}
END_TEST

/* Preallocate as a current mount does. Returns the file's reservation. */
static uint64_t reserve(uint64_t from, uint64_t to)
{
    Gabion__Allocate body = GABION__ALLOCATE__INIT;

    body.ino = ino;
    body.offset = from;
    body.length = to - from;
    body.how = ALLOCATE_EXTEND;
    body.reserves = true;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_ALLOCATE, &body)->error, 0);
    return meta_fixture_attr(&f, ino).reserved;
}

START_TEST(a_reservation_lasts_until_it_is_written_or_freed)
{
    open_file(FEATURE_LEVEL_DORMANCY);
    ck_assert_uint_eq(reserve(0, 100), 100);
    ck_assert_uint_eq(reserve(50, 150), 150);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 0, 30), 0);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 10, 30), 0);
    meta_fixture_reopen(&f);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).reserved, 110);
    allocate(30, 60, ALLOCATE_PUNCH);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).reserved, 90);
    ck_assert_int_eq(meta_fixture_set_size(&f, ino, 70), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).reserved, 10);
    meta_fixture_check_and_close(&f);
}
END_TEST

/* The directory evicts the file from the cache of inodes during the op. */
START_TEST(a_removal_takes_the_reservation_out_of_the_usage)
{
    open_file(FEATURE_LEVEL_DORMANCY);
    while (ino % META_INODE_CACHE_SIZE != ROOT) {
        ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
        ino = meta_fixture_file(&f, ROOT, "file");
    }
    ck_assert_uint_eq(reserve(0, 100), 100);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "file", false), 0);
    meta_fixture_check_and_close(&f);
}
END_TEST

START_TEST(older_levels_and_mounts_reserve_nothing)
{
    open_file(FEATURE_LEVEL_NARROW);
    ck_assert_uint_eq(reserve(0, 1000), 0);
    meta_fixture_migrate(&f, FEATURE_LEVEL_DORMANCY);
    allocate(1000, 2000, ALLOCATE_EXTEND);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 500, 10), 0);
    ck_assert_int_eq(meta_fixture_write(&f, ino, 500, 10), 0);
    ck_assert_uint_eq(meta_fixture_attr(&f, ino).reserved, 0);
    ck_assert_uint_eq(reserve(0, 100), 100);
    ck_assert_uint_eq(reserve(0, 100), 100);
    ck_assert_uint_eq(space(), 2000);
    meta_fixture_check_and_close(&f);
}
END_TEST

START_TEST(joined_gaps_are_not_reserved)
{
    open_file(FEATURE_LEVEL_DORMANCY);
    for (uint64_t i = 0; i < META_PREALLOC_RANGES_MAX + 10; i++) {
        ck_assert_uint_eq(reserve(i << 30, (i << 30) + 1), i + 1);
    }
    ck_assert_uint_gt(space(), 1u << 30);
    meta_fixture_check_and_close(&f);
}
END_TEST

static int count_step(void *n_steps)
{
    ++*(uint64_t *)n_steps;
    return 0;
}

/* What the ops of cost_with() do to a file with many extents. */
enum load {
    PUNCH_AMONG_HOLES,
    PUNCH_BEHIND_DATA, /* the first range has its only hole in the middle */
    PREALLOCATE_WRITTEN,
    LOADS
};

/* The steps of SQLite's virtual machine for the second of two rounds. */
static uint64_t cost_with(enum load load, uint64_t n_extents)
{
    const uint64_t n_ops = 2 * (uint64_t)META_PREALLOC_RANGES_MAX;
    const uint64_t size = 4 * n_extents;
    uint64_t n_steps = 0;

    open_file(FEATURE_LEVEL_DORMANCY);
    allocate(0, load == PUNCH_BEHIND_DATA ? size + 8 * n_ops : size,
             ALLOCATE_EXTEND);
    for (uint64_t i = 0; i < n_extents; i++) {
        bool has_hole = load == PUNCH_AMONG_HOLES ||
                        (load == PUNCH_BEHIND_DATA && i == n_extents / 2);

        ck_assert_int_eq(meta_fixture_write(&f, ino, 4 * i, has_hole ? 2 : 4),
                         0);
    }
    sqlite3_progress_handler(f.db->writer.handle, 1, count_step, &n_steps);
    for (uint64_t i = 0; i < 2 * n_ops; i++) {
        uint64_t at =
            load == PUNCH_BEHIND_DATA ? size + 4 * i : mix64(i) % n_extents * 4;

        n_steps = i == n_ops ? 0 : n_steps;
        if (load == PREALLOCATE_WRITTEN) {
            allocate(0, size, ALLOCATE_EXTEND);
        } else {
            allocate(at, at + 1, ALLOCATE_PUNCH);
        }
    }
    sqlite3_progress_handler(f.db->writer.handle, 0, nullptr, nullptr);
    meta_fixture_check_and_close(&f);
    return n_steps;
}

START_TEST(an_op_costs_the_same_with_more_extents)
{
    uint64_t few = cost_with((enum load)_i, 1000);

    ck_assert_uint_lt(cost_with((enum load)_i, 6000), few + few / 4);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("apply_prealloc");
    TCase *all = tcase_create("all");

    tcase_set_timeout(all, 120);
    tcase_add_test(all, the_attributes_of_another_shard_keep_the_ranges);
    tcase_add_test(all, the_space_is_that_of_data_and_preallocated_ranges);
    tcase_add_test(all, a_file_that_is_fully_written_keeps_no_ranges);
    tcase_add_loop_test(all, the_list_is_bounded_and_loses_no_range, 0, 2);
    tcase_add_test(all, a_late_commit_can_write_to_a_half_freed_file);
    tcase_add_test(all, level_5_preallocates_nothing);
    tcase_add_test(all, a_reservation_lasts_until_it_is_written_or_freed);
    tcase_add_test(all, a_removal_takes_the_reservation_out_of_the_usage);
    tcase_add_test(all, older_levels_and_mounts_reserve_nothing);
    tcase_add_test(all, joined_gaps_are_not_reserved);
    tcase_add_loop_test(all, an_op_costs_the_same_with_more_extents, 0, LOADS);
    tcase_add_loop_test(
        all, a_commit_keeps_only_a_ctime_that_was_shown_with_its_data, 0,
        sizeof overtaken / sizeof overtaken[0]);
    suite_add_tcase(suite, all);
    return run_suite(suite);
}
