/* The state machine of a metadata shard: apply(db, batch) -> results.
 *
 * It is deterministic: the same entries produce the same database. It uses no
 * network, clock or randomness; the ops carry every such value. A logical
 * failure (ENOENT, EEXIST, ...) is a result. An SQLite error is an error of
 * apply_entry(), and the replica must stop without committing. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/feature.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* The newest batch version that this program can apply. Raise it with every
 * change that would make an older program apply a batch differently. */
constexpr unsigned APPLY_VERSION = 2u + FEATURE_LEVEL_MAX;

/* The oldest batch version that fully supports the op. Version 2 is required
 * for encrypted data, Leap ops, and closing the sessions of confined clients. A
 * migration to feature level N, and an op that needs that level, have version
 * 2 + N. */
uint32_t apply_version(const Gabion__Op *op);

/* The feature level to which the database must have been migrated for the op.
 * Below it, the op fails with EOPNOTSUPP. A TxnPrepare gets EAGAIN instead,
 * because the shard is about to follow its coordinator. */
uint32_t apply_feature_level(const Gabion__Op *op);

/* Results of one entry, in the order of its ops. */
struct apply_results {
    Gabion__OpResult **results; /* owned: n entries */
    size_t n;
};

void apply_results_free(struct apply_results *results);

/* Apply the entry with this index inside a transaction of meta_db_begin(). An
 * entry at or below meta_db_applied() is skipped and yields no results (n = 0).
 * The batch must be well-formed (cluster/validate/validate.h); apply checks its
 * semantics.
 *
 * An op whose (session, sequence) has been applied before is not applied again:
 * its stored result is returned. An op of a session that does not exist gets
 * ESTALE, unless it opens the session (see apply_session.c). An op at or below
 * the session's acknowledged sequence also gets ESTALE.
 *
 * Three results are meant for the shard's leader and are never stored:
 *   EINPROGRESS  A transaction's lock or a lease blocks the op; retry shortly.
 *   ERR_CROSS_SHARD  The op involves other shards and needs a transaction.
 *   EAGAIN       The transaction was planned from outdated state (Txn* ops), or
 *                the op follows one that was rejected in one of these ways.
 *
 * Errors: -EIO, -ENOSPC, -EBADMSG, -ENOMEM from SQLite; stop the replica. */
MUST_CHECK int apply_entry(struct meta_db *db,
                           uint64_t index,
                           const Gabion__Batch *batch,
                           struct apply_results *ret_results);

/* Whether the op is a *probe*: a no-op with the session and sequence of an
 * earlier op. Its result has attributes if that op was applied. The session may
 * have expired; ESTALE then means that the shard has no receipts of it. */
bool apply_is_probe(const Gabion__Op *op);
