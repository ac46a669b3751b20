#include <errno.h>
#include <string.h>

#include <check.h>

#include "common/encoding.h"
#include "tests/run_suite.h"

/* RFC 4648, section 10: the prefixes of "foobar". */
static const char *const prefixes[] = {
    "", "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy",
};

static const char *const invalid_base64[] = {
    "Zg",       "Zg=",  "Z===", "====",         "Zh==",
    "Zg==Zg==", "Zm 9", "Zm9-", "Zm9vYmFyYg==", /* too long for the buffer */
};

START_TEST(base64_matches_the_rfc)
{
    char text[ENCODING_BASE64_SIZE(6)];
    uint8_t data[6];
    size_t size;

    encoding_to_base64("foobar", _i, text);
    ck_assert_str_eq(text, prefixes[_i]);
    ck_assert_int_eq(encoding_from_base64(text, _i, data, &size), 0);
    ck_assert_uint_eq(size, _i);
    ck_assert_mem_eq(data, "foobar", size);
}
END_TEST

START_TEST(invalid_base64_is_rejected)
{
    uint8_t data[6];
    size_t size;

    ck_assert_int_eq(
        encoding_from_base64(invalid_base64[_i], sizeof data, data, &size),
        -EINVAL);
}
END_TEST

START_TEST(hex_needs_exactly_two_digits_per_byte)
{
    char text[ENCODING_HEX_SIZE(2)];
    uint8_t data[2];

    ck_assert_int_eq(encoding_from_hex("0aF9", 2, data), 0);
    encoding_to_hex(data, sizeof data, text);
    ck_assert_str_eq(text, "0af9");
    ck_assert_int_eq(encoding_from_hex("0af", 2, data), -EINVAL);
    ck_assert_int_eq(encoding_from_hex("0af90", 2, data), -EINVAL);
    ck_assert_int_eq(encoding_from_hex("0ag9", 2, data), -EINVAL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("encoding");
    TCase *tcase = tcase_create("encoding");

    tcase_add_loop_test(tcase, base64_matches_the_rfc, 0,
                        sizeof prefixes / sizeof *prefixes);
    tcase_add_loop_test(tcase, invalid_base64_is_rejected, 0,
                        sizeof invalid_base64 / sizeof *invalid_base64);
    tcase_add_test(tcase, hex_needs_exactly_two_digits_per_byte);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
