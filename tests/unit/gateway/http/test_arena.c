#include <stdint.h>
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/http/text.h"

static struct arena arena;

static void teardown(void)
{
    arena_close(&arena);
}

START_TEST(allocations_are_aligned_zeroed_and_disjoint)
{
    uint8_t *blocks[200];

    for (size_t i = 0; i < 200; i++) {
        blocks[i] = arena_alloc(&arena, 37 * i + 1);
        ck_assert_uint_eq((uintptr_t)blocks[i] % alignof(max_align_t), 0);
        ck_assert_uint_eq(blocks[i][37 * i], 0);
        memset(blocks[i], (int)i, 37 * i + 1);
    }
    for (size_t i = 0; i < 200; i++) {
        ck_assert_uint_eq(blocks[i][0], i);
        ck_assert_uint_eq(blocks[i][37 * i], i);
    }
}
END_TEST

START_TEST(text_grows_to_any_size)
{
    struct text text = { .arena = &arena };

    ck_assert_str_eq(text_get(&text), "");
    for (size_t i = 0; i < 2000; i++) {
        text_add_char(&text, 'a');
        ck_assert_uint_eq(strlen(text_get(&text)), i + 1);
    }
    text_printf(&text, "%9000d", 7);
    ck_assert_uint_eq(text.size, 11000);
    ck_assert_str_eq(text_get(&text) + 10998, " 7");
}
END_TEST

static char released[3];

static void record_release(void *letter)
{
    released[strlen(released)] = *(char *)letter;
}

START_TEST(cleanups_run_once_in_reverse_order)
{
    arena_defer(&arena, record_release, arena_strdup(&arena, "a"));
    arena_defer(&arena, record_release, arena_strdup(&arena, "b"));
    arena_close(&arena);
    arena_close(&arena);
    ck_assert_str_eq(released, "ba");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("arena");
    TCase *tcase = tcase_create("arena");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, allocations_are_aligned_zeroed_and_disjoint);
    tcase_add_test(tcase, text_grows_to_any_size);
    tcase_add_test(tcase, cleanups_run_once_in_reverse_order);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
