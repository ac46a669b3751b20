#include "cluster/calls/leader_search.h"

#include <assert.h>

uint32_t leader_search_node(struct leader_search *search,
                            const struct cluster_shard *shard)
{
    if (search->node == 0) {
        (void)leader_search_advance(search, shard, 0);
    }
    return search->node;
}

bool leader_search_advance(struct leader_search *search,
                           const struct cluster_shard *shard,
                           uint32_t hint)
{
    assert(shard->n_replicas > 0);
    if (hint != 0 && hint != search->node) {
        search->node = hint;
        return true;
    }
    if (shard->replicas[search->turn % shard->n_replicas] == search->node) {
        search->turn++;
    }
    search->node = shard->replicas[search->turn++ % shard->n_replicas];
    return false;
}
