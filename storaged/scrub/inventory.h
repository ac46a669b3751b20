/* The inventory of a node: asks the shards about the blocks that it holds, and
 * deletes those that nobody needs.
 *
 *   orphans   of objects that were never committed, or are long forgotten: once
 *             the shard has refused the object
 * (storaged/meta/apply/apply_refuse.c) surplus   copies that belong elsewhere:
 * once the shard says that all blocks of the object are at home, by the layout
 * of this node's own map
 *
 * Whatever is in doubt stays and is asked about again. Blocks are taken in the
 * order of their places, which is that of their age: each is looked at when it
 * is `orphan_after` old, so that a mount had all the time to commit it, and
 * once more only while its object is not settled, or when the layout changes.
 * How old a place is is known since the start of the process: clocks that jump,
 * and times when the node was down, make no block older.
 *
 * Damaged blocks (block_store_mark_damaged()) are reported to their shards, as
 * long as those believe all to be well. At the end of a pass segments that are
 * mostly dead are compacted. */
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
    uint32_t node;                   /* this one */
    const struct cluster_view *view; /* borrowed; only its map is used */
};

/* Errors: -ENOMEM */
MUST_CHECK int inventory_new(const struct inventory_config *config,
                             struct inventory **ret_inventory);

/* Stopped or never started. NULL is allowed. */
void inventory_free(struct inventory *inventory);

/* Errors: -EAGAIN no more threads */
MUST_CHECK int inventory_start(struct inventory *inventory);

/* Does nothing when not started. */
void inventory_stop(struct inventory *inventory);

/* There is news of damage. Any thread. */
void inventory_wake(struct inventory *inventory);

/* End the mass-deletion alarm (deletion_guard.h). Any thread. */
void inventory_allow_deletion(struct inventory *inventory);

/* The number of blocks that the alarm holds back, borrowed for any thread. */
const _Atomic uint64_t *inventory_held_orphans(struct inventory *inventory);

/* Since the start. */
struct inventory_stats {
    uint64_t n_orphans; /* blocks deleted, as the next ones */
    uint64_t n_surplus;
    uint64_t n_reported;     /* damaged blocks that a shard did not know of */
    uint64_t n_held_orphans; /* now, by the mass-deletion alarm */
};
void inventory_get_stats(struct inventory *inventory,
                         struct inventory_stats *ret_stats);
