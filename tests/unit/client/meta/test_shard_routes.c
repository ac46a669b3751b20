/* Who is believed to lead, and how long one waits for whom. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "tests/run_suite.h"

#include "client/meta/shard_routes.h"

#define N_NODES  3u
#define N_SHARDS 2u

static char addresses[N_NODES + 1][32] = { "127.0.0.1:1", "127.0.0.1:2",
                                           "127.0.0.1:3", "127.0.0.1:4" };
static struct cluster_node nodes[N_NODES + 1];
static struct cluster_shard shards[N_SHARDS];
static struct cluster_map map;
static struct rpc_client *rpc;
static struct shard_routes *routes;

/* Nodes 1, 2, 3; each shard on all of them, 1 preferred. */
static void set_up(void)
{
    memset(&map, 0, sizeof map);
    for (uint32_t i = 0; i <= N_NODES; i++) {
        nodes[i] =
            (struct cluster_node){ .id = i + 1, .address = addresses[i] };
    }
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        shards[i] = (struct cluster_shard){ .id = i,
                                            .replicas = { 1, 2, 3 },
                                            .n_replicas = 3 };
    }
    map.nodes = nodes;
    map.n_nodes = N_NODES;
    map.shards = shards;
    map.n_shards = N_SHARDS;
    for (size_t i = METADATA_SLOTS / 2; i < METADATA_SLOTS; i++) {
        map.slot_shard[i] = 1;
    }
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    ck_assert_int_eq(shard_routes_new(rpc, &map, &routes), 0);
}

static void tear_down(void)
{
    shard_routes_free(routes);
    rpc_client_free(rpc);
}

static struct shard_target pick(uint32_t shard)
{
    struct shard_target target;

    shard_routes_pick(routes, shard, &target);
    ck_assert_uint_eq(target.shard, shard);
    ck_assert_uint_eq(target.n_replicas, 3);
    ck_assert_str_eq(rpc_peer_address(target.peer), addresses[target.node - 1]);
    return target;
}

START_TEST(slots_have_their_shards)
{
    ck_assert_uint_eq(shard_routes_count(routes), N_SHARDS);
    ck_assert_uint_eq(shard_routes_of_slot(routes, 0), 0);
    ck_assert_uint_eq(shard_routes_of_slot(routes, 511), 0);
    ck_assert_uint_eq(shard_routes_of_slot(routes, 512), 1);
    ck_assert_uint_eq(shard_routes_of_slot(routes, 1023), 1);
}
END_TEST

START_TEST(the_preferred_leader_is_asked_until_it_refuses)
{
    struct shard_target target = pick(0);

    ck_assert_uint_eq(target.node, 1);
    shard_routes_replied(routes, &target);
    target = pick(0);
    ck_assert_uint_eq(target.node, 1);
    ck_assert(shard_routes_not_leader(routes, &target, 3));
    ck_assert_uint_eq(pick(0).node, 3);
    ck_assert_uint_eq(pick(1).node, 1); /* another shard, another leader */
}
END_TEST

START_TEST(without_a_hint_replicas_take_turns)
{
    const uint32_t hints[] = { 0, 99, 3 }; /* nobody, a stranger, itself */
    const uint32_t turns[] = { 1, 2, 3, 1 };

    for (size_t i = 0; i < 3; i++) {
        struct shard_target target = pick(0);

        ck_assert_uint_eq(target.node, turns[i]);
        ck_assert(!shard_routes_not_leader(routes, &target, hints[i]));
        ck_assert_uint_eq(pick(0).node, turns[i + 1]);
    }
}
END_TEST

START_TEST(a_hint_leads_to_a_replica_that_the_map_no_longer_lists)
{
    struct shard_target target;

    map.n_nodes++;
    ck_assert_int_eq(shard_routes_set_map(routes, &map), 0);
    target = pick(0);
    ck_assert(shard_routes_not_leader(routes, &target, 4));
    target = pick(0);
    ck_assert_uint_eq(target.node, 4);
    shard_routes_replied(routes, &target);
    target = pick(0);
    ck_assert_uint_eq(target.node, 4);
    shard_routes_failed(routes, &target);
    target = pick(0);
    ck_assert_uint_le(target.node, 3);
    ck_assert(!shard_routes_not_leader(routes, &target, 4));
}
END_TEST

