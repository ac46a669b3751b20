/* Takes the clear master secret of S3 out of the database of shard 0.
 *
 * The state machine replaces it in the rows, and counts a *purge* as due. Each
 * replica then rebuilds its own file, because SQLite leaves deleted bytes in
 * free pages, within used ones, and in the write-ahead log. The numbers of the
 * purges are those of storaged/raft/log/raft_purge.h.
 *
 * Errors are those of SQLite. */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* Whether the op only replaces the secret by its encrypted form. */
bool meta_purge_is_sealing(const Gabion__Annotate *op);

/* In a transaction: apply such an op wherever the root has the clear secret,
 * also in snapshots. A purge becomes due in any case, because the op is in the
 * log. */
MUST_CHECK int meta_purge_seal(struct meta_db *db, const Gabion__Annotate *op);

/* These two run on the thread that checkpoints. */

/* The number of the latest purge, or 0, and whether this file has had it. */
MUST_CHECK int meta_purge_get(struct meta_db *db,
                              uint32_t *ret_number,
                              bool *ret_is_done);

/* The writer blocks in meta_db_begin() meanwhile. After a crash or an error the
 * call can be repeated. Errors: also -EAGAIN a reader needs the old pages */
MUST_CHECK int meta_purge_run(struct meta_db *db, uint32_t number);
