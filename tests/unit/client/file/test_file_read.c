/* How many transfers and copies it takes to read files. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

#include "client/file/file.h"

/* What rsync --sparse leaves of pages that are partly zero. */
constexpr size_t PAGE = (size_t)8 * KIB;
constexpr size_t PAGE_DATA = (size_t)6 * KIB;
constexpr size_t SIZE = (size_t)8 * MIB;

constexpr size_t READ = (size_t)128 * KIB;
constexpr size_t STRIDE = (size_t)64 * KIB;
constexpr size_t BLOCK = (size_t)256 * KIB;

/* Six times the read cache. */
constexpr size_t SET_SIZE = (size_t)3 * (size_t)CACHE;

static struct file *make_sparse(void)
{
    struct file *file = create_file(INO);

    for (size_t offset = 0; offset < SIZE; offset += PAGE) {
        size_t start = offset + PAGE - PAGE_DATA;

        memset(bytes + offset, 0, PAGE - PAGE_DATA);
        ck_assert_int_eq(
            file_write(file, start, PAGE_DATA, bytes + start, false), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
    return open_in(file_fake_second_store(fake), INO);
}

static void expect_range(struct file *file, size_t offset, size_t length)
{
    size_t got = 0;

    ck_assert_int_eq(file_read(file, offset, length, buffer, &got), 0);
    ck_assert_uint_eq(got, length);
    ck_assert(memcmp(buffer, bytes + offset % SIZE, length) == 0);
}

START_TEST(extents_that_are_adjacent_in_their_object_take_one_get)
{
    struct file *file = make_sparse();

    expect_range(file, MIB, READ);
    ck_assert_uint_eq(counts_now().n_gets, 1);
    file_put(file);
}
END_TEST

START_TEST(a_sequential_read_of_a_sparse_file_gets_whole_blocks)
{
    static const size_t lengths[] = { PAGE / 2, READ, MIB };
    uint64_t n_blocks = SIZE / PAGE * PAGE_DATA / BLOCK;
    struct file *file = make_sparse();

    for (size_t offset = 0; offset < SIZE; offset += lengths[_i]) {
        expect_range(file, offset, lengths[_i]);
    }
    /* The first reads are served before any read-ahead. */
    ck_assert_uint_le(counts_now().n_gets, n_blocks + 6);
    file_put(file);
}
END_TEST

/* The extents alternate between two objects. The first has gaps, and the second
 * is in reverse order. */
START_TEST(overwritten_pages_take_one_get_for_each_object)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, MIB), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    for (size_t offset = MIB; offset > 0; offset -= PAGE) {
        uint8_t *data = bytes + offset - PAGE;

        memset(data, (int)(offset / PAGE), PAGE / 2);
        ck_assert_int_eq(file_write(file, offset - PAGE, PAGE / 2, data, false),
                         0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);

    file = open_in(file_fake_second_store(fake), INO);
    expect_range(file, READ, READ);
    ck_assert_uint_eq(counts_now().n_gets, 2);
    file_put(file);
}
END_TEST

/* The first read-ahead, of 1 MiB, wants an eighth of each chunk. */
START_TEST(scattered_pages_do_not_read_their_chunks_ahead)
{
    struct file_store_stats stats;
    struct file *file = create_file(INO);

    for (size_t start = 0; start < STRIDE; start += PAGE / 2) {
        for (size_t offset = start; offset < SIZE; offset += STRIDE) {
            ck_assert_int_eq(
                file_write(file, offset, PAGE / 2, bytes + offset, false), 0);
        }
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);

    file = open_in(file_fake_second_store(fake), INO);
    expect_range(file, 0, READ);
    file_store_get_stats(file_fake_second_store(fake), &stats);
    ck_assert_uint_eq(stats.read_bytes, MIB);
    file_put(file);
}
END_TEST

constexpr unsigned N_SCATTERED = 1500;

/* A file of SET_SIZE that repeats `bytes`, after random writes of `length`. */
static struct file *make_scattered(size_t length)
{
    struct file *file = create_file(INO);
    unsigned seed = 1;

