/* The shared leases and lease queues of shards_sim.h: the product's own, one
 * set for each shard of the one database. Called by simulated threads. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/session/lease_queue.h"
#include "storaged/meta/session/shared_leases.h"

/* They observe the database, which is borrowed. */
void shares_sim_open(struct meta_db *db, uint32_t n_shards);
void shares_sim_close(void);

/* Borrowed. */
struct shared_leases *shares_sim_of(uint32_t shard);
struct lease_queue *shares_sim_queue(uint32_t shard);

/* After each commit of the database, with this op. */
void shares_sim_commit(const Gabion__Op *op);

/* Wait until the session owes nothing at the shard. Errors: -EREMCHG */
int shares_sim_await(uint32_t shard, uint64_t session);

/* Serve the request. Errors: -ESTALE */
int shares_sim_renew(const Gabion__RenewSharesRequest *request,
                     ProtobufCMessage **ret_reply);
