/* Raft nodes at work: elections, faults, restarts. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/raft_nodes.h"
#include "tests/run_suite.h"

static struct fake_world world;

static struct fake_machine *machine_of(uint32_t number, uint32_t group)
{
    return &world.node[number].machine[group];
}

static struct raft_node *raft_of(uint32_t number)
{
    return world.node[number].raft;
}

/* Group 1 of the node has applied the value. */
static bool has_applied(struct fake_world *in, uint32_t number, uint64_t value)
{
    return fake_find(&in->node[number].machine[1], value) != 0;
}

static void wait_applied(uint32_t number, uint64_t value)
{
    fake_wait(&world, has_applied, number, value, "applied");
}

static bool has_started(struct fake_world *in, uint32_t number, uint64_t n)
{
    struct fake_machine *machine = &in->node[number].machine[1];
    bool has;

    (void)pthread_mutex_lock(&machine->lock);
    has = machine->n_starts >= n && machine->is_running;
    (void)pthread_mutex_unlock(&machine->lock);
    return has;
}

/* ------------------------------------------------------------------ the usual
 */

START_TEST(three_replicas_elect_commit_and_apply)
{
    fake_open(&world, 3, 2, 3);
    for (uint64_t value = 1; value <= 50; value++) {
        fake_commit(&world, 1, value);
        fake_commit(&world, 2, value);
    }
    for (uint32_t i = 1; i <= 3; i++) {
        wait_applied(i, 50);
    }
    fake_check(&world, 1);
    fake_check(&world, 2);
    fake_close(&world);
}
END_TEST

START_TEST(a_lone_voter_works)
{
    struct raft_view view;

    fake_open(&world, 1, 1, 1);
    fake_commit(&world, 1, 7);
    ck_assert_int_eq(raft_node_view(raft_of(1), 1, &view), 0);
    ck_assert(view.is_leader);
    ck_assert_uint_eq(view.n_voters, 0);
    ck_assert_uint_eq(view.n_needed, 0);
    ck_assert_uint_ge(view.read_index, fake_find(machine_of(1, 1), 7));
    fake_close(&world);
}
END_TEST

/* The thread that has run note_thread(). */
static pthread_t submitting_thread;

static void note_thread(struct raft_submission *submission)
{
    ck_assert_int_eq(submission->rc, 0);
    submitting_thread = pthread_self();
}

static bool has_claimed(struct fake_world *in, uint32_t number, uint64_t unused)
{
    (void)unused;
    return raft_node_claim_turn(in->node[number].raft);
}

START_TEST(a_claimed_turn_runs_on_the_callers_thread)
{
    const uint64_t value = 2;
    struct raft_submission submission = { .group = 1,
                                          .data = buf_new(sizeof value),
                                          .done = note_thread };

    memcpy(submission.data->data, &value, sizeof value);
    fake_open(&world, 1, 1, 1);
    fake_commit(&world, 1, 1);
    fake_wait(&world, has_claimed, 1, 0, "claimed");
    ck_assert(!raft_node_claim_turn(raft_of(1)));
    raft_node_submit(raft_of(1), &submission);
    raft_node_run_turn(raft_of(1));
    ck_assert(pthread_equal(submitting_thread, pthread_self()));
    wait_applied(1, value);
    raft_node_stop(raft_of(1));
    ck_assert(!raft_node_claim_turn(raft_of(1)));
    buf_unref(submission.data);
    fake_close(&world);
}
END_TEST

