#include <errno.h>

#include <check.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "tests/run_suite.h"

constexpr int HOUR_MS = 3600000;

static unsigned n_polls;

static bool is_second_poll(void)
{
    return ++n_polls == 2;
}

START_TEST(pauses_double_up_to_their_limit)
{
    struct backoff backoff = { INT64_MAX, 10, 30, nullptr };
    int64_t start_ms = clock_mono_ms();

    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(backoff_wait(&backoff), 0);
    }
    ck_assert_int_ge(clock_mono_ms() - start_ms, 10 + 20 + 30);
    ck_assert_int_eq(backoff.pause_ms, 30);
    ck_assert_int_eq(backoff_next(0, 10, 30), 10);
    ck_assert_int_eq(backoff_next(15, 10, 31), 30);
    ck_assert_int_eq(backoff_next(INT64_MAX, 10, 30), 30);
}
END_TEST

START_TEST(no_pause_begins_after_the_deadline)
{
    struct backoff backoff = backoff_until(clock_mono_ms(), HOUR_MS);

    ck_assert_int_eq(backoff_wait(&backoff), -ETIMEDOUT);
}
END_TEST

START_TEST(an_interruption_ends_a_pause)
{
    struct backoff backoff = { INT64_MAX, HOUR_MS, HOUR_MS, is_second_poll };

    n_polls = 0;
    ck_assert_int_eq(backoff_wait(&backoff), -EINTR);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("backoff");
    TCase *tcase = tcase_create("backoff");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, pauses_double_up_to_their_limit);
    tcase_add_test(tcase, no_pause_begins_after_the_deadline);
    tcase_add_test(tcase, an_interruption_ends_a_pause);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
