/* Members of a group that come, go and change their roles, seen from one of
 * them. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "tests/lib/group_world.h"
#include "tests/run_suite.h"
#include "tests/sim/raft/raft_plants.h"

static int set_role(uint64_t id, enum member_role role)
{
    struct raft_member member = { id, (uint32_t)id - 10, role };
    uint64_t index;
    uint64_t term;

    return raft_group_set_member(group, now, &member, &index, &term);
}

/* G2 */
START_TEST(change_is_recorded_under_its_own_index)
{
    bootstrap(3);
    append(12, (struct append){ 1, 1, 1, 1 }, "oo4oo");
    ck_assert_uint_eq(status().last, 6);
    ck_assert_uint_eq(group->raft.configuration_uncommitted_index, 4);
    ck_assert_uint_eq(status().members.n, 4);
    append(12, (struct append){ 1, 6, 1, 6 }, "");
    ck_assert_uint_eq(group->raft.configuration_uncommitted_index, 0);
    ck_assert_uint_eq(group->raft.configuration_committed_index, 4);
    ck_assert_uint_eq(got.applied, 6);
}
END_TEST

/* G4 */
START_TEST(roll_back_goes_to_the_change_before)
{
    bootstrap(3);
    append(12, (struct append){ 2, 1, 1, 1 }, "4");
    append(12, (struct append){ 2, 2, 2, 1 }, "5"); /* so 2 was committed */
    ck_assert_uint_eq(status().members.n, 5);
    append(13, (struct append){ 3, 2, 2, 1 }, "o");
    ck_assert_uint_eq(status().members.n, 4);
}
END_TEST

START_TEST(without_settling_roll_back_goes_too_far)
{
    raft_plants = RAFT_PLANT_NO_SETTLING;
    bootstrap(3);
    append(12, (struct append){ 2, 1, 1, 1 }, "4");
    append(12, (struct append){ 2, 2, 2, 1 }, "5");
    append(13, (struct append){ 3, 2, 2, 1 }, "o");
    ck_assert_uint_eq(status().members.n, 3);
    raft_plants = 0;
}
END_TEST

START_TEST(without_g5_leader_changes_members_too_early)
{
    raft_plants = RAFT_PLANT_HASTY_CHANGE;
    bootstrap(3);
    elect();
    persist();
    ck_assert_int_eq(set_role(14, MEMBER_STANDBY), 0);
    raft_plants = 0;
}
END_TEST

/* G5 */
START_TEST(leader_begins_its_term_before_changes)
{
    bootstrap(3);
    elect();
    ck_assert_uint_eq(status().last, 2);
    ck_assert_int_eq(entry_list_get(&group->log, 2)->kind, ENTRY_NOOP);
    persist();
    ck_assert_int_eq(set_role(14, MEMBER_STANDBY), -EBUSY);
    acknowledge(13, 2);
    ck_assert_int_eq(set_role(14, MEMBER_STANDBY), 0);
    ck_assert_int_eq(set_role(15, MEMBER_STANDBY), -EBUSY);
}
END_TEST

/* G8 */
START_TEST(changes_are_settled_after_a_restart)
{
    struct raft_members members = voters(1);
    struct raft_saved saved;

    ck_assert_int_eq(raft_saved_bootstrap(SELF, &members, &saved), 0);
    saved.term = 4;
    saved.entries = reallocarray(saved.entries, 2, sizeof *saved.entries);
    saved.entries[1] = saved.entries[0];
    saved.entries[1].index = 2;
    saved.n_entries = 2;
    members.member[members.n++] = (struct raft_member){ 12, 2, MEMBER_IDLE };
    ck_assert_int_eq(raft_members_encode(&members, &saved.entries[1].data), 0);
    start(&saved, 2); /* both have been applied */
    persist();
    ck_assert_int_eq(set_role(13, MEMBER_IDLE), 0);
    ck_assert_uint_eq(status().members.n, 3);
}
END_TEST

