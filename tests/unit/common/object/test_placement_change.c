/* Placements of clusters that change, small and large: nodes come, leave, are
 * drained and get other weights. */
#include <stdbool.h>
#include <string.h>

#include <check.h>

#include "common/object/placement.h"
#include "tests/run_suite.h"

#define ROWS      PLACEMENT_PARTITIONS
#define HOMES     6u
#define NODES_MAX 1000u

/* What the cluster is, and what its lists must show. */
static struct placement_node nodes[NODES_MAX + 8];
static uint32_t n_nodes;
static uint32_t n_zones;
static uint32_t next_id;
static struct placement *now;
static uint32_t state;

static uint32_t next_random(uint32_t n)
{
    state = state * 1664525 + 1013904223;
    return (state >> 8) % n;
}

static void add_node(uint32_t weight)
{
    nodes[n_nodes] = (struct placement_node){ next_id, 0, weight, 0 };
    if (n_zones > 0) {
        nodes[n_nodes].zone = 1 + next_id % n_zones;
    }
    n_nodes++;
    next_id++;
}

static const uint32_t *list(const struct placement *p, uint32_t row)
{
    return placement_table(p) + (size_t)row * placement_width(p);
}

static bool has(const uint32_t *ids, uint32_t n, uint32_t id)
{
    while (n > 0 && ids[n - 1] != id) {
        n--;
    }
    return n > 0;
}

/* Whether two nodes share the homes that fall to them: zones that are so few
 * that each has the same part of every list do not share with each other. */
static bool do_share(const struct placement_node *a,
                     const struct placement_node *b)
{
    return n_zones == 0 || HOMES % n_zones != 0 || a->zone == b->zone;
}

/* The homes that the node should have, by its weight. No node can have more
 * than one in each list: what is too much goes to the others. */
static double fair(const struct placement_node *node,
                   const struct placement_node *all,
                   uint32_t n)
{
    bool is_few = n_zones > 0 && HOMES % n_zones == 0;
    double unit = 0;

    for (int round = 0; round < 8; round++) {
        double weight = 0;
        double homes = (double)ROWS * HOMES / (is_few ? n_zones : 1);

        for (uint32_t i = 0; i < n; i++) {
            if (do_share(&all[i], node)) {
                bool is_full = unit * all[i].weight >= ROWS;

                weight += is_full ? 0 : all[i].weight;
                homes -= is_full ? ROWS : 0;
            }
        }
        unit = weight > 0 ? homes / weight : unit;
    }
    return unit * node->weight < ROWS ? unit * node->weight : ROWS;
}

static uint32_t count_homes(uint32_t id)
{
    uint32_t n = 0;

    for (uint32_t row = 0; row < ROWS; row++) {
        n += has(list(now, row), HOMES, id);
    }
    return n;
}

static void expect_balance(double tolerance)
{
    for (uint32_t i = 0; i < n_nodes; i++) {
        double want = fair(&nodes[i], nodes, n_nodes);
        double share = count_homes(nodes[i].id);

        ck_assert_msg(share >= want * (1 - tolerance) - 2 &&
                          share <= want * (1 + tolerance) + 2,
                      "node %u has %f homes instead of %f", nodes[i].id, share,
                      want);
    }
}

/* No zone has more homes of a list than it must. */
static void expect_zones(void)
{
    uint32_t most = n_zones > 0 ? (HOMES + n_zones - 1) / n_zones : HOMES;
    uint8_t zone_of[UINT16_MAX + 1] = { 0 };
    bool is_right = true;

    for (uint32_t i = 0; i < n_nodes; i++) {
        zone_of[nodes[i].id] = (uint8_t)nodes[i].zone;
    }
    for (uint32_t row = 0; row < ROWS && n_zones > 0; row++) {
        const uint32_t *ids = list(now, row);

        for (uint32_t i = 0; i < HOMES; i++) {
            uint32_t n = 1;

            for (uint32_t j = 0; j < i; j++) {
                n += zone_of[ids[i]] == zone_of[ids[j]];
            }
            is_right = is_right && n <= most;
        }
    }
    ck_assert(is_right);
}

/* Whoever had a block by the old lists is in the new ones, if it is still in
 * the cluster; nobody is there twice. */
static void expect_listed(const struct placement *old)
{
    uint32_t width = placement_width(now);
    bool known[UINT16_MAX + 1] = { false };
    bool is_right = width == (n_nodes < 32 ? n_nodes : 32);

    for (uint32_t i = 0; i < n_nodes; i++) {
        known[nodes[i].id] = true;
    }
    for (uint32_t row = 0; row < ROWS; row++) {
        const uint32_t *before = list(old, row);
        const uint32_t *after = list(now, row);

        for (uint32_t i = 0; i < HOMES; i++) {
            is_right =
                is_right && (!known[before[i]] || has(after, width, before[i]));
        }
        for (uint32_t i = 0; i < width; i++) {
            is_right = is_right && known[after[i]] && !has(after, i, after[i]);
        }
    }
    ck_assert(is_right);
}

/* No more blocks move than 1.2 times those that have to. */
static void expect_few_moves(const struct placement *old,
                             const struct placement_node *were,
                             uint32_t n_were)
{
    double least = 0;
    uint32_t n = 0;

    for (uint32_t i = 0; i < n_nodes; i++) {
        double gain = fair(&nodes[i], nodes, n_nodes);

        for (uint32_t j = 0; j < n_were; j++) {
            gain -=
                were[j].id == nodes[i].id ? fair(&were[j], were, n_were) : 0;
        }
        least += gain > 0 ? gain : 0;
    }
    for (uint32_t row = 0; row < ROWS; row++) {
        for (uint32_t i = 0; i < HOMES; i++) {
            n += list(old, row)[i] != list(now, row)[i];
        }
    }
    ck_assert_msg(n <= 1.2 * least + 16, "%u blocks move instead of %f", n,
                  least);
}

