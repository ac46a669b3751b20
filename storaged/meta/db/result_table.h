/* The table `result`: the results of ops, by session and sequence.
 *
 * A busy session acknowledges most results before the transaction commits
 * (meta_transaction.c). So new rows stay in memory, and only those that remain
 * at the commit reach SQLite. What is committed does not depend on when they
 * are flushed.
 *
 * All functions may fail with -ENOMEM and the errors of SQLite. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include "common/hash_table.h"
#include "proto/metadata.pb-c.h"
#include "storaged/sql/meta_sql.h"

/* Pending rows are flushed when they take more bytes than this. */
constexpr unsigned RESULT_PENDING_MAX = 512u << 10;

struct result_key {
    uint64_t session;
    uint64_t sequence;
};

/* All members are private. */
struct result_table {
    struct meta_sql *sql;                 /* borrowed */
    TAILQ_HEAD(, pending_result) pending; /* owned; the oldest first */
    struct hash_table index;              /* of `pending` */
    size_t pending_size;
};

void result_table_init(struct result_table *table, struct meta_sql *sql);

/* Free the pending rows: after a rollback, or at the end. */
void result_table_discard(struct result_table *table);

/* The caller frees the result. Errors: -ENOENT */
MUST_CHECK int result_table_get(struct result_table *table,
                                struct result_key key,
                                Gabion__OpResult **ret_result);

/* Add a row, which must not exist. `acked` is the session's acknowledged
 * sequence. */
MUST_CHECK int result_table_add(struct result_table *table,
                                struct result_key key,
                                uint64_t acked,
                                const Gabion__OpResult *result);

/* Delete the session's rows up to and including `last`. */
MUST_CHECK int result_table_trim(struct result_table *table,
                                 struct result_key last);

/* Write the pending rows. Call this before each commit. */
MUST_CHECK int result_table_flush(struct result_table *table);
