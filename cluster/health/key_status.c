#include "cluster/health/key_status.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/calls/key_client.h"
#include "common/clock.h"

constexpr int QUERY_MS = 2000;

static enum key_state find_state(struct rpc_client *rpc,
                                 const struct cluster_status *status,
                                 size_t node_index,
                                 size_t key_index,
                                 int64_t deadline_ms)
{
    const struct node_status *node = &status->nodes[node_index];
    const Gabion__NodeStatsReply *reply = node->reply;
    Gabion__DataKey key = GABION__DATA_KEY__INIT;
    const struct cluster_map *map = status->map;
    int rc;

    if (key_index < reply->n_has_key) {
        return reply->has_key[key_index] ? KEY_PRESENT : KEY_MISSING;
    }
    if (clock_mono_ms() >= deadline_ms) {
        return KEY_UNCHECKED;
    }
    key.number = map->keys[key_index].number;
    key.check = map->keys[key_index].check;
    rc = key_client_confirm(rpc, node->id, node->address, map->id, &key);
    if (rc == 0) {
        return KEY_PRESENT;
    }
    return rc == -ENOKEY ? KEY_MISSING : KEY_UNCHECKED;
}

int key_status_query(struct rpc_client *rpc, struct cluster_status *status)
{
    int64_t deadline_ms = clock_mono_ms() + QUERY_MS;
    size_t n_keys = status->map->n_keys;

    for (size_t i = 0; n_keys > 0 && i < status->map->n_nodes; i++) {
        struct node_status *node = &status->nodes[i];

        if (!node->up) {
            continue;
        }
        node->keys = calloc(n_keys, sizeof *node->keys);
        if (node->keys == nullptr) {
            return -ENOMEM;
        }
        for (size_t j = 0; j < n_keys; j++) {
            node->keys[j] = find_state(rpc, status, i, j, deadline_ms);
        }
    }
    return 0;
}

enum key_state key_status_of(const struct node_status *node, size_t key_index)
{
    return node->keys != nullptr ? node->keys[key_index] : KEY_UNCHECKED;
}

static size_t count_nodes_with(const struct cluster_status *status,
                               enum key_state state)
{
    size_t n = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        bool has = false;

        for (size_t j = 0; j < status->map->n_keys && !has; j++) {
            has = key_status_of(&status->nodes[i], j) == state;
        }
        n += has && status->nodes[i].up;
    }
    return n;
}

struct key_status key_status_sum(const struct cluster_status *status)
{
    struct key_status sum = {
        .n_lacking = count_nodes_with(status, KEY_MISSING),
        .n_unchecked = count_nodes_with(status, KEY_UNCHECKED),
        .n_holders = INT_MAX,
    };

    for (size_t j = 0; j < status->map->n_keys; j++) {
        int n = 0;

        for (size_t i = 0; i < status->map->n_nodes; i++) {
            n += key_status_of(&status->nodes[i], j) == KEY_PRESENT;
        }
        sum.n_holders = MIN(sum.n_holders, n);
    }
    return sum;
}
