/* Serves one request of a transaction (proto/metadata.proto, TxnRequest) on the
 * replica of a shard, for a coordinator here or on another node: an op goes to
 * the log and is answered when it has been applied; a peek or a question for
 * the state of a transaction is a linearizable read. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/shard/shard.h"

/* The caller's memory: zero it, fill in the first part, keep it until `done`
 * has run. */
struct txn_job {
    const Gabion__TxnRequest *message; /* borrowed; valid in form */

    /* Called exactly once, on any thread, maybe before txn_serve() returns:
     * with the reply, borrowed until it returns; its error is EREMCHG when this
     * replica does not lead. Must be short. */
    void (*done)(struct txn_job *job, const Gabion__TxnReply *reply);

    struct shard *shard; /* private, as all below */
    Gabion__Op *op;      /* borrowed from the message */
    struct shard_request request;
    struct shard_read read;
};

void txn_serve(struct shard *shard, struct txn_job *job);
