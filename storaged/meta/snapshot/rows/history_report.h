/* Reads a shard's list of snapshots and the space that they hold, on any
 * connection, from FEATURE_LEVEL_HISTORY on. The caller holds a transaction.
 * All functions can fail with the errors of SQLite and -ENOMEM. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/sql/meta_sql.h"

struct history_summary {
    uint64_t epoch;
    uint64_t size; /* the bytes of all old extents */
    bool is_pruning;
};

MUST_CHECK int history_report_summary(struct meta_sql *sql,
                                      struct history_summary *ret_summary);

/* Fill an empty repeated field of a message with the list. */
MUST_CHECK int history_report_list(struct meta_sql *sql,
                                   Gabion__ShardSnapshot ***snapshots,
                                   size_t *n_snapshots);

/* Add the sizes to a reply that has the list. Takes time in proportion to the
 * number of old extents. */
MUST_CHECK int history_report_sizes(struct meta_sql *sql,
                                    Gabion__ReadHistoryReply *reply);