START_TEST(a_late_refusal_does_not_undo_what_others_have_learnt)
{
    struct shard_target first = pick(0);
    struct shard_target second = pick(0);

    ck_assert(shard_routes_not_leader(routes, &first, 3));
    first = pick(0);
    shard_routes_replied(routes, &first);
    ck_assert(shard_routes_not_leader(routes, &second, 2));
    ck_assert_uint_eq(pick(0).node, 3);
}
END_TEST

START_TEST(a_late_answer_does_not_undo_what_others_have_learnt)
{
    struct shard_target slow = pick(0);
    struct shard_target quick = pick(0);

    ck_assert(shard_routes_not_leader(routes, &quick, 2));
    quick = pick(0);
    shard_routes_replied(routes, &quick);
    shard_routes_replied(routes, &slow);
    ck_assert_uint_eq(pick(0).node, 2);
}
END_TEST

/* What other replicas say of it comes from before. */
START_TEST(a_node_that_has_failed_is_shunned_for_a_moment)
{
    struct shard_target dead = pick(0);
    struct shard_target target;
    int64_t start_ms = clock_mono_ms();

    shard_routes_failed(routes, &dead);
    ck_assert_uint_eq(pick(0).node, 2);
    ck_assert_uint_eq(pick(1).node, 2); /* by the other shard, too */
    target = pick(0);
    ck_assert(!shard_routes_not_leader(routes, &target, 1));
    ck_assert_uint_eq(pick(0).node, 3);
    do {
        target = pick(0);
        ck_assert_int_lt(clock_mono_ms() - start_ms, 20000);
        nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, NULL);
    } while (!shard_routes_not_leader(routes, &target, 1));
    ck_assert_int_ge(clock_mono_ms() - start_ms, 240);
    ck_assert_uint_eq(pick(0).node, 1);
}
END_TEST

START_TEST(when_all_have_failed_they_take_turns)
{
    for (uint32_t i = 0; i < 6; i++) {
        struct shard_target target = pick(0);

        ck_assert_uint_eq(target.node, i % 3 + 1);
        shard_routes_failed(routes, &target);
    }
}
END_TEST

START_TEST(one_is_stuck_at_a_node_that_answers_nobody)
{
    struct shard_target stuck = pick(0);
    struct shard_target other;

    ck_assert(!shard_routes_is_stuck(routes, &stuck, 60000));
    ck_assert(shard_routes_is_stuck(routes, &stuck, 0));
    /* It answers for another shard: it is only slow. */
    other = pick(1);
    ck_assert_uint_eq(other.node, 1);
    shard_routes_replied(routes, &other);
    ck_assert(!shard_routes_is_stuck(routes, &stuck, 0));
    /* To refuse is an answer, too. */
    stuck = pick(0);
    other = pick(1);
    (void)shard_routes_not_leader(routes, &other, 2);
    ck_assert(!shard_routes_is_stuck(routes, &stuck, 0));
}
END_TEST

START_TEST(one_is_stuck_when_others_have_found_another_leader)
{
    struct shard_target stuck = pick(0);
    struct shard_target other = pick(0);

    ck_assert(shard_routes_not_leader(routes, &other, 2));
    other = pick(0);
    ck_assert(!shard_routes_is_stuck(routes, &stuck, 60000)); /* hearsay */
    shard_routes_replied(routes, &other);
    ck_assert(shard_routes_is_stuck(routes, &stuck, 60000));
    ck_assert(!shard_routes_is_stuck(routes, &other, 60000));
}
END_TEST

START_TEST(a_new_map_keeps_what_was_learnt)
{
    struct shard_target target = pick(0);

    ck_assert(shard_routes_not_leader(routes, &target, 3));
    shards[0] = (struct cluster_shard){ .id = 0,
                                        .replicas = { 2, 4, 3 },
                                        .n_replicas = 3 };
    shards[1] = (struct cluster_shard){ .id = 1,
                                        .replicas = { 4, 2, 3 },
                                        .n_replicas = 3 };
    map.n_nodes = N_NODES + 1;
    ck_assert_int_eq(shard_routes_set_map(routes, &map), 0);
    ck_assert_uint_eq(pick(0).node, 3);
    ck_assert_uint_eq(pick(1).node, 4); /* node 1 is none of its replicas */
    /* Node 1 has been asked before, and answers now: that leads nowhere. */
    shard_routes_replied(routes, &target);
    ck_assert_uint_eq(pick(0).node, 3);
}
END_TEST

