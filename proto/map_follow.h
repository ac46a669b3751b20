/* Keeping a cluster map fresh: asking, again and again, nodes that are the
 * first to know of a new one to answer when there is one.
 *
 * The nodes asked are in turn those that replicate shard 0, which keeps the
 * map, and when they do not answer all others. A thread of the caller's runs
 * the steps. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* How long a node is asked to hold a question, at most. Short, since it may
 * itself be waiting for a map that another one has. */
#define MAP_FOLLOW_WAIT_MS 1000

/* The caller's storage; zero it and fill in the first part. */
struct map_follow {
    struct rpc_client *rpc; /* borrowed */
    uint32_t self;          /* a node that is not asked; 0: none */

    /* Asked several times a second: whether to give up what is under way. */
    bool (*is_over)(void *context);
    void *context; /* borrowed, for is_over */

    size_t turn;         /* private: who is asked next */
    unsigned n_failures; /* private: since the last answer */
};

/* Ask one node for a map newer than `known`, and wait for its answer. On
 * success the caller owns a reference to `*ret_newer`. `*ret_rest_ms` is how
 * long to rest before the next step, whatever this one has come to.
 *
 * Errors: -EAGAIN nothing newer
 *         -ENOENT there is no other node to ask
 *         -ECANCELED it is over
 *         -EHOSTUNREACH, -ETIMEDOUT and others of rpc_call_sync(), those that
 *         the node tells, -EINVAL an answer that makes no sense: another node
 *         is asked next
 *         -ENOMEM */
MUST_CHECK int map_follow_step(struct map_follow *follow,
                               const struct cluster_map *known,
                               struct cluster_map **ret_newer,
                               int64_t *ret_rest_ms);
