/* The loans that a shard has granted, and those that it refuses to use
 * (storaged/meta/apply/apply_loan.c). Needs FEATURE_LEVEL_WHOLE_FILES. All
 * functions may fail with the errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"

struct meta_db;

struct meta_loan {
    struct object_id object;
    uint32_t borrower; /* a shard */
    uint64_t number;   /* from 1 */
};

/* Record the loan of a live object, or renew it under its new number. A new
 * loan adds the object's size to its live bytes in db's tally. */
MUST_CHECK int meta_loan_grant(struct meta_db *db,
                               const struct meta_loan *loan);

/* Undo meta_loan_grant(). Does nothing unless the loan exists with this
 * number. */
MUST_CHECK int meta_loan_end(struct meta_db *db, const struct meta_loan *loan);

/* From now on, refuse the loans of the shard `owner` up to `number`. */
MUST_CHECK int meta_loan_refuse(struct meta_db *db,
                                uint32_t owner,
                                uint64_t number);

/* Errors: -ERR_MUST_COPY the loan has been refused */
MUST_CHECK int meta_loan_check(struct meta_db *db,
                               uint32_t owner,
                               uint64_t number);
