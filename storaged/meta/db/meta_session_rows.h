/* What a shard stores about a session beside its row, from feature level 2.
 *
 * These are rows of the table `meta`: "idle:ID" exists while the session is
 * idle (Idleness in metadata.proto), and "nonce:ID" has OpenSession.nonce. All
 * functions need a transaction, and fail with the errors of meta_db_run(). */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

MUST_CHECK int meta_session_rows_set_idle(struct meta_db *db,
                                          uint64_t session,
                                          bool is_idle);

MUST_CHECK int meta_session_rows_put_nonce(struct meta_db *db,
                                           uint64_t session,
                                           uint64_t nonce);

/* Additional error: -ENOENT no session has the nonce */
MUST_CHECK int meta_session_rows_find_nonce(struct meta_db *db,
                                            uint64_t nonce,
                                            uint64_t *ret_session);

/* From feature level 6, "closes:ID" exists if the session is known to set
 * FileWrite.is_open. Additional error of the check: -ENOENT it is not */
MUST_CHECK int meta_session_rows_set_reports_closes(struct meta_db *db,
                                                    uint64_t session);
MUST_CHECK int meta_session_rows_check_reports_closes(struct meta_db *db,
                                                      uint64_t session);

/* From feature level 7, "dormant:ID" exists while the session is dormant. It
 * has the number of the first orphan that was made since. Additional error of
 * the check: -ENOENT the session is not dormant */
MUST_CHECK int meta_session_rows_set_dormant(struct meta_db *db,
                                             uint64_t session,
                                             bool is_dormant);
MUST_CHECK int meta_session_rows_check_dormant(struct meta_db *db,
                                               uint64_t session);

/* Delete the rows of a session that is closed. */
MUST_CHECK int meta_session_rows_delete(struct meta_db *db, uint64_t session);
