/* What file.h promises of writes, reads, and threads that do both. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

#include "client/file/file_impl.h"

/* ------------------------------------------------------------------- writing
 */

START_TEST(a_small_file_is_committed_inline)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, 5000), 0);
    ck_assert_int_eq(write_at(file, 5000, 11384), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(counts_now().n_puts, 0);
    ck_assert_uint_eq(counts_now().n_layouts, 0);
    ck_assert_uint_eq(counts_now().n_commits, 1);
    ck_assert_uint_eq(file_fake_extents(fake, INO), 1);
    ck_assert_uint_eq(shard_attr(INO).size, FILE_INLINE_MAX);
    file_put(file);

    file = open_file(INO);
    ck_assert(reads_back(file, 0, FILE_INLINE_MAX));
    /* One byte more does not fit. */
    ck_assert_int_eq(write_at(file, FILE_INLINE_MAX, 1), 0);
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(counts_now().n_objects_committed, 1);
    file_put(file);
}
END_TEST

START_TEST(a_small_file_that_grows_moves_to_an_object)
{
    struct file *file = create_file(INO);

    for (uint64_t offset = 0; offset < 50000; offset += 10000) {
        ck_assert_int_eq(write_at(file, offset, 10000), 0);
    }
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(file_fake_extents(fake, INO), 1);
    ck_assert_uint_eq(counts_now().n_objects_committed, 1);
    ck_assert(reads_back(file, 0, 50000));
    file_put(file);
}
END_TEST

START_TEST(an_append_to_a_small_file_commits_what_is_new)
{
    struct file *file;

    for (uint64_t offset = 0; offset < 1000; offset += 100) {
        file = open_file(INO);
        ck_assert_int_eq(file_write(file, 0, 100, bytes + offset, true), 0);
        ck_assert_int_eq(file_flush(file), 0);
        file_put(file);
    }
    ck_assert_uint_eq(file_fake_extents(fake, INO), 10);
    ck_assert_uint_eq(shard_attr(INO).size, 1000);
    ck_assert_uint_eq(counts_now().n_puts, 0);
    file = open_file(INO);
    ck_assert(reads_back(file, 0, 1000));
    file_put(file);
}
END_TEST

START_TEST(streams_of_two_files_do_not_share_objects)
{
    struct file *a = create_file(INO);
    struct file *b = create_file(INO + 1);

    for (uint64_t offset = 0; offset < 8 * MIB; offset += PIECE) {
        ck_assert_int_eq(write_at(a, offset, PIECE), 0);
        ck_assert_int_eq(write_at(b, offset, PIECE), 0);
    }
    ck_assert_int_eq(file_flush(a), 0);
    ck_assert_int_eq(file_flush(b), 0);
    /* More than one only if the background came by. */
    ck_assert_uint_le(file_fake_extents(fake, INO), 4);
    ck_assert_uint_le(file_fake_extents(fake, INO + 1), 4);
    for (uint64_t offset = 0; offset < 8 * MIB; offset += MIB) {
        ck_assert(reads_back(a, offset, MIB));
        ck_assert(reads_back(b, offset, MIB));
    }
    file_put(a);
    file_put(b);
}
END_TEST

START_TEST(a_file_longer_than_an_object_goes_on_in_the_next)
{
    struct file *file = create_file(INO);
    uint64_t size = OBJECT_SIZE_MAX + 3 * (uint64_t)MIB / 2;

    for (uint64_t offset = 0; offset < size; offset += MIB / 2) {
        ck_assert_int_eq(write_at(file, offset, MIB / 2), 0);
    }
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_ge(counts_now().n_objects_committed, 2);
    ck_assert(reads_back(file, OBJECT_SIZE_MAX - MIB, MIB / 2));
    ck_assert(reads_back(file, size - MIB / 2, MIB / 2));
    file_put(file);
}
END_TEST

START_TEST(an_overwrite_in_memory_costs_no_new_bytes)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(write_at(file, 0, 40000), 0);
    for (int i = 0; i < 100; i++) {
        ck_assert_int_eq(write_at(file, 4096, 8192), 0);
    }
    ck_assert_int_eq(file_flush(file), 0);
    ck_assert_uint_eq(file_fake_extents(fake, INO), 1);
    ck_assert(reads_back(file, 0, 40000));
    file_put(file);
}
END_TEST

START_TEST(a_write_beyond_the_largest_file_is_refused)
{
    struct file *file = create_file(INO);

    ck_assert_int_eq(file_write(file, INT64_MAX, 1, bytes, false), -EFBIG);
    ck_assert_int_eq(file_write(file, UINT64_MAX, 2, bytes, false), -EFBIG);
    ck_assert_int_eq(file_truncate(file, (uint64_t)INT64_MAX + 1, 0), -EFBIG);
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
}
END_TEST

