/* Decides whether a move of file data may run now (docs/design/repair.md). All
 * moves pass here: compaction, merging, packing, conversion, changes of policy,
 * and both directions between tiers. Thread-safe. */
#pragma once

#include <pthread.h>

#include "cluster/map/cluster_space.h"
#include "storaged/meta/jobs/move_set.h"

constexpr unsigned MOVE_FIGURES = 256;

/* The recent figures of other nodes, which all moves of a node share. All
 * members are private. */
struct move_figures {
    pthread_mutex_t lock; /* guards what follows; both by node id modulo */
    struct node_space nodes[MOVE_FIGURES];
    int64_t until_ms[MOVE_FIGURES];
};

void move_figures_init(struct move_figures *figures);
void move_figures_close(struct move_figures *figures);

/* The net effect of a move on the class of its copy. */
enum move_effect {
    MOVE_FREES,   /* its sources become garbage, and are larger than the copy */
    MOVE_IS_EVEN, /* it costs nothing once its sources have been compacted */
    MOVE_COSTS,
};

/* The caller zeroes it, and sets the members up to `needs_all`. All pointers
 * are borrowed. */
struct move_admission {
    struct move_figures *figures;
    struct rpc_client *rpc;
    const struct cluster_map *map;
    const struct move_set *set;
    struct object_id id; /* of the copy */
    bool empties;        /* the rest of the sources moves next */
    bool is_joint;       /* other shards or classes make it a net gain */
    bool is_stored;      /* the copy exists already, and needs no space */
    bool needs_all;      /* the move can wait until every block has a node */

    enum move_effect effect;
    uint32_t min_write; /* blocks of each stripe that the copy must store */

    bool recodes;      /* private, like all below */
    bool leaves_class; /* a source is of another one than the copy */
    uint64_t left;     /* bytes that must fit until the effect is reached */
};

/* Compute `effect` and `min_write`, and check them against the nodes. It may
 * clear `needs_all`.
 * Errors: -ENOSPC the nodes lack room for a compaction; -EAGAIN they lack it
 * for another move, or too few are up for the redundancy of the sources */
MUST_CHECK int move_admission_begin(struct move_admission *admission);

/* Call before `size` more bytes are copied. A move that frees no space stops if
 * others have taken its room. Errors: those of move_admission_begin() */
MUST_CHECK int move_admission_take(struct move_admission *admission,
                                   uint64_t size);

/* The free space that is left for users, metadata and repair. A hot tier with
 * less is full. */
uint64_t move_admission_headroom(const struct node_space *node);

/* Whether a policy has its hot tier in the class. */
bool move_admission_is_hot(const struct cluster_map *map, uint32_t disk_class);
