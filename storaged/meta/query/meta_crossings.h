/* What leads from a shard to others and back: names here of inodes there,
 * inodes here with names there. Each shard checks by itself what lies within it
 * (meta_check.h); with these lists of all shards the rest can be checked, which
 * `gabion fsck` does. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* Entries of a page at most. */
#define META_CROSSINGS_PAGE 4096u

struct meta_crossings;

/* List them as they are at one moment after the call has begun, in a temporary
 * database of SQLite's: of any length without taking memory for it. Takes a
 * time in the order of the shard's size, while everybody else goes on;
 * `is_stopping` (called with `context` now and then; may be NULL) ends it.
 * Any thread. Errors: -ECANCELED; -EIO, -ENOSPC, -ENOMEM, -EBADMSG */
MUST_CHECK int meta_crossings_new(struct meta_db *db,
                                  bool (*is_stopping)(void *context),
                                  void *context,
                                  struct meta_crossings **ret_crossings);

/* The database may be closed by then. NULL is allowed. */
void meta_crossings_free(struct meta_crossings *crossings);

/* The page after `after`, 0: the first; all but `listing` is filled in. One
 * thread at a time. The caller frees `*ret_reply`. Errors: -EIO, -ENOMEM */
MUST_CHECK int meta_crossings_page(struct meta_crossings *crossings,
                                   uint64_t after,
                                   Gabion__ListCrossingsReply **ret_reply);
