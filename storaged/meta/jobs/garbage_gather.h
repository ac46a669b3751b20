/* Decides whether the collector waits for more garbage.
 *
 * A deletion costs each node two syncs, or 60 ms of a hard disk, however little
 * it frees. The removals of one `rm -r` reach the shard over several passes. A
 * small amount of garbage therefore waits until it has stopped growing.
 *
 * For one thread. */
#pragma once

#include <stdint.h>

/* This much garbage for each node of the cluster is worth the syncs. */
constexpr uint64_t GARBAGE_GATHER_NODE_SIZE = UINT64_C(16) << 20;

/* At most this many passes in a row wait. */
constexpr unsigned GARBAGE_GATHER_PASSES_MAX = 4;

/* Zeroed at first. All fields are private. */
struct garbage_gather {
    uint64_t size;     /* at the last pass, if that has waited */
    unsigned n_passes; /* that have waited in a row */
};

/* Call it once in each pass, with the bytes of the shard's garbage. */
bool garbage_gather_should_wait(struct garbage_gather *gather,
                                uint64_t size,
                                uint64_t n_nodes);
