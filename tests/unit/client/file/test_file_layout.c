/* How many extents a mount fetches for a large sparse file. */
#include <string.h>
#include <unistd.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

#include "client/file/file_impl.h"

constexpr unsigned N_EXTENTS = 10000;
constexpr unsigned LENGTH = 512;
constexpr uint64_t STRIDE = (uint64_t)1 << 30;
constexpr unsigned MIDDLE = N_EXTENTS / 2;
constexpr uint64_t PAGE = (uint64_t)LAYOUT_PAGE_SHORT;

static struct file *writer; /* of the other mount */
static struct file *file;

static const uint8_t *data_of(uint64_t index)
{
    return bytes + index * 8;
}

static void put_extent(struct file *target, uint64_t offset, uint64_t index)
{
    ck_assert_int_eq(file_write(target, offset, LENGTH, data_of(index), false),
                     0);
}

static void make_file(uint64_t stride)
{
    writer = open_in(file_fake_second_store(fake), INO);
    for (uint64_t i = 0; i < N_EXTENTS; i++) {
        put_extent(writer, i * stride, i);
    }
    ck_assert_int_eq(file_fsync(writer), 0);
    ck_assert_uint_eq(file_fake_extents(fake, INO), N_EXTENTS);
    file = open_file(INO);
}

static void close_files(void)
{
    file_put(file);
    file_put(writer);
}

static void expect_extent(uint64_t offset, uint64_t index)
{
    size_t got = 0;

    ck_assert_int_eq(file_read(file, offset, LENGTH, buffer, &got), 0);
    ck_assert_uint_eq(got, LENGTH);
    ck_assert(memcmp(buffer, data_of(index), LENGTH) == 0);
}

static uint64_t n_fetched(void)
{
    struct file_store_stats stats;

    file_store_get_stats(file_fake_store(fake), &stats);
    return stats.n_extents_fetched;
}

START_TEST(opening_and_reading_fetch_one_short_page_each)
{
    uint64_t version;
    bool has_fetched;

    make_file(STRIDE);
    ck_assert_int_eq(file_load_layout(file, &has_fetched, &version), 0);
    ck_assert_uint_eq(n_fetched(), PAGE);
    expect_extent(MIDDLE * STRIDE, MIDDLE);
    expect_extent((MIDDLE + 100) * STRIDE, MIDDLE + 100);
    expect_extent(0, 0);
    ck_assert_uint_eq(n_fetched(), 2 * PAGE);
    ck_assert_uint_eq(file->view.layout.extents.count, 2 * PAGE);
    close_files();
}
END_TEST

START_TEST(a_commit_of_another_mount_costs_one_short_page)
{
    make_file(STRIDE);
    for (uint64_t i = 1; i <= 5; i++) {
        put_extent(writer, MIDDLE * STRIDE, i);
        ck_assert_int_eq(file_flush(writer), 0);
        file_put(open_file(INO));
        expect_extent(MIDDLE * STRIDE, i);
        ck_assert_uint_eq(n_fetched(), i * PAGE);
    }
    close_files();
}
END_TEST

START_TEST(writing_and_truncating_fetch_nothing)
{
    make_file(STRIDE);
    put_extent(file, MIDDLE * STRIDE, 1);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_int_eq(file_truncate(file, STRIDE, 1), 0);
    ck_assert_uint_eq(n_fetched(), 0);
    close_files();
}
END_TEST

START_TEST(reading_everything_fetches_each_extent_once_in_long_pages)
{
    uint64_t n_before;

    make_file(4096);
    n_before = counts_now().n_layouts;
    for (uint64_t i = 0; i < N_EXTENTS; i++) {
        expect_extent(i * 4096, i);
    }
    ck_assert_uint_eq(n_fetched(), N_EXTENTS);
    ck_assert_uint_le(counts_now().n_layouts - n_before,
                      N_EXTENTS / LAYOUT_PAGE_LONG + 2);
    close_files();
}
END_TEST

START_TEST(reading_backwards_needs_no_page_per_extent)
{
    make_file(4096);
    for (uint64_t i = MIDDLE; i > MIDDLE - 640; i--) {
        expect_extent(i * 4096, i);
    }
    ck_assert_uint_le(n_fetched(), 11 * PAGE);
    close_files();
}
END_TEST

START_TEST(seeking_fetches_only_what_it_passes)
{
    uint64_t found;

    make_file(STRIDE);
    ck_assert_int_eq(file_seek(file, MIDDLE * STRIDE, SEEK_HOLE, &found), 0);
    ck_assert_uint_eq(found, MIDDLE * STRIDE + FILE_BLOCK_SIZE);
    ck_assert_int_eq(file_seek(file, found, SEEK_DATA, &found), 0);
    ck_assert_uint_eq(found, (MIDDLE + 1) * STRIDE);
    ck_assert_uint_eq(n_fetched(), PAGE);
    close_files();
}
END_TEST

