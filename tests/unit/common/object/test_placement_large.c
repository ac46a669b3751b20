/* Placements of thousands of nodes. */
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/object/placement.h"
#include "tests/run_suite.h"

static const struct cluster {
    uint32_t n_nodes;
    uint32_t n_zones; /* 0: each host is one */
    uint32_t n_blocks;
    bool is_weighted;
} clusters[] = {
    { 1020, 0, 6, false }, /* it outgrows the table of older releases */
    { 1200, 3, 6, false }, { 2000, 20, 12, true },
    { 4096, 0, 6, false }, { 4096, 0, 3, false },
};

static const struct cluster *cluster;
static struct placement_node nodes[PLACEMENT_NODES_MAX];
static uint32_t n_nodes;
static struct placement *now;

static void add_node(void)
{
    uint32_t host = n_nodes % 300;

    nodes[n_nodes] = (struct placement_node){
        .id = n_nodes + 1,
        .zone = 1 + (cluster->n_zones > 0 ? host % cluster->n_zones : host),
        .weight = cluster->is_weighted ? 60 + n_nodes % 7 * 15 : 100,
        .host = 1 + host,
    };
    n_nodes++;
}

static double share_of(uint32_t index)
{
    double sum = 0;

    for (uint32_t i = 0; i < n_nodes; i++) {
        sum += nodes[i].weight;
    }
    return nodes[index].weight / sum;
}

static const uint32_t *list(const struct placement *placement, size_t row)
{
    return placement_table(placement) +
           row % placement_n_partitions(placement) * placement_width(placement);
}

static void expect_even(void)
{
    static uint32_t counts[PLACEMENT_NODES_MAX + 1];
    uint32_t n_rows = placement_n_partitions(now);
    double unit = share_of(0) / nodes[0].weight * n_rows * cluster->n_blocks;

    memset(counts, 0, sizeof counts);
    for (size_t row = 0; row < n_rows; row++) {
        const uint32_t *ids = list(now, row);

        for (uint32_t i = 0; i < cluster->n_blocks; i++) {
            counts[ids[i]]++;
            for (uint32_t j = 0; j < i; j++) {
                if (nodes[ids[i] - 1].host == nodes[ids[j] - 1].host) {
                    ck_abort_msg("list %zu has a host twice", row);
                }
            }
        }
    }
    for (uint32_t i = 0; i < n_nodes; i++) {
        double fair = unit * nodes[i].weight;

        if (counts[i + 1] < 0.9 * fair || counts[i + 1] > 1.1 * fair) {
            ck_abort_msg("node %u of %u has %u blocks instead of %f", i + 1,
                         n_nodes, counts[i + 1], fair);
        }
    }
}

static struct placement_shape choose_shape(void)
{
    return n_nodes > PLACEMENT_SMALL_NODES_MAX
               ? placement_shape_for(n_nodes, cluster->n_blocks)
               : (struct placement_shape){ PLACEMENT_PARTITIONS,
                                           cluster->n_blocks };
}

/* Follow a change of the nodes that has to move `least` of all blocks. */
static void follow(double least)
{
    struct placement *old = now;
    struct placement *split;
    uint32_t width = placement_width(old);
    double moved = 0;

    ck_assert_int_eq(
        placement_decode_sized(placement_table(old),
                               (size_t)placement_n_partitions(old) * width,
                               width, choose_shape().n_partitions, &split),
        0);
    for (struct object_id id = { 7, 1 }; id.serial < 20; id.serial++) {
        ck_assert_mem_eq(placement_nodes(old, &id), placement_nodes(split, &id),
                         width * sizeof(uint32_t));
    }
    ck_assert_int_eq(
        placement_edit(split, cluster->n_blocks, nodes, n_nodes, &now), 0);
    for (size_t row = 0; row < placement_n_partitions(now); row++) {
        for (uint32_t i = 0; i < cluster->n_blocks; i++) {
            moved += list(old, row)[i] != list(now, row)[i];
        }
    }
    moved /= placement_n_partitions(now) * cluster->n_blocks;
    ck_assert_msg(moved <= 1.2 * least, "%f moves instead of %f, at %u nodes",
                  moved, least, n_nodes);
    placement_unref(split);
    placement_unref(old);
    expect_even();
}

START_TEST(nodes_fill_evenly_and_changes_move_little)
{
    cluster = &clusters[_i];
    n_nodes = 0;
    while (n_nodes < cluster->n_nodes) {
        add_node();
    }
    ck_assert_int_eq(placement_new_shaped(nodes, n_nodes, choose_shape(), &now),
                     0);
    expect_even();
    for (uint32_t round = 1; round <= 6; round++) {
        add_node();
        follow(share_of(n_nodes - 1));
        if (round % 3 == 0) {
            double lost = share_of(round);

            nodes[round].weight = 0;
            follow(lost);
        }
    }
    ck_assert_uint_gt(placement_n_partitions(now), PLACEMENT_PARTITIONS);
    placement_unref(now);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("placement_large");
    TCase *tcase = tcase_create("placement_large");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, nodes_fill_evenly_and_changes_move_little, 0,
                        sizeof clusters / sizeof *clusters);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
