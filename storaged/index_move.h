/* Puts a node's block index on the disk of its metadata, before the node opens
 * it (block/index_place.h).
 *
 * The index is copied and synced, the stamp is written, and then the original
 * is unlinked. Until that last step the original counts, and the next start
 * discards the rest. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Settle the place of the index in the data directory `data`, whose superblock
 * has the feature level `level`. It goes to `meta` if that is a symbolic link.
 *
 * An earlier release would have to rebuild the index, so an existing one moves
 * only from level 4 on. If it cannot move, it stays in use, with a warning.
 *
 * Errors, described in `msg`: those of the data directory's filesystem */
MUST_CHECK int index_move(const char *data, uint32_t level, struct errmsg *msg);
