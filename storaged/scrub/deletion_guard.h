/* Decides which of the inventory's deletions may take place.
 *
 * A verdict that would delete a block of this node counts only when a majority
 * of the shard's replicas confirm it (storaged/membership/verdict_quorum.h).
 *
 * Orphans are also subject to the mass-deletion alarm, because an orphan is
 * recognized by the absence of a row, which is also what lost metadata looks
 * like. One pass of the inventory counts the orphans, and the next one deletes
 * them if their number is plausible: within a window of DELETION_WINDOW_FACTOR
 * times `orphan_after`, at most DELETION_ALLOWANCE or DELETION_PERCENT_MAX of
 * the node's blocks. Otherwise the node raises the alarm and deletes no orphan
 * until an administrator allows it or a complete pass finds a plausible number.
 *
 * The alarm is saved in the block index, so it outlasts a restart. All
 * functions are for the inventory's thread unless they state otherwise. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_store.h"
#include "storaged/scrub/object_query.h"

constexpr unsigned DELETION_ALLOWANCE = 1024; /* blocks */
constexpr unsigned DELETION_PERCENT_MAX = 5;
constexpr int DELETION_WINDOW_FACTOR = 24; /* a day by default */

/* Zero-initialize it and set `node`. Any thread may read `n_held`; the other
 * members are private. */
struct deletion_guard {
    uint32_t node; /* this node's id */

    int64_t window_ms;  /* when the window began */
    uint64_t n_deleted; /* in the window, and not exempted by the alarm's end */
    uint64_t n_granted; /* counted by the last pass, may be deleted now */
    uint64_t n_counted; /* kept by this pass */
    bool is_incomplete; /* this pass has an object without a verdict */
    _Atomic uint64_t n_held; /* by the alarm; 0: there is no alarm */
    atomic_bool is_allowed;  /* an administrator has ended the alarm */
    uint64_t n_saved;        /* `n_held` in the block index */
};

/* Raise the saved alarm, if there is one, before the first pass. If the index
 * has lost it, the first complete pass counts the orphans again. */
void deletion_guard_load(struct deletion_guard *guard,
                         struct block_store *store);

/* Save the alarm if it has changed. Errors: those of block_store.h */
MUST_CHECK int deletion_guard_save(struct deletion_guard *guard,
                                   struct block_store *store);

/* Whether `map` assigns the block to a node other than this one. */
bool deletion_guard_is_misplaced(const struct deletion_guard *guard,
                                 const struct cluster_map *map,
                                 const struct block_key *key);

/* Begin a pass of the inventory. The previous one need not have ended. */
void deletion_guard_begin_pass(struct deletion_guard *guard);

/* Record that this pass skips blocks which the alarm may hold. */
void deletion_guard_note_skipped(struct deletion_guard *guard);

/* Reset to 0 the verdicts that would delete some of `blocks` and must not be
 * acted on yet. `objects` are the objects of the blocks, at most
 * CLASSIFY_OBJECTS_MAX, in the order of object_id_compare().
 *
 * Errors: -ECANCELED, -ENOMEM  No verdict may be acted on. */
MUST_CHECK int deletion_guard_filter(struct deletion_guard *guard,
                                     const struct object_query *object_query,
                                     const struct block_info *blocks,
                                     size_t n_blocks,
                                     struct queried_object *objects,
                                     size_t n_objects);

/* End a pass that has reached the last block. The node stores `n_blocks`;
 * `now_ms` is of a monotonic clock. */
void deletion_guard_end_pass(struct deletion_guard *guard,
                             uint64_t n_blocks,
                             uint32_t orphan_after_s,
                             int64_t now_ms);

/* Let the next pass delete the blocks that the alarm holds back. Does nothing
 * without an alarm. Any thread. */
void deletion_guard_allow(struct deletion_guard *guard);