/* G11 */
START_TEST(timeout_moves_on_whoever_is_a_spare)
{
    lead();
    ck_assert_int_eq(set_role(14, MEMBER_STANDBY), 0);
    persist();
    acknowledge(12, status().last);
    wait_for_timeout();
    ck_assert_int_eq(set_role(14, MEMBER_IDLE), 0);
    persist();
    acknowledge(12, status().last);
    for (int i = 0; i < 8; i++) {
        uint64_t before = now;

        wait_for_timeout();
        acknowledge(12, status().last);
        acknowledge(13, status().last);
        ck_assert_uint_gt(now, before);
    }
    ck_assert(raft_group_is_leader(group));
}
END_TEST

/* G13 */
START_TEST(joiner_that_is_a_voter_without_knowing_votes)
{
    struct raft_saved saved = { .replica = SELF };

    start(&saved, 0);
    ask_for_vote(12, 6, 1, true);
    ck_assert(got.sent[0]->request_vote_result->vote_granted);
    ask_for_vote(12, 6, 1, false);
    persist();
    ck_assert(got.sent[1]->request_vote_result->vote_granted);
    ck_assert(!got.sent[1]->request_vote_result->pre_vote);
    forget_sent();
    ask_for_vote(13, 6, 1, false);
    persist();
    ck_assert(!got.sent[0]->request_vote_result->vote_granted);
}
END_TEST

START_TEST(standby_forgets_a_leader_that_is_silent)
{
    struct raft_saved saved = { .replica = SELF };

    start(&saved, 0);
    append(12, (struct append){ 1, 0, 0, 1 }, "s");
    persist();
    ck_assert(!status().is_voter);
    ck_assert_uint_eq(status().leader, 12);
    forget_sent();
    ask_for_vote(13, 3, 9, true);
    ck_assert(!got.sent[0]->request_vote_result->vote_granted);
    forget_sent();
    wait_for_timeout();
    ck_assert_uint_eq(status().leader, 0);
    ask_for_vote(13, 3, 9, true);
    ck_assert(got.sent[0]->request_vote_result->vote_granted);
}
END_TEST

START_TEST(last_voter_leads_in_a_new_term)
{
    bootstrap(2);
    append(12, (struct append){ 3, 1, 1, 2 }, "1");
    persist();
    wait_for_timeout();
    ck_assert(raft_group_is_leader(group));
    ck_assert_uint_eq(status().term, 4);
}
END_TEST

START_TEST(impossible_changes_are_refused)
{
    struct raft_member moved = { 12, 9, MEMBER_STANDBY };
    uint64_t index;
    uint64_t term;

    bootstrap(3);
    ck_assert_int_eq(set_role(14, MEMBER_STANDBY), -EAGAIN);
    raft_group_free(group);
    memset(&got, 0, sizeof got);
    lead();
    ck_assert_int_eq(set_role(12, MEMBER_VOTER), -EEXIST);
    ck_assert_int_eq(raft_group_set_member(group, now, &moved, &index, &term),
                     -EINVAL);
    ck_assert_int_eq(raft_group_remove_member(group, now, 99, &index, &term),
                     -ENOENT);
    ck_assert_int_eq(raft_group_transfer(group, now, 99), -ENOENT);
    ck_assert_int_eq(raft_group_transfer(group, now, SELF), -ENOENT);
}
END_TEST

START_TEST(member_is_added_caught_up_and_promoted)
{
    struct raft_members members;

    lead();
    ck_assert_int_eq(set_role(14, MEMBER_STANDBY), 0);
    persist();
    acknowledge(12, status().last);
    acknowledge(14, status().last);
    ck_assert_int_eq(set_role(14, MEMBER_VOTER), 0);
    members = status().members;
    ck_assert_uint_eq(raft_members_voters(&members), 4);
}
END_TEST

START_TEST(member_is_removed_but_not_the_leader_itself)
{
    uint64_t index;
    uint64_t term;

    lead();
    ck_assert_int_eq(raft_group_remove_member(group, now, SELF, &index, &term),
                     -EINVAL);
    ck_assert_int_eq(set_role(12, MEMBER_STANDBY), -EINVAL);
    ck_assert_int_eq(raft_group_remove_member(group, now, 12, &index, &term),
                     0);
    ck_assert_uint_eq(status().members.n, 2);
    persist();
    acknowledge(12, index); /* counts no more */
    ck_assert_uint_lt(status().commit, index);
    acknowledge(13, index);
    ck_assert_uint_eq(status().commit, index);
}
END_TEST

