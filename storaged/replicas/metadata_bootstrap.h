/* Bootstraps the Raft log of a node's replicas. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/replicas/metadata.h"

/* Return the path of the log, which the caller frees, or NULL when out of
 * memory. */
char *metadata_log_path(const char *dir);

/* Return the path of a shard's database, which the caller frees, or NULL when
 * out of memory. */
char *metadata_database_path(const char *dir, uint32_t shard);

/* Unless `dir` has a log, create one with the initial state of each replica
 * that `bootstrap` assigns to the node. Creation is durable and atomic: a
 * replica must never be bootstrapped twice, because it may have voted. A
 * joining node gets an empty log.
 * Errors, described in `msg`: those of raft_log_create() and raft_log_add() */
MUST_CHECK int metadata_bootstrap(
    const char *dir,
    uint32_t node,
    const struct metadata_bootstrap_info *bootstrap,
    struct errmsg *msg);
