#include <check.h>

#include "tests/run_suite.h"

#include "gateway/object/range.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

#define HUGE_NUMBER "99999999999999999999999"

static const struct {
    const char *header;
    uint64_t size;
    enum range_result result;
    struct range range;
} cases[] = {
    { "bytes=0-0", 10, RANGE_VALID, { 0, 1 } },
    { "bytes=2-9", 10, RANGE_VALID, { 2, 8 } },
    { "bytes=2-10", 10, RANGE_VALID, { 2, 8 } },
    { "bytes=9-", 10, RANGE_VALID, { 9, 1 } },
    { "Bytes=-3", 10, RANGE_VALID, { 7, 3 } },
    { "bytes=-11", 10, RANGE_VALID, { 0, 10 } },
    { "bytes=1-" HUGE_NUMBER, 10, RANGE_VALID, { 1, 9 } },
    { "bytes=10-", 10, RANGE_UNSATISFIABLE, { 0 } },
    { "bytes=" HUGE_NUMBER "-", 10, RANGE_UNSATISFIABLE, { 0 } },
    { "bytes=-0", 10, RANGE_UNSATISFIABLE, { 0 } },
    { "bytes=0-", 0, RANGE_UNSATISFIABLE, { 0 } },
    { "bytes=-1", 0, RANGE_UNSATISFIABLE, { 0 } },
    { "bytes=3-2", 10, RANGE_IGNORED, { 0 } },
    { "bytes=-", 10, RANGE_IGNORED, { 0 } },
    { "bytes=1", 10, RANGE_IGNORED, { 0 } },
    { "bytes=0-1,3-4", 10, RANGE_IGNORED, { 0 } },
    { "items=0-1", 10, RANGE_IGNORED, { 0 } },
};

START_TEST(a_header_selects_bytes_within_the_object)
{
    struct range range = { 0 };

    ck_assert_int_eq(range_parse(cases[_i].header, cases[_i].size, &range),
                     cases[_i].result);
    ck_assert_uint_eq(range.offset, cases[_i].range.offset);
    ck_assert_uint_eq(range.length, cases[_i].range.length);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("range");
    TCase *tcase = tcase_create("range");

    tcase_add_loop_test(tcase, a_header_selects_bytes_within_the_object, 0,
                        COUNT(cases));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
