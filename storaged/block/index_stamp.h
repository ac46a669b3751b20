/* Ties an index on another disk to its segments. Either disk can be replaced or
 * restored from an older copy without the other.
 *
 * The *stamp*, a small file beside the segments, and the index both hold a
 * random number of the store's latest run, and the number of times that the
 * index has been synced. The stamp follows the index, so it may lag but never
 * leads. An index that is as new as the stamp can be completed from the
 * segments, because a segment is unlinked only after a sync of the index. An
 * older one may have missed deletions whose records are gone. */
#pragma once

#include "common/err.h"

/* In the directory of the store. */
#define INDEX_STAMP_NAME "index-stamp"

struct block_index;

/* Durably write a stamp that accepts the first index that is attached to it.
 * Errors: those of fd_replace_file() */
MUST_CHECK int index_stamp_create(const char *path);

/* Compare an index that has just been opened with the stamp in the directory
 * `dir`, and begin a new run in both. An index that `is_new` always matches.
 *
 * Errors: -EBADMSG they do not match; those of block_index.h and of the disk */
MUST_CHECK int index_stamp_attach(struct block_index *index,
                                  int dir,
                                  bool is_new);

/* Whether the stamp lagged when the index was attached, as it may after a power
 * failure or a rollback of the segments' disk. */
bool index_stamp_was_behind(const struct block_index *index);

/* For block_index_sync(): count the sync in the index before it, and in the
 * stamp after it. A failure only makes the stamp lag. Both do nothing unless
 * the index is attached. */
void index_stamp_before_sync(struct block_index *index);
void index_stamp_after_sync(struct block_index *index);
