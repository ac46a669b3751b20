/* One replica by itself: the test speaks for the others. Each guard of
 * raft_group_internal.h that a single replica can show has a test here or in
 * test_raft_change; what takes many is in test_raft_sim. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "tests/lib/group_world.h"
#include "tests/run_suite.h"
#include "tests/sim/raft/raft_plants.h"
#include "tests/sim/raft/raft_read_quorum.h"

static void offer_snapshot(uint64_t from, uint64_t term, uint64_t index)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftInstallSnapshot body = GABION__RAFT_INSTALL_SNAPSHOT__INIT;
    struct raft_members members = voters(3);
    struct buf *data;

    ck_assert_int_eq(raft_members_encode(&members, &data), 0);
    body.term = term;
    body.last_index = index;
    body.last_term = term;
    body.members_index = 1;
    body.members.data = data->data;
    body.members.len = data->size;
    message.install_snapshot = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_INSTALL_SNAPSHOT;
    receive(&message, from);
    buf_unref(data);
}

/* --------------------------------------------------------------------- tests
 */

START_TEST(lone_voter_leads_and_applies_what_is_durable)
{
    uint64_t index = 0;

    bootstrap(1);
    ck_assert(raft_group_is_leader(group));
    persist();
    ck_assert_int_eq(submit(&index), 0);
    ck_assert_uint_lt(got.applied, index);
    persist();
    ck_assert_uint_eq(got.applied, index);
}
END_TEST

/* G22 */
START_TEST(failed_elections_get_more_time_until_there_is_a_leader)
{
    raft_plants = _i == 1 ? RAFT_PLANT_IMPATIENT : 0;
    bootstrap(3);
    for (int i = 0; i < 10; i++) { /* unanswered pre-votes do not count */
        wait_for_timeout();
    }
    ck_assert_uint_le(raft_group_timeout_ms(group), now + 1000);
    for (uint64_t term = 2; term < 12; term++) {
        ask_for_vote(12, term, 1, false);
        persist();
    }
    ck_assert_int_eq(raft_group_timeout_ms(group) >= now + 4000, _i == 0);
    ck_assert_uint_le(raft_group_timeout_ms(group), now + 8000);
    append(12, (struct append){ .term = 11, .prev = 1, .prev_term = 1 }, "n");
    ck_assert_uint_le(raft_group_timeout_ms(group), now + 1000);
    raft_plants = 0;
}
END_TEST

START_TEST(leader_knows_how_far_members_are)
{
    uint64_t index = 0;

    bootstrap(3);
    ck_assert_int_eq(raft_group_get_match(group, 12, &index), -EAGAIN);
    elect();
    persist();
    ck_assert_int_eq(raft_group_get_match(group, 99, &index), -ENOENT);
    ck_assert_int_eq(raft_group_get_match(group, SELF, &index), 0);
    ck_assert_uint_eq(index, 2);
    ck_assert_int_eq(raft_group_get_match(group, 12, &index), 0);
    ck_assert_uint_eq(index, 0);
    acknowledge(12, 2);
    ck_assert_int_eq(raft_group_get_match(group, 12, &index), 0);
    ck_assert_uint_eq(index, 2);
}
END_TEST

START_TEST(entry_is_committed_by_a_majority_only)
{
    uint64_t index = 0;

    lead();
    ck_assert_int_eq(submit(&index), 0);
    acknowledge(12, index);
    ck_assert_uint_lt(got.applied, index); /* not on the own disk */
    persist();
    ck_assert_uint_eq(got.applied, index);
    ck_assert_int_eq(submit(&index), 0);
    persist();
    ck_assert_uint_lt(got.applied, index); /* only on the own disk */
    acknowledge(13, index);
    ck_assert_uint_eq(got.applied, index);
}
END_TEST

