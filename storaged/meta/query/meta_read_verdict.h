/* Reads the status ("verdict") that a shard's database gives to objects whose
 * blocks a node holds. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/err.h"
#include "common/object_id.h"
#include "storaged/meta/db/meta_db.h"

/* Read the verdicts on `n` objects, and the layout to which they apply, from
 * one snapshot: the last commit. Errors: -EIO, -EBADMSG the database failed */
MUST_CHECK int meta_read_verdicts(struct meta_reader *reader,
                                  const struct object_id *ids,
                                  size_t n,
                                  uint32_t *ret_verdicts,
                                  uint64_t *ret_layout);

/* Read the verdict on another shard's object that has been lent to this one
 * under the number `loan`: OBJECT_HEALTHY if files here refer to it, otherwise
 * OBJECT_REFUSED or OBJECT_UNKNOWN for the loan. Errors: -EIO, -EBADMSG */
MUST_CHECK int meta_read_loan_verdict(struct meta_reader *reader,
                                      const struct object_id *id,
                                      uint64_t loan,
                                      uint32_t *ret_verdict);

/* Check that an object of this shard is lent to the shard `borrower`. Errors:
 * -ENOENT it is not; -EIO, -EBADMSG */
MUST_CHECK int meta_read_loan(struct meta_reader *reader,
                              const struct object_id *id,
                              uint32_t borrower);

/* The time, in nanoseconds since the epoch, until which blocks of unknown
 * objects must be kept because the database was restored from a backup
 * (meta_restore.h); 0 if it was not. Errors: -EIO, -EBADMSG */
MUST_CHECK int meta_read_kept_until(struct meta_reader *reader,
                                    int64_t *ret_ns);
