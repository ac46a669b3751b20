/* Deletes the old rows that no snapshot sees, in bounded steps whose position
 * is stored. The functions are for the writer, from FEATURE_LEVEL_HISTORY on.
 * All can fail with the errors of SQLite. */
#pragma once

#include "storaged/meta/snapshot/rows/history.h"

/* The rows that one step examines. */
constexpr unsigned HISTORY_PRUNE_ROWS = 2048;

/* What pruning needs from the shard. */
struct history_pruner {
    /* Whether the shard serves the inode. Other rows belong to a move. */
    bool (*serves)(void *context, uint64_t ino);
    /* Subtract the length of a deleted extent from its object's live bytes. */
    int (*release)(void *context, const struct object_id *id, int64_t length);
    void *context; /* borrowed */
};

/* Have later steps examine the rows that died in the epochs `first`..`last`. */
MUST_CHECK int history_prune_enqueue(struct history *history,
                                     uint64_t first,
                                     uint64_t last);

/* Errors: those of `release` */
MUST_CHECK int history_prune_step(struct history *history,
                                  const struct history_pruner *pruner);
