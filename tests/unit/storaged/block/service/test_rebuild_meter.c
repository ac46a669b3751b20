/* Which work counts for the measured rebuild rate. */
#include <check.h>

#include "storaged/block/service/rebuild_meter.h"
#include "tests/run_suite.h"

constexpr uint64_t MIB = UINT64_C(1) << 20;
#define AT(ms, read) ((struct rebuild_work){ (read)*MIB, ms })

START_TEST(overlaps_count_once_and_only_short_pauses_count)
{
    struct rebuild_meter meter = { 0 };

    ck_assert(rebuild_meter_add(&meter, AT(1000, 5), AT(2000, 25), 20 * MIB));
    ck_assert(rebuild_meter_add(&meter, AT(1500, 15), AT(3000, 45), 20 * MIB));
    ck_assert(rebuild_meter_add(&meter, AT(4000, 45), AT(5000, 45), 20 * MIB));
    ck_assert(
        rebuild_meter_add(&meter, AT(90000, 99), AT(91000, 99), 20 * MIB));
    ck_assert_uint_eq(meter.total.bytes, 120 * MIB);
    ck_assert_uint_eq(meter.total.ms, 5000);
}
END_TEST

START_TEST(isolated_blocks_do_not_count)
{
    struct rebuild_meter meter = { 0 };

    for (uint64_t ms = 60000; ms < 6000000; ms += 60000) {
        ck_assert(!rebuild_meter_add(&meter, AT(ms, 0), AT(ms + 500, 0), MIB));
    }
    ck_assert_uint_eq(meter.total.bytes, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rebuild_meter");
    TCase *tcase = tcase_create("rebuild_meter");

    tcase_add_test(tcase, overlaps_count_once_and_only_short_pauses_count);
    tcase_add_test(tcase, isolated_blocks_do_not_count);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
