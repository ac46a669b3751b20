/* Garbage collection of a node's blocks. The inventory queries the shards about
 * the blocks that the node stores, and deletes two kinds:
 *
 *   orphans   blocks of objects that were never committed or were deleted long
 *             ago, once the shard has refused the object
 *             (storaged/meta/apply/apply_refuse.c)
 *   surplus   copies that belong on other nodes, once the shard reports that
 *             all blocks of the object are on their assigned nodes, under the
 *             layout of this node's own map
 *
 * A block without a definite verdict is kept and queried again. Blocks are
 * visited in place order, which is their order of age. Each is checked when it
 * is `orphan_after` old, so that a mount has had enough time to commit it. It
 * is checked again only while its object is not healthy (complete on its
 * assigned nodes), or when the inventory starts over (inventory_progress.h).
 * Age is measured only since the process started, so clock jumps and downtime
 * make no block older.
 *
 * The inventory also runs the node's damage_notifier. At the end of a pass,
 * mostly dead segments are compacted. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "storaged/block/block_store.h"
#include "storaged/state/cluster_view.h"

struct inventory;

struct inventory_config {
    struct block_store *store;       /* borrowed */
    struct rpc_client *rpc;          /* borrowed */
    uint32_t node;                   /* this node's id */
    const struct cluster_view *view; /* borrowed; only its map is used */
};

/* Call it before the first put to the store. Errors: -ENOMEM */
MUST_CHECK int inventory_new(const struct inventory_config *config,
                             struct inventory **ret_inventory);

/* The inventory must be stopped or never started. NULL is allowed. */
void inventory_free(struct inventory *inventory);

/* Errors: -EAGAIN no thread could be created */
MUST_CHECK int inventory_start(struct inventory *inventory);

/* Does nothing when not started. */
void inventory_stop(struct inventory *inventory);

/* Notify the inventory of newly found damage. Callable from any thread. */
void inventory_wake(struct inventory *inventory);

/* Have the next pass check all blocks again. Callable from any thread. */
void inventory_request_pass(struct inventory *inventory);

/* End the mass-deletion alarm (deletion_guard.h). Any thread. */
void inventory_allow_deletion(struct inventory *inventory);

/* The number of blocks that the alarm holds back, borrowed for any thread. */
const _Atomic uint64_t *inventory_held_orphans(struct inventory *inventory);

/* Counters since the start. */
struct inventory_stats {
    uint64_t n_orphans; /* deleted blocks, as is n_surplus */
    uint64_t n_surplus;
    uint64_t n_reported;     /* damaged blocks that a shard did not know of */
    uint64_t n_unreported;   /* now: those that a shard has yet to learn of */
    uint64_t n_held_orphans; /* now, by the mass-deletion alarm */
};
void inventory_get_stats(struct inventory *inventory,
                         struct inventory_stats *ret_stats);
