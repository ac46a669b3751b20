/* The first log of a node's replicas. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/replicas/metadata.h"

/* Path of the log, to be freed; NULL when out of memory. */
char *metadata_log_path(const char *dir);

/* Unless `dir` has a log: make it, with the first state of each replica that
 * `founding` gives to the node. Durable, and all or nothing: a replica is never
 * founded twice, as it may have voted. A node that joins gets an empty
 * log. Errors, told in `msg`: those of raft_log_create() and
 * raft_log_add() */
MUST_CHECK int metadata_found(const char *dir,
                              uint32_t node,
                              const struct metadata_founding *founding,
                              struct errmsg *msg);
