/* What `gabion fsck` fetches to compare shards, taken from their databases. */
#pragma once

#include <stdint.h>

#include "ctl/fsck/crossings.h"
#include "storaged/meta/db/meta_db.h"

/* Add the list of the shard as it is now. */
void crossing_lists_add(struct crossings *crossings, struct meta_db *db);

/* Ask for the inodes that no shard has listed; `reader_of` gives the reader of
 * an inode's shard. False: one of them is locked, ask again later. */
bool crossing_lists_end(struct crossings *crossings,
                        struct meta_reader *(*reader_of)(void *context,
                                                         uint64_t ino),
                        void *context);