START_TEST(transfer_asks_the_other_to_stand)
{
    uint64_t index;

    lead();
    ck_assert_int_eq(raft_group_transfer(group, now, 12), 0);
    ck_assert(raft_group_is_transferring(group));
    ck_assert(has_sent(GABION__RAFT_MESSAGE__BODY_TIMEOUT_NOW));
    ck_assert_int_eq(submit(&index), -EAGAIN);
    append(12, (struct append){ status().term + 1, 2, 2, 2 }, "n");
    ck_assert_uint_eq(status().leader, 12);
    ck_assert_int_eq(got.role, GROUP_FOLLOWER);
}
END_TEST

/* The only replica that was sent TIMEOUT_NOW since the last call; 0: none. */
static uint64_t take_successor(void)
{
    uint64_t to = 0;

    for (size_t i = 0; i < got.n_sent; i++) {
        if (got.sent[i]->body_case == GABION__RAFT_MESSAGE__BODY_TIMEOUT_NOW) {
            ck_assert(to == 0 || to == got.sent[i]->to);
            to = got.sent[i]->to;
        }
    }
    forget_sent();
    return to;
}

START_TEST(successor_is_asked_whenever_it_has_synced_the_log)
{
    uint64_t index;

    lead();
    ck_assert_int_eq(submit(&index), 0);
    ck_assert_int_eq(submit(&index), 0);
    persist();
    ck_assert_int_eq(raft_group_transfer(group, now, 12), 0);
    acknowledge(12, index - 1);
    forget_sent();
    acknowledge(13, index);
    ck_assert_uint_eq(take_successor(), 0);
    for (int i = 0; i < 2; i++) {
        acknowledge(12, index);
        ck_assert_uint_eq(take_successor(), 12);
    }
}
END_TEST

START_TEST(successor_is_the_first_voter_that_replies)
{
    lead();
    acknowledge(13, status().last);
    forget_sent();
    ck_assert_int_eq(raft_group_transfer(group, now, 0), 0);
    ck_assert(has_sent(GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES));
    ck_assert_uint_eq(take_successor(), 0);
    acknowledge(13, status().last);
    ck_assert_int_eq(raft_group_transfer(group, now, 0), -EAGAIN);
    acknowledge(12, status().last);
    ck_assert_uint_eq(take_successor(), 13);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_test(tcase, change_is_recorded_under_its_own_index);
    tcase_add_test(tcase, roll_back_goes_to_the_change_before);
    tcase_add_test(tcase, without_settling_roll_back_goes_too_far);
    tcase_add_test(tcase, leader_begins_its_term_before_changes);
    tcase_add_test(tcase, without_g5_leader_changes_members_too_early);
    tcase_add_test(tcase, changes_are_settled_after_a_restart);
    tcase_add_test(tcase, timeout_moves_on_whoever_is_a_spare);
    tcase_add_test(tcase, joiner_that_is_a_voter_without_knowing_votes);
    tcase_add_test(tcase, standby_forgets_a_leader_that_is_silent);
    tcase_add_test(tcase, last_voter_leads_in_a_new_term);
    tcase_add_test(tcase, impossible_changes_are_refused);
    tcase_add_test(tcase, member_is_added_caught_up_and_promoted);
    tcase_add_test(tcase, member_is_removed_but_not_the_leader_itself);
    tcase_add_test(tcase, successor_is_asked_whenever_it_has_synced_the_log);
    tcase_add_test(tcase, successor_is_the_first_voter_that_replies);
    tcase_add_test(tcase, transfer_asks_the_other_to_stand);
}

int main(void)
{
    Suite *suite = suite_create("raft_change");
    TCase *tcase = tcase_create("raft_change");

    tcase_add_checked_fixture(tcase, setup, teardown);
    add_tests(tcase);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
