/* The table `catalog` of shard 0: the snapshots and schedules of
 * proto/snapshot.proto, as packed messages. Every change raises its version and
 * is conditional on the previous one. The leader decides what to store
 * (storaged/meta/snapshot/).
 *
 * The database must have FEATURE_LEVEL_HISTORY. Errors of all functions: -EIO,
 * -EBADMSG, -ENOMEM */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "proto/snapshot.pb-c.h"
#include "storaged/sql/meta_sql.h"

/* Apply the op. Errors: also -ESTALE, -ENOSPC */
MUST_CHECK int catalog_table_change(struct meta_sql *sql,
                                    const Gabion__ChangeCatalog *op);

/* Add up to `limit` snapshots or schedules above the key `after` to `list`, and
 * set its `version` and `next`. The caller has begun a transaction. */
MUST_CHECK int catalog_table_read(struct meta_sql *sql,
                                  bool is_schedule,
                                  uint64_t after,
                                  size_t limit,
                                  Gabion__ListSnapshotsReply *list);

/* Add all backup jobs to `list`, oldest first. */
MUST_CHECK int catalog_table_read_backups(struct meta_sql *sql,
                                          Gabion__ListSnapshotsReply *list);

/* Set the catalog's figures in `stats`. */
int catalog_table_count(struct meta_sql *sql,
                        int64_t now_ms,
                        Gabion__ShardStatsReply *stats);
