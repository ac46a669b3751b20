/* Which nodes replicate the shards of a new cluster. */
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "cluster/map/shard_plan.h"
#include "cluster/validate/validate.h"
#include "tests/run_suite.h"

#define NODES_MAX 40u

/* Nodes with ids from 1; equal weights, zone 0 unless set afterwards. */
static struct placement_node nodes[NODES_MAX];
static uint32_t n_led[NODES_MAX + 1];      /* by id */
static uint32_t n_replicas[NODES_MAX + 1]; /* by id */

static void make_nodes(uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        nodes[i] = (struct placement_node){ .id = i + 1, .weight = 100 };
    }
}

/* Plan, count, and check what is true of every plan; free(3) it. */
static struct cluster_shard *plan(uint32_t n, uint32_t n_shards, uint32_t r)
{
    struct cluster_shard *shards = NULL;
    uint32_t slot = 0;
    bool is_right = true;

    memset(n_led, 0, sizeof n_led);
    memset(n_replicas, 0, sizeof n_replicas);
    ck_assert_int_eq(shard_plan(nodes, n, n_shards, r, &shards), 0);
    for (uint32_t i = 0; i < n_shards; i++) {
        is_right &=
            shards[i].id == i && shards[i].first_slot == slot &&
            shards[i].last_slot == (i + 1) * METADATA_SLOTS / n_shards - 1 &&
            shards[i].n_replicas == r;
        slot = shards[i].last_slot + 1;
        n_led[shards[i].replicas[0]]++;
        for (uint32_t j = 0; j < r; j++) {
            n_replicas[shards[i].replicas[j]]++;
            for (uint32_t k = 0; k < j; k++) {
                is_right &= shards[i].replicas[j] != shards[i].replicas[k];
            }
        }
    }
    ck_assert(is_right); /* once: assertions take their time */
    ck_assert_uint_eq(slot, METADATA_SLOTS);
    return shards;
}

/* Difference between the most and the least of the nodes 1..n. */
static uint32_t spread(const uint32_t *counts, uint32_t n)
{
    uint32_t least = UINT32_MAX;
    uint32_t most = 0;

    for (uint32_t id = 1; id <= n; id++) {
        least = counts[id] < least ? counts[id] : least;
        most = counts[id] > most ? counts[id] : most;
    }
    return most - least;
}

START_TEST(leaders_and_replicas_are_spread_evenly)
{
    for (uint32_t n = 1; n <= 20; n++) {
        for (uint32_t r = 1; r <= n && r <= REPLICAS_MAX; r += 2) {
            for (uint32_t n_shards = 1; n_shards <= SHARDS_MAX; n_shards++) {
                make_nodes(n);
                free(plan(n, n_shards, r));
                ck_assert_uint_le(spread(n_led, n), 1);
                ck_assert_msg(spread(n_replicas, n) <= 2,
                              "%u nodes, %u shards, %u replicas: %u", n,
                              n_shards, r, spread(n_replicas, n));
            }
        }
    }
}
END_TEST

/* Most replicas of a shard in one zone. */
static uint32_t crowd(const struct cluster_shard *shard)
{
    uint32_t most = 0;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        uint32_t zone = nodes[shard->replicas[i] - 1].zone;
        uint32_t n = 0;

        for (size_t j = 0; j < shard->n_replicas; j++) {
            n += nodes[shard->replicas[j] - 1].zone == zone;
        }
        most = n > most ? n : most;
    }
    return most;
}

