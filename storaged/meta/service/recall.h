/* Recall of exclusive leases. A request that a lease blocks reports the
 * conflict here, and the holding session is notified through "AwaitRecall".
 *
 *     op, read ─► conflict ─► recall_report_conflict() ─► AwaitRecall's reply
 *        ▲                                                        │
 *        └─ retry ◄─ lease released ◄─ GiveLeases ◄─ the holder ◄─┘
 *
 * Each retry of a blocked request notifies the holder again, so a lost reply is
 * harmless. A contended inode is not leased for a while; the competing
 * mounts then send their ops to the shard concurrently.
 *
 * The state is only in the leader's memory; the retries rebuild it on the next
 * leader. Thread-safe; nothing blocks. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/txn/txn_runner.h"

/* How long an inode is not leased after a conflict with its lease. */
#define RECALL_COOLDOWN_MS 3000

/* Maximum time for which an AwaitRecall request is held. */
#define RECALL_WAIT_MS_MAX 60000

struct recall;

/* Errors: -ENOMEM */
MUST_CHECK int recall_new(struct recall **ret_recall);

/* The shard must have been removed from the transaction runner, so that no
 * request is still held. NULL is allowed. */
void recall_free(struct recall *recall);

/* Report that the replica has gained or lost the leadership. On a loss all
 * state is discarded and held requests fail with EREMCHG. */
void recall_lead(struct recall *recall, bool leads);

/* Report that this lease has blocked a request. */
void recall_report_conflict(struct recall *recall,
                            const struct meta_lease_conflict *leased);

/* Whether the inode's lease has blocked a request within
 * RECALL_COOLDOWN_MS. */
bool recall_is_contended(struct recall *recall, uint64_t ino);

/* Set Op.overrides in the ops of one session's request; see lease_waits.h. */
void recall_break_deadlock(struct recall *recall,
                           Gabion__Op *const *ops,
                           size_t n_ops);

/* Serve and consume an AwaitRecall request of a live session. `txns` provides
 * the timer. */
void recall_serve(struct recall *recall,
                  struct txn_shard *txns,
                  struct rpc_request *rpc);
