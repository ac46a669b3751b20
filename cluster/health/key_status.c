#include "cluster/health/key_status.h"

#include <limits.h>
#include <sys/param.h>

enum key_state key_status_of(const struct node_status *node, size_t key_index)
{
    if (node->reply == nullptr || key_index >= node->reply->n_has_key) {
        return KEY_UNCHECKED;
    }
    return node->reply->has_key[key_index] ? KEY_PRESENT : KEY_MISSING;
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
