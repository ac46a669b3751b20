/* Lists a shard's cross-shard references ("crossings"): local names of remote
 * inodes, and local inodes with remote names. Each shard checks its internal
 * consistency (meta_check.h); `gabion fsck` checks the rest by comparing these
 * lists from all shards. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* Maximum entries per page. */
constexpr unsigned META_CROSSINGS_PAGE = 4096;

struct meta_crossings;

/* List the references in a snapshot taken after the call has begun. The list is
 * stored in a temporary SQLite database, so memory use does not depend on its
 * length. The time taken is proportional to the size of the shard; other users
 * are not blocked. `is_stopping`, which may be NULL, is polled with `context`
 * and cancels the call. Any thread. Errors: -ECANCELED; -EIO, -ENOSPC, -ENOMEM,
 * -EBADMSG */
MUST_CHECK int meta_crossings_new(struct meta_db *db,
                                  bool (*is_stopping)(void *context),
                                  void *context,
                                  struct meta_crossings **ret_crossings);

/* May be called after the shard's database has been closed. NULL is allowed. */
void meta_crossings_free(struct meta_crossings *crossings);

/* Return the page that follows `after` (0: the first page), with all fields set
 * except `listing`. One thread at a time. The caller frees `*ret_reply`.
 * Errors: -EIO, -ENOMEM */
MUST_CHECK int meta_crossings_page(struct meta_crossings *crossings,
                                   uint64_t after,
                                   Gabion__ListCrossingsReply **ret_reply);
