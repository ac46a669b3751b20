/* Which disks and links count as slow. */
#include <check.h>

#include "storaged/health/pace_rules.h"
#include "tests/run_suite.h"

constexpr int SAMPLE_MS = 500;
constexpr int NEVER_MS = 600000;
constexpr double SSD = 0.02; /* its slowness */

static const struct disk_sample hung = { SAMPLE_MS, 0, 0 };
static const struct disk_sample sound = { 25, 24, 0 };
static int64_t now_ms;

static bool step(struct disk_pace *pace,
                 struct disk_sample sample,
                 double others)
{
    now_ms += SAMPLE_MS;
    if (pace_rules_add_sample(pace, sample, now_ms)) {
        pace_rules_compare_disk(pace, others, now_ms);
    }
    return pace->state == DISK_PACE_SLOW;
}

/* Repeat a sample until the verdict changes. Returns how long that takes. */
static int64_t time_change(struct disk_pace *pace,
                           struct disk_sample sample,
                           double others)
{
    bool was_slow = pace->state == DISK_PACE_SLOW;
    int64_t begin_ms = now_ms;

    while (step(pace, sample, others) == was_slow &&
           now_ms - begin_ms < NEVER_MS) {
    }
    return now_ms - begin_ms;
}

/* What disks that are always busy complete in one sample. */
static const struct {
    double n_requests, bytes, others;
    bool is_slow;
} disks[] = {
    { 0, 0, 1, true },             /* hung */
    { 6, 1e6, 1, true },           /* ten times slower */
    { 2, 2e6, SSD, true },         /* 4 MB/s */
    { 1, 4096, 5, true },          /* far worse than poor neighbours */
    { 40, 40e6, SSD, false },      /* a hard disk that streams */
    { 30, 120e3, SSD, false },     /* a hard disk that seeks */
    { 6, 1e6, 8, false },          /* all are slow */
    { 0, 0, 50, false },           /* all hang */
    { 0, 0, PACE_UNKNOWN, false }, /* alone */
};

START_TEST(only_an_outlier_whose_load_is_no_excuse_is_slow)
{
    const struct disk_sample sample = {
        SAMPLE_MS, pace_rules_work_ms(disks[_i].n_requests, disks[_i].bytes), 0
    };
    struct disk_pace pace = { 0 };
    int64_t took_ms = time_change(&pace, sample, disks[_i].others);

    if (disks[_i].is_slow) {
        ck_assert_int_le(took_ms, 3000);
        ck_assert_int_eq(time_change(&pace, sample, disks[_i].others),
                         NEVER_MS);
    } else {
        ck_assert_int_eq(took_ms, NEVER_MS);
    }
}
END_TEST

START_TEST(flushes_of_a_large_cache_are_tolerated)
{
    const struct disk_sample burst = { SAMPLE_MS, pace_rules_work_ms(200, 2e8),
                                       0 };
    struct disk_pace pace = { 0 };

    for (int i = 0; i < 100; i++) {
        ck_assert(!step(&pace, i % 4 == 0 ? burst : hung, SSD));
    }
}
END_TEST

START_TEST(a_relapse_delays_the_next_recovery)
{
    struct disk_pace pace = { 0 };
    int64_t first_ms;

    (void)time_change(&pace, hung, 1);
    first_ms = time_change(&pace, sound, 1);
    ck_assert_int_le(first_ms, 10000);
    (void)time_change(&pace, hung, 1);
    ck_assert_int_eq(time_change(&pace, sound, 1), 2 * first_ms);
    ck_assert_int_eq(time_change(&pace, sound, 1), NEVER_MS);
    (void)time_change(&pace, hung, 1);
    ck_assert_int_eq(time_change(&pace, sound, 1), first_ms);
}
END_TEST

START_TEST(the_first_of_many_slow_disks_is_acquitted)
{
    struct disk_pace pace = { 0 };

    ck_assert_int_lt(time_change(&pace, hung, 1), NEVER_MS);
    ck_assert(!step(&pace, hung, 50));
}
END_TEST

static const struct {
    struct link_sample sample;
    bool is_slow;
} links[] = {
    { { 840, 2, 9, 1250, 0.2 }, true },    /* 10 Mbit/s */
    { { 84, 2, 9, 12500, 0.2 }, true },    /* 100 Mbit/s */
    { { 9, 1, 1, 0, 0.2 }, false },        /* 1 Gbit/s among faster ones */
    { { 200, 2, 1, 125000, 0.2 }, false }, /* the same, saturated */
    { { 84, 2, 84, 12500, 0.2 }, false },  /* all have 100 Mbit/s */
    { { 900, 2, 84, 12500, 0.2 }, false }, /* one of those, saturated */
    { { 300, 250, 9, 1700, 0.2 }, false }, /* it lacks a processor */
    { { 480, 2, 9, 2200, 40 }, false },    /* far away */
    { { 900, 2, 9, 1250, 10 }, true },     /* far away, at 10 Mbit/s */
};

START_TEST(only_a_link_whose_load_is_no_excuse_is_slow)
{
    ck_assert(pace_rules_is_link_slow(&links[_i].sample, false) ==
              links[_i].is_slow);
    ck_assert(pace_rules_is_link_slow(&links[_i].sample, true) ==
              links[_i].is_slow);
}
END_TEST

START_TEST(a_link_keeps_its_verdict_while_echoes_fail)
{
    const struct link_sample sample = { .echo_ms = PACE_UNKNOWN };

    ck_assert(!pace_rules_is_link_slow(&sample, false));
    ck_assert(pace_rules_is_link_slow(&sample, true));
}
END_TEST

/* Small writes look the same on a disk with long seeks. */
START_TEST(large_probes_reveal_a_low_transfer_rate)
{
    struct disk_pace pace = { 0 };

    for (int i = 0; i < 60; i++) {
        struct disk_sample sample = { 400, 180, 0 };
        bool is_failing = i >= 20 && i < 40;

        if (pace.wants_test && i % 2 == 0) {
            sample.tested = is_failing ? 7 : 1.8;
        }
        (void)step(&pace, sample, 1);
        if (i < 20 || i % 20 == 19) {
            ck_assert((pace.state == DISK_PACE_SLOW) == is_failing);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("pace_rules");
    TCase *tc = tcase_create("pace_rules");

    tcase_add_loop_test(tc, only_an_outlier_whose_load_is_no_excuse_is_slow, 0,
                        sizeof disks / sizeof *disks);
    tcase_add_test(tc, flushes_of_a_large_cache_are_tolerated);
    tcase_add_test(tc, a_relapse_delays_the_next_recovery);
    tcase_add_test(tc, the_first_of_many_slow_disks_is_acquitted);
    tcase_add_loop_test(tc, only_a_link_whose_load_is_no_excuse_is_slow, 0,
                        sizeof links / sizeof *links);
    tcase_add_test(tc, a_link_keeps_its_verdict_while_echoes_fail);
    tcase_add_test(tc, large_probes_reveal_a_low_transfer_rate);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
