/* The state machine of a metadata shard: apply(db, batch) -> results.
 *
 * Deterministic: the same entries give the same database. Knows nothing of
 * networks, clocks or randomness: ops carry every choice. A logical failure
 * (ENOENT, EEXIST, ...) is a result; an error of SQLite is an error of
 * apply_entry(), and the replica must stop without committing. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/feature.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* Of batches, the newest that this program applies. It raises with any change
 * that would have a program that does not know it apply something else. */
#define APPLY_VERSION (2u + FEATURE_LEVEL_MAX)

/* The oldest version that knows all of the op: 2 is for what is encrypted, for
 * leaps, and for sessions of confined clients that are closed. A migration to
 * feature level N has version 2 + N. */
uint32_t apply_version(const Gabion__Op *op);

/* Results of one entry, in the order of its ops. */
struct apply_results {
    Gabion__OpResult **results; /* owned: n of them */
    size_t n;
};

void apply_results_free(struct apply_results *results);

/* Apply the entry with this index inside a transaction of meta_db_begin(). An
 * entry at or below meta_db_applied() is skipped: no result is given (n = 0).
 * The batch has been validated for form (proto/validate.h); apply checks
 * meaning.
 *
 * An op whose (session, sequence) has been applied before is not applied again:
 * its kept result is returned. An op of a session that does not exist gets
 * ESTALE, unless it opens it (see apply_session.c); one at or below the
 * session's acked mark gets ESTALE too.
 *
 * Three refusals are for the shard's leader, and never kept: EINPROGRESS the op
 * has met the lock of a transaction or a lease, try it again a moment later;
 * EREMOTE it concerns other shards, too, and needs a transaction; EAGAIN the
 * transaction was planned from what is no longer so (Txn*), or the op follows
 * one that has been refused so.
 *
 * Errors: -EIO, -ENOSPC, -EBADMSG, -ENOMEM of SQLite: stop the replica. */
MUST_CHECK int apply_entry(struct meta_db *db,
                           uint64_t index,
                           const Gabion__Batch *batch,
                           struct apply_results *ret_results);
