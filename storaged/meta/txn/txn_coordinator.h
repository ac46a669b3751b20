/* Coordinates client ops that involve several shards, by two-phase commit. Runs
 * on the leader of the shard that received the op.
 *
 *     TRY ─ refused ─► PEEK ─► BEGIN ─► transaction ─► reply
 *      ▲                                     │
 *      └───────────── WAIT ◄─────────────────┘ EINPROGRESS, EAGAIN, no reply
 *
 * txn_run.c describes the transaction. From feature level 2, most ops skip
 * BEGIN. Ops with Op.cross_shard skip PEEK too, and those of one request share
 * one transaction.
 *
 * The coordinator has no threads, network or clock. Events enter through the
 * functions below, each with the current time, and actions leave through struct
 * txn_host. One thread at a time may call a coordinator, and never from inside
 * a callback of its host.
 *
 * All state here is volatile; the durable state is in the shard's log. A new
 * leader reads its predecessors' transactions from the database. */
#pragma once

#include <stdint.h>

#include "cluster/map/slot_set.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/query/meta_read_txn.h"

/* Timeouts, in milliseconds. */
/* Resend a request that has no reply, at first. */
constexpr int TXN_RESEND_MS = 500;
constexpr int TXN_PREPARE_MS = 10000; /* abort a transaction not yet prepared */
constexpr int TXN_TIMEOUT_MS = 20000; /* fail an op, if round trips are short */
constexpr int TXN_SCAN_MS = 1000;     /* interval between database scans */
constexpr int TXN_ORPHAN_MS = 10000;  /* a committed part finishes itself */

/* A record waits for an entry to be removed by. */
constexpr int TXN_LINGER_MS = 1000;

/* A move of slots from the coordinator's shard, as the cluster map has it. */
struct txn_move {
    uint64_t number;
    uint32_t to; /* a shard */
    struct slot_set slots;
};

struct txn_host {
    /* Send a request to the leader of a shard, which may be this shard. The
     * leader submits an op to its log and replies once it is applied; other
     * requests are linearizable reads. The host delivers the reply later,
     * through txn_coordinator_reply() with this tag. A reply may arrive twice,
     * or never. The request is borrowed until the callback returns. */
    void (*call)(void *context,
                 uint64_t tag,
                 uint32_t shard,
                 const Gabion__TxnRequest *request);

    /* Completion callback, called once for each request with its cookie. With
     * `rc` 0, `results` are those of its first `n` ops, at least one, and are
     * borrowed until the callback returns. With -EREMCHG (leadership was lost)
     * or -ETIMEDOUT, the ops may or may not have been applied. */
    void (*answer)(void *context,
                   void *cookie,
                   int rc,
                   Gabion__OpResult *const *results,
                   size_t n);

    /* List the transactions in the database, using meta_read_txns(). The read
     * need not be linearizable. */
    int (*list)(void *context, struct txn_records *ret_records);

    /* Return the shard that serves an inode. */
    uint32_t (*shard_of)(void *context, uint64_t ino);

    /* Find the move whose source is this shard (txn_mover.h). May be NULL. */
    bool (*find_move)(void *context, struct txn_move *ret_move);

    /* Return the round trip between the nodes. May be NULL: it is negligible.
     */
    uint32_t (*round_trip_ms)(void *context);

    /* Rows of a move per log entry, 1..LOAN_OBJECTS_MAX; 0: the maximum. */
    uint32_t move_rows_max;
};

struct txn_coordinator;

/* `host` and `context` are borrowed. Errors: -ENOMEM */
MUST_CHECK int txn_coordinator_new(uint32_t shard,
                                   const struct txn_host *host,
                                   void *context,
                                   struct txn_coordinator **ret_coordinator);

/* No op may be in progress: see txn_coordinator_resign(). NULL is allowed. */
void txn_coordinator_free(struct txn_coordinator *coordinator);

/* Report that this replica has gained or lost the leadership of the shard. On a
 * loss all ops complete with -EREMCHG. A new coordinator is not the leader. */
void txn_coordinator_lead(struct txn_coordinator *coordinator, int64_t now_ms);
void txn_coordinator_resign(struct txn_coordinator *coordinator);

/* Whether a request's ops must go to txn_coordinator_start() instead of the
 * log. If apply rejects an op with ERR_CROSS_SHARD or EINPROGRESS, it must also
 * go there, with those after it. */
bool txn_coordinator_is_cross_shard(const struct txn_coordinator *coordinator,
                                    Gabion__Op *const *ops,
                                    size_t n_ops);

/* Start executing validated ops of one request, which are copied. `was_refused`
 * is the errno with which apply has rejected the first, or 0. The caller
 * submits those that get no result to the log. Errors, after which the host's
 * `answer` is not called: -EREMCHG this replica is not the leader; -ENOMEM */
MUST_CHECK int txn_coordinator_start(struct txn_coordinator *coordinator,
                                     int64_t now_ms,
                                     Gabion__Op **ops,
                                     size_t n_ops,
                                     int was_refused,
                                     void *cookie);

/* Deliver the outcome of a host call: `rc` 0 and the borrowed reply, or an
 * error, in which case the request may or may not have been served. */
void txn_coordinator_reply(struct txn_coordinator *coordinator,
                           int64_t now_ms,
                           uint64_t tag,
                           int rc,
                           const Gabion__TxnReply *reply);

/* Report that a lease of this shard has ended. Ops that wait for a lease are
 * retried at the next tick. */
void txn_coordinator_wake(struct txn_coordinator *coordinator, int64_t now_ms);

/* Call txn_coordinator_tick() when the time returned by txn_coordinator_due()
 * is reached. Any call to the coordinator may change that time; INT64_MAX means
 * never. */
void txn_coordinator_tick(struct txn_coordinator *coordinator, int64_t now_ms);
int64_t txn_coordinator_due(const struct txn_coordinator *coordinator);