START_TEST(slots_follow_a_map_with_a_higher_version_of_them)
{
    map.slot_shard[3] = 1;
    map.slots_version = 1;
    ck_assert_int_eq(shard_routes_set_map(routes, &map), 0);
    ck_assert_uint_eq(shard_routes_of_slot(routes, 3), 1);
    ck_assert_uint_eq(shard_routes_slots_version(routes), 1);
    map.slots_version = 0;
    ck_assert_int_eq(shard_routes_set_map(routes, &map), -EINVAL);
}
END_TEST

START_TEST(a_map_of_other_shards_is_refused)
{
    map.n_shards = 1;
    ck_assert_int_eq(shard_routes_set_map(routes, &map), -EINVAL);
    map.n_shards = 2;
    map.slot_shard[3] = 1;
    ck_assert_int_eq(shard_routes_set_map(routes, &map), -EINVAL);
    map.slot_shard[3] = 0;
    shards[1].replicas[1] = 77; /* not a node */
    ck_assert_int_eq(shard_routes_set_map(routes, &map), -EINVAL);
    ck_assert_uint_eq(pick(1).node, 1);
}
END_TEST

static void fail_next(void)
{
    const struct shard_target target = pick(0);

    shard_routes_failed(routes, &target);
}

START_TEST(a_shard_is_hopeless_after_a_timeout_without_a_quorum)
{
    int64_t begin_ms = clock_mono_ms();
    struct shard_target target = pick(0);

    fail_next();
    ck_assert(!shard_routes_timed_out(routes, 0, begin_ms));
    fail_next();
    ck_assert(!shard_routes_is_hopeless(routes, 0, 0));
    ck_assert(!shard_routes_timed_out(routes, 0, INT64_MAX));
    ck_assert(shard_routes_timed_out(routes, 0, begin_ms));
    ck_assert(shard_routes_is_hopeless(routes, 0, 0));
    ck_assert(!shard_routes_is_hopeless(routes, 0, clock_mono_ms() + 1));
    ck_assert(!shard_routes_is_hopeless(routes, 1, 0));

    /* The first node has returned, so an election is worth waiting for. */
    (void)shard_routes_not_leader(routes, &target, 0);
    ck_assert(!shard_routes_is_hopeless(routes, 0, 0));
}
END_TEST

/* A call cannot fail before it has tried them, so it would wait for that. */
START_TEST(after_a_timeout_failed_replicas_are_soon_tried_again)
{
    const struct timespec pause = { 0, 150000000 };
    struct shard_target target;

    fail_next();
    fail_next();
    ck_assert(shard_routes_timed_out(routes, 0, 0));
    target = pick(0);
    ck_assert_uint_eq(target.node, 3);
    (void)nanosleep(&pause, NULL);
    (void)shard_routes_not_leader(routes, &target, 0);
    ck_assert_uint_eq(pick(0).node, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_routes");
    TCase *tcase = tcase_create("shard_routes");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, slots_have_their_shards);
    tcase_add_test(tcase, a_shard_is_hopeless_after_a_timeout_without_a_quorum);
    tcase_add_test(tcase, after_a_timeout_failed_replicas_are_soon_tried_again);
    tcase_add_test(tcase, the_preferred_leader_is_asked_until_it_refuses);
    tcase_add_test(tcase, without_a_hint_replicas_take_turns);
    tcase_add_test(tcase,
                   a_hint_leads_to_a_replica_that_the_map_no_longer_lists);
    tcase_add_test(tcase, a_late_refusal_does_not_undo_what_others_have_learnt);
    tcase_add_test(tcase, a_late_answer_does_not_undo_what_others_have_learnt);
    tcase_add_test(tcase, a_node_that_has_failed_is_shunned_for_a_moment);
    tcase_add_test(tcase, when_all_have_failed_they_take_turns);
    tcase_add_test(tcase, one_is_stuck_at_a_node_that_answers_nobody);
    tcase_add_test(tcase, one_is_stuck_when_others_have_found_another_leader);
    tcase_add_test(tcase, a_new_map_keeps_what_was_learnt);
    tcase_add_test(tcase, slots_follow_a_map_with_a_higher_version_of_them);
    tcase_add_test(tcase, a_map_of_other_shards_is_refused);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
