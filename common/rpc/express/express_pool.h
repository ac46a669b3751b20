/* The express connections of one channel. The pool grows while the channel is
 * busy, and shrinks when it is not. A call that finds no idle connection uses
 * gRPC, so none waits for the pool.
 *
 * For rpc_channel.c. The lock of the link guards the pool. */
#pragma once

#include "common/rpc/express/express_wire.h"

constexpr unsigned EXPRESS_POOL_WIRES_MAX = 32;
constexpr unsigned EXPRESS_POOL_DIALS_MAX = 4;

/* A zeroed pool is empty. All fields but the first three are private. */
struct express_pool {
    const char *target; /* borrowed: the server's address, for the log */
    bool is_bulk;       /* its calls carry blocks */
    int64_t due_ms;     /* for express_pool_check(), after a take or a put */
    struct idle_wire {
        struct express_wire *wire; /* owned */
        int64_t since_ms;
    } idle[EXPRESS_POOL_WIRES_MAX]; /* the oldest first */
    unsigned n_idle;
    unsigned n_lent;
    struct express_dial *dials[EXPRESS_POOL_DIALS_MAX]; /* owned */
    unsigned n_dials;
    unsigned n_wanted;     /* dials to start */
    int64_t window_end_ms; /* until when `n_takes` counts */
    unsigned n_takes;
    int64_t busy_ms;      /* when the channel was last busy */
    int64_t pause_end_ms; /* no dial starts before then */
    int64_t backoff_ms;   /* the pause after the last failure; 0: none */
};

/* Borrow an idle wire. Returns NULL if there is none. */
struct express_wire *express_pool_take(struct express_pool *pool,
                                       int64_t now_ms);

/* Return a wire. It is closed if it has a fault, or if the channel has long
 * ceased to be busy: a server has few, which rare calls must not occupy. After
 * a fault the pool closes its idle wires, and opens none for a growing time. */
void express_pool_put(struct express_pool *pool,
                      struct express_wire *wire,
                      enum express_fault fault,
                      int64_t now_ms);

/* Close all wires that are not lent, and end all dials. */
void express_pool_clear(struct express_pool *pool);

/* From a timer: open and close wires. Returns the time of the next check. */
int64_t express_pool_check(struct express_pool *pool,
                           grpc_channel *channel,
                           grpc_completion_queue *cq,
                           int64_t now_ms);