START_TEST(many_bytes_go_in_several_messages)
{
    struct buf *data = buf_new(600 << 10);
    uint64_t prev = 2;
    uint64_t index;
    uint64_t term;

    lead();
    memset(data->data, 7, data->size);
    for (int i = 0; i < 4; i++) {
        ck_assert_int_eq(raft_group_submit(group, now, data, &index, &term), 0);
    }
    buf_unref(data);
    ck_assert_int_eq(submit(&index), 0);
    forget_sent();
    acknowledge(13, 2); /* now it gets all at once */
    for (size_t i = 0; i < got.n_sent; i++) {
        const Gabion__RaftAppendEntries *append = got.sent[i]->append_entries;

        ck_assert_uint_eq(got.sent[i]->to, 13);
        ck_assert_uint_eq(append->prev_log_index, prev);
        ck_assert_uint_eq(append->prev_log_term, term);
        ck_assert_uint_ge(append->n_entry, 1);
        prev += append->n_entry;
    }
    ck_assert_uint_eq(got.n_sent, 4); /* the last two fit */
    ck_assert_uint_eq(prev, index);
}
END_TEST

START_TEST(follower_refuses_to_submit_and_knows_its_leader)
{
    uint64_t index;

    bootstrap(3);
    append(12, (struct append){ 2, 1, 1, 1 }, "n");
    ck_assert_int_eq(submit(&index), -EAGAIN);
    ck_assert_uint_eq(status().leader, 12);
    ck_assert_uint_eq(status().leader_node, 2);
    ck_assert_uint_eq(status().term, 2);
    ck_assert(status().is_voter);
}
END_TEST

START_TEST(joiner_waits_for_a_leader)
{
    struct raft_saved saved = { .replica = SELF };

    start(&saved, 0);
    for (int i = 0; i < 5; i++) {
        wait_for_timeout();
    }
    ck_assert_uint_eq(got.n_sent, 0);
    ck_assert_uint_eq(status().last, 0);
    append(12, (struct append){ 3, 0, 0, 2 }, "3oo");
    persist();
    ck_assert_uint_eq(status().last, 3);
    ck_assert_uint_eq(got.applied, 2);
}
END_TEST

START_TEST(vote_waits_for_the_disk)
{
    bootstrap(3);
    ask_for_vote(12, 5, 1, false);
    ck_assert(got.wrote_vote);
    ck_assert_uint_eq(got.n_sent, 0);
    persist();
    ck_assert_uint_eq(got.n_sent, 1);
    ck_assert(got.sent[0]->request_vote_result->vote_granted);
    ck_assert_uint_eq(got.sent[0]->request_vote_result->term, 5);
}
END_TEST

START_TEST(messages_behind_a_vote_keep_their_order)
{
    bootstrap(3);
    ask_for_vote(12, 5, 1, false);
    append(12, (struct append){ 5, 1, 1, 1 }, "");
    ck_assert_uint_eq(got.n_sent, 0);
    persist();
    ck_assert_uint_eq(got.n_sent, 2);
    ck_assert_int_eq(got.sent[0]->body_case,
                     GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE_RESULT);
    ck_assert_int_eq(got.sent[1]->body_case,
                     GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT);
}
END_TEST

START_TEST(entries_are_acknowledged_when_durable)
{
    bootstrap(3);
    append(12, (struct append){ 1, 1, 1, 1 }, "oo");
    ck_assert_uint_eq(got.n_sent, 0);
    persist();
    ck_assert_uint_eq(acknowledged(), 3);
}
END_TEST

/* G6 */
START_TEST(replaced_entries_are_not_acknowledged)
{
    uint64_t first;

    bootstrap(3);
    append(12, (struct append){ 1, 1, 1, 1 }, "ooo");
    first = got.serial;
    append(13, (struct append){ 2, 2, 1, 1 }, "o");
    ck_assert_uint_eq(got.wrote_from, 3);
    ck_assert_int_eq(raft_group_persisted(group, now, first), 0);
    ck_assert_uint_eq(group->raft.last_stored, 2);
    persist();
    ck_assert_uint_eq(group->raft.last_stored, 3);
}
END_TEST

START_TEST(others_mail_is_ignored)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftRequestVote body = GABION__RAFT_REQUEST_VOTE__INIT;

    bootstrap(3);
    body.term = 9;
    message.request_vote = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE;
    message.from = 12;
    message.group = config.group;
    message.to = SELF + 50; /* an earlier life */
    ck_assert_int_eq(raft_group_receive(group, now, &message), 0);
    message.to = SELF;
    message.group++;
    ck_assert_int_eq(raft_group_receive(group, now, &message), 0);
    ck_assert_uint_eq(status().term, 1);
}
END_TEST