    for (size_t offset = 0; offset < SET_SIZE; offset += SIZE) {
        ck_assert_int_eq(file_write(file, offset, SIZE, bytes, false), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    for (unsigned i = 0; i < N_SCATTERED; i++) {
        size_t start = (size_t)rand_r(&seed) % (SET_SIZE / SIZE) * SIZE;
        size_t at = (size_t)rand_r(&seed) % (SIZE / length) * length;

        ck_assert_int_eq(
            file_write(file, start + at, length, bytes + at, false), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
    return open_in(file_fake_second_store(fake), INO);
}

START_TEST(a_scan_after_random_writes_gets_many_extents_at_a_time)
{
    size_t length = _i == 0 ? PAGE / 2 : 5000;
    struct file *file = make_scattered(length);

    for (size_t offset = 0; offset < SET_SIZE; offset += MIB) {
        expect_range(file, offset, MIB);
    }
    ck_assert_uint_le(counts_now().n_gets, SET_SIZE / BLOCK + N_SCATTERED / 4);
    ck_assert_uint_le(counts_now().got_size,
                      SET_SIZE + 3 * length * N_SCATTERED);
    file_put(file);
}
END_TEST

START_TEST(a_scan_after_random_writes_survives_the_loss_of_a_node)
{
    struct file *file = make_scattered(PAGE);

    for (size_t offset = 0; offset < 2 * SIZE; offset += READ) {
        expect_range(file, offset, READ);
        file_fake_set_node(fake, 1, offset % MIB == 0 ? FAKE_OK : FAKE_GONE);
    }
    file_put(file);
}
END_TEST

/* Read the range as a view and compare it. Returns how many of its bytes were
 * not copied. */
static size_t expect_view(struct file *file, size_t offset, size_t length)
{
    struct read_view view = { .n_iov = 0 };
    size_t n_lent = 0;
    size_t done = 0;

    ck_assert_int_eq(file_read_view(file, offset, length, buffer, &view), 0);
    for (size_t i = 0; i < view.n_iov; i++) {
        const struct iovec *part = &view.iov[i];

        ck_assert(
            memcmp(part->iov_base, bytes + offset + done, part->iov_len) == 0);
        n_lent += part->iov_base != buffer + done ? part->iov_len : 0;
        done += part->iov_len;
    }
    ck_assert_uint_eq(done, offset + length < SIZE ? length : SIZE - offset);
    read_view_close(&view);
    return n_lent;
}

START_TEST(a_view_refers_to_the_chunks_that_were_read_ahead)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(file_write(file, 0, SIZE, bytes, false), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    (void)expect_view(file, 0, MIB / 2);
    ck_assert_uint_eq(expect_view(file, MIB / 2, MIB), MIB);

    /* Pending data in the middle of a chunk, and more chunks than fit. */
    memset(bytes + SIZE / 4 + 20000, 7, 100);
    ck_assert_int_eq(file_write(file, SIZE / 4 + 20000, 100,
                                bytes + SIZE / 4 + 20000, false),
                     0);
    ck_assert_uint_gt(expect_view(file, MIB + MIB / 2, SIZE), 0);
    ck_assert_uint_gt(expect_view(file, 0, SIZE), 0);
    ck_assert_uint_eq(expect_view(file, SIZE, MIB), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
}
END_TEST

START_TEST(a_view_has_the_zeros_of_holes_without_writing_them)
{
    struct file *file = create_file(INO);

    for (size_t offset = 0; offset < SIZE; offset += MIB / 2) {
        size_t start = offset + MIB / 2 - 3 * PAGE - 1;

        memset(bytes + offset, 0, start - offset);
        ck_assert_int_eq(
            file_write(file, start, 3 * PAGE + 1, bytes + start, false), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_uint_eq(expect_view(file, 0, 2 * STRIDE + 1), 2 * STRIDE);
    for (size_t offset = 0; offset < SIZE; offset += MIB) {
        ck_assert_uint_ge(expect_view(file, offset, MIB), MIB * 3 / 4);
    }
    (void)expect_view(file, 1, SIZE); /* more holes than a view takes */
    file_put(file);
}
END_TEST

constexpr unsigned N_ISLANDS = 32;
constexpr size_t DISTANCE = 8 * SIZE;

/* As cp does, after SEEK_DATA. */
START_TEST(read_ahead_goes_on_beyond_holes)
{
    struct file_store_stats stats;
    struct file *file = create_file(INO);

    for (size_t i = 0; i < N_ISLANDS; i++) {
        ck_assert_int_eq(file_write(file, i * DISTANCE, READ, bytes, false), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);

    file = open_in(file_fake_second_store(fake), INO);
    for (size_t i = 0; i < N_ISLANDS; i++) {
        expect_range(file, i * DISTANCE, READ);
    }
    file_store_get_stats(file_fake_second_store(fake), &stats);
    ck_assert_uint_eq(stats.hits + stats.misses, N_ISLANDS);
    ck_assert_uint_eq(counts_now().got_size, N_ISLANDS * READ);
    file_put(file);
}
END_TEST

/* The cache asserts in the end that no chunk is pinned. */
START_TEST(a_failed_read_leaves_its_view_empty)
{
    struct read_view view = { .n_iov = 0 };
    struct file *file = create_file(INO);

    ck_assert_int_eq(file_write(file, 0, SIZE, bytes, false), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    (void)expect_view(file, 0, MIB);
    file_fake_set_timeout(fake, SHORT_MS);
    file_fake_set_all(fake, FAKE_GONE);
    ck_assert_int_lt(file_read_view(file, 0, SIZE, buffer, &view), 0);
    ck_assert(view.n_iov == 0 && view.n_chunks == 0);
    file_put(file);
}
END_TEST

/* Store the set as files of `size` bytes, which share objects if they are
 * small. Returns their number. */
static size_t make_set(size_t size)
{
    for (size_t i = 0; i < SET_SIZE / size; i++) {
        struct file *file = create_file(INO + i);

        ck_assert_int_eq(file_write(file, 0, size, bytes, false), 0);
        ck_assert_int_eq(file_close(file), 0);
        file_put(file);
    }
    ck_assert_int_eq(file_store_commit(file_fake_store(fake), UINT32_MAX), 0);
    return SET_SIZE / size;
}

static void read_head(size_t index, size_t length)
{
    struct file *file = open_in(file_fake_second_store(fake), INO + index);

    expect_range(file, 0, length);
    file_put(file);
}

static void read_at_random(size_t n_files, size_t length)
{
    unsigned seed = 1;

    for (size_t i = 0; i < SET_SIZE / length; i++) {
        read_head((size_t)rand_r(&seed) % n_files, length);
    }
}

START_TEST(random_reads_fetch_little_more_than_they_use)
{
    static const struct {
        size_t size;
        size_t length;
    } sets[] = { { 30000, 30000 }, { 100000, 100000 }, { SIZE / 4, READ } };

    read_at_random(make_set(sets[_i].size), sets[_i].length);
    ck_assert_uint_le(counts_now().got_size, SET_SIZE / 2 * 3);
}
END_TEST

START_TEST(a_scan_after_random_reads_gets_whole_blocks_again)
{
    size_t n = make_set(30000);
    uint64_t n_gets;

    read_at_random(n, 30000);
    n_gets = counts_now().n_gets;
    for (size_t i = 0; i < n; i++) {
        read_head(i, 30000);
    }
    ck_assert_uint_le(counts_now().n_gets - n_gets, n / 3);
}
END_TEST

/* While it is set, only a search of all nodes finds blocks, and each other
 * attempt meets an append to this file. */
static thread_local struct file *appender;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
typeof(objio_read) __real_objio_read, __wrap_objio_read;

int __wrap_objio_read(struct objio *objio,
                      const struct object_info *object,
                      uint64_t offset,
                      size_t length,
                      uint8_t *target)
{
    if (appender == nullptr || !object->may_be_deleted) {
        return __real_objio_read(objio, object, offset, length, target);
    }
    ck_assert_int_eq(write_at(appender, shard_attr(INO).size, PAGE), 0);
    ck_assert_int_eq(file_fsync(appender), 0);
    return -EIO;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */

START_TEST(a_growing_file_is_read_from_nodes_that_have_left_the_list)
{
    struct file *writer = create_file(INO);
    struct file *reader;

    ck_assert_int_eq(write_at(writer, 0, SIZE / 2), 0);
    ck_assert_int_eq(file_fsync(writer), 0);
    reader = open_in(file_fake_second_store(fake), INO);
    appender = writer;
    expect_range(reader, SIZE / 4, PAGE);
    appender = nullptr;
    ck_assert_uint_gt(shard_attr(INO).size, SIZE / 2);
    file_put(reader);
    file_put(writer);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_read");
    TCase *tcase = new_case(suite, "extents", setup_without_writeback);

    tcase_add_test(tcase,
                   extents_that_are_adjacent_in_their_object_take_one_get);
    tcase_add_loop_test(
        tcase, a_sequential_read_of_a_sparse_file_gets_whole_blocks, 0, 3);
    tcase_add_test(tcase, overwritten_pages_take_one_get_for_each_object);
    tcase_add_test(tcase, scattered_pages_do_not_read_their_chunks_ahead);
    tcase_add_loop_test(
        tcase, a_scan_after_random_writes_gets_many_extents_at_a_time, 0, 2);
    tcase_add_test(tcase,
                   a_scan_after_random_writes_survives_the_loss_of_a_node);
    tcase_add_test(tcase, a_view_refers_to_the_chunks_that_were_read_ahead);
    tcase_add_test(tcase, a_view_has_the_zeros_of_holes_without_writing_them);
    tcase_add_test(tcase, read_ahead_goes_on_beyond_holes);
    tcase_add_loop_test(tcase, random_reads_fetch_little_more_than_they_use, 0,
                        3);
    tcase_add_test(tcase, a_scan_after_random_reads_gets_whole_blocks_again);
    tcase = new_case(suite, "failure", setup);
    tcase_add_test(tcase, a_failed_read_leaves_its_view_empty);
    tcase_add_test(tcase,
                   a_growing_file_is_read_from_nodes_that_have_left_the_list);
    return run_suite(suite);
}