START_TEST(replicas_are_in_distinct_zones_as_far_as_there_are)
{
    static const struct {
        uint32_t n_zones, n_replicas, crowd;
    } cases[] = { { 3, 3, 1 }, { 4, 3, 1 }, { 3, 5, 2 },
                  { 2, 3, 2 }, { 2, 5, 3 }, { 12, 5, 1 } };

    for (size_t c = 0; c < sizeof cases / sizeof *cases; c++) {
        struct cluster_shard *shards;

        make_nodes(12);
        for (uint32_t i = 0; i < 12; i++) {
            nodes[i].zone = 70 + i % cases[c].n_zones;
        }
        shards = plan(12, 16, cases[c].n_replicas);
        for (size_t i = 0; i < 16; i++) {
            ck_assert_uint_eq(crowd(&shards[i]), cases[c].crowd);
        }
        ck_assert_uint_le(spread(n_led, 12), 1);
        ck_assert_uint_le(spread(n_replicas, 12), 2);
        free(shards);
    }
}
END_TEST

START_TEST(a_zone_of_one_node_bears_what_zones_ask_of_it)
{
    struct cluster_shard *shards;

    make_nodes(7);
    for (uint32_t i = 0; i < 7; i++) {
        nodes[i].zone = i == 6 ? 3 : 1 + i % 2; /* zones of 3, 3 and 1 */
    }
    shards = plan(7, 16, 3);
    for (size_t i = 0; i < 16; i++) {
        ck_assert_uint_eq(crowd(&shards[i]), 1);
    }
    ck_assert_uint_eq(n_replicas[7], 16);
    free(shards);
}
END_TEST

START_TEST(shares_follow_the_weights)
{
    make_nodes(6);
    nodes[2].weight = 300;
    free(plan(6, 64, 1));
    ck_assert_uint_eq(n_led[3], 24);
    ck_assert_uint_eq(n_led[1], 8);
    nodes[2].weight = 50;
    free(plan(6, 33, 3));
    ck_assert_uint_eq(n_led[3], 3);
    ck_assert_uint_eq(n_led[1], 6);
    ck_assert_uint_ge(n_replicas[3], 8); /* 99 * 50 / 550 */
    ck_assert_uint_le(n_replicas[3], 10);
    ck_assert_uint_ge(n_replicas[1], 17); /* 99 * 100 / 550 */
    ck_assert_uint_le(n_replicas[1], 19);
}
END_TEST

START_TEST(the_order_of_the_nodes_means_nothing)
{
    struct cluster_shard *forwards;
    struct cluster_shard *backwards;

    make_nodes(9);
    nodes[4].weight = 120;
    forwards = plan(9, 16, 5);
    for (size_t i = 0; i < 4; i++) {
        struct placement_node node = nodes[i];

        nodes[i] = nodes[8 - i];
        nodes[8 - i] = node;
    }
    backwards = plan(9, 16, 5);
    ck_assert_mem_eq(forwards, backwards, 16 * sizeof *forwards);
    free(forwards);
    free(backwards);
}
END_TEST

/* Replicas of one shard meet those of others in many combinations: else all
 * that a node leads would be followed by the same few nodes. */
START_TEST(a_leaders_shards_have_different_followers)
{
    struct cluster_shard *shards;
    bool met[NODES_MAX + 1] = { false };
    uint32_t n_met = 0;

    make_nodes(12);
    shards = plan(12, 64, 3);
    for (size_t i = 0; i < 64; i++) {
        for (size_t j = 1; j < 3 && shards[i].replicas[0] == 1; j++) {
            n_met += !met[shards[i].replicas[j]];
            met[shards[i].replicas[j]] = true;
        }
    }
    ck_assert_uint_ge(n_met, 6);
    free(shards);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_plan");
    TCase *tcase = tcase_create("shard_plan");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, leaders_and_replicas_are_spread_evenly);
    tcase_add_test(tcase, replicas_are_in_distinct_zones_as_far_as_there_are);
    tcase_add_test(tcase, a_zone_of_one_node_bears_what_zones_ask_of_it);
    tcase_add_test(tcase, shares_follow_the_weights);
    tcase_add_test(tcase, the_order_of_the_nodes_means_nothing);
    tcase_add_test(tcase, a_leaders_shards_have_different_followers);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
