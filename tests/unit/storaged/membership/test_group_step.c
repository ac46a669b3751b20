/* Steps of a group's members: tables, and random walks that check that no step
 * endangers the group and that it always comes to what the map lists. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "storaged/membership/group_step.h"
#include "storaged/raft/log/raft_members.h"
#include "tests/run_suite.h"

#define N_WALKS test_sized(4000, 20000)
#define N_NODES 7u

/* A replica in a table: id, which is node * 10 + life. */
struct row {
    const char *name;
    /* "11V": replica 11, a voter; "12s": a standby; '-' behind it: it does not
     * keep up. The first one leads. */
    const char *members;
    const char *listed; /* "11 21 31"; '-' behind one: its node is down */
    const char *step;   /* "add 12", "none", ... */
};

static const struct row rows[] = {
    { "all is well", "11V 21V 31V", "11 21 31", "none" },
    { "wiped: out first", "11V 21V 31V-", "11 21 32", "remove 31" },
    { "wiped: then in", "11V 21V", "11 21 32", "add 32" },
    { "not before its node is up", "11V 21V", "11 21 32-", "none" },
    { "a standby waits for the log", "11V 21V 32s-", "11 21 32", "none" },
    { "and gets a vote", "11V 21V 32s", "11 21 32", "promote 32" },
    { "moved from a live node: in first", "11V 21V 31V", "11 21 41", "add 41" },
    { "promoted before", "11V 21V 31V 41s", "11 21 41", "promote 41" },
    { "out last", "11V 21V 31V 41V", "11 21 41", "remove 31" },
    { "moved from a dead node: out first", "11V 21V 31V-", "11 21 41",
      "remove 31" },
    { "no quorum is left by it", "11V 21V- 31V-", "11 21 41-", "none" },
    { "leader has to go", "11V 21V 31V", "21 31", "transfer 21" },
    { "but to one that keeps up", "11V 21V- 31V", "21 31", "transfer 31" },
    { "clients cannot find it", "11V 21V 31V", "21 31 41", "transfer 21" },
    { "also while its successor is down", "11V 21V 31V", "21 31 41-",
      "transfer 21" },
    { "the only replica needs its successor", "11V", "21", "add 21" },
    { "a wiped leader's node: others first", "11V 21V 31V", "12 21 31",
      "transfer 21" },
    { "working replicas are renewed one at a time", "11V 21V 22s- 32s-",
      "11 22 32", "none" },
    { "a standby that is not wanted", "11V 21V 31V 41s", "11 21 31",
      "remove 41" },
    { "a dead one that is listed blocks nobody", "11V 21V 31V-",
      "11 21 31 41 51", "add 41" },
    { "nor promotion", "11V 21V 31V- 41s", "11 21 31 41 51-", "promote 41" },
    { "an even number has a majority, too", "11V 21V 31V- 41V", "11 21 41",
      "remove 31" },
};

static void read_members(const char *text, struct group_view *view)
{
    memset(view, 0, sizeof *view);
    while (*text != '\0') {
        char *end;
        size_t place = view->members.n++;
        struct raft_member *member = &view->members.member[place];

        member->id = strtoull(text, &end, 10);
        member->node = (uint32_t)(member->id / 10);
        member->role = *end == 'V' ? MEMBER_VOTER : MEMBER_STANDBY;
        view->is_caught_up[place] = end[1] != '-';
        text = end + 1 + (end[1] == '-');
        text += *text == ' ';
    }
    view->self = view->members.member[0].id;
}

static void read_listed(const char *text,
                        struct group_view *view,
                        struct cluster_shard *shard)
{
    memset(shard, 0, sizeof *shard);
    while (*text != '\0') {
        char *end;
        size_t place = shard->n_replicas++;

        shard->replica_ids[place] = strtoull(text, &end, 10);
        shard->replicas[place] = (uint32_t)(shard->replica_ids[place] / 10);
        view->is_up[place] = *end != '-';
        text = end + (*end == '-');
        text += *text == ' ';
    }
}

