/* The metadata service's Submit: checks the ops of mounts, hands them to the
 * shard's log or, when they concern several shards, to its coordinator, and
 * answers.
 *
 * Apply refuses an op that turns out to concern other shards (EREMOTE), or
 * meets the lock of a transaction or a lease (EINPROGRESS), without keeping
 * that: the op goes on to the coordinator, and the mount sees nothing of it.
 * Those that come after it in the Submit have been refused with it
 * (Op.follows), and go to the log once it is done. */
#pragma once

#include <stdbool.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/service/recall.h"
#include "storaged/meta/service/share_service.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"
#include "storaged/state/space.h"

struct meta_submit;

/* All borrowed. */
struct meta_submit_config {
    struct shard *shard;
    struct sessions *sessions;
    struct space *space; /* of the filesystem that the database is on */
    struct txn_runner *txns;
    struct recall *recall; /* knows the directories that are not leased now */
    struct shares *shares;
    struct share_service *sharing; /* answers go through it */

    /* There is no room for `bytes` more here. Whether another node may have
     * some, to which this one hands over. Must not block. NULL: none has. */
    bool (*resign)(void *context, uint32_t shard, uint64_t bytes);
    void *resign_context; /* for resign */
};

/* Errors: -ENOMEM */
MUST_CHECK int meta_submit_new(const struct meta_submit_config *config,
                               struct meta_submit **ret_submit);

/* After shard_stop(): all that is under way is answered when it returns. NULL
 * is allowed. */
void meta_submit_free(struct meta_submit *submit);

/* Serve a Submit; this replica leads. Consumes the request. */
void meta_submit_serve(struct meta_submit *submit, struct rpc_request *rpc);

/* Serve a request of another shard's coordinator ("Txn"); consumes it. */
void meta_submit_serve_txn(struct meta_submit *submit, struct rpc_request *rpc);

/* The replica has begun, or ceased, to serve. */
void meta_submit_lead(struct meta_submit *submit, bool leads);

/* For what else meets locks. Borrowed. */
struct txn_shard *meta_submit_txns(struct meta_submit *submit);