/* A follower with entries up to 8, a snapshot at 7 and 6..8 in the log. */
static void compact(void)
{
    bootstrap(3);
    append(12, (struct append){ 1, 1, 1, 8 }, "ooooooo");
    persist();
    ck_assert_uint_eq(got.applied, 8);
    ck_assert_int_eq(raft_group_snapshot(group, now, 7), 0);
    persist();
    ck_assert_uint_eq(status().first, 6);
    ck_assert_uint_eq(got.drop_to, 5);
    forget_sent();
}

/* G1 */
START_TEST(entries_below_the_compacted_log_are_not_taken)
{
    compact();
    append(12, (struct append){ 1, 0, 0, 8 }, "3oo");
    ck_assert_uint_eq(status().last, 8);
    append(12, (struct append){ 1, 8, 1, 8 }, "o");
    ck_assert_uint_eq(status().last, 9);
}
END_TEST

/* Of a leader that has never got the answers. */
START_TEST(leader_below_the_compacted_log_is_told_what_is_here)
{
    compact();
    append(12, (struct append){ 1, 3, 1, 8 }, "");
    ck_assert_uint_eq(got.n_sent, 1);
    ck_assert_uint_eq(acknowledged(), 7);
    append(12, (struct append){ 1, 3, 1, 8 }, "ooooo");
    ck_assert_uint_eq(got.n_sent, 2);
    ck_assert_uint_eq(acknowledged(), 7);
    /* The entry before these was the last to be compacted. */
    append(12, (struct append){ 1, 5, 1, 8 }, "ooo");
    ck_assert_uint_eq(got.n_sent, 3);
    ck_assert_uint_eq(acknowledged(), 7);
    ck_assert_uint_eq(status().last, 8);
}
END_TEST

/* And it is a leader as any other. */
START_TEST(leader_below_the_compacted_log_is_followed)
{
    compact();
    wait_for_timeout();
    ck_assert_int_eq(status().role, GROUP_CANDIDATE);
    append(12, (struct append){ 1, 3, 1, 8 }, "");
    ck_assert_int_eq(status().role, GROUP_FOLLOWER);
    ck_assert_uint_eq(status().leader, 12);
}
END_TEST

/* A leader that knows another committed entry: something must be very wrong. */
START_TEST(replica_fails_rather_than_lose_what_is_committed)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftAppendEntries body = GABION__RAFT_APPEND_ENTRIES__INIT;
    struct batch batch;
    uint64_t index;

    compact();
    fill(&batch, "o", 2);
    body.term = 2;
    body.prev_log_index = 7;
    body.prev_log_term = 1;
    body.entry = batch.list;
    body.n_entry = batch.n;
    message.group = config.group;
    message.from = 12;
    message.to = SELF;
    message.append_entries = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES;
    ck_assert_int_eq(raft_group_receive(group, now, &message), -EBADMSG);
    ck_assert_str_ne(raft_group_error(group), "");
    ck_assert_int_eq(submit(&index), -EBADMSG);
    ck_assert_int_eq(raft_group_tick(group, now), -EBADMSG);
    ck_assert(!raft_group_is_leader(group));
    buf_unref(batch.data[0]);
}
END_TEST

START_TEST(snapshots_out_of_range_are_refused)
{
    compact();
    ck_assert_int_eq(raft_group_snapshot(group, now, 7), -EINVAL);
    ck_assert_int_eq(raft_group_snapshot(group, now, 6), -EINVAL);
    ck_assert_int_eq(raft_group_snapshot(group, now, 9), -EINVAL);
    ck_assert_int_eq(raft_group_snapshot(group, now, 8), 0);
    ck_assert_int_eq(raft_group_installed(group, now, 8), -EINVAL);
}
END_TEST

START_TEST(bytes_bound_what_is_kept)
{
    config.trailing = 100;
    config.trailing_bytes = 25; /* two entries of 10 bytes */
    compact();
}
END_TEST

