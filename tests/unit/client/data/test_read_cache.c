/* When a small file is read by way of the whole chunk that it lies in. */
#include <check.h>

#include "tests/run_suite.h"

#include "client/data/read_cache.h"

#define FILE_SIZE 20000u

static const struct object_info object = { .id = { .session = 1, .serial = 1 },
                                           .size = 1u << 20,
                                           .k = 4,
                                           .unit = 1u << 18 };
static struct read_cache *cache;

static void set_up(void)
{
    ck_assert_int_eq(read_cache_new(NULL, NULL, 1u << 24, &cache), 0);
}

static void tear_down(void)
{
    read_cache_free(cache);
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

int main(void)
{
    Suite *suite = suite_create("read_cache");
    TCase *tcase = tcase_create("read_cache");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, chunk_is_worth_reading_for_the_third_file_in_it);
    tcase_add_test(tcase, chunk_is_not_worth_reading_for_the_same_files_again);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
