/* Turns go round. */
#include <sched.h>
#include <stdbool.h>
#include <stdlib.h>

#include <check.h>

#include "common/thread/ticket_lock.h"

static struct ticket_lock ticket_lock;
static bool was_there; /* guarded by the turn */

static void *take_one(void *context)
{
    (void)context;
    ticket_lock_acquire(&ticket_lock);
    was_there = true;
    ticket_lock_release(&ticket_lock);
    return NULL;
}

static uint64_t n_issued(void)
{
    uint64_t n;

    (void)pthread_mutex_lock(&ticket_lock.lock);
    n = ticket_lock.n_issued;
    (void)pthread_mutex_unlock(&ticket_lock.lock);
    return n;
}

START_TEST(who_has_had_it_comes_after_those_who_wait)
{
    pthread_t thread;

    ticket_lock_init(&ticket_lock);
    ticket_lock_acquire(&ticket_lock);
    ck_assert_int_eq(pthread_create(&thread, NULL, take_one, NULL), 0);
    while (n_issued() < 2) {
        (void)sched_yield();
    }
    ck_assert(!was_there);
    ticket_lock_release(&ticket_lock);
    ticket_lock_acquire(&ticket_lock);
    ck_assert(was_there);
    ticket_lock_release(&ticket_lock);
    (void)pthread_join(thread, NULL);
    ticket_lock_close(&ticket_lock);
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
