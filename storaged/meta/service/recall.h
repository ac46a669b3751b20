/* Leases that others want back: whoever meets one tells it here, and the
 * session that has it hears of it by "AwaitRecall".
 *
 *     op, read ─► lease in the way ─► recall_meet() ─► AwaitRecall's answer
 *        ▲                                                      │
 *        └── tries again ◄── lease is gone ◄── GiveLeases ◄── the holder
 *
 * Who waits meets the lease again and again; each time the holder is told once
 * more, so that no answer that gets lost matters. A directory that has been
 * wanted is not leased for a while: those who fight for it work at the shard,
 * side by side.
 *
 * In the leader's memory only: the next one hears of it all by itself.
 * Thread-safe; nothing blocks. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/txn/txn_runner.h"

/* After somebody has met its lease a directory is not leased for so long. */
#define RECALL_REST_MS 3000

/* Longest time that a request is held. */
#define RECALL_WAIT_MS_MAX 60000

struct recall;

/* Errors: -ENOMEM */
MUST_CHECK int recall_new(struct recall **ret_recall);

/* No request is held any more: the shard has been removed from the runner.
 * NULL is allowed. */
void recall_free(struct recall *recall);

/* The replica has begun to lead, or ceased to: then all is forgotten, and
 * requests end with EREMCHG. */
void recall_lead(struct recall *recall, bool leads);

/* Somebody has met this lease. */
void recall_meet(struct recall *recall, const struct meta_leased *leased);

/* Whether somebody has met the lease of the directory a moment ago. */
bool recall_is_wanted(struct recall *recall, uint64_t ino);

/* Serve an AwaitRecall of a session that lives; consumes the request. `txns`
 * keeps the time. */
void recall_serve(struct recall *recall,
                  struct txn_shard *txns,
                  struct rpc_request *rpc);