START_TEST(commits_survive_a_lossy_network)
{
    fake_open(&world, 3, 1, 3);
    world.loss = 20;
    for (uint64_t value = 1; value <= 30; value++) {
        fake_commit(&world, 1, value);
    }
    (void)pthread_mutex_lock(&world.lock);
    world.loss = 0;
    (void)pthread_mutex_unlock(&world.lock);
    for (uint32_t i = 1; i <= 3; i++) {
        wait_applied(i, 30);
    }
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

START_TEST(a_stopped_leader_is_replaced)
{
    uint32_t leader;

    fake_open(&world, 3, 1, 3);
    fake_commit(&world, 1, 1);
    leader = fake_leader(&world, 1, 0);
    fake_stop(&world, leader);
    fake_commit(&world, 1, 2);
    fake_start(&world, leader);
    wait_applied(leader, 2);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

static uint64_t count_frames(void)
{
    uint64_t n;

    (void)pthread_mutex_lock(&world.lock);
    n = world.n_frames;
    (void)pthread_mutex_unlock(&world.lock);
    return n;
}

/* A fake_condition: three nodes exchange the frames of at most three heartbeats
 * in the time of 16, and the group keeps its leader. */
static bool is_idle(struct fake_world *at, uint32_t number, uint64_t value)
{
    uint32_t leader = fake_leader(at, 1, 0);
    uint64_t n_before = count_frames();

    (void)number;
    (void)value;
    (void)usleep(16 * HEARTBEAT_MS * 1000);
    return count_frames() - n_before <= 12 && fake_leader(at, 1, 0) == leader;
}

START_TEST(an_idle_group_sends_little_and_still_commits_and_elects)
{
    uint32_t leader;

    fake_open(&world, 3, 1, 3);
    fake_commit(&world, 1, 1);
    fake_wait(&world, is_idle, 0, 0, "fewer heartbeats");
    fake_commit(&world, 1, 2);
    fake_wait(&world, is_idle, 0, 0, "fewer heartbeats again");
    leader = fake_leader(&world, 1, 0);
    fake_cut(&world, leader, true);
    ck_assert_uint_ne(fake_leader(&world, 1, leader), leader);
    fake_cut(&world, leader, false);
    fake_commit(&world, 1, 3);
    wait_applied(leader, 3);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

START_TEST(all_nodes_continue_from_their_disks)
{
    fake_open(&world, 3, 2, 3);
    for (unsigned round = 1; round <= 3; round++) {
        fake_commit(&world, 1, round);
        fake_commit(&world, 2, round + 100);
        for (uint32_t i = 1; i <= 3; i++) {
            fake_stop(&world, i);
        }
        for (uint32_t i = 1; i <= 3; i++) {
            fake_start(&world, i);
        }
    }
    fake_commit(&world, 1, 9);
    for (uint32_t i = 1; i <= 3; i++) {
        wait_applied(i, 9);
        for (uint64_t value = 1; value <= 3; value++) {
            ck_assert_uint_ne(fake_find(machine_of(i, 1), value), 0);
        }
    }
    fake_check(&world, 1);
    fake_check(&world, 2);
    fake_close(&world);
}
END_TEST

START_TEST(who_does_not_lead_says_so)
{
    struct raft_view view;
    uint32_t leader;

    fake_open(&world, 3, 1, 3);
    fake_commit(&world, 1, 1);
    leader = fake_leader(&world, 1, 0);
    ck_assert_int_eq(fake_submit(&world, leader % 3 + 1, 1, 2, 8), -EREMCHG);
    ck_assert_int_eq(fake_submit(&world, leader, 3, 2, 8), -ENOENT);
    ck_assert_int_eq(raft_node_view(raft_of(leader), 3, &view), -ENOENT);
    fake_close(&world);
}
END_TEST

/* -------------------------------------------------------------- term checks
 */

START_TEST(an_isolated_leader_finds_no_majority_for_its_term)
{
    uint32_t old;
    uint32_t next;
    struct raft_view before;
    struct raft_view view;
    size_t n_agree = 0;

    fake_open(&world, 5, 1, 5);
    fake_commit(&world, 1, 1);
    old = fake_leader(&world, 1, 0);
    ck_assert_int_eq(raft_node_view(raft_of(old), 1, &before), 0);
    ck_assert_uint_eq(before.n_voters, 4);
    ck_assert_uint_eq(before.n_needed, 2);
    fake_cut(&world, old, true);
    next = fake_leader(&world, 1, old);
    for (size_t i = 0; i < before.n_voters; i++) {
        uint32_t number = before.voters[i].node;

        ck_assert_uint_ne(number, old);
        ck_assert_int_eq(raft_node_view(raft_of(number), 1, &view), 0);
        ck_assert_uint_eq(view.replica, before.voters[i].id);
        n_agree += view.term <= before.term;
    }
    ck_assert_uint_lt(n_agree, before.n_needed);
    ck_assert_int_eq(raft_node_view(raft_of(next), 1, &view), 0);
    ck_assert_uint_gt(view.term, before.term);
    fake_cut(&world, old, false);
    fake_commit(&world, 1, 2);
    wait_applied(old, 2);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

START_TEST(an_applied_entry_is_not_above_the_read_index)
{
    uint32_t leader;
    struct raft_view view;

    fake_open(&world, 3, 1, 3);
    for (uint64_t value = 1; value <= 200; value++) {
        fake_commit(&world, 1, value);
        leader = fake_leader(&world, 1, 0);
        ck_assert_int_eq(raft_node_view(raft_of(leader), 1, &view), 0);
        if (view.is_leader && fake_find(machine_of(leader, 1), value) != 0) {
            ck_assert_uint_ge(view.read_index,
                              fake_find(machine_of(leader, 1), value));
        }
    }
    fake_close(&world);
}
END_TEST

/* ------------------------------------------------------------------ failures
 */

START_TEST(a_failed_machine_is_started_again_alone)
{
    fake_open(&world, 3, 2, 3);
    fake_commit(&world, 1, 1);
    (void)pthread_mutex_lock(&machine_of(2, 1)->lock);
    machine_of(2, 1)->refuse_starts = 2;
    (void)pthread_mutex_unlock(&machine_of(2, 1)->lock);
    raft_node_fail(raft_of(2), 1, "the disk is full");
    raft_node_fail(raft_of(2), 1, "the disk is still full");
    fake_wait(&world, has_started, 2, 4, "started for the fourth time");
    fake_commit(&world, 1, 2);
    wait_applied(2, 2);
    ck_assert_uint_eq(machine_of(2, 1)->n_failed, 1);
    ck_assert_str_eq(machine_of(2, 1)->why.text, "the disk is full");
    ck_assert_uint_eq(machine_of(2, 2)->n_starts, 1);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

static bool is_out(struct fake_world *in, uint32_t number, uint64_t n)
{
    bool is = true;

    for (uint32_t group = 1; group <= in->n_groups; group++) {
        struct fake_machine *machine = &in->node[number].machine[group];

        (void)pthread_mutex_lock(&machine->lock);
        is &= machine->n_failed >= n;
        (void)pthread_mutex_unlock(&machine->lock);
    }
    return is;
}

static void limit_files(rlim_t bytes)
{
    struct rlimit limit;

    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

START_TEST(a_failed_log_starts_all_again)
{
    struct raft_view view;
    struct sigaction ignore = { .sa_handler = SIG_IGN };

    ck_assert_int_eq(sigaction(SIGXFSZ, &ignore, NULL), 0);
    fake_open(&world, 1, 2, 1);
    fake_commit(&world, 1, 1);
    fake_commit(&world, 2, 1);
    limit_files(0);
    (void)fake_submit(&world, 1, 1, 2, 64);
    fake_wait(&world, is_out, 1, 1, "all failed");
    ck_assert_int_eq(raft_node_view(raft_of(1), 2, &view), -ENOENT);
    ck_assert_int_eq(fake_submit(&world, 1, 2, 3, 64), -ENOENT);
    ck_assert_uint_eq(fake_find(machine_of(1, 1), 2), 0);
    limit_files(RLIM_INFINITY);
    fake_commit(&world, 1, 4);
    fake_commit(&world, 2, 4);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

/* ------------------------------------------------------------------- endings
 */

struct counted {
    struct raft_submission submission; /* the first */
    unsigned n_done;                   /* atomic */
};

static void on_counted(struct raft_submission *submission)
{
    struct counted *counted = (struct counted *)submission;

    (void)__atomic_add_fetch(&counted->n_done, 1, __ATOMIC_SEQ_CST);
}

#define MANY 3000u

struct submitter {
    pthread_t thread;
    struct counted *items; /* MANY */
};

/* Submit at all nodes in turn, also when they are gone by and by. */
static void *submit_many(void *arg)
{
    struct submitter *submitter = arg;

    for (size_t i = 0; i < MANY; i++) {
        raft_node_submit(raft_of((uint32_t)(i % 3) + 1),
                         &submitter->items[i].submission);
    }
    return NULL;
}

START_TEST(submissions_end_once_whatever_happens)
{
    struct buf *data = buf_new(8);
    struct submitter submitter[2];
    size_t n_good = 0;

    fake_open(&world, 3, 1, 3);
    fake_commit(&world, 1, 1);
    memset(data->data, 0x11, 8);
    for (size_t k = 0; k < 2; k++) {
        submitter[k].items = calloc(MANY, sizeof(struct counted));
        for (size_t i = 0; i < MANY; i++) {
            submitter[k].items[i].submission = (struct raft_submission){
                .group = 1, .data = data, .done = on_counted
            };
        }
        ck_assert_int_eq(pthread_create(&submitter[k].thread, NULL, submit_many,
                                        &submitter[k]),
                         0);
    }
    fake_cut(&world, fake_leader(&world, 1, 0), true);
    for (uint32_t i = 1; i <= 3; i++) {
        raft_node_stop(raft_of(i));
    }
    for (size_t k = 0; k < 2; k++) {
        (void)pthread_join(submitter[k].thread, NULL);
        for (size_t i = 0; i < MANY; i++) {
            const struct counted *item = &submitter[k].items[i];

            ck_assert_uint_eq(item->n_done, 1);
            ck_assert(item->submission.rc == 0 ||
                      item->submission.rc == -EREMCHG ||
                      item->submission.rc == -ECANCELED);
            n_good += item->submission.rc == 0;
        }
        free(submitter[k].items);
    }
    ck_assert_uint_lt(n_good, 2 * MANY);
    buf_unref(data);
    fake_close(&world);
}
END_TEST

static int get_status(struct raft_group *group, uint64_t now_ms, void *context)
{
    (void)now_ms;
    raft_group_get_status(group, context);
    return 0;
}

START_TEST(a_stopped_node_says_so)
{
    struct raft_group_status status;
    struct raft_view view;

    fake_open(&world, 1, 1, 1);
    fake_commit(&world, 1, 1);
    ck_assert_int_eq(raft_node_call(raft_of(1), 1, get_status, &status), 0);
    ck_assert_int_eq(raft_node_call(raft_of(1), 2, get_status, &status),
                     -ENOENT);
    raft_node_stop(raft_of(1));
    raft_node_stop(raft_of(1));
    ck_assert_int_eq(raft_node_call(raft_of(1), 1, get_status, &status),
                     -ECANCELED);
    ck_assert_int_eq(raft_node_remove(raft_of(1), 1, false), -ECANCELED);
    ck_assert_int_eq(fake_submit(&world, 1, 1, 2, 8), -ECANCELED);
    ck_assert_int_eq(raft_node_view(raft_of(1), 1, &view), -ENOENT);
    raft_node_fail(raft_of(1), 1, "late");
    fake_close(&world);
}
END_TEST

static void *keep_calling(void *arg)
{
    struct raft_group_status status;
    int rc;

    do {
        rc = raft_node_call(arg, 1, get_status, &status);
    } while (rc == 0);
    return (void *)(intptr_t)rc;
}

START_TEST(calls_under_way_end_with_the_node)
{
    pthread_t threads[4];
    void *rc;

    fake_open(&world, 1, 1, 1);
    for (size_t i = 0; i < 4; i++) {
        ck_assert_int_eq(
            pthread_create(&threads[i], NULL, keep_calling, raft_of(1)), 0);
    }
    fake_commit(&world, 1, 1);
    raft_node_stop(raft_of(1));
    for (size_t i = 0; i < 4; i++) {
        (void)pthread_join(threads[i], &rc);
        ck_assert_int_eq((intptr_t)rc, -ECANCELED);
    }
    fake_close(&world);
}
END_TEST

/* -------------------------------------------------------- adding, taking out
 */

START_TEST(a_replica_is_added_once_and_needs_a_state)
{
    struct errmsg msg = { "" };

    fake_open(&world, 1, 2, 1);
    ck_assert_int_eq(raft_node_add(raft_of(1), 1, NULL, &fake_machine_functions,
                                   machine_of(1, 1), &msg),
                     -EEXIST);
    ck_assert_int_eq(raft_node_add(raft_of(1), 3, NULL, &fake_machine_functions,
                                   machine_of(1, 3), &msg),
                     -ENOENT);
    ck_assert_int_eq(raft_node_remove(raft_of(1), 3, true), -ENOENT);
    fake_close(&world);
}
END_TEST

START_TEST(a_removed_replica_comes_back_unless_forgotten)
{
    struct errmsg msg = { "" };
    struct fake_machine *machine;

    fake_open(&world, 1, 2, 1);
    machine = machine_of(1, 1);
    fake_commit(&world, 1, 1);
    ck_assert_int_eq(raft_node_remove(raft_of(1), 1, false), 0);
    ck_assert_int_eq(raft_node_remove(raft_of(1), 1, false), -ENOENT);
    ck_assert_int_eq(fake_submit(&world, 1, 1, 2, 8), -ENOENT);
    machine->is_running = false;
    ck_assert_int_eq(raft_node_add(raft_of(1), 1, NULL, &fake_machine_functions,
                                   machine, &msg),
                     0);
    fake_commit(&world, 1, 3);
    ck_assert_int_eq(raft_node_remove(raft_of(1), 1, true), 0);
    machine->is_running = false;
    ck_assert_int_eq(raft_node_add(raft_of(1), 1, NULL, &fake_machine_functions,
                                   machine, &msg),
                     -ENOENT);
    fake_commit(&world, 2, 1);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

START_TEST(a_machine_that_cannot_start_is_not_added)
{
    struct errmsg msg = { "" };

    fake_open(&world, 1, 1, 1);
    ck_assert_int_eq(raft_node_remove(raft_of(1), 1, false), 0);
    machine_of(1, 1)->is_running = false;
    machine_of(1, 1)->refuse_starts = 1;
    ck_assert_int_eq(raft_node_add(raft_of(1), 1, NULL, &fake_machine_functions,
                                   machine_of(1, 1), &msg),
                     -EIO);
    ck_assert_str_eq(msg.text, "the machine does not want to start");
    ck_assert_int_eq(raft_node_add(raft_of(1), 1, NULL, &fake_machine_functions,
                                   machine_of(1, 1), &msg),
                     0);
    fake_commit(&world, 1, 1);
    fake_close(&world);
}
END_TEST

/* ------------------------------------------------------------------- members
 */

static int set_member(struct raft_group *group, uint64_t now_ms, void *context)
{
    uint64_t index;
    uint64_t term;

    return raft_group_set_member(group, now_ms, context, &index, &term);
}

static int caught_up(struct raft_group *group, uint64_t now_ms, void *context)
{
    const struct raft_member *member = context;
    struct raft_group_status status;
    uint64_t match;
    int rc = raft_group_get_match(group, member->id, &match);

    (void)now_ms;
    raft_group_get_status(group, &status);
    return rc == 0 && match >= status.commit ? 0 : -EBUSY;
}

static int take_snapshot(struct raft_group *group,
                         uint64_t now_ms,
                         void *context)
{
    struct raft_group_status status;

    (void)context;
    raft_group_get_status(group, &status);
    return raft_group_snapshot(group, now_ms, status.commit);
}

/* Repeat a call at whoever leads group 1 until it says 0. */
static void call_leader(raft_node_function *function, void *context)
{
    int64_t end = clock_mono_ms() + 20000;

    while (raft_node_call(raft_of(fake_leader(&world, 1, 0)), 1, function,
                          context) != 0) {
        ck_assert_int_lt(clock_mono_ms(), end);
        fake_commit(&world, 1, 5000);
    }
}

static void join_group(uint32_t number)
{
    struct fake_machine *machine = machine_of(number, 1);
    struct raft_saved first = { .replica = machine->replica };
    struct errmsg msg = { "" };

    ck_assert_int_eq(raft_node_add(raft_of(number), 1, &first,
                                   &fake_machine_functions, machine, &msg),
                     0);
}

START_TEST(members_change_through_calls)
{
    struct raft_member member;
    struct raft_view view;

    fake_open(&world, 4, 1, 3);
    member =
        (struct raft_member){ machine_of(4, 1)->replica, 4, MEMBER_STANDBY };
    fake_commit(&world, 1, 1);
    join_group(4);
    call_leader(set_member, &member);
    call_leader(caught_up, &member);
    member.role = MEMBER_VOTER;
    call_leader(set_member, &member);
    fake_commit(&world, 1, 2);
    wait_applied(4, 2);
    /* Of four voters three must agree. */
    ck_assert_int_eq(
        raft_node_view(raft_of(fake_leader(&world, 1, 0)), 1, &view), 0);
    ck_assert_uint_eq(view.n_voters, 3);
    ck_assert_uint_eq(view.n_needed, 2);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

/* Not before its own log is durable up to there. */
static bool makes_snapshot(struct fake_world *in, uint32_t number, uint64_t any)
{
    (void)any;
    return raft_node_call(in->node[number].raft, 1, take_snapshot, NULL) == 0;
}

static bool wants_install(struct fake_world *in, uint32_t number, uint64_t any)
{
    struct fake_machine *machine = &in->node[number].machine[1];
    bool wants;

    (void)any;
    (void)pthread_mutex_lock(&machine->lock);
    wants = machine->install != 0;
    (void)pthread_mutex_unlock(&machine->lock);
    return wants;
}

static int installed(struct raft_group *group, uint64_t now_ms, void *context)
{
    return raft_group_installed(group, now_ms, *(uint64_t *)context);
}

/* What the machine wants is copied from the one that it was told of. */
static void install(uint32_t number)
{
    struct fake_machine *to = machine_of(number, 1);
    struct fake_machine *from = machine_of(to->install_node, 1);
    uint64_t applied;

    ck_assert_uint_eq(from->replica, to->install_from);
    (void)pthread_mutex_lock(&from->lock);
    (void)pthread_mutex_lock(&to->lock);
    ck_assert_uint_ge(from->applied, to->install);
    free(to->entries);
    to->capacity = from->capacity;
    to->entries = malloc(from->capacity * sizeof from->entries[0]);
    memcpy(to->entries, from->entries,
           from->capacity * sizeof from->entries[0]);
    applied = to->applied = from->applied;
    to->install = 0;
    (void)pthread_mutex_unlock(&to->lock);
    (void)pthread_mutex_unlock(&from->lock);
    ck_assert_int_eq(raft_node_call(raft_of(number), 1, installed, &applied),
                     0);
}

/* Node 4 joins when the logs no longer have the first entries. */
static void join_late(void)
{
    struct raft_member member;

    fake_open(&world, 4, 1, 3);
    member =
        (struct raft_member){ machine_of(4, 1)->replica, 4, MEMBER_STANDBY };
    /* More than the log keeps behind a snapshot. */
    for (uint64_t value = 1; value <= 6; value++) {
        fake_commit_bytes(&world, 1, value, 4u << 20);
    }
    fake_commit(&world, 1, 10);
    for (uint32_t node = 1; node <= 3; node++) { /* whoever will lead */
        wait_applied(node, 10);
        fake_wait(&world, makes_snapshot, node, 0, "for a snapshot");
    }
    join_group(4);
    call_leader(set_member, &member);
    fake_wait(&world, wants_install, 4, 0, "to install");
}

START_TEST(a_late_replica_installs_a_copy)
{
    join_late();
    install(4);
    fake_commit(&world, 1, 11);
    wait_applied(4, 11);
    ck_assert_uint_ne(fake_find(machine_of(4, 1), 1), 0);
    fake_stop(&world, 4);
    fake_check(&world, 1);
    fake_close(&world);
}
END_TEST

/* ------------------------------------------------------ hints at the leader
 */

static bool hears_leader(struct fake_world *in, uint32_t number, uint64_t any)
{
    (void)any;
    return raft_node_heard_leader(in->node[number].raft, 1) ==
           fake_leader(in, 1, 0);
}

static bool hears_none(struct fake_world *in, uint32_t number, uint64_t any)
{
    (void)any;
    return raft_node_heard_leader(in->node[number].raft, 1) == 0;
}

START_TEST(a_node_without_its_replica_names_the_leader_while_it_hears_it)
{
    struct raft_member member;

    fake_open(&world, 4, 1, 3);
    member =
        (struct raft_member){ machine_of(4, 1)->replica, 4, MEMBER_STANDBY };
    fake_commit(&world, 1, 1);
    ck_assert(hears_none(&world, 4, 0));
    call_leader(set_member, &member);
    fake_wait(&world, hears_leader, 4, 0, "for a hint");
    fake_cut(&world, 4, true);
    fake_wait(&world, hears_none, 4, 0, "for the end of the hint");
    fake_close(&world);
}
END_TEST

static bool has_only_hint(struct fake_world *in, uint32_t number, uint64_t any)
{
    struct raft_view view;

    ck_assert_int_eq(raft_node_view(in->node[number].raft, 1, &view), 0);
    return view.leader_node == 0 && hears_leader(in, number, any);
}

START_TEST(a_replica_that_waits_for_its_copy_names_the_leader)
{
    join_late();
    fake_wait(&world, has_only_hint, 4, 0, "for a hint");
    fake_close(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_node");
    TCase *tcase = tcase_create("raft_node");

    tcase_set_timeout(tcase, 100);
    tcase_add_test(tcase, three_replicas_elect_commit_and_apply);
    tcase_add_test(tcase, a_lone_voter_works);
    tcase_add_test(tcase, a_claimed_turn_runs_on_the_callers_thread);
    tcase_add_test(tcase, commits_survive_a_lossy_network);
    tcase_add_test(tcase, a_stopped_leader_is_replaced);
    tcase_add_test(tcase,
                   an_idle_group_sends_little_and_still_commits_and_elects);
    tcase_add_test(tcase, all_nodes_continue_from_their_disks);
    tcase_add_test(tcase, who_does_not_lead_says_so);
    tcase_add_test(tcase, an_isolated_leader_finds_no_majority_for_its_term);
    tcase_add_test(tcase, an_applied_entry_is_not_above_the_read_index);
    tcase_add_test(tcase, a_failed_machine_is_started_again_alone);
    tcase_add_test(tcase, a_failed_log_starts_all_again);
    tcase_add_test(tcase, submissions_end_once_whatever_happens);
    tcase_add_test(tcase, a_stopped_node_says_so);
    tcase_add_test(tcase, calls_under_way_end_with_the_node);
    tcase_add_test(tcase, a_replica_is_added_once_and_needs_a_state);
    tcase_add_test(tcase, a_removed_replica_comes_back_unless_forgotten);
    tcase_add_test(tcase, a_machine_that_cannot_start_is_not_added);
    tcase_add_test(tcase, members_change_through_calls);
    tcase_add_test(tcase, a_late_replica_installs_a_copy);
    tcase_add_test(
        tcase, a_node_without_its_replica_names_the_leader_while_it_hears_it);
    tcase_add_test(tcase, a_replica_that_waits_for_its_copy_names_the_leader);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