START_TEST(a_follower_is_behind_until_it_has_all_committed_entries)
{
    bootstrap(3);
    ck_assert_uint_eq(status().catch_up_index, UINT64_MAX);
    append(12, (struct append){ 2, 1, 1, 3 }, "oo");
    ck_assert_uint_eq(status().catch_up_index, 3);
    persist();
    offer_snapshot(12, 2, 50);
    append(12, (struct append){ 2, 50, 2, 50 }, "");
    ck_assert_uint_eq(status().catch_up_index, UINT64_MAX);
    ck_assert_int_eq(raft_group_installed(group, now, 50), 0);
    got.applied = 50;
    persist();
    append(12, (struct append){ 2, 50, 2, 54 }, "oo");
    ck_assert_uint_eq(status().catch_up_index, UINT64_MAX);
    append(12, (struct append){ 2, 52, 2, 54 }, "oo");
    ck_assert_uint_eq(status().catch_up_index, 54);
}
END_TEST

/* G3, G7 */
START_TEST(nothing_is_applied_while_installing)
{
    bootstrap(3);
    append(12, (struct append){ 2, 1, 1, 1 }, "oo");
    persist();
    forget_sent();
    offer_snapshot(12, 2, 50);
    ck_assert_uint_eq(got.install, 50);
    ck_assert(status().is_installing);
    offer_snapshot(12, 2, 60);
    ck_assert_uint_eq(got.n_installs, 1);
    append(12, (struct append){ 2, 50, 2, 50 }, "");
    ck_assert_uint_eq(got.applied, 1);
    ck_assert_int_eq(raft_group_snapshot(group, now, 1), -EBUSY);
    ck_assert_int_eq(raft_group_installed(group, now, 49), -EINVAL);
    ck_assert_int_eq(raft_group_installed(group, now, 52), 0);
    ck_assert(status().is_installing);
    ck_assert_uint_eq(got.drop_to, RAFT_WHOLE_LOG);
    persist();
    ck_assert(!status().is_installing);
    ck_assert_uint_eq(acknowledged(), 50);
    got.applied = 52;
    append(12, (struct append){ 2, 50, 2, 53 }, "ooo");
    persist();
    ck_assert_uint_eq(got.applied, 53); /* 51 and 52 had been */
}
END_TEST

/* G1 drops this message first, so it is disabled in both rounds. */
START_TEST(without_g7_a_commit_during_an_install_fails_the_group)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftAppendEntries body = GABION__RAFT_APPEND_ENTRIES__INIT;
    int rc;

    bootstrap(3);
    offer_snapshot(12, 2, 50);
    body.term = body.prev_log_term = 2;
    body.prev_log_index = body.leader_commit = 50;
    message.group = config.group;
    message.from = 12;
    message.from_node = 2;
    message.to = SELF;
    message.append_entries = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES;
    raft_plants =
        RAFT_PLANT_OLD_APPEND | (_i == 0 ? 0 : RAFT_PLANT_APPLY_BLIND);
    rc = raft_group_receive(group, now, &message);
    raft_plants = 0;
    ck_assert_int_eq(rc, _i == 0 ? 0 : -EBADMSG);
}
END_TEST

/* G21 */
START_TEST(only_the_first_election_of_a_successor_deposes_a_leader)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftTimeoutNow body = GABION__RAFT_TIMEOUT_NOW__INIT;

    bootstrap(3);
    append(12, (struct append){ 2, 1, 1, 1 }, "o");
    persist();
    forget_sent();
    body.term = body.last_log_term = body.last_log_index = 2;
    message.timeout_now = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_TIMEOUT_NOW;
    receive(&message, 12);
    for (int election = 0; election < 2; election++) {
        persist();
        ck_assert(has_sent(GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE));
        ck_assert_int_eq(got.sent[0]->request_vote->disrupt_leader,
                         election == 0);
        forget_sent();
        wait_for_timeout();
    }
}
END_TEST

/* G9 */
START_TEST(leader_heeds_no_other_in_its_term)
{
    lead();
    append(13, (struct append){ status().term, 1, 1, 1 }, "oo");
    ck_assert(raft_group_is_leader(group));
    ck_assert_uint_eq(status().last, 2);
}
END_TEST

