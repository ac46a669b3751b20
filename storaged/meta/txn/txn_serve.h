/* Serves one transaction request (TxnRequest in proto/metadata.proto) on a
 * shard's replica, for a local or remote coordinator. An op is submitted to the
 * log, and the reply follows once it is applied. A peek or a query for the
 * state of a transaction is a linearizable read, unless it is a hint. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/shard/shard.h"

/* The caller provides the memory: zero it, set the public fields, and keep it
 * valid until `done` has run. */
struct txn_job {
    const Gabion__TxnRequest *message; /* borrowed; well-formed */

    /* Called exactly once, on any thread, possibly before txn_serve() returns.
     * The reply is borrowed until the callback returns; its error is EREMCHG if
     * this replica is not the leader. Must return quickly. */
    void (*done)(struct txn_job *job, const Gabion__TxnReply *reply);

    struct shard *shard; /* private, like all fields below */
    Gabion__Op *op;      /* borrowed from the message: its first */
    struct shard_request request;
    struct shard_read read;
};

void txn_serve(struct shard *shard, struct txn_job *job);
