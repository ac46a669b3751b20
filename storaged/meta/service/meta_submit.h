/* The Submit RPC of the metadata service. It validates the ops of mounts,
 * passes them to the shard's log or, if they involve several shards, to its
 * coordinator, and replies.
 *
 * Apply rejects an op that turns out to involve other shards (ERR_CROSS_SHARD),
 * or that a transaction's lock or a lease blocks (EINPROGRESS), without storing
 * that result. The op then goes to the coordinator, transparently to the mount.
 * The later ops of the same Submit were rejected with it (Op.follows), and go
 * to the log once it has completed. A Submit that has ops with Op.cross_shard
 * goes to the coordinator as a whole. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/service/lease_service.h"
#include "storaged/meta/service/meta_admission.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"
#include "storaged/state/cluster_view.h"

struct meta_submit;

/* All pointers are borrowed. */
struct meta_submit_config {
    struct shard *shard;
    struct agreed_time *time; /* borrowed; NULL: the local clock */
    struct sessions *sessions;
    struct meta_admission *admission;
    struct txn_runner *txns;
    struct shared_leases *shared_leases;
    struct lease_service *lease_service; /* replies are sent through it */
    const struct cluster_view *view;     /* may be NULL */
};

/* Errors: -ENOMEM */
MUST_CHECK int meta_submit_new(const struct meta_submit_config *config,
                               struct meta_submit **ret_submit);

/* Call it after shard_stop(). All requests in progress have completed when it
 * returns. NULL is allowed. */
void meta_submit_free(struct meta_submit *submit);

/* Serve and consume a Submit request. This replica must be the leader. */
void meta_submit_serve(struct meta_submit *submit, struct rpc_request *rpc);

/* Serve and consume a "Txn" request from another shard's coordinator. */
void meta_submit_serve_txn(struct meta_submit *submit, struct rpc_request *rpc);

/* Report that the replica has started or stopped serving as leader. */
void meta_submit_lead(struct meta_submit *submit, bool leads);

/* The shard's transaction runner state, for other requests that locks can
 * block. Borrowed. */
struct txn_shard *meta_submit_txns(struct meta_submit *submit);
