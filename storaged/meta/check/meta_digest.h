/* A digest of the logical content of a shard's database: the rows of all tables
 * and the entries of all indexes. It does not depend on where rows are stored
 * or on their order, so replicas that have applied the same log entries have
 * the same digest. It detects accidents, and is not cryptographic. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/db/meta_db.h"

/* A read transaction on a connection of its own, used by one thread at a time.
 * The writer goes on meanwhile, but the WAL cannot be reset. */
struct meta_digest;

/* Capture the last commit of `db`, which must stay open until
 * meta_digest_free(). Reads only a few pages.
 *
 * Errors: -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int meta_digest_new(struct meta_db *db,
                               struct meta_digest **ret_digest);

/* NULL is allowed. */
void meta_digest_free(struct meta_digest *digest);

/* The index of the last log entry in the captured state. */
uint64_t meta_digest_index(const struct meta_digest *digest);

/* Read the whole captured state and compute its digest.
 *
 * Errors: -ECANCELED  `is_stopping`, called regularly, returned true.
 *         -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int meta_digest_compute(struct meta_digest *digest,
                                   bool (*is_stopping)(void *context),
                                   void *context,
                                   uint64_t *ret_value);
