/* Bytes in three slices, cut at and around the borders of checksum units. */
#include <string.h>

#include <check.h>

#include "common/checksum.h"
#include "common/memory/slices.h"
#include "tests/run_suite.h"

constexpr unsigned SIZE = 50000;

static const size_t cuts[][2] = { { 0, 0 },
                                  { 1, 2 },
                                  { 4095, 4097 },
                                  { 4096, 8192 },
                                  { 5000, SIZE } };
static uint8_t data[SIZE];

static struct slices cut(const size_t at[2])
{
    static struct iovec iov[3];

    for (size_t i = 0; i < SIZE; i++) {
        data[i] = (uint8_t)(i % 251);
    }
    iov[0] = (struct iovec){ data, at[0] };
    iov[1] = (struct iovec){ data + at[0], at[1] - at[0] };
    iov[2] = (struct iovec){ data + at[1], SIZE - at[1] };
    return (struct slices){ .iov = iov, .n_iov = 3 };
}

START_TEST(damage_in_any_unit_is_found)
{
    struct slices slices = cut(cuts[_i]);
    uint32_t checksums[SIZE / CHECKSUM_UNIT + 1];

    checksum_compute(data, SIZE, checksums);
    ck_assert(slices_verify(&slices, checksums));
    for (size_t i = 0; i < SIZE; i += 1111) {
        data[i]++;
        ck_assert(!slices_verify(&slices, checksums));
        data[i]--;
    }
}
END_TEST

START_TEST(a_selected_range_has_its_bytes)
{
    struct slices slices = cut(cuts[_i]);
    struct iovec iov[3];
    struct slices range = { .iov = iov };
    uint8_t copy[SIZE / 2];

    for (size_t offset = 0; offset < SIZE / 2; offset += 1024) {
        range.n_iov = slices_select(&slices, offset, sizeof copy + 1, iov);
        slices_copy(&range, 1, sizeof copy, copy);
        ck_assert(memcmp(copy, data + offset + 1, sizeof copy) == 0);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slices");
    TCase *tcase = tcase_create("slices");
    const int n_cuts = sizeof cuts / sizeof *cuts;

    tcase_add_loop_test(tcase, damage_in_any_unit_is_found, 0, n_cuts);
    tcase_add_loop_test(tcase, a_selected_range_has_its_bytes, 0, n_cuts);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
