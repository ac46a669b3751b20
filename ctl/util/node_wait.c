#include "ctl/util/node_wait.h"

#include <stdlib.h>
#include <time.h>

#include "cluster/calls/cluster_client.h"
#include "common/clock.h"

constexpr int POLL_NS = 200000000;

/* The version of the map that cluster.conf gives. */
constexpr unsigned UNFORMED_VERSION = 1;

static bool is_awaited(const struct cluster_map *map,
                       uint32_t first,
                       uint32_t n)
{
    for (uint32_t i = 0; i < n && map->version > UNFORMED_VERSION; i++) {
        const struct cluster_node *node = cluster_map_node(map, first + i);

        if (node == nullptr || node->incarnation == 0 || node->is_dead) {
            return true;
        }
    }
    return false;
}

static bool poll_map(struct rpc_client *rpc,
                     const struct cluster_query *query,
                     uint32_t first,
                     uint32_t n)
{
    struct cluster_map *map;

    while (clock_mono_ms() < query->deadline_ms &&
           cluster_client_get_map(rpc, query, &map, nullptr) == 0) {
        bool is_done = !is_awaited(map, first, n);

        cluster_map_unref(map);
        if (is_done) {
            return true;
        }
        (void)nanosleep(&(struct timespec){ .tv_nsec = POLL_NS }, nullptr);
    }
    return false;
}

/* The new nodes are not queried: at first they have only their cluster.conf. */
static bool poll_others(struct rpc_client *rpc,
                        const struct cluster_map *conf,
                        uint32_t first,
                        uint32_t n,
                        int64_t timeout_ms)
{
    struct cluster_node *others = calloc(conf->n_nodes, sizeof *others);
    struct cluster_query query = { .nodes = others,
                                   .cluster = conf->id,
                                   .deadline_ms =
                                       clock_mono_ms() + timeout_ms };
    bool is_done;

    if (others == nullptr) {
        return false;
    }
    for (size_t i = 0; i < conf->n_nodes; i++) {
        if (conf->nodes[i].id < first || conf->nodes[i].id >= first + n) {
            others[query.n_seeds++] = conf->nodes[i];
        }
    }
    is_done = query.n_seeds == 0 || poll_map(rpc, &query, first, n);
    free(others);
    return is_done;
}

bool node_wait_registered(const char *conf_path,
                          const char *identity_path,
                          uint32_t first,
                          uint32_t n,
                          int64_t timeout_ms)
{
    struct cluster_map *conf = nullptr;
    struct rpc_client *rpc = nullptr;
    struct errmsg unused;
    bool is_done = cluster_map_load(conf_path, &conf, &unused) == 0 &&
                   cluster_client_new(identity_path, &rpc, &unused) == 0 &&
                   poll_others(rpc, conf, first, n, timeout_ms);

    rpc_client_free(rpc);
    cluster_map_unref(conf);
    return is_done;
}
