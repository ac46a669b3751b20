/* Which chunks the cache loads for small files, and which it evicts. */
#include <check.h>

#include "common/clock.h"
#include "tests/run_suite.h"

#include "client/data/read_cache.h"

#define FILE_SIZE 20000u

static const struct object_info object = { .id = { .session = 1, .serial = 1 },
                                           .size = 1u << 20,
                                           .k = 4,
                                           .unit = 1u << 18 };
static struct read_cache *cache;

static struct io_window *window;
static struct pool_job *submitted;
static int64_t now_ms;

__typeof__(clock_mono_ms) __wrap_clock_mono_ms;
int64_t __wrap_clock_mono_ms(void)
{
    return now_ms;
}

__typeof__(io_window_submit) __wrap_io_window_submit;
void __wrap_io_window_submit(struct io_window *unused, struct pool_job *job)
{
    (void)unused;
    submitted = job;
}

__typeof__(objio_read_slices) __wrap_objio_read_slices;
int __wrap_objio_read_slices(struct objio *objio,
                             const struct object_info *info,
                             uint64_t offset,
                             size_t length,
                             struct slices *ret_slices)
{
    (void)objio;
    (void)info;
    (void)offset;
    ck_assert_ptr_nonnull(slices_init(ret_slices, length));
    return 0;
}

static void set_up(void)
{
    ck_assert_int_eq(io_window_new("test", 1, &window), 0);
    ck_assert_int_eq(read_cache_new(NULL, window, 1u << 24, &cache), 0);
}

static void tear_down(void)
{
    read_cache_free(cache);
    io_window_free(window);
}

/* Whether the chunk is worth reading for the n-th file in it. */
static bool is_worth(unsigned n)
{
    return read_cache_admit(cache, &object, n * FILE_SIZE, FILE_SIZE,
                            READ_SMALL_FILE);
}

START_TEST(chunk_is_worth_reading_for_the_third_file_in_it)
{
    ck_assert(!is_worth(5));
    ck_assert(!is_worth(0));
    ck_assert(is_worth(3));
    ck_assert(is_worth(4));
}
END_TEST

START_TEST(chunk_is_not_worth_reading_for_the_same_files_again)
{
    for (unsigned i = 0; i < 10; i++) {
        ck_assert(!is_worth(0));
    }
    for (unsigned i = 0; i < 10; i++) {
        ck_assert(!is_worth(i % 2));
    }
    ck_assert(is_worth(2));
}
END_TEST

START_TEST(a_bounded_number_of_tiny_objects_is_cached_at_once)
{
    struct object_info tiny = object;

    tiny.size = 80;
    for (; tiny.id.serial < 20000; tiny.id.serial++) {
        ck_assert(read_cache_admit(cache, &tiny, 0, 80, READ_ISOLATED));
    }
    tiny.id = object.id;
    ck_assert(read_cache_find(cache, &tiny, 0, 80) == READ_ABSENT);
}
END_TEST

static void fill_cache(void)
{
    struct object_info other = object;
    struct read_chunk *chunk;

    while (++other.id.serial < 40) {
        ck_assert_int_eq(read_cache_pin(cache, &other, 0, 1, &chunk), 0);
        read_cache_unpin(chunk);
    }
}

START_TEST(other_readers_evict_only_abandoned_read_ahead)
{
    read_cache_prefetch(cache, &object, 0, READ_WANTED);
    submitted->run(submitted);
    fill_cache();
    ck_assert(read_cache_find(cache, &object, 0, 1) == READ_PRESENT);
    now_ms += 60000;
    fill_cache();
    ck_assert(read_cache_find(cache, &object, 0, 1) == READ_ABSENT);
}
END_TEST

static void read_range(uint64_t offset, size_t length)
{
    struct read_chunk *chunk;

    ck_assert_int_eq(read_cache_pin(cache, &object, offset, length, &chunk), 0);
    read_cache_unpin(chunk);
}

/* The tree's reader expects only the first file so far. */
START_TEST(the_chunk_of_a_tree_passes_once_all_its_files_are_read)
{
    const struct read_range first = { &object, 0, FILE_SIZE, FILE_SIZE };

    ck_assert(read_cache_prefetch_chunk(cache, &first, READ_TREE));
    submitted->run(submitted);
    ck_assert(read_cache_prefetch_chunk(cache, &first, READ_GUESS));
    read_range(0, FILE_SIZE);
    ck_assert(read_cache_find(cache, &object, 0, 1) == READ_PRESENT);
    read_range(FILE_SIZE, object.size - FILE_SIZE);
    ck_assert(read_cache_find(cache, &object, 0, 1) == READ_ABSENT);
}
END_TEST

START_TEST(a_tree_is_read_ahead_only_on_credit)
{
    struct object_info next = object;
    const struct read_range range = { &next, 0, object.size, object.size };

    while (read_cache_prefetch_chunk(cache, &range, READ_TREE)) {
        submitted->run(submitted);
        next.id.serial++;
    }
    ck_assert_uint_eq(next.id.serial - object.id.serial, 4);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("read_cache");
    TCase *tcase = tcase_create("read_cache");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, chunk_is_worth_reading_for_the_third_file_in_it);
    tcase_add_test(tcase, chunk_is_not_worth_reading_for_the_same_files_again);
    tcase_add_test(tcase, a_bounded_number_of_tiny_objects_is_cached_at_once);
    tcase_add_test(tcase, other_readers_evict_only_abandoned_read_ahead);
    tcase_add_test(tcase,
                   the_chunk_of_a_tree_passes_once_all_its_files_are_read);
    tcase_add_test(tcase, a_tree_is_read_ahead_only_on_credit);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
