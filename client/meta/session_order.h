/* The order of promises (session_promise.h) across shards, for invariant W5 of
 * docs/design/write-back.md.
 *
 * Shards are flushed independently, and a mount can die between two messages.
 * So all outstanding promises are for one shard, the *open* shard, and they are
 * kept before another shard gets a later change. Programs that are busy in
 * different shards take turns.
 *
 * Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

constexpr uint32_t SESSION_NO_SHARD = UINT32_MAX;

struct session;

/* Promises are numbered from 1, in the order in which they are made. */
struct session_order {
    uint32_t shard; /* the open one; SESSION_NO_SHARD: nothing is outstanding */
    uint64_t first; /* no earlier promise is outstanding */
    uint64_t last;  /* the latest promise */
    uint64_t op_position; /* session_last_deferred() */
    bool has_few_ops;     /* any commit can carry all deferred ops */
};

struct session_order session_order_get(struct session *session);

/* Number a promise, and keep its shard open until session_order_release().
 * Returns false if it is another shard's turn. Does not block. */
MUST_CHECK bool session_order_hold(struct session *session, uint32_t shard);
void session_order_release(struct session *session);

/* Call session_config.keep_promises, with no lock held. Errors: those of that
 * callback */
MUST_CHECK int session_order_flush(struct session *session);

/* If it is another shard's turn, wait for its end and keep its promises, so
 * that session_order_hold() will probably succeed. No lock may be held.
 * Errors: those of session_order_flush() */
MUST_CHECK int session_order_await_turn(struct session *session,
                                        uint32_t shard);

/* The state of a shard and of those that share its queue, by their heartbeats.
 */
enum session_reach {
    SESSION_REACHES,
    SESSION_MISSES,  /* the last one had no reply */
    SESSION_IS_DOWN, /* none had for seconds, while another shard replied */
};

enum session_reach session_order_reach(struct session *session, uint32_t shard);
