/* The part of the log that the inventory need not check again. It is saved in
 * the block index, so a restart does not repeat the inventory.
 *
 * A shard deletes the blocks of its garbage itself, so a block that was once
 * found in its right place stays right. The inventory starts over when that may
 * not be so:
 *
 *   - the layout has changed, so the block may be surplus;
 *   - the node was dead in the map, so the shards did not delete its blocks;
 *   - the map has changed around a restart, so the node may have been dead;
 *   - the saved state is older than INVENTORY_ABSENCE_S, so the disk may have
 *     been rolled back to before a deletion;
 *   - INVENTORY_PERIOD_S have passed since it last started over.
 *
 * Not thread-safe. Times are in seconds since the epoch. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/block/block_store.h"

constexpr unsigned INVENTORY_ABSENCE_S = 3600;
constexpr uint64_t INVENTORY_PERIOD_S = UINT64_C(7) * 24 * 3600;

/* Callers advance `final_to` and may read `saved_to`; the rest is private. */
struct inventory_progress {
    uint64_t final_to;    /* blocks up to this place need no further check */
    uint64_t layout;      /* under which they were checked */
    uint64_t map_version; /* of the last map seen */
    bool was_dead;        /* the node, in that map */
    uint64_t began_s;     /* when `final_to` was last reset */
    uint64_t loaded_s;    /* when the process started */
    uint64_t saved_s;
    uint64_t saved_to; /* `final_to` at that time */
};

/* Read the saved state. Call it before the first put: after a loss at the end
 * of the log, places are used again. Errors: those of block_store.h */
MUST_CHECK int inventory_progress_load(struct inventory_progress *progress,
                                       struct block_store *store,
                                       uint64_t now_s);

/* Start over if `map`, the newest map of node `node`, or the time requires it.
 */
void inventory_progress_follow(struct inventory_progress *progress,
                               const struct cluster_map *map,
                               uint32_t node,
                               uint64_t now_s);

/* Have all blocks checked again. */
void inventory_progress_reset(struct inventory_progress *progress,
                              uint64_t now_s);

/* Save the state if that is due, or with `is_urgent`. Errors: those of
 * block_store.h */
MUST_CHECK int inventory_progress_save(struct inventory_progress *progress,
                                       struct block_store *store,
                                       bool is_urgent,
                                       uint64_t now_s);
