/* Records the join tokens that have been used, in a file on the node that has
 * the certificate authority. For one thread. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct join_log;

/* Read the file `joins` of the data directory `dir`, if it exists.
 * Errors, described in `msg`: those of state_file_load(); -ENOMEM */
MUST_CHECK int join_log_open(const char *dir,
                             struct join_log **ret_log,
                             struct errmsg *msg);

/* NULL is allowed. */
void join_log_close(struct join_log *log);

/* Whether a token issued for `node` at `made_ms` is no longer valid. */
bool join_log_has(const struct join_log *log, uint32_t node, uint64_t made_ms);

/* Durably invalidate the token issued for `node` at `made_ms`.
 * Errors: -ENOSPC too many nodes; those of state_file_save() */
MUST_CHECK int join_log_add(struct join_log *log,
                            uint32_t node,
                            uint64_t made_ms);
