/* Carries clients' ops that concern several shards to their end, on the leader
 * of the shard that they were sent to.
 *
 *     TRY ─ EREMOTE ─► PEEK ─► BEGIN ─► transaction ─► answer
 *      ▲                                     │
 *      └───────────── WAIT ◄─────────────────┘ EINPROGRESS, EAGAIN, no answer
 *
 *     transaction: PREPARE (one part after another, in between WALK) ─► COMMIT
 *                  ─► FINISH ─► FORGET; or ABORT ─► FINISH ─► FORGET
 *
 * No threads, no network, no clock: events come in by the functions below, each
 * with the time; what is to be done goes out through struct txn_host. All calls
 * of one coordinator come from one thread at a time, and never from inside a
 * function of its host.
 *
 * Nothing here need survive: what must is in the shard's log. A new leader
 * learns of the transactions of its predecessors from the database. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/query/meta_read_txn.h"

/* How long things may take, in ms. */
#define TXN_RESEND_MS  500   /* a call without an answer is made again */
#define TXN_PREPARE_MS 10000 /* a transaction is aborted when not prepared */
#define TXN_GIVE_UP_MS 20000 /* an op is answered with -ETIMEDOUT */
#define TXN_LOOK_MS    1000  /* between looks at the database */
#define TXN_ORPHAN_MS  10000 /* after that a part asks about its transaction */

struct txn_host {
    /* Make a request to the leader of a shard, this one included: there an op
     * is submitted to the log, and answered when it has been applied; other
     * requests are linearizable reads. The answer comes by
     * txn_coordinator_reply() with this tag, later. It may come twice, or
     * never. The request is borrowed until the function returns. */
    void (*call)(void *context,
                 uint64_t tag,
                 uint32_t shard,
                 const Gabion__TxnRequest *request);

    /* The op of that cookie is done: `rc` 0 and its result, borrowed until the
     * function returns; or -EREMCHG the leadership was lost, -ETIMEDOUT it has
     * taken too long: it may have been applied or not. Once for each op. */
    void (*answer)(void *context,
                   void *cookie,
                   int rc,
                   const Gabion__OpResult *result);

    /* The transactions in the database, by meta_read_txns(). Need not be
     * linearizable. */
    int (*list)(void *context, struct txn_records *ret_records);

    /* Shard that serves an inode. */
    uint32_t (*shard_of)(void *context, uint64_t ino);
};

struct txn_coordinator;

/* `host` and `context` are borrowed. Errors: -ENOMEM */
MUST_CHECK int txn_coordinator_new(uint32_t shard,
                                   const struct txn_host *host,
                                   void *context,
                                   struct txn_coordinator **ret_coordinator);

/* No op may be on its way: see txn_coordinator_lose(). NULL is allowed. */
void txn_coordinator_free(struct txn_coordinator *coordinator);

/* This replica leads the shard, or does so no more: then all ops are answered
 * with -EREMCHG. A new coordinator does not lead. */
void txn_coordinator_lead(struct txn_coordinator *coordinator, int64_t now_ms);
void txn_coordinator_lose(struct txn_coordinator *coordinator);

/* Whether the op is to be given to txn_coordinator_start() rather than to the
 * log. Ops that apply refuses with EREMOTE or EINPROGRESS are to be given, too.
 */
bool txn_coordinator_wants(const struct txn_coordinator *coordinator,
                           const Gabion__Op *op);

/* Carry an op out, which has been validated. It is copied. `was_refused` is the
 * errno that apply has refused it with, or 0. Errors: -EREMCHG this replica
 * does not lead; -ENOMEM; then it is not answered */
MUST_CHECK int txn_coordinator_start(struct txn_coordinator *coordinator,
                                     int64_t now_ms,
                                     const Gabion__Op *op,
                                     int was_refused,
                                     void *cookie);

/* The answer to a call: `rc` 0 and the reply, borrowed; or why there is none:
 * whether the request has been served is not known then. */
void txn_coordinator_reply(struct txn_coordinator *coordinator,
                           int64_t now_ms,
                           uint64_t tag,
                           int rc,
                           const Gabion__TxnReply *reply);

/* A lease has ended here: ops that wait for one are tried with the next tick.
 */
void txn_coordinator_wake(struct txn_coordinator *coordinator, int64_t now_ms);

/* Time has gone on: to be called when txn_coordinator_due() has come, which may
 * change with each of these calls; INT64_MAX: never. */
void txn_coordinator_tick(struct txn_coordinator *coordinator, int64_t now_ms);
int64_t txn_coordinator_due(const struct txn_coordinator *coordinator);

/* For status and tests: ops and transactions on their way. */
size_t txn_coordinator_n_ops(const struct txn_coordinator *coordinator);
size_t txn_coordinator_n_txns(const struct txn_coordinator *coordinator);

/* Bugs for the simulator to find; 0 in product code. */
#define TXN_PLANT_EARLY_ANSWER  1u /* answer before the commit */
#define TXN_PLANT_NO_MOVES_LOCK 2u /* move directories without the lock */
#define TXN_PLANT_NO_WALK       4u /* ... and without walking */
void txn_coordinator_plant(struct txn_coordinator *coordinator, unsigned bugs);
