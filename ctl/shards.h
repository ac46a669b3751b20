/* `gabion shards`: list the metadata shards, add some, and move slots between
 * them. The commands set a target, which the cluster reaches on its own.
 *
 * Errors, described in `msg`: -EINVAL an operand is invalid; -ENOMEM; those of
 * shard_call() and map_change_administer() */
#pragma once

#include "common/err.h"
#include "ctl/invocation.h"

/* Print the slots and inodes of each shard, and what is yet to move. */
MUST_CHECK int shards_list(const struct invocation *invocation,
                           struct errmsg *msg);

/* Run grow, rebalance, move or cancel. Unless the arguments say otherwise, wait
 * until all slots have moved. */
MUST_CHECK int shards_change(const struct invocation *invocation,
                             struct errmsg *msg);

/* Wait until all slots have moved, and print the progress. */
MUST_CHECK int shards_wait(const struct invocation *invocation,
                           struct errmsg *msg);
