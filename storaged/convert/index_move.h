/* Puts a node's block index on the disk of its metadata, before the node opens
 * it (block/index_place.h).
 *
 * The index is copied and synced, the stamp is written, and then the original
 * is unlinked. Until that last step the original counts, and the next start
 * discards the rest. */
#pragma once

#include "common/err.h"

/* Settle the place of the index in the data directory `data`. It goes to `meta`
 * if that is a symbolic link. If it cannot move, it stays in use, with a
 * warning.
 *
 * Errors, described in `msg`: those of the data directory's filesystem */
MUST_CHECK int index_move(const char *data, struct errmsg *msg);
