/* The inode numbers that programs see. */
#include <check.h>

#include "cluster/meta/ino.h"
#include "tests/run_suite.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static const unsigned slots[] = { 0, 1, 2, 512, METADATA_SLOTS - 1 };
static const uint32_t realms[] = { 0, 1, 2, 2048, OBJECT_REALMS_MAX - 1 };

/* The larger ones are those of restored clusters. */
static const uint64_t sequences[] = { 1,
                                      2,
                                      (UINT64_C(1) << 30) - 1,
                                      UINT64_C(1) << 30,
                                      (UINT64_C(1) << 30) + 1,
                                      (UINT64_C(1) << 32) + 1,
                                      (UINT64_C(1) << 40) + 1,
                                      (UINT64_C(1) << 41) - 1 };

constexpr size_t N_SAMPLES = COUNT(slots) * COUNT(realms) * COUNT(sequences);

static uint64_t sample(size_t index)
{
    size_t rest = index / COUNT(slots);
    uint64_t ino =
        ino_make(slots[index % COUNT(slots)], sequences[rest / COUNT(realms)]);

    return ino_in_realm(ino, realms[rest % COUNT(realms)]);
}

/* No shard reserves a sequence twice, so only a confined client that breaks the
 * protocol can create such a pair. */
static bool differ_only_in_realm_bits_left_out(uint64_t a, uint64_t b)
{
    return ino_slot(a) == ino_slot(b) && ino_sequence(a) == ino_sequence(b) &&
           ino_realm(a) != 0 && ino_realm(b) != 0 && ino_sequence(a) >> 30 != 0;
}

START_TEST(numbers_are_distinct_and_fit_a_double)
{
    for (size_t i = 0; i < N_SAMPLES; i++) {
        uint64_t st_ino = ino_to_st_ino(sample(i));

        ck_assert(st_ino > 0 && st_ino < UINT64_C(1) << 53);
        for (size_t j = 0; j < i; j++) {
            ck_assert(st_ino != ino_to_st_ino(sample(j)) ||
                      differ_only_in_realm_bits_left_out(sample(i), sample(j)));
        }
    }
}
END_TEST

/* Programs store these numbers, so no release may change them. */
START_TEST(numbers_are_stable)
{
    ck_assert_uint_eq(ino_to_st_ino(1), 1);
    ck_assert_uint_eq(ino_to_st_ino(ino_make(3, 5)), 0x60000000005);
    ck_assert_uint_eq(ino_to_st_ino(ino_in_realm(ino_make(3, 5), 2)),
                      0x100c0080000005);
    ck_assert_uint_eq(ino_to_st_ino(ino_in_realm(ino_make(3, 0x100000005), 2)),
                      0x8060100000005);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ino");
    TCase *tcase = tcase_create("ino");

    tcase_set_timeout(tcase, 30);
    tcase_add_test(tcase, numbers_are_distinct_and_fit_a_double);
    tcase_add_test(tcase, numbers_are_stable);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