/* G12 */
START_TEST(stale_leader_is_told_no_nonsense)
{
    bootstrap(3);
    append(12, (struct append){ 5, 1, 1, 1 }, "");
    persist();
    forget_sent();
    append(13, (struct append){ 4, 1, 1, 1 }, "o");
    ck_assert_uint_eq(got.sent[0]->append_entries_result->term, 5);
    ck_assert_uint_eq(got.sent[0]->append_entries_result->last_log_index, 0);
    ck_assert_uint_eq(status().last, 1);
}
END_TEST

/* G17 */
START_TEST(lone_voter_leads_in_a_new_term_after_a_restart)
{
    struct raft_members members = voters(1);
    struct raft_saved saved;

    ck_assert_int_eq(raft_saved_bootstrap(SELF, &members, &saved), 0);
    saved.term = 4;
    start(&saved, 0);
    ck_assert(raft_group_is_leader(group));
    ck_assert_uint_eq(status().term, 5);
    ck_assert_uint_eq(entry_list_term(&group->log, 2), 5);
}
END_TEST

/* G14 */
START_TEST(refused_candidate_learns_of_a_higher_term)
{
    bootstrap(3);
    ask_for_vote(12, 12, 1, false);
    persist();
    forget_sent();
    ask_for_vote(13, 8, 1, true);
    ck_assert(!got.sent[0]->request_vote_result->vote_granted);
    ck_assert_uint_eq(got.sent[0]->request_vote_result->term, 12);
}
END_TEST

START_TEST(without_g14_candidate_misses_the_higher_term)
{
    raft_plants = RAFT_PLANT_HIDDEN_TERM;
    bootstrap(3);
    ask_for_vote(12, 12, 1, false);
    persist();
    forget_sent();
    ask_for_vote(13, 8, 1, true);
    ck_assert_uint_lt(got.sent[0]->request_vote_result->term, 12);
    raft_plants = 0;
}
END_TEST

static void refuse(uint64_t from, uint64_t rejected, uint64_t last)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftAppendEntriesResult body =
        GABION__RAFT_APPEND_ENTRIES_RESULT__INIT;

    body.version = 2;
    body.term = status().term;
    body.rejected = rejected;
    body.last_log_index = last;
    message.append_entries_result = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT;
    receive(&message, from);
}

/* How many entries go to replica 12 with the next heartbeats. Time passes, so
 * that a pipeline is given up. */
static size_t entries_sent(void)
{
    size_t n = 0;

    for (int i = 0; i < 30; i++) {
        forget_sent();
        wait_for_timeout();
        acknowledge(13, 2);
        for (size_t j = 0; j < got.n_sent; j++) {
            if (got.sent[j]->to == 12 &&
                got.sent[j]->body_case ==
                    GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES) {
                n += got.sent[j]->append_entries->n_entry;
            }
        }
    }
    return n;
}

/* G15 */
START_TEST(late_refusal_does_not_starve_a_follower)
{
    uint64_t index = 0;

    raft_plants = _i == 0 ? 0 : RAFT_PLANT_OLD_REFUSAL;
    lead();
    acknowledge(13, 2);
    ck_assert_uint_eq(entries_sent(), 0); /* 12 is silent: probed */
    ck_assert_int_eq(submit(&index), 0);
    refuse(12, 2, 1);
    if (_i == 0) {
        ck_assert_uint_gt(entries_sent(), 0);
    } else {
        ck_assert_uint_eq(entries_sent(), 0);
    }
    raft_plants = 0;
}
END_TEST

START_TEST(read_is_confirmed_by_a_majority_in_the_term)
{
    struct raft_answer answers[2];
    struct raft_read read;

    bootstrap(3);
    ck_assert_int_eq(raft_group_read_begin(group, &read), -EAGAIN);
    elect();
    ck_assert_int_eq(raft_group_read_begin(group, &read), 0);
    ck_assert_uint_ge(read.index, 1);
    ck_assert_int_eq(raft_read_quorum(group, &read, answers, 0), -EINPROGRESS);
    answers[0] = (struct raft_answer){ 99, read.term }; /* no voter */
    ck_assert_int_eq(raft_read_quorum(group, &read, answers, 1), -EINPROGRESS);
    answers[1] = (struct raft_answer){ 13, read.term };
    ck_assert_int_eq(raft_read_quorum(group, &read, answers, 2), 0);
    answers[0] = (struct raft_answer){ 12, read.term + 1 };
    ck_assert_int_eq(raft_read_quorum(group, &read, answers, 2), -EAGAIN);
    answers[0].term = read.term;
    append(12, (struct append){ read.term + 1, 1, 1, 1 }, "n");
    ck_assert_int_eq(raft_read_quorum(group, &read, answers, 2), -EAGAIN);
}
END_TEST