/* ------------------------------------------------------------------- reading
 */

static void make_committed(uint64_t ino, size_t size)
{
    struct file *file = create_file(ino);

    for (size_t offset = 0; offset < size; offset += MIB) {
        ck_assert_int_eq(write_at(file, offset, MIB), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
}

START_TEST(a_sequential_read_gets_each_block_once)
{
    static const size_t pieces[] = { 4 * KIB, 32 * KIB, PIECE, MIB };
    size_t piece = pieces[_i];
    uint64_t n_blocks = 8 * 4;
    struct file *file;

    make_committed(INO, 8 * MIB);
    file = open_file(INO);
    for (uint64_t offset = 0; offset < 8 * MIB; offset += piece) {
        if (!reads_back(file, offset, piece)) {
            ck_abort_msg("differs");
        }
    }
    /* The first small reads do not know yet that they are sequential. */
    ck_assert_uint_le(counts_now().n_gets, n_blocks + 4);
    ck_assert_uint_ge(counts_now().n_gets, n_blocks);
    file_put(file);
}
END_TEST

START_TEST(a_random_small_read_gets_one_range)
{
    struct file *file;

    make_committed(INO, 8 * MIB);
    file = open_file(INO);
    for (uint64_t i = 0; i < 50; i++) {
        ck_assert(reads_back(file, i * 37 % 50 * 40 * 4096, 4096));
    }
    ck_assert_uint_eq(counts_now().n_gets, 50);
    ck_assert_uint_eq(counts_now().n_layouts, 1);
    file_put(file);
}
END_TEST

START_TEST(small_files_that_were_written_together_are_read_together)
{
    struct file_store *second = file_fake_second_store(fake);
    size_t first_read = _i == 0 ? 20000 : 16384;
    uint64_t n_gets;

    for (unsigned i = 0; i < 40; i++) {
        struct file *file = create_file(INO + i);

        ck_assert_int_eq(write_at(file, 0, 20000), 0);
        ck_assert_int_eq(file_close(file), 0);
        file_put(file);
    }
    ck_assert_int_eq(file_store_commit(file_fake_store(fake), UINT32_MAX), 0);
    n_gets = counts_now().n_gets;
    for (unsigned i = 0; i < 40; i++) {
        struct file *file = open_in(second, INO + i);

        ck_assert(reads_back(file, 0, first_read));
        ck_assert(first_read == 20000 ||
                  reads_back(file, first_read, 20000 - first_read));
        file_put(file);
    }
    /* Two by themselves, maybe from two blocks each, then all four blocks;
     * twice if the background came by and they are in two objects. */
    ck_assert_uint_le(counts_now().n_gets - n_gets,
                      2 * (2 * 2 + 4) + (first_read < 20000 ? 2 * 2 : 0));
}
END_TEST

START_TEST(own_commits_keep_the_layout_of_others_are_seen)
{
    struct file *file;
    struct file *other;
    struct file_attr attr;
    size_t got;

    make_committed(INO, 2 * MIB);
    file = open_file(INO);
    ck_assert(reads_back(file, 4096, 4096));
    ck_assert_int_eq(write_at(file, MIB, 30000), 0);
    ck_assert_int_eq(file_flush(file), 0);
    attr = shard_attr(INO);
    file_revalidate(file, &attr);
    ck_assert(reads_back(file, MIB, 30000));
    ck_assert_uint_eq(counts_now().n_layouts, 1);

    other = open_in(file_fake_second_store(fake), INO);
    memset(buffer, 0xee, 5000);
    ck_assert_int_eq(file_write(other, 4096, 5000, buffer, false), 0);
    ck_assert_int_eq(file_flush(other), 0);
    file_put(other);
    attr = shard_attr(INO);
    file_revalidate(file, &attr);
    memset(buffer, 0, 5000);
    ck_assert_int_eq(file_read(file, 4096, 5000, buffer, &got), 0);
    ck_assert_uint_eq(buffer[0], 0xee);
    ck_assert_uint_eq(buffer[4999], 0xee);
    file_put(file);
}
END_TEST

static struct file_meta plain_meta;

/* Instead of a commit: a program opens the file and reads, before it is made.
 */
static int read_then_commit(struct file_meta *meta,
                            const struct file_commit *commit,
                            struct file_attr *ret_attrs)
{
    struct file *file = open_file(INO);

    ck_assert(reads_back(file, 0, 2000));
    file_put(file);
    *meta = plain_meta;
    return meta->commit(meta, commit, ret_attrs);
}

START_TEST(what_others_have_written_is_seen_during_a_flush)
{
    struct file *file = create_file(INO);
    struct file_meta *meta = file->store->config.meta;
    struct file *other;

    ck_assert_int_eq(write_at(file, 0, 1000), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert(reads_back(file, 0, 1000));
    other = open_in(file_fake_second_store(fake), INO);
    ck_assert_int_eq(write_at(other, 1000, 1000), 0);
    ck_assert_int_eq(file_fsync(other), 0);
    file_put(other);

    plain_meta = *meta;
    meta->commit = read_then_commit;
    ck_assert_int_eq(write_at(file, 0, 10), 0);
    ck_assert_int_eq(file_flush(file), 0);
    file_put(file);
}
END_TEST

/* Each layout is out of date when it arrives. */
static int get_then_append(struct file_meta *meta,
                           uint64_t ino,
                           uint64_t offset,
                           uint32_t limit,
                           struct layout *ret_layout)
{
    struct file *other = open_in(file_fake_second_store(fake), INO);
    int rc = plain_meta.get_layout(meta, ino, offset, limit, ret_layout);

    ck_assert_int_eq(write_at(other, shard_attr(INO).size, 100), 0);
    ck_assert_int_eq(file_flush(other), 0);
    file_put(other);
    file_put(open_file(INO));
    return rc;
}

START_TEST(a_file_that_keeps_growing_has_no_hole_at_its_end)
{
    struct file *file;
    size_t got;

    make_committed(INO, MIB);
    file = open_file(INO);
    plain_meta = *file->store->config.meta;
    file->store->config.meta->get_layout = get_then_append;
    ck_assert_int_eq(file_read(file, MIB - 100, 5000, buffer, &got), 0);
    ck_assert_uint_ge(got, 100);
    ck_assert_mem_eq(buffer + 100, bytes, got - 100);
    *file->store->config.meta = plain_meta;
    file_put(file);
}
END_TEST

START_TEST(mounts_write_one_small_file_side_by_side)
{
    struct file *file = create_file(INO);
    struct file *other;
    struct file_attr attr;
    size_t got;

    ck_assert_int_eq(write_at(file, 0, 1000), 0);
    ck_assert_int_eq(file_fsync(file), 0);
    other = open_in(file_fake_second_store(fake), INO);
    ck_assert(reads_back(other, 0, 1000));

    memset(buffer, 0x11, 2000);
    ck_assert_int_eq(file_write(file, 0, 100, buffer, false), 0);
    if (_i == 1) {
        ck_assert_int_eq(file_truncate(file, 600, 1), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    /* Nobody has told the other one. */
    memset(buffer, 0x22, 2000);
    ck_assert_int_eq(file_write(other, 500, 20, buffer, false), 0);
    ck_assert_int_eq(file_write(other, 10, 20, buffer, false), 0);
    attr = shard_attr(INO);
    file_revalidate(other, &attr);
    ck_assert_int_eq(file_read(other, 95, 1, buffer, &got), 0);
    ck_assert_uint_eq(buffer[0], 0x11);
    ck_assert_int_eq(file_fsync(other), 0);
    file_put(file);
    file_put(other);

    file = open_file(INO);
    ck_assert_int_eq(file_read(file, 0, 2000, buffer, &got), 0);
    ck_assert_uint_eq(got, _i == 1 ? 600 : 1000);
    for (size_t i = 0; i < got; i++) {
        uint8_t old = i < 100 ? 0x11 : bytes[i];
        bool is_other = (i >= 10 && i < 30) || (i >= 500 && i < 520);

        ck_assert_uint_eq(buffer[i], is_other ? 0x22 : old);
    }
    file_put(file);
}
END_TEST

START_TEST(an_object_that_was_replaced_and_reaped_is_not_missed)
{
    struct file *file;
    struct file *other;

    file_fake_set_reaping(fake, true);
    make_committed(INO, MIB);
    file = open_file(INO);
    ck_assert(reads_back(file, 40960, 4096));
    other = open_in(file_fake_second_store(fake), INO);
    ck_assert_int_eq(write_at(other, 0, MIB), 0);
    ck_assert_int_eq(file_fsync(other), 0);
    file_put(other);
    /* Nobody has told this mount. */
    ck_assert(reads_back(file, 8192, 4096));
    file_put(file);
}
END_TEST

/* --------------------------------------------------------------- concurrency
 */

#define N_THREADS  4u
#define REGION     (2u * MIB)
#define N_ROUNDS   150u
#define FLUSH_RATE 20u

/* A thread writes and reads its region of a file that all share; every other
 * region may change at any time. */
struct tester {
    pthread_t thread;
    struct file *file;
    uint64_t start;  /* of the region */
    uint64_t random; /* state */
    uint8_t *model;  /* owned: REGION bytes */
    uint8_t *read;   /* owned: REGION bytes */
    const char *failure;
};

static uint64_t next_random(struct tester *w)
{
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return w->random >> 33;
}

static const char *work_once(struct tester *w)
{
    uint64_t offset = next_random(w) % REGION;
    size_t length = 1 + next_random(w) % (100 * KIB);
    size_t got = 0;

    length = length < REGION - offset ? length : REGION - offset;
    memset(w->model + offset, (int)next_random(w), length);
    if (file_write(w->file, w->start + offset, length, w->model + offset,
                   false) != 0) {
        return "write";
    }
    if (next_random(w) % FLUSH_RATE == 0 && file_flush(w->file) != 0) {
        return "flush";
    }
    if (next_random(w) % FLUSH_RATE == 0 && file_fsync(w->file) != 0) {
        return "fsync";
    }
    offset = next_random(w) % REGION;
    length = 1 + next_random(w) % (300 * KIB);
    length = length < REGION - offset ? length : REGION - offset;
    if (file_read(w->file, w->start + offset, length, w->read, &got) != 0) {
        return "read";
    }
    /* Short if nothing was written so far behind it. */
    return memcmp(w->read, w->model + offset, got) == 0 ? NULL : "differs";
}

static void *work(void *argument)
{
    struct tester *w = argument;

    for (unsigned i = 0; i < N_ROUNDS && w->failure == NULL; i++) {
        w->failure = work_once(w);
    }
    return NULL;
}

START_TEST(threads_write_read_and_flush_one_file_at_once)
{
    struct tester workers[N_THREADS];
    struct file *file = create_file(INO);
    size_t got;

    memset(workers, 0, sizeof workers);
    for (unsigned i = 0; i < N_THREADS; i++) {
        struct tester *w = &workers[i];

        w->file = file;
        w->start = (uint64_t)i * REGION;
        w->random = i + 1;
        w->model = calloc(REGION, 1);
        w->read = calloc(REGION, 1);
        assert(w->model != NULL && w->read != NULL);
        ck_assert_int_eq(pthread_create(&w->thread, NULL, work, w), 0);
    }
    for (unsigned i = 0; i < N_THREADS; i++) {
        (void)pthread_join(workers[i].thread, NULL);
        ck_assert_ptr_null(workers[i].failure);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
    file = open_file(INO);
    for (unsigned i = 0; i < N_THREADS; i++) {
        struct tester *w = &workers[i];

        ck_assert_int_eq(file_read(file, w->start, REGION, w->read, &got), 0);
        ck_assert(memcmp(w->read, w->model, got) == 0);
        free(w->model);
        free(w->read);
    }
    file_put(file);
}
END_TEST

static void add_writing(Suite *suite)
{
    TCase *tcase = new_case(suite, "writing", setup);

    tcase_add_test(tcase, a_small_file_is_committed_inline);
    tcase_add_test(tcase, a_small_file_that_grows_moves_to_an_object);
    tcase_add_test(tcase, an_append_to_a_small_file_commits_what_is_new);
    tcase_add_test(tcase, streams_of_two_files_do_not_share_objects);
    tcase_add_test(tcase, a_file_longer_than_an_object_goes_on_in_the_next);
    tcase_add_test(tcase, an_overwrite_in_memory_costs_no_new_bytes);
    tcase_add_test(tcase, a_write_beyond_the_largest_file_is_refused);
}

static void add_reading(Suite *suite)
{
    TCase *tcase = new_case(suite, "reading", setup);

    tcase_add_loop_test(tcase, a_sequential_read_gets_each_block_once, 0, 4);
    tcase_add_test(tcase, a_random_small_read_gets_one_range);
    tcase_add_loop_test(
        tcase, small_files_that_were_written_together_are_read_together, 0, 2);
    tcase_add_test(tcase, own_commits_keep_the_layout_of_others_are_seen);
    tcase_add_test(tcase, what_others_have_written_is_seen_during_a_flush);
    tcase_add_test(tcase, a_file_that_keeps_growing_has_no_hole_at_its_end);
    tcase_add_loop_test(tcase, mounts_write_one_small_file_side_by_side, 0, 2);
    tcase_add_test(tcase, an_object_that_was_replaced_and_reaped_is_not_missed);
    tcase_add_test(tcase, threads_write_read_and_flush_one_file_at_once);
}

int main(void)
{
    Suite *suite = suite_create("file");

    add_writing(suite);
    add_reading(suite);
    return run_suite(suite);
}
