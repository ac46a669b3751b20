/* Turns go round. */
#include <sched.h>
#include <stdbool.h>
#include <stdlib.h>

#include <check.h>

#include "common/thread/turns.h"

static struct turns turns;
static bool was_there; /* guarded by the turn */

static void *take_one(void *context)
{
    (void)context;
    turns_take(&turns);
    was_there = true;
    turns_pass(&turns);
    return NULL;
}

static uint64_t n_asked(void)
{
    uint64_t n;

    (void)pthread_mutex_lock(&turns.lock);
    n = turns.n_asked;
    (void)pthread_mutex_unlock(&turns.lock);
    return n;
}

START_TEST(who_has_had_it_comes_after_those_who_wait)
{
    pthread_t thread;

    turns_init(&turns);
    turns_take(&turns);
    ck_assert_int_eq(pthread_create(&thread, NULL, take_one, NULL), 0);
    while (n_asked() < 2) {
        (void)sched_yield();
    }
    ck_assert(!was_there);
    turns_pass(&turns);
    turns_take(&turns);
    ck_assert(was_there);
    turns_pass(&turns);
    (void)pthread_join(thread, NULL);
    turns_close(&turns);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("turns");
    TCase *tcase = tcase_create("turns");
    SRunner *runner = srunner_create(suite);
    int n_failed;

    tcase_add_test(tcase, who_has_had_it_comes_after_those_who_wait);
    suite_add_tcase(suite, tcase);
    srunner_run_all(runner, CK_ENV);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
