/* The reports of closes, to a slow shard. */
#include <poll.h>
#include <stdatomic.h>

#include <check.h>

#include "tests/run_suite.h"

#include "client/lease/announcer.h"
#include "client/meta/session_closes.h"

static struct announcer announcer;
static _Atomic size_t n_reported;
static _Atomic bool is_reporting;

typeof(leases_flush) __wrap_leases_flush;
typeof(session_has_feed) __wrap_session_has_feed;
typeof(session_n_deferred) __wrap_session_n_deferred;
typeof(session_note_closes) __wrap_session_note_closes;

int __wrap_leases_flush(struct leases *)
{
    return 0;
}

bool __wrap_session_has_feed(const struct session *)
{
    return true;
}

size_t __wrap_session_n_deferred(struct session *)
{
    return 1;
}

/* NOLINTBEGIN(readability-non-const-parameter): the wrapped signature */
int __wrap_session_note_closes(struct session *, uint64_t *, size_t n)
{
    is_reporting = true;
    (void)poll(nullptr, 0, 100);
    n_reported += n;
    return 0;
}

/* NOLINTEND(readability-non-const-parameter) */

/* A handover freezes the session after its flush. */
START_TEST(a_flush_includes_the_closes_that_the_worker_has_taken)
{
    struct session *session = (void *)&announcer; /* never dereferenced */

    ck_assert_int_eq(announcer_start(&announcer, session, nullptr, nullptr), 0);
    announcer_note_close(&announcer, 7, true);
    while (!is_reporting) {
        (void)poll(nullptr, 0, 1);
    }
    announcer_flush(&announcer);
    ck_assert_uint_eq(n_reported, 1);
    announcer_stop(&announcer, false);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("announcer");
    TCase *tcase = tcase_create("announcer");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase,
                   a_flush_includes_the_closes_that_the_worker_has_taken);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
