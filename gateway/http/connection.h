/* The open connections of a server, and their time limits.
 *
 * A connection has a deadline whenever the server waits for its client. The
 * headers of a request share one deadline, so a client cannot keep a connection
 * by sending them slowly. A background thread shuts down the socket of a
 * connection whose deadline has passed, which ends the connection's thread.
 *
 * That thread also measures the *lag* of each request: the time spent waiting
 * for the client, less the time that its bytes would take at
 * CONNECTION_RATE_MIN. Lag never falls below 0, so a fast start does not pay
 * for a later pause. A request whose lag exceeds the server's patience is
 * *stalled*. It may continue, unless another client needs its connection or its
 * memory.
 *
 * The timeout of libmicrohttpd is not used, because it also counts the time
 * that a handler spends waiting for the cluster.
 *
 * The set is thread-safe. A connection is updated only by its own thread. */
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"
#include "common/thread/worker.h"

#include "gateway/http/coroutine.h"

/* Bytes per second, in both directions together. */
constexpr unsigned CONNECTION_RATE_MIN = 16u << 10;

/* IDLE -> UNAUTHORIZED [-> ANONYMOUS or SIGNED [-> UNAUTHORIZED]] -> IDLE */
enum connection_state {
    CONNECTION_IDLE,         /* no request is in progress */
    CONNECTION_UNAUTHORIZED, /* the request is not admitted yet, or has failed
                              */
    CONNECTION_ANONYMOUS,
    CONNECTION_SIGNED, /* gets twice the patience */
};

struct connection_set {
    int64_t idle_ms;
    int64_t patience_ms;
    unsigned n_max;
    struct worker sweeper;
    pthread_mutex_t lock;
    pthread_cond_t changed;      /* a connection was added or removed */
    LIST_HEAD(, connection) all; /* guarded by lock; owned */
    unsigned n;                  /* guarded by lock */
    bool has_arrival; /* guarded by lock: one was added since the wait for room
                       */
    bool is_crowded;  /* atomic: a client is waiting for room */
    bool is_draining; /* atomic */
};

struct connection {
    struct connection_set *set;  /* borrowed */
    int fd;                      /* borrowed */
    struct coroutine *coroutine; /* owned: runs the handlers */
    int64_t waiting_since_ms;    /* atomic; INT64_MAX: the server is busy */
    int64_t begun_ms; /* atomic: when the request's headers arrived */
    int64_t lag_ms;   /* atomic; written by the background thread */
    uint64_t n_bytes; /* guarded by the set's lock: at the last measurement */
    enum connection_state state; /* atomic */
    bool is_evicted;             /* guarded by the set's lock */
    LIST_ENTRY(connection) link; /* guarded by the set's lock */
};

/* Start with no connections. Whether or not this succeeds, the set must be
 * closed, when it has no connections. Errors: -EAGAIN */
MUST_CHECK int connection_set_init(struct connection_set *set,
                                   unsigned n_max,
                                   int64_t idle_ms,
                                   int64_t patience_ms);
void connection_set_close(struct connection_set *set);

unsigned connection_set_count(struct connection_set *set);

/* Wait until the set has room for a connection. Meanwhile, close those whose
 * requests end, and the first that exists of:
 *
 * 1. the connection that has been idle longest;
 * 2. one whose request has been unauthorized for long, or is anonymous and
 * stalled;
 * 3. one with a stalled signed request, if these have over a quarter of the
 * set.
 *
 * Returns false if the set is draining. Only one thread may call this and the
 * next function. */
bool connection_set_wait_for_room(struct connection_set *set);

/* Wait briefly for connection_new() to take that room. */
void connection_set_wait_for_arrival(struct connection_set *set);

/* From now on, close each connection as soon as it is idle. */
void connection_set_drain(struct connection_set *set);

/* Whether a connection should be closed after its current response. */
bool connection_set_is_shedding(const struct connection_set *set);

/* Add an idle connection. Errors: -ENOMEM */
MUST_CHECK int connection_new(struct connection_set *set,
                              int fd,
                              struct connection **ret_connection);

/* Call this before the socket is closed. NULL is allowed. */
void connection_free(struct connection *connection);

/* Record that the headers of a request have arrived. */
void connection_begin_request(struct connection *connection);

/* Record that the request has been admitted, or has failed. */
void connection_set_state(struct connection *connection,
                          enum connection_state state);

/* Shut the socket down if the request is stalled, and return whether it is. Any
 * thread may call this until the request's arena is closed. */
bool connection_cut_if_stalled(struct connection *connection);

/* Whether a request that is queued for a resource should fail instead, because
 * another client needs its connection. */
bool connection_should_yield(const struct connection *connection);

/* Record that the request is over, and start waiting for the next one. */
void connection_end_request(struct connection *connection);

/* Lift the deadline while the server works, and set a new one afterwards. */
void connection_set_busy(struct connection *connection);
void connection_set_waiting(struct connection *connection);

/* Signal the end of the output, and discard input until the client closes its
 * side or stops sending, or the deadline passes. Closing a socket with unread
 * input would reset the connection, and the client could lose the response (RFC
 * 9112, 9.6). */
void connection_linger(struct connection *connection);
