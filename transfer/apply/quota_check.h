/* Checks that a copy of a tree fits the quotas, before any of it is made. */
#pragma once

#include "transfer/apply/apply.h"

/* Check the quotas of the destination and of all owners. The diff's source must
 * be empty. Nothing is reserved, and without quotas nothing is read.
 * Errors: -EDQUOT, with `msg`; -ENOMEM; those of bulk.h */
MUST_CHECK int quota_check_copy(const struct apply_config *config,
                                struct errmsg *msg);
