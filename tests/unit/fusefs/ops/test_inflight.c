/* Which requests the watchdog abandons, and what waits for them afterwards. */
#include <errno.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include <check.h>

#include "fusefs/ops/inflight.h"
#include "tests/run_suite.h"

constexpr int NEVER_MS = 1000000;
constexpr int UNIQUES_MAX = 8;
constexpr int NO_REPLY = 1;

/* Thread ids are the states of their threads. */
static enum caller_state state_of(uint32_t tid)
{
    return (enum caller_state)tid;
}

static struct inflight *table;
static atomic_int replies[UNIQUES_MAX]; /* by unique, also the handles */

static void reply(void *, uint64_t unique, int rc)
{
    replies[unique] = rc;
}

static void start(int64_t patience_ms)
{
    const struct inflight_config config = { .unknown_ms = patience_ms,
                                            .exiting_ms = patience_ms,
                                            .caller_state = state_of,
                                            .reply = reply };

    for (size_t i = 0; i < UNIQUES_MAX; i++) {
        replies[i] = NO_REPLY;
    }
    ck_assert_int_eq(inflight_new(&config, &table), 0);
}

static void serve(struct inflight_request request)
{
    ck_assert_int_eq(inflight_add(table, &request), 0);
    inflight_enter(table, &replies[request.unique]);
}

static void serve_until_abandoned(uint64_t unique,
                                  uint32_t opcode,
                                  uint64_t node)
{
    serve((struct inflight_request){ .unique = unique,
                                     .opcode = opcode,
                                     .tid = CALLER_KILLED,
                                     .nodes = { node } });
    ck_assert(inflight_interrupt(table, unique));
    while (replies[unique] == NO_REPLY) {
        (void)usleep(1000);
    }
    /* After EINTR, the kernel would detach the mounts on that name. */
    ck_assert_int_eq(replies[unique],
                     opcode == FUSE_UNLINK ? -ETIMEDOUT : -EINTR);
}

/* Return once the watchdog has checked all earlier requests. */
static void await_full_round(void)
{
    serve_until_abandoned(6, FUSE_LOOKUP, 100);
    serve_until_abandoned(7, FUSE_LOOKUP, 100);
}

static const struct {
    uint32_t opcode;
    enum caller_state caller;
    bool is_signaled;
    bool is_overdue;
    bool is_abandoned;
} verdicts[] = {
    { FUSE_FSYNC, CALLER_RUNNING, true, true, false },
    { FUSE_FSYNC, CALLER_KILLED, true, false, true },
    { FUSE_READ, CALLER_KILLED, false, false, true },
    { FUSE_FLUSH, CALLER_KILLED, false, false, true },
    { FUSE_FLUSH, CALLER_EXITING, false, false, false },
    { FUSE_FLUSH, CALLER_EXITING, false, true, true },
    { FUSE_FSYNC, CALLER_UNKNOWN, true, false, false },
    { FUSE_FSYNC, CALLER_UNKNOWN, true, true, true },
    { FUSE_WRITE, CALLER_UNKNOWN, false, true, false },
    { FUSE_RELEASE, CALLER_KILLED, true, true, false },
};

START_TEST(only_requests_of_dying_callers_are_abandoned)
{
    uint32_t opcode = verdicts[_i].opcode;

    start(verdicts[_i].is_overdue ? 0 : NEVER_MS);
    serve((struct inflight_request){ .unique = 1,
                                     .opcode = opcode,
                                     .tid = verdicts[_i].caller,
                                     .nodes = { 5 } });
    ck_assert(!verdicts[_i].is_signaled || inflight_interrupt(table, 1));
    await_full_round();
    ck_assert_int_eq(replies[1], verdicts[_i].is_abandoned ? -EINTR : NO_REPLY);
    ck_assert(inflight_is_signaled(table, &replies[1]) ==
              verdicts[_i].is_signaled);
    ck_assert(inflight_is_cancelled(table, &replies[1]) ==
              (verdicts[_i].is_abandoned && opcode != FUSE_FLUSH));
    inflight_remove(table, 1);
    ck_assert(!inflight_interrupt(table, 1));
    inflight_free(table);
}
END_TEST

/* A request that follows an abandoned one on node 5. */
static const struct {
    struct inflight_request next;
    uint32_t abandoned;
    bool must_wait;
} orders[] = {
    { { 2, FUSE_WRITE, CALLER_RUNNING, .nodes = { 5 } }, FUSE_WRITE, true },
    { { 2, FUSE_GETATTR, CALLER_RUNNING, .nodes = { 5 } }, FUSE_SETATTR, true },
    { { 2, FUSE_RENAME, CALLER_RUNNING, .nodes = { 9, 5 } },
      FUSE_UNLINK,
      true },
    { { 2, FUSE_RELEASE, CALLER_UNKNOWN, .nodes = { 5 } }, FUSE_READ, true },
    { { 2, FUSE_WRITE, CALLER_RUNNING, .nodes = { 5 } }, FUSE_READ, false },
    { { 2, FUSE_WRITE, CALLER_RUNNING, .nodes = { 9 } }, FUSE_WRITE, false },
};

static atomic_bool has_entered;

static void *serve_next(void *context)
{
    serve(*(struct inflight_request *)context);
    has_entered = true;
    return nullptr;
}

START_TEST(conflicting_requests_wait_for_an_abandoned_one)
{
    struct inflight_request next = orders[_i].next;
    pthread_t thread;

    start(NEVER_MS);
    has_entered = false;
    serve_until_abandoned(1, orders[_i].abandoned, 5);
    ck_assert_int_eq(pthread_create(&thread, nullptr, serve_next, &next), 0);
    if (orders[_i].must_wait) {
        await_full_round();
        ck_assert(!has_entered);
        inflight_remove(table, 1);
    }
    ck_assert_int_eq(pthread_join(thread, nullptr), 0);
    ck_assert(has_entered);
    inflight_free(table);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("inflight");
    TCase *tcase = tcase_create("inflight");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, only_requests_of_dying_callers_are_abandoned, 0,
                        (int)(sizeof verdicts / sizeof *verdicts));
    tcase_add_loop_test(tcase, conflicting_requests_wait_for_an_abandoned_one,
                        0, (int)(sizeof orders / sizeof *orders));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