START_TEST(each_step_follows_from_what_is_there)
{
    static const char *const names[] = {
        [GROUP_STEP_ADD] = "add",
        [GROUP_STEP_PROMOTE] = "promote",
        [GROUP_STEP_REMOVE] = "remove",
        [GROUP_STEP_TRANSFER] = "transfer",
    };
    const struct row *row = &rows[_i];
    struct group_view view;
    struct cluster_shard shard;
    struct group_step step;
    char text[32] = "none";

    read_members(row->members, &view);
    read_listed(row->listed, &view, &shard);
    step = group_step_next(&view, &shard);
    if (step.kind != GROUP_STEP_NONE) {
        (void)snprintf(text, sizeof text, "%s %llu", names[step.kind],
                       (unsigned long long)step.member.id);
    }
    ck_assert_msg(strcmp(text, row->step) == 0, "%s: %s, not %s", row->name,
                  text, row->step);
}
END_TEST

/* --------------------------------------------------------------- random walk
 */

struct walk {
    unsigned seed;
    struct raft_members members;
    uint64_t leader;
    struct cluster_shard shard;
    bool is_up[N_NODES + 1];
    uint64_t disks[N_NODES + 1]; /* id of the replica on each node; 0: none */
    bool has_log[N_NODES + 1];   /* and it has the whole log */
    uint64_t next_id;
};

static unsigned draw(struct walk *walk, unsigned n)
{
    return (unsigned)rand_r(&walk->seed) % n;
}

static bool is_caught_up(const struct walk *walk,
                         const struct raft_member *member)
{
    return walk->is_up[member->node] && walk->has_log[member->node] &&
           walk->disks[member->node] == member->id;
}

/* Whether the voters have a majority that is up and has the log. */
static bool has_quorum(const struct walk *walk)
{
    size_t n_good = 0;

    for (size_t i = 0; i < walk->members.n; i++) {
        n_good += walk->members.member[i].role == MEMBER_VOTER &&
                  is_caught_up(walk, &walk->members.member[i]);
    }
    return n_good > raft_members_voters(&walk->members) / 2;
}

static void begin_walk(struct walk *walk, unsigned seed)
{
    memset(walk, 0, sizeof *walk);
    walk->seed = seed;
    walk->next_id = 100;
    for (uint32_t i = 1; i <= N_NODES; i++) {
        walk->is_up[i] = true;
    }
    walk->shard.n_replicas = draw(walk, 2) == 0 ? 3 : 5;
    for (uint32_t i = 1; i <= walk->shard.n_replicas; i++) {
        walk->members.member[walk->members.n++] =
            (struct raft_member){ i, i, MEMBER_VOTER };
        walk->shard.replicas[i - 1] = i;
        walk->shard.replica_ids[i - 1] = i;
        walk->disks[i] = i;
        walk->has_log[i] = true;
    }
    walk->leader = 1;
}

/* The leader, if it may lead; else another one that may. */
static void elect(struct walk *walk)
{
    const struct raft_member *leader =
        raft_members_find(&walk->members, walk->leader);

    for (size_t i = 0; leader == NULL || !is_caught_up(walk, leader); i++) {
        ck_assert_uint_lt(i, walk->members.n);
        leader = &walk->members.member[i];
        if (leader->role != MEMBER_VOTER) {
            leader = NULL;
        }
    }
    walk->leader = leader->id;
}

static struct group_step next_step(const struct walk *walk)
{
    struct group_view view = { .self = walk->leader, .members = walk->members };

    for (size_t i = 0; i < walk->members.n; i++) {
        view.is_caught_up[i] = is_caught_up(walk, &walk->members.member[i]);
    }
    for (size_t i = 0; i < walk->shard.n_replicas; i++) {
        view.is_up[i] = walk->is_up[walk->shard.replicas[i]];
    }
    return group_step_next(&view, &walk->shard);
}

