/* Which join tokens have been used before the cluster was founded: a file of
 * the node that has the authority. One thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

struct join_log;

/* Read the file `joins` of the data directory `dir`, if it is there. Errors,
 * told in `msg`: those of state_file_load(); -ENOMEM */
MUST_CHECK int join_log_open(const char *dir,
                             struct join_log **ret_log,
                             struct errmsg *msg);

/* NULL is allowed. */
void join_log_close(struct join_log *log);

/* Whether a token of the node that was made at `made_ms` counts no more. */
bool join_log_has(const struct join_log *log, uint32_t node, uint64_t made_ms);

/* It counts no more, from now on, whatever happens to this machine. Errors:
 * -ENOSPC too many nodes; those of state_file_save() */
MUST_CHECK int join_log_add(struct join_log *log,
                            uint32_t node,
                            uint64_t made_ms);
