/* Everything that the dashboard learns from the cluster in one round of
 * queries. Only the cluster map is essential: nodes that do not reply and
 * shards without a leader leave gaps in a sample, and are not errors.
 *
 * Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc_address.h"
#include "common/tls/identity.h"
#include "ctl/dashboard/readings.h"
#include "ctl/dashboard/repair_progress.h"
#include "ctl/status/space_use.h"
#include "ctl/status/status.h"

/* What a sample knows about a node besides its `struct node_status`. */
struct node_sample {
    char host[RPC_TARGET_SIZE_MAX];
    char path[256];    /* of its data, as last reported; "": not known */
    const char *state; /* static: node_state() */
    /* When the node entered this state, since the epoch; 0: before the first
     * sample. */
    int64_t since_s;
    uint64_t n_damaged;  /* blocks that its current or last scrub has found */
    uint64_t scrubbed_s; /* end of its last scrub, since the epoch; 0: none */
    bool has_scrub;      /* it has reported these two for this sample */
};

/* The running scrubs of all nodes. */
struct scrub_progress {
    size_t n_nodes;
    uint64_t total, done; /* bytes */
    uint64_t left_s;      /* estimate for the slowest node; 0: not known */
};

struct sample {
    int64_t time_s;  /* since the epoch */
    int64_t mono_ms; /* clock_mono_ms() */
    struct cluster_status status;
    struct node_sample *nodes; /* owned: one per node of the map */
    size_t n_up;               /* nodes that replied */
    uint64_t total, available; /* bytes, as in `gabion df`; 0: not known */
    struct space_use use;
    struct scrub_progress scrub;
    struct repair_progress repair;
    struct reading readings[READING_KINDS];
};

/* The source of samples. The caller zeroes it, sets the first three members,
 * and releases it with sampler_close(). */
struct sampler {
    const char *const *seeds; /* borrowed: addresses of nodes */
    size_t n_seeds;
    const char *identity; /* borrowed: the file, or NULL */

    struct rpc_client *rpc; /* owned; NULL: not created yet */
    struct identity_stamp identity_stamp;
    struct cluster_map *map; /* counted; NULL: no node has ever replied */
    struct reading_cache cache;
    size_t n_rounds;
};

void sampler_close(struct sampler *sampler);

/* Query the cluster, which takes a few seconds if nodes hang. `before` is the
 * previous sample, or NULL. The caller frees `*ret_sample` with sample_free().
 *
 * Errors, described in `msg`: those of cluster_client_new() and
 * cluster_client_get_map(), until they have succeeded once; those of
 * status_collect() */
MUST_CHECK int sample_take(struct sampler *sampler,
                           const struct sample *before,
                           struct sample **ret_sample,
                           struct errmsg *msg);

void sample_free(struct sample *sample); /* NULL is allowed */

/* The node with this id, or NULL. `sample` may be NULL. */
const struct node_sample *sample_find_node(const struct sample *sample,
                                           uint32_t id);

/* Whether the repair only moves blocks, and no redundancy is missing. */
bool sample_is_rebalancing(const struct sample *sample);