static void take_step(struct walk *walk, const struct group_step *step)
{
    struct raft_members *members = &walk->members;
    size_t place = 0;

    while (place < members->n && members->member[place].id != step->member.id) {
        place++;
    }
    switch (step->kind) {
    case GROUP_STEP_ADD:
        ck_assert_uint_eq(place, members->n);
        members->member[members->n++] = step->member;
        break;
    case GROUP_STEP_PROMOTE:
        ck_assert_int_eq(members->member[place].role, MEMBER_STANDBY);
        members->member[place].role = MEMBER_VOTER;
        break;
    case GROUP_STEP_REMOVE:
        ck_assert_uint_lt(place, members->n);
        ck_assert_uint_ne(step->member.id, walk->leader);
        members->member[place] = members->member[--members->n];
        break;
    case GROUP_STEP_TRANSFER:
        ck_assert_int_eq(members->member[place].role, MEMBER_VOTER);
        walk->leader = step->member.id;
        break;
    case GROUP_STEP_NONE:
        break;
    }
}

/* The nodes make their new replicas, forget those that are out, and members
 * that are up catch up. */
static void work(struct walk *walk)
{
    for (uint32_t node = 1; node <= N_NODES; node++) {
        uint64_t listed = cluster_shard_replica_on(&walk->shard, node);
        bool is_member =
            raft_members_find(&walk->members, walk->disks[node]) != NULL;

        if (!walk->is_up[node]) {
            continue;
        }
        if (walk->disks[node] != listed &&
            (walk->disks[node] == 0 || !is_member)) {
            walk->disks[node] = listed;
            walk->has_log[node] = false;
        } else if (is_member && draw(walk, 2) == 0) {
            walk->has_log[node] = true;
        }
    }
}

/* Something happens to a node, unless it would take the quorum away. */
static void disturb(struct walk *walk)
{
    struct walk before = *walk;
    uint32_t node = 1 + draw(walk, N_NODES);
    uint32_t place = draw(walk, (unsigned)walk->shard.n_replicas);

    switch (draw(walk, 4)) {
    case 0: /* it goes down or comes up */
        walk->is_up[node] = !walk->is_up[node];
        break;
    case 1: /* it is wiped, and announces itself */
        walk->disks[node] = 0;
        walk->has_log[node] = false;
        for (size_t i = 0; i < walk->shard.n_replicas; i++) {
            if (walk->shard.replicas[i] == node) {
                walk->shard.replica_ids[i] = walk->next_id++;
            }
        }
        break;
    case 2: /* a replica is moved there */
        if (cluster_shard_replica_on(&walk->shard, node) == 0) {
            walk->shard.replicas[place] = node;
            walk->shard.replica_ids[place] = walk->next_id++;
        }
        break;
    default:
        break;
    }
    if (!has_quorum(walk)) {
        unsigned seed = walk->seed;

        *walk = before;
        walk->seed = seed;
    }
}

START_TEST(no_step_takes_the_majority_and_all_end_where_they_should)
{
    static struct walk walk;

    for (unsigned seed = 1; seed <= N_WALKS; seed++) {
        begin_walk(&walk, seed);
        for (unsigned i = 0; i < 60 + 400; i++) {
            struct group_step step;

            if (i < 60) {
                disturb(&walk);
            } else {
                for (uint32_t node = 1; node <= N_NODES; node++) {
                    walk.is_up[node] = true;
                }
            }
            elect(&walk);
            step = next_step(&walk);
            take_step(&walk, &step);
            ck_assert_msg(has_quorum(&walk), "seed %u step %u", seed, i);
            work(&walk);
            if (i >= 60 && group_step_is_done(&walk.members, &walk.shard)) {
                break;
            }
        }
        ck_assert_msg(group_step_is_done(&walk.members, &walk.shard),
                      "seed %u does not end", seed);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_step");
    TCase *tcase = tcase_create("group_step");

    tcase_set_timeout(tcase, 100);
    tcase_add_loop_test(tcase, each_step_follows_from_what_is_there, 0,
                        (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase,
                   no_step_takes_the_majority_and_all_end_where_they_should);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
