/* The server's end of an express connection. It carries one call at a time, or
 * one stream.
 *
 *   NEW ──opened──▶ RECEIVING ──a request──▶ SERVING ──▶ ORPHANED
 *                       ▲                       │  the wire ends
 *                       └── SENDING ◀── the reply
 *
 * The thread that polls the connection runs its handlers and ends it, except
 * that the reply ends an orphaned one. For the rpc_* modules only. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "common/rpc/express/express_wire.h"
#include "common/rpc/rpc_caller.h"

enum express_state {
    EXPRESS_NEW,
    EXPRESS_SENDING,
    EXPRESS_RECEIVING,
    EXPRESS_SERVING,
    EXPRESS_ORPHANED
};

/* The owner zeroes it, and sets the fields up to `context`. */
struct express_connection {
    struct rpc_server *rpc; /* borrowed */
    struct rpc_caller_record caller;
    struct express_wire *wire; /* owned */
    int epoll_fd;              /* borrowed */
    /* Called last, with no lock held. It closes the connection. */
    void (*ended)(struct express_connection *connection);
    void *context;                       /* borrowed, for `ended` */
    LIST_ENTRY(express_connection) link; /* for the owner */

    /* Only the polling thread uses these. */
    struct request_lane *lane; /* borrowed: of the last call; may be NULL */
    const struct rpc_stream_binding *stream; /* borrowed; NULL: none is open */
    void *stream_state;
    int64_t authorized_until_ms;

    pthread_mutex_t lock; /* guards the use of the wire, and what follows */
    enum express_state state;
    uint32_t events; /* that epoll watches */
    bool is_draining;
};

/* Add the connection to its epoll set. Errors: those of epoll_ctl(2) */
MUST_CHECK int express_connection_start(struct express_connection *connection);

/* After it has ended, or has failed to start. */
void express_connection_close(struct express_connection *connection);

/* Handle an event of the epoll set. */
void express_connection_serve(struct express_connection *connection);

/* Send a heartbeat if one is due, and end a connection that has long been idle.
 * The polling thread calls this, so heartbeats also show that it runs. Returns
 * whether a request is being served. */
bool express_connection_check(struct express_connection *connection,
                              int64_t now_ms);

/* Reply to the request being served, and take over the message. From any
 * thread. The connection may have ended when this returns. */
void express_connection_reply(struct express_connection *connection,
                              const struct express_frame *reply);

/* End the connection as soon as it has no call. From any thread. */
void express_connection_drain(struct express_connection *connection);
