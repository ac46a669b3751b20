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

static bool is_candidate(const struct leader_search *search,
                         const struct cluster_shard *shard,
                         uint32_t node)
{
    static_assert(REPLICAS_MAX <= 32, "a bit for each replica");

    for (size_t i = 0; i < shard->n_replicas; i++) {
        if (shard->replicas[i] == node && (search->failed >> i & 1) != 0) {
            return false;
        }
    }
    return node != 0 && node != search->node;
}

bool leader_search_advance(struct leader_search *search,
                           const struct cluster_shard *shard,
                           uint32_t hint)
{
    size_t n = shard->n_replicas;

    assert(n > 0);
    if (is_candidate(search, shard, hint)) {
        search->node = hint;
        return true;
    }
    for (size_t i = 0;
         i < n &&
         !is_candidate(search, shard, shard->replicas[search->turn % n]);
         i++) {
        search->turn++;
    }
    search->node = shard->replicas[search->turn++ % n];
    return false;
}
