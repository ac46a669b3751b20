/* The agreed time, for commands that date a certificate or a join token, and
 * the expiry clock, for those that delete by age. */
#pragma once

#include "cluster/calls/cluster_client.h"
#include "common/err.h"

/* Correct clock_real_ns() by the agreed time. Retries for a few seconds.
 *
 * Errors, described in `msg`: -EAGAIN  There is no agreed time. */
MUST_CHECK int cluster_time_adopt(struct rpc_client *rpc,
                                  const struct cluster_map *map,
                                  struct errmsg *msg);

/* Like cluster_time_adopt(), and get the time up to which things expire
 * (cluster/time/expiry_clock.h), since the epoch. */
MUST_CHECK int cluster_time_expiry(struct rpc_client *rpc,
                                   const struct cluster_map *map,
                                   int64_t *ret_ns,
                                   struct errmsg *msg);

/* Like cluster_time_adopt(), for a command that must also work without the
 * cluster. If there are seeds but no agreed time, it prints a warning.
 * `identity` is a path, or NULL. */
void cluster_time_try(const char *identity, char *const *seeds, size_t n_seeds);
