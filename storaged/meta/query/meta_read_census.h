/* Searches a shard for the policies and realms that it still uses: in its
 * files, its trash, its snapshots, and the objects that it keeps for backups.
 */
#pragma once

#include "storaged/meta/query/meta_read.h"

/* A step reads at most this many rows of one table. */
#define META_CENSUS_ROWS 8192u

/* Take one step. The caller frees the reply, whose error may be EINVAL or
 * EAGAIN. Errors: -ENOMEM; those of SQLite */
MUST_CHECK int meta_read_census(struct meta_reader *reader,
                                const Gabion__CensusRequest *request,
                                Gabion__CensusReply **ret_reply);

/* The search for outdated data runs on a poller thread, so it is limited to
 * this many objects and extents of a coding. Those of the oldest sessions come
 * first. */
#define META_OUTDATED_ROWS 1024u

/* Set `outdated_policy` in a reply from meta_read_stats(). The default policy
 * has `default_m` parity blocks. Removed and retained files are ignored.
 * Errors: those of SQLite */
MUST_CHECK int meta_read_outdated_policy(struct meta_reader *reader,
                                         uint32_t default_m,
                                         Gabion__ShardStatsReply *reply);
