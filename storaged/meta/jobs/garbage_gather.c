#include "storaged/meta/jobs/garbage_gather.h"

bool garbage_gather_should_wait(struct garbage_gather *gather,
                                uint64_t size,
                                uint64_t n_nodes)
{
    bool should_wait = size > gather->size &&
                       size < n_nodes * GARBAGE_GATHER_NODE_SIZE &&
                       gather->n_passes < GARBAGE_GATHER_PASSES_MAX;

    gather->size = should_wait ? size : 0;
    gather->n_passes = should_wait ? gather->n_passes + 1 : 0;
    return should_wait;
}
