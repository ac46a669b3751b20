/* The copies of blocks that a node's segments hold. */
#pragma once

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/disk/disk.h"

struct object_name {
    uint64_t session;
    uint64_t serial;
};

enum copy_state {
    COPY_INTACT = 1 << 0,
    COPY_LATENT = 1 << 1, /* damaged, but its node does not know */
    COPY_MARKED = 1 << 2, /* damaged, and its node's index says so */
    COPY_ANY = (1 << 3) - 1,
};

struct copy {
    struct object_name object;
    unsigned stripe;
    unsigned index;
    enum copy_state state;
    const struct sim_node *node; /* borrowed */
    const char *path;            /* borrowed until the run ends */
    uint32_t offset;             /* of its header */
    uint32_t size;               /* with the header */
};

struct copies {
    struct copy *items; /* owned */
    size_t n;
};

/* Append the node's copies. One whose header is damaged is included only if an
 * earlier call has seen it. */
void copies_read(const struct sim_node *node, struct copies *copies);

/* The disk space that the node's segments take. */
uint64_t copies_space(const struct sim_node *node);

/* Make room for one more item in an array that has `n`, and only ever grows. */
__attribute__((returns_nonnull)) void *grown(void *items,
                                             size_t n,
                                             size_t item_size);
