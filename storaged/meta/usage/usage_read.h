/* Reads of the usage tables (storaged/meta/usage/rows/usage_sql.h). All
 * functions may fail with -ENOMEM and the errors of SQLite. */
#pragma once

#include "proto/usage.pb-c.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/usage/rows/usage_sql.h"

struct shard;

/* One state of a database. */
struct usage_view {
    struct meta_reader *reader; /* borrowed */
    struct usage_sql sql;
};

typedef int usage_query(struct usage_view *view, void *argument);

/* Run a query. Errors: those of the
 * query, and of shard_reader_take() */
MUST_CHECK int usage_read(struct meta_reader *reader,
                          usage_query *query,
                          void *argument);
MUST_CHECK int usage_read_shard(struct shard *shard,
                                usage_query *query,
                                void *argument);

/* Where a database is in its history. */
struct usage_position {
    uint64_t era; /* see usage_era() */
    uint64_t applied;
    uint64_t moved; /* SlotState.moved */
    bool is_moving;
};

MUST_CHECK int usage_read_position(struct usage_view *view,
                                   struct usage_position *ret_position);

/* The argument of the queries below, which fill in an empty reply on the heap.
 * Errors: -EINVAL; -ERR_SLOT_MOVED the shard does not have an inode's slot */
struct usage_exchange {
    const void *request; /* borrowed */
    void *reply;         /* borrowed */
};

usage_query usage_read_totals;    /* UsageRequest, UsageReply */
usage_query usage_read_ancestors; /* AncestorsRequest, AncestorsReply */
usage_query usage_read_quotas;    /* no request; ListQuotasReply, with limits */
