/* Replicas leave a nearly full node only if the others can take them. */
#include <stdatomic.h>
#include <unistd.h>

#include "cluster/map/cluster_space.h"
#include "common/clock.h"
#include "storaged/meta/planner/planner_internal.h"
#include "storaged/state/data_dir.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

constexpr unsigned N_NODES = 3;
constexpr uint64_t MIB = UINT64_C(1) << 20;

static struct node_world world;
static atomic_uint metadata_mib = 60;
static atomic_uint n_samples; /* of all nodes */

WRAP(cluster_space_refresh);
WRAP(data_dir_measure);
WRAP(planner_crowding_watch);

/* Node 1 is full, and each other node can spare 20 MiB. */
int __wrap_cluster_space_refresh(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 struct cluster_space *space)
{
    int rc = __real_cluster_space_refresh(rpc, map, space);
    unsigned n_known = 0;

    for (size_t i = 0; i < space->n; i++) {
        struct node_space *node = &space->nodes[i];

        node->metadata_total = 1000 * MIB;
        node->metadata_available = node->node == 1 ? 0 : 100 * MIB;
        n_known += node->is_known;
    }
    n_samples += n_known == N_NODES;
    return rc;
}

struct data_dir_size __wrap_data_dir_measure(const char *data)
{
    struct data_dir_size size = __real_data_dir_measure(data);

    size.others = metadata_mib * MIB;
    return size;
}

void __wrap_planner_crowding_watch(struct planner *planner,
                                   const struct cluster_map *map)
{
    planner->crowding.queried_ms = 0;
    __real_planner_crowding_watch(planner, map);
}

static bool is_crowded(uint32_t node)
{
    struct cluster_map *map = node_world_get_map(&world);
    bool is = cluster_map_node(map, node)->is_crowded;

    cluster_map_unref(map);
    return is;
}

static void pause_until(int64_t deadline_ms)
{
    ck_assert_int_lt(clock_mono_ms(), deadline_ms);
    (void)usleep(20000);
}

START_TEST(a_node_is_crowded_only_if_its_metadata_fits_elsewhere)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    node_world_begin(&world, N_NODES, 1, "replicas=3");
    while (n_samples < 3) {
        pause_until(deadline_ms);
    }
    ck_assert(!is_crowded(1));
    metadata_mib = 10;
    while (!is_crowded(1)) {
        pause_until(deadline_ms);
    }
    ck_assert(!is_crowded(2));
    node_world_close(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("crowding");
    TCase *tcase = tcase_create("crowding");

    tcase_set_timeout(tcase, 200);
    tcase_add_test(tcase,
                   a_node_is_crowded_only_if_its_metadata_fits_elsewhere);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
