/* Reads of a shard's trash. Leases and transactions do not block them. As in
 * meta_read.h, the caller frees a reply, which has any logical error. */
#pragma once

#include "storaged/meta/query/meta_read.h"

struct visibility;

/* Meta.ReadTrash, for a caller that sees everything. */
MUST_CHECK int trash_read(struct meta_reader *reader,
                          const Gabion__ReadTrashRequest *request,
                          Gabion__ReadTrashReply **ret_reply);

/* The same for any caller. What it may not see is left out, so that only the
 * last page is short, and the `total` of a confined client is 0. */
MUST_CHECK int trash_read_visible(struct meta_reader *reader,
                                  const Gabion__ReadTrashRequest *request,
                                  const struct visibility *visibility,
                                  Gabion__ReadTrashReply **ret_reply);

/* Read a page of the entries that follow `after` by end, inode and key, up to
 * the first one that ends later than `now_ms`. New entries thus come first.
 * Inodes that a transaction has locked are left out. */
MUST_CHECK int trash_read_due(struct meta_reader *reader,
                              const Gabion__TrashEntry *after,
                              int64_t now_ms,
                              Gabion__ReadTrashReply **ret_reply);

/* Set the figures of the trash in `stats`. */
MUST_CHECK int trash_read_stats(struct meta_reader *reader,
                                Gabion__ShardStatsReply *stats);
