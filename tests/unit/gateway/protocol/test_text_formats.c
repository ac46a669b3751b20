/* Percent-encoding, UTF-8, numbers and dates. */
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct arena arena;

static void teardown(void)
{
    arena_close(&arena);
}

START_TEST(only_unreserved_characters_stay_unencoded)
{
    ck_assert_str_eq(url_encode(&arena, "aZ0-._~ +/%\xc3\xa4"),
                     "aZ0-._~%20%2B%2F%25%C3%A4");
    ck_assert_str_eq(url_encode_path(&arena, "a b/c"), "a%20b/c");
}
END_TEST

START_TEST(a_plus_is_a_space_only_in_a_query)
{
    ck_assert_str_eq(url_decode(&arena, "a+%2b%2F..", 8), "a++/");
    ck_assert_str_eq(url_decode_query(&arena, "a+%2b", 5), "a +");
}
END_TEST

static const char *const bad_escapes[] = { "%", "a%4", "%4g", "%00", "%-1" };

START_TEST(bad_escapes_are_refused)
{
    const char *text = bad_escapes[_i];

    ck_assert_ptr_null(url_decode(&arena, text, strlen(text)));
}
END_TEST

static const struct {
    const char *text;
    bool is_valid;
} utf8[] = {
    { "", true },
    { "a\xc2\x80\xe0\xa0\x80\xf4\x8f\xbf\xbf", true },
    { "\x80", false },
    { "\xc0\xaf", false }, /* an overlong '/' */
    { "\xe0\x9f\xbf", false },
    { "\xed\xa0\x80", false }, /* a surrogate */
    { "\xf4\x90\x80\x80", false },
    { "\xe2\x82", false },
};

START_TEST(utf8_is_validated)
{
    ck_assert(utf8_is_valid(utf8[_i].text) == utf8[_i].is_valid);
}
END_TEST

START_TEST(numbers_are_plain_digits_within_the_limit)
{
    uint64_t n = 0;

    ck_assert(decimal_parse("0100", 100, &n));
    ck_assert_uint_eq(n, 100);
    ck_assert(decimal_parse("18446744073709551615", UINT64_MAX, &n));
    ck_assert(!decimal_parse("18446744073709551616", UINT64_MAX, &n));
    ck_assert(!decimal_parse("101", 100, &n));
    ck_assert(!decimal_parse("", 100, &n));
    ck_assert(!decimal_parse("-1", 100, &n));
    ck_assert(!decimal_parse("1 ", 100, &n));
}
END_TEST

/* The example of RFC 9110. */
constexpr int EXAMPLE_S = 784111777;

START_TEST(dates_are_formatted_to_the_second)
{
    int64_t time_ns = EXAMPLE_S * NS_PER_S + 999999999;

    ck_assert_str_eq(date_format_http(&arena, time_ns),
                     "Sun, 06 Nov 1994 08:49:37 GMT");
    ck_assert_str_eq(date_format_iso(&arena, time_ns),
                     "1994-11-06T08:49:37.000Z");
    ck_assert_str_eq(date_format_iso(&arena, -1), "1969-12-31T23:59:59.000Z");
}
END_TEST

static const struct {
    bool (*parse)(const char *text, int64_t *ret_time_s);
    const char *text;
    bool is_valid;
} dates[] = {
    { date_parse_http, "Sun, 06 Nov 1994 08:49:37 GMT", true },
    { date_parse_http, "Sunday, 06-Nov-94 08:49:37 GMT", true },
    { date_parse_http, "Sun Nov  6 08:49:37 1994", true },
    { date_parse_http, "Sun, 06 Nov 1994 09:49:37 +0100", true },
    { date_parse_http, "Sun, 31 Nov 1994 08:49:37 GMT", false },
    { date_parse_http, "Sun, 06 Nov 1994 08:49:37 GMT.", false },
    { date_parse_http, "", false },
    { date_parse_iso, "19941106T084937Z", true },
    { date_parse_iso, "1994-11-06T08:49:37Z", true },
    { date_parse_iso, "1994-11-06T08:49:37.123456Z", true },
    { date_parse_iso, "1994-11-06T08:49:37.Z", false },
    { date_parse_iso, "1994-11-06 08:49:37Z", false },
    { date_parse_iso, "1994116T084937Z", false },
    { date_parse_iso, "19941306T084937Z", false },
    { date_parse_iso, "19941106T084937", false },
};

START_TEST(dates_are_parsed)
{
    int64_t time_s = 0;

    ck_assert(dates[_i].parse(dates[_i].text, &time_s) == dates[_i].is_valid);
    ck_assert_int_eq(time_s, dates[_i].is_valid ? EXAMPLE_S : 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("text_formats");
    TCase *tcase = tcase_create("text_formats");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, only_unreserved_characters_stay_unencoded);
    tcase_add_test(tcase, a_plus_is_a_space_only_in_a_query);
    tcase_add_loop_test(tcase, bad_escapes_are_refused, 0, COUNT(bad_escapes));
    tcase_add_loop_test(tcase, utf8_is_validated, 0, COUNT(utf8));
    tcase_add_test(tcase, numbers_are_plain_digits_within_the_limit);
    tcase_add_test(tcase, dates_are_formatted_to_the_second);
    tcase_add_loop_test(tcase, dates_are_parsed, 0, COUNT(dates));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
