#include <errno.h>

#include <check.h>

#include "storaged/meta/session/lease_queue.h"
#include "tests/run_suite.h"

constexpr unsigned INO = 77;

enum {
    A = 1,
    B,
    C
};

static struct lease_queue *queue;
static int64_t now_ms;

static int64_t test_clock(void)
{
    return now_ms;
}

static void setup(void)
{
    now_ms = 100000;
    ck_assert_int_eq(lease_queue_new(test_clock, &queue), 0);
    lease_queue_lead(queue, true);
}

static void teardown(void)
{
    lease_queue_free(queue);
}

static int await_turn(uint64_t session, uint64_t holder)
{
    int64_t pause_ms = 64;

    return lease_queue_await_turn(queue, INO, session, holder, &pause_ms);
}

static void visit(uint64_t session, uint64_t holder, bool is_woken)
{
    lease_queue_block(queue,
                      &(struct meta_lease_conflict){ .ino = INO,
                                                     .holder = holder,
                                                     .waiter = session,
                                                     .is_read = true,
                                                     .is_woken = is_woken });
}

static bool take(uint64_t session)
{
    Gabion__TakeLease body = { .ino = INO, .is_file_lease = true };
    Gabion__Op op = { .session = session,
                      .body_case = GABION__OP__BODY_TAKE_LEASE,
                      .take_lease = &body };

    lease_queue_decide(queue, (Gabion__Op *[]){ &op }, 1);
    (void)lease_queue_applied(queue, &op);
    return !body.is_wanted;
}

static bool give(uint64_t session)
{
    Gabion__GiveLeases body = { .ino = (uint64_t[]){ INO }, .n_ino = 1 };
    const Gabion__Op op = { .session = session,
                            .body_case = GABION__OP__BODY_GIVE_LEASES,
                            .give_leases = &body };

    return lease_queue_applied(queue, &op);
}

/* Returns the length of the turn; 0 without a recall. */
static uint32_t take_recall(uint64_t session)
{
    struct lease_recalls recalls;

    lease_queue_take_recalls(queue, session, &recalls);
    return recalls.n_inos == 1 && recalls.inos[0] == INO ? recalls.turn_ms : 0;
}

/* A releases the lease and takes it again. Returns how long that took. */
static int64_t pass_shared_turn(void)
{
    int64_t since_ms = now_ms;

    ck_assert(give(A));
    while (await_turn(A, 0) != 0) {
        ck_assert(!take(A));
        now_ms++;
    }
    ck_assert(take(A));
    return now_ms - since_ms;
}

START_TEST(takers_are_served_in_order_and_the_holder_goes_last)
{
    ck_assert_int_eq(await_turn(B, A), -EINPROGRESS);
    ck_assert_int_eq(await_turn(C, A), -EINPROGRESS);
    ck_assert_msg(take(A), "a lease of another kind");
    ck_assert(!give(B));
    ck_assert(give(A));
    ck_assert(!take(A) && !take(C));
    ck_assert_int_eq(await_turn(A, 0), -EINPROGRESS);
    ck_assert_int_eq(await_turn(B, 0), 0);
    ck_assert(take(B) && give(B));
    ck_assert(!take(A) && take(C) && give(C) && take(A));
}
END_TEST

START_TEST(a_taker_that_has_gone_loses_its_place)
{
    ck_assert_int_eq(await_turn(B, A), -EINPROGRESS);
    ck_assert_int_eq(pass_shared_turn(), 301);
}
END_TEST

START_TEST(a_recall_is_repeated_and_turns_shrink_with_the_queue)
{
    visit(B, A, true);
    ck_assert_uint_eq(take_recall(B), 0);
    ck_assert_uint_eq(take_recall(A), 80);
    visit(B, A, true);
    ck_assert_uint_eq(take_recall(A), 0);
    now_ms += 250;
    ck_assert_int_eq(await_turn(B, A), -EINPROGRESS);
    ck_assert_int_eq(await_turn(C, A), -EINPROGRESS);
    ck_assert_uint_eq(take_recall(A), 40);
}
END_TEST

START_TEST(the_shared_turn_follows_the_needs_of_visitors)
{
    static const int64_t lengths[] = { 4, 8, 16, 32, 32 };

    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        visit(B, A, true);
        now_ms += 96;
        ck_assert_int_eq(pass_shared_turn(), lengths[i]);
    }
    now_ms += 100;
    visit(B, A, true);
    ck_assert_int_eq(pass_shared_turn(), 16);
    visit(0, A, false);
    ck_assert_int_eq(pass_shared_turn(), 300);
    visit(B, A, true);
    ck_assert(give(A));
    ck_assert_msg(await_turn(B, 0) == 0, "no visitor is left");
}
END_TEST

START_TEST(a_release_is_not_confused_with_a_lost_leadership)
{
    visit(0, A, false);
    ck_assert_int_eq(lease_queue_check_released(queue, INO), -EINPROGRESS);
    ck_assert(give(A));
    ck_assert_int_eq(lease_queue_check_released(queue, INO), 0);
    lease_queue_lead(queue, false);
    visit(0, A, false);
    ck_assert_int_eq(lease_queue_check_released(queue, INO), -EREMCHG);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease_queue");
    TCase *tcase = tcase_create("lease_queue");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, takers_are_served_in_order_and_the_holder_goes_last);
    tcase_add_test(tcase, a_taker_that_has_gone_loses_its_place);
    tcase_add_test(tcase, a_recall_is_repeated_and_turns_shrink_with_the_queue);
    tcase_add_test(tcase, the_shared_turn_follows_the_needs_of_visitors);
    tcase_add_test(tcase, a_release_is_not_confused_with_a_lost_leadership);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
