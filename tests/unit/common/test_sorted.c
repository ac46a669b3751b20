/* Orders, sorting and searching. */
#include <check.h>

#include "common/sorted.h"
#include "tests/run_suite.h"

struct row {
    int64_t time;
    uint64_t size;
    char name[4];
    double load;
    struct object_id id;
};

DEFINE_ORDER(by_all,
             struct row,
             row,
             row->time,
             DESCENDING(row->size),
             row->name,
             row->load,
             &row->id);
DEFINE_ORDER(newest_first, const struct row *, row, DESCENDING((*row)->time));

/* Each key decides once against all that follow it. */
static const struct row rows[] = {
    { INT64_MIN, 0, "b", 0.5, { 2, 0 } }, { 1, UINT64_MAX, "b", 0.5, { 2, 0 } },
    { 1, 0, "a", 0.5, { 2, 0 } },         { 1, 0, "b", 0.25, { 2, 0 } },
    { 1, 0, "b", 0.5, { 1, 9 } },         { 1, 0, "b", 0.5, { 2, 0 } },
};

constexpr size_t N_ROWS = sizeof rows / sizeof *rows;

START_TEST(the_first_key_that_differs_decides)
{
    for (size_t i = 0; i < N_ROWS; i++) {
        for (size_t j = 0; j < N_ROWS; j++) {
            ck_assert_int_eq(by_all(&rows[i], &rows[j]) < 0, i < j);
            ck_assert_int_eq(by_all(&rows[i], &rows[j]) > 0, i > j);
        }
    }
}
END_TEST

START_TEST(a_search_finds_only_what_was_sorted)
{
    const struct row *list[] = { &rows[0], &rows[1] };
    uint64_t *none = nullptr;

    SORT(list, 2, newest_first);
    ck_assert_ptr_eq(list[0], &rows[1]);
    ck_assert(SEARCH(list, 2, newest_first, &rows[0]) == &list[1]);
    ck_assert(SEARCH(list, 2, newest_first, &(struct row){ .time = 0 }) ==
              nullptr);
    SORT(none, 0, by_u64);
    ck_assert(SEARCH(none, 0, by_u64, 0) == nullptr);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sorted");
    TCase *tcase = tcase_create("sorted");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, the_first_key_that_differs_decides);
    tcase_add_test(tcase, a_search_finds_only_what_was_sorted);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
