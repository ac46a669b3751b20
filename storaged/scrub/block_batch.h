/* Some blocks of a node, and the states of their objects. Not thread-safe. */
#pragma once

#include "storaged/block/block_store.h"
#include "storaged/scrub/deletion_guard.h"
#include "storaged/scrub/object_query.h"

constexpr unsigned BLOCK_BATCH_MAX = 512;

/* The caller sets the map and the blocks. */
struct block_batch {
    struct cluster_map *map; /* counted: the newest map before the query */
    struct block_info blocks[BLOCK_BATCH_MAX];
    size_t n_blocks;
    struct queried_object objects[BLOCK_BATCH_MAX]; /* sorted by id */
    size_t n_objects;
};

/* List the distinct objects of the blocks, each with this `is_old`. */
void block_batch_list_objects(struct block_batch *batch, bool is_old);

/* Query the states of the listed objects. Errors: those of object_query_run()
 */
MUST_CHECK int block_batch_query(struct block_batch *batch,
                                 const struct object_query *query);

/* Return the listed object of one of the blocks; borrowed. */
const struct queried_object *block_batch_object(const struct block_batch *batch,
                                                const struct block_info *block);

/* Whether the block is a copy that belongs on another node, of an object that
 * is complete on its assigned nodes. */
bool block_batch_is_surplus(const struct block_batch *batch,
                            const struct deletion_guard *guard,
                            const struct block_info *block);