START_TEST(a_hole_is_found_beyond_many_pages)
{
    uint64_t found;

    make_file(4096);
    ck_assert_int_eq(file_seek(file, 0, SEEK_HOLE, &found), 0);
    ck_assert_uint_eq(found, shard_attr(INO).size);
    close_files();
}
END_TEST

START_TEST(a_file_without_holes_is_not_searched_for_one)
{
    uint64_t found;

    writer = open_in(file_fake_second_store(fake), INO);
    for (uint64_t i = N_EXTENTS; i-- > 0;) {
        put_extent(writer, i * LENGTH, i);
    }
    ck_assert_int_eq(file_fsync(writer), 0);
    ck_assert_uint_eq(file_fake_extents(fake, INO), N_EXTENTS);
    file = open_file(INO);
    ck_assert_int_eq(file_seek(file, 0, SEEK_HOLE, &found), 0);
    ck_assert_uint_eq(found, shard_attr(INO).size);
    ck_assert_int_eq(file_count_holes(file, 0, found + 100, &found), 0);
    ck_assert_uint_eq(found, 100);
    ck_assert_uint_eq(n_fetched(), PAGE);
    close_files();
}
END_TEST

static struct file_meta plain_meta;

/* The mount commits over the page while the reply is in flight. */
static int get_then_overwrite(struct file_meta *meta,
                              uint64_t ino,
                              uint64_t offset,
                              uint32_t limit,
                              struct layout *ret_layout)
{
    int rc = plain_meta.get_layout(meta, ino, offset, limit, ret_layout);

    put_extent(file, (MIDDLE + 1) * STRIDE, 7);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_int_eq(file_truncate(file, (MIDDLE + 2) * STRIDE, 1), 0);
    ck_assert_int_eq(file_truncate(file, N_EXTENTS * STRIDE, 1), 0);
    return rc;
}

START_TEST(a_page_from_before_the_mounts_own_changes_does_not_undo_them)
{
    static const uint8_t zeros[LENGTH];
    size_t got;

    make_file(STRIDE);
    expect_extent(0, 0);
    plain_meta = *file->store->config.meta;
    file->store->config.meta->get_layout = get_then_overwrite;
    expect_extent(MIDDLE * STRIDE, MIDDLE);
    *file->store->config.meta = plain_meta;
    expect_extent((MIDDLE + 1) * STRIDE, 7);
    ck_assert_int_eq(
        file_read(file, (MIDDLE + 2) * STRIDE, LENGTH, buffer, &got), 0);
    ck_assert(got == LENGTH && memcmp(buffer, zeros, LENGTH) == 0);
    expect_extent(0, 0);
    ck_assert_uint_eq(n_fetched(), 2 * PAGE);
    close_files();
}
END_TEST

START_TEST(a_read_of_packed_data_fetches_only_its_page)
{
    make_file(STRIDE);
    for (uint64_t i = 0; i < 64; i++) {
        put_extent(file, (MIDDLE + i) * STRIDE, i);
        ck_assert_int_eq(file_fsync(file), 0);
    }
    ck_assert_uint_eq(counts_now().inline_size, (uint64_t)64 * LENGTH);
    file_compact(file, true);
    ck_assert_uint_eq(counts_now().inline_size, 0);
    expect_extent((MIDDLE + 63) * STRIDE, 63);
    ck_assert_uint_eq(n_fetched(), PAGE);
    close_files();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_layout");
    TCase *tcase = new_case(suite, "pages", setup_without_writeback);

    tcase_add_test(tcase, opening_and_reading_fetch_one_short_page_each);
    tcase_add_test(tcase, a_commit_of_another_mount_costs_one_short_page);
    tcase_add_test(tcase, writing_and_truncating_fetch_nothing);
    tcase_add_test(tcase,
                   reading_everything_fetches_each_extent_once_in_long_pages);
    tcase_add_test(tcase, reading_backwards_needs_no_page_per_extent);
    tcase_add_test(tcase, seeking_fetches_only_what_it_passes);
    tcase_add_test(tcase, a_hole_is_found_beyond_many_pages);
    tcase_add_test(tcase, a_file_without_holes_is_not_searched_for_one);
    tcase_add_test(
        tcase, a_page_from_before_the_mounts_own_changes_does_not_undo_them);
    tcase_add_test(tcase, a_read_of_packed_data_fetches_only_its_page);
    return run_suite(suite);
}
