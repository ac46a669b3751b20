/* The ring and the tree of a large cluster, and the deltas of its map. */
#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "cluster/map/map_delta.h"
#include "cluster/map/topology.h"
#include "common/feature.h"
#include "common/mix64.h"
#include "tests/run_suite.h"

constexpr unsigned NODES_MAX = 4096;
constexpr unsigned N_ENTRIES = 524288;

static const uint32_t sizes[] = { 33, 64, 100, 1200, NODES_MAX };

static struct cluster_node *nodes;
static struct cluster_map map;

/* The ids have gaps, as after removals. */
static void make_nodes(uint32_t n)
{
    free(nodes);
    nodes = calloc(NODES_MAX, sizeof *nodes);
    ck_assert_ptr_nonnull(nodes);
    map.version = 2;
    map.feature_level = FEATURE_LEVEL_MAX;
    map.nodes = nodes;
    map.n_nodes = n;
    for (uint32_t i = 0; i < n; i++) {
        nodes[i] =
            (struct cluster_node){ .id = 1 + i + i / 10, .incarnation = 1 };
    }
}

START_TEST(a_cluster_is_large_by_its_number_of_nodes)
{
    make_nodes(TOPOLOGY_SMALL_MAX);
    ck_assert(!topology_is_large(&map));
    make_nodes(TOPOLOGY_SMALL_MAX + 1);
    ck_assert(topology_is_large(&map));
}
END_TEST

START_TEST(each_running_node_is_the_successor_of_exactly_one)
{
    unsigned n_watchers[NODES_MAX] = { 0 };

    make_nodes(sizes[_i]);
    nodes[0].is_dead = true;
    nodes[1].incarnation = 0;
    for (size_t i = 2; i < map.n_nodes; i++) {
        struct topology_walk walk = topology_walk_from(&map, nodes[i].id);

        n_watchers[topology_walk_next(&walk) - nodes]++;
    }
    for (size_t i = 0; i < map.n_nodes; i++) {
        ck_assert_uint_eq(n_watchers[i], i >= 2);
    }
}
END_TEST

START_TEST(the_tree_is_shallow_and_no_node_has_many_children)
{
    unsigned n_children[NODES_MAX] = { 0 };
    unsigned depths[NODES_MAX] = { 0 };

    make_nodes(sizes[_i]);
    for (size_t i = TOPOLOGY_FAN_OUT; i < map.n_nodes; i++) {
        ptrdiff_t own = topology_parent(&map, nodes[i].id, 0) - nodes;
        ptrdiff_t other = topology_parent(&map, nodes[i].id, 1) - nodes;

        depths[i] = depths[own] + 1;
        ck_assert(own != other && depths[own] == depths[other] &&
                  depths[i] <= 3);
        ck_assert(++n_children[own] <= 2 * TOPOLOGY_FAN_OUT &&
                  ++n_children[other] <= 2 * TOPOLOGY_FAN_OUT);
    }
}
END_TEST

START_TEST(a_delta_is_small_and_fits_only_its_own_base)
{
    static uint32_t tables[2][N_ENTRIES];
    Gabion__ClusterMap maps[2];
    Gabion__ClusterMap *result;
    ProtobufCBinaryData delta;

    for (size_t i = 0; i < 2; i++) {
        gabion__cluster_map__init(&maps[i]);
        maps[i].version = 7 + i;
        maps[i].placement = tables[i];
        maps[i].n_placement = N_ENTRIES;
    }
    for (uint32_t i = 0; i < N_ENTRIES; i++) {
        tables[0][i] = (uint32_t)(mix64(i) % NODES_MAX);
        tables[1][i] = tables[0][i] == 5 ? NODES_MAX : tables[0][i];
    }
    ck_assert_int_eq(map_delta_make(&maps[0], &maps[1], &delta), 0);
    ck_assert_uint_lt(delta.len, 8192);
    ck_assert_int_eq(map_delta_apply(&maps[0], delta, &result), 0);
    ck_assert(result->version == 8 && result->n_placement == N_ENTRIES);
    ck_assert_mem_eq(result->placement, tables[1], sizeof tables[1]);
    gabion__cluster_map__free_unpacked(result, nullptr);

    for (size_t size = 0; size < delta.len; size = 4 * size + 1) {
        ck_assert_int_eq(
            map_delta_apply(&maps[0], (ProtobufCBinaryData){ size, delta.data },
                            &result),
            -EBADMSG);
    }
    tables[0][N_ENTRIES / 2] ^= 1;
    ck_assert_int_eq(map_delta_apply(&maps[0], delta, &result), -EBADMSG);
    free(delta.data);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("topology");
    TCase *tc = tcase_create("topology");
    int n_sizes = sizeof sizes / sizeof *sizes;

    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, a_cluster_is_large_by_its_number_of_nodes);
    tcase_add_loop_test(tc, each_running_node_is_the_successor_of_exactly_one,
                        0, n_sizes);
    tcase_add_loop_test(tc, the_tree_is_shallow_and_no_node_has_many_children,
                        0, n_sizes);
    tcase_add_test(tc, a_delta_is_small_and_fits_only_its_own_base);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
