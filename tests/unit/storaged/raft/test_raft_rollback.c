/* A follower learns from its leader that its log has been rolled back (G18). */
#include <errno.h>

#include <check.h>

#include "tests/lib/group_world.h"
#include "tests/run_suite.h"

static int heartbeat(uint64_t term, uint64_t match_index)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftAppendEntries body = GABION__RAFT_APPEND_ENTRIES__INIT;

    body.term = term;
    body.prev_log_index = 9;
    body.prev_log_term = term;
    body.match_index = match_index;
    message.group = config.group;
    message.from = SELF + 1;
    message.from_node = 2;
    message.to = SELF;
    message.append_entries = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES;
    return raft_group_receive(group, now, &message);
}

START_TEST(a_leader_sends_what_a_follower_has_acknowledged)
{
    unsigned n_checked = 0;

    lead();
    forget_sent();
    wait_for_timeout();
    for (size_t i = 0; i < got.n_sent; i++) {
        const Gabion__RaftMessage *sent = got.sent[i];

        ck_assert_int_eq(sent->body_case,
                         GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES);
        ck_assert_uint_eq(sent->append_entries->match_index,
                          sent->to == SELF + 1 ? status().last : 0);
        n_checked += sent->to == SELF + 1;
    }
    ck_assert_uint_gt(n_checked, 0);
}
END_TEST

START_TEST(a_follower_fails_only_if_it_lacks_what_it_has_acknowledged)
{
    bootstrap(3);
    ck_assert_int_eq(heartbeat(3, status().last), 0);
    ck_assert_int_eq(heartbeat(2, status().last + 1), 0); /* a deposed leader */
    ck_assert(!raft_group_is_rolled_back(group));
    ck_assert_int_eq(heartbeat(3, status().last + 1), -ENOTRECOVERABLE);
    ck_assert(raft_group_is_rolled_back(group));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_rollback");
    TCase *tcase = tcase_create("raft_rollback");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_leader_sends_what_a_follower_has_acknowledged);
    tcase_add_test(tcase,
                   a_follower_fails_only_if_it_lacks_what_it_has_acknowledged);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
