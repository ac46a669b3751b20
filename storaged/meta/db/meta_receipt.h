/* *Receipts*: which unacknowledged ops of an expired session have changed
 * inodes. A mount that returns needs them to send only the others again.
 *
 *   receipt_session(number)      the expired sessions, oldest first; the
 *                                receipts are complete from sequence `first` on
 *   receipt(session, sequence)   the ops that were applied
 *
 * Receipts do not age. Only their number is limited, separately for each
 * confined client. Below FEATURE_LEVEL_RECEIPTS there are none. All functions
 * need a transaction, and may fail with -ENOMEM and the errors of SQLite. */
#pragma once

#include "common/err.h"
#include "storaged/meta/db/meta_db_internal.h"

/* The latest that have expired. */
constexpr int META_RECEIPT_SESSIONS_MAX = 16384;

constexpr unsigned META_RECEIPT_OPS_MAX = 4096; /* the last ones of each */

/* Make receipts of the stored results of a session that expires. */
MUST_CHECK int meta_receipt_add_session(struct meta_db *db,
                                        const struct meta_session *session);

/* Record the op's result, if its session has receipts. */
MUST_CHECK int meta_receipt_add(struct meta_db *db,
                                struct result_key op,
                                const Gabion__OpResult *result);

/* Errors: -ENOENT the receipts do not cover the op */
MUST_CHECK int meta_receipt_get(struct meta_db *db,
                                struct result_key op,
                                bool *ret_is_applied);
