#include <check.h>

#include "common/crc.h"
#include "common/mix64.h"
#include "tests/run_suite.h"

static const uint64_t check_values[] = {
    [CRC_32] = 0xcbf43926,
    [CRC_32C] = 0xe3069283,
    [CRC_64_NVME] = 0xae8b14860a799888,
};

static uint8_t data[700];

static void set_up(void)
{
    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = (uint8_t)mix64(i);
    }
}

START_TEST(check_value_matches_the_standard)
{
    ck_assert_uint_eq(crc_extend(_i, 0, "123456789", 9), check_values[_i]);
}
END_TEST

START_TEST(any_size_matches_byte_by_byte)
{
    uint64_t crc = 0;

    for (size_t size = 0; size < sizeof data; size++) {
        ck_assert_uint_eq(crc_extend(_i, 0, data, size), crc);
        crc = crc_extend(_i, crc, data + size, 1);
    }
}
END_TEST

START_TEST(pieces_extend_and_concatenate_to_the_whole)
{
    uint64_t whole = crc_extend(_i, 0, data, sizeof data);

    for (size_t cut = 0; cut <= sizeof data; cut++) {
        size_t rest = sizeof data - cut;
        uint64_t first = crc_extend(_i, 0, data, cut);
        uint64_t second = crc_extend(_i, 0, data + cut, rest);

        ck_assert_uint_eq(crc_extend(_i, first, data + cut, rest), whole);
        ck_assert_uint_eq(crc_concatenate(_i, first, second, rest), whole);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("crc");
    TCase *tcase = tcase_create("crc");
    const int n_kinds = sizeof check_values / sizeof *check_values;

    tcase_add_checked_fixture(tcase, set_up, nullptr);
    tcase_add_loop_test(tcase, check_value_matches_the_standard, 0, n_kinds);
    tcase_add_loop_test(tcase, any_size_matches_byte_by_byte, 0, n_kinds);
    tcase_add_loop_test(tcase, pieces_extend_and_concatenate_to_the_whole, 0,
                        n_kinds);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