/* Take over what has been done to `nodes` since they were `were`. */
static void follow(const struct placement_node *were, uint32_t n_were)
{
    struct placement *old = now;

    now = NULL;
    ck_assert_int_eq(placement_edit(old, HOMES, nodes, n_nodes, &now), 0);
    expect_zones();
    expect_listed(old);
    expect_few_moves(old, were, n_were);
    placement_unref(old);
}

static const struct {
    uint32_t n_nodes, n_zones, n_rounds;
    bool is_weighted;
} clusters[] = { { 6, 0, 3, false },    { 10, 0, 4, false },
                 { 12, 0, 16, false },  { 12, 0, 8, true },
                 { 24, 3, 8, false },   { 33, 0, 12, true },
                 { 60, 20, 12, true },  { 200, 50, 8, false },
                 { 300, 1, 8, true },   { 1000, 100, 5, false },
                 { 1000, 100, 5, true } };
/* The last two take most of the time. */
#define N_CLUSTERS \
    ((int)(sizeof clusters / sizeof *clusters - test_sized(2, 0)))

static void found(int i)
{
    n_nodes = 0;
    next_id = 1;
    state = (uint32_t)i + 1;
    n_zones = clusters[i].n_zones;
    while (n_nodes < clusters[i].n_nodes) {
        add_node(clusters[i].is_weighted ? 50 + next_random(151) : 100);
    }
    ck_assert_int_eq(
        placement_new(nodes, n_nodes, n_nodes < 32 ? n_nodes : 32, &now), 0);
    expect_balance(0.01);
}

START_TEST(any_history_keeps_balance_and_moves_little)
{
    found(_i);
    for (uint32_t round = 0; round < clusters[_i].n_rounds; round++) {
        struct placement_node were[NODES_MAX + 8];
        uint32_t n_were = n_nodes;
        uint32_t victim = next_random(n_nodes);

        memcpy(were, nodes, sizeof were);
        switch (round % 4) {
        case 0:
            add_node(100);
            break;
        case 1:
            nodes[victim].weight = 0; /* drained */
            break;
        case 2:
            nodes[victim].weight = round % 8 == 2 ? 200 : 50;
            break;
        default:
            nodes[victim] = nodes[--n_nodes];
            break;
        }
        follow(were, n_were);
        expect_balance(0.05);
    }
    placement_unref(now);
}
END_TEST

/* Many come at once, as when a rack is added. */
START_TEST(several_nodes_join_in_one_change)
{
    struct placement_node were[NODES_MAX + 8];
    uint32_t n_were;

    found(_i);
    n_were = n_nodes;
    memcpy(were, nodes, sizeof were);
    for (uint32_t i = 0; i < 6; i++) {
        add_node(100);
    }
    follow(were, n_were);
    expect_balance(0.05);
    placement_unref(now);
}
END_TEST

/* Those that are lost one after the other are looked for on the way. */
START_TEST(a_displaced_node_is_remembered_over_several_changes)
{
    struct placement *first;
    uint32_t width;
    uint32_t n_forgotten = 0;

    found(7);
    first = placement_ref(now);
    for (uint32_t round = 0; round < 6; round++) {
        struct placement_node were[NODES_MAX + 8];

        memcpy(were, nodes, sizeof were);
        nodes[next_random(n_nodes)].weight = 0;
        follow(were, n_nodes);
    }
    width = placement_width(now);
    for (uint32_t row = 0; row < ROWS; row++) {
        for (uint32_t i = 0; i < HOMES; i++) {
            n_forgotten += !has(list(now, row), width, list(first, row)[i]);
        }
    }
    ck_assert_uint_eq(n_forgotten, 0);
    placement_unref(first);
    placement_unref(now);
}
END_TEST

/* Forming racks displaces more nodes of a wide stripe than half the spares. */
START_TEST(one_change_forgets_no_node_of_a_wide_stripe)
{
    const uint32_t n_assigned = 20;
    struct placement *first;
    uint32_t n_forgotten = 0;

    for (uint32_t i = 0; i < 80; i++) {
        nodes[i] = (struct placement_node){ i + 1, 1 + i / 4, 100, 1 + i / 4 };
    }
    ck_assert_int_eq(placement_new(nodes, 80, PLACEMENT_WIDTH_MAX, &first), 0);
    for (uint32_t i = 0; i < 80; i++) {
        nodes[i].zone = 1 + i / 20;
    }
    ck_assert_int_eq(placement_edit(first, n_assigned, nodes, 80, &now), 0);
    for (uint32_t row = 0; row < ROWS; row++) {
        for (uint32_t i = 0; i < n_assigned; i++) {
            n_forgotten +=
                !has(list(now, row), PLACEMENT_WIDTH_MAX, list(first, row)[i]);
        }
    }
    ck_assert_uint_eq(n_forgotten, 0);
    placement_unref(first);
    placement_unref(now);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("placement_change");
    TCase *tcase = tcase_create("placement_change");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, any_history_keeps_balance_and_moves_little, 0,
                        N_CLUSTERS);
    tcase_add_loop_test(tcase, several_nodes_join_in_one_change, 0, N_CLUSTERS);
    tcase_add_test(tcase, a_displaced_node_is_remembered_over_several_changes);
    tcase_add_test(tcase, one_change_forgets_no_node_of_a_wide_stripe);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