START_TEST(read_waits_for_all_that_was_acknowledged)
{
    struct raft_read read;
    uint64_t index = 0;

    lead();
    ck_assert_int_eq(submit(&index), 0);
    persist();
    acknowledge(12, index);
    ck_assert_int_eq(raft_group_read_begin(group, &read), 0);
    ck_assert_uint_eq(read.index, index);
}
END_TEST

START_TEST(bad_states_do_not_start)
{
    struct raft_members members = voters(3);
    struct raft_saved saved;

    ck_assert_int_eq(raft_saved_bootstrap(SELF, &members, &saved), 0);
    saved.entries[0].index = 2;
    ck_assert_int_eq(raft_group_new(&config, &saved, 0, now, &group), -EINVAL);
    saved.entries[0].index = 1;
    saved.snapshot = (struct raft_snapshot_ref){ 1, 1, 1, members };
    ck_assert_int_eq(raft_group_new(&config, &saved, 0, now, &group), -EINVAL);
    ck_assert_int_eq(raft_group_new(&config, &saved, 1, now, &group), 0);
    raft_saved_close(&saved);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_test(tcase, lone_voter_leads_and_applies_what_is_durable);
    tcase_add_loop_test(
        tcase, failed_elections_get_more_time_until_there_is_a_leader, 0, 2);
    tcase_add_test(tcase, leader_knows_how_far_members_are);
    tcase_add_test(tcase, entry_is_committed_by_a_majority_only);
    tcase_add_test(tcase, many_bytes_go_in_several_messages);
    tcase_add_test(tcase, follower_refuses_to_submit_and_knows_its_leader);
    tcase_add_test(tcase, joiner_waits_for_a_leader);
    tcase_add_test(tcase, vote_waits_for_the_disk);
    tcase_add_test(tcase, messages_behind_a_vote_keep_their_order);
    tcase_add_test(tcase, entries_are_acknowledged_when_durable);
    tcase_add_test(tcase, replaced_entries_are_not_acknowledged);
    tcase_add_test(tcase, others_mail_is_ignored);
    tcase_add_test(tcase, entries_below_the_compacted_log_are_not_taken);
    tcase_add_test(tcase, leader_below_the_compacted_log_is_told_what_is_here);
    tcase_add_test(tcase, leader_below_the_compacted_log_is_followed);
    tcase_add_test(tcase, replica_fails_rather_than_lose_what_is_committed);
    tcase_add_test(tcase, snapshots_out_of_range_are_refused);
    tcase_add_test(tcase, bytes_bound_what_is_kept);
    tcase_add_test(tcase, nothing_is_applied_while_installing);
    tcase_add_loop_test(
        tcase, without_g7_a_commit_during_an_install_fails_the_group, 0, 2);
    tcase_add_test(tcase,
                   only_the_first_election_of_a_successor_deposes_a_leader);
    tcase_add_test(tcase, leader_heeds_no_other_in_its_term);
    tcase_add_test(tcase, stale_leader_is_told_no_nonsense);
    tcase_add_test(tcase, lone_voter_leads_in_a_new_term_after_a_restart);
    tcase_add_test(tcase, refused_candidate_learns_of_a_higher_term);
    tcase_add_test(tcase, without_g14_candidate_misses_the_higher_term);
    tcase_add_loop_test(tcase, late_refusal_does_not_starve_a_follower, 0, 2);
    tcase_add_test(tcase, read_is_confirmed_by_a_majority_in_the_term);
    tcase_add_test(tcase, read_waits_for_all_that_was_acknowledged);
    tcase_add_test(tcase, bad_states_do_not_start);
    tcase_add_test(tcase,
                   a_follower_is_behind_until_it_has_all_committed_entries);
}

int main(void)
{
    Suite *suite = suite_create("raft_group");
    TCase *tcase = tcase_create("raft_group");

    tcase_add_checked_fixture(tcase, setup, teardown);
    add_tests(tcase);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
