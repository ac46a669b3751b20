/* Client internals, private to the rpc_* modules. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "common/rpc/rpc_client.h"

/* Return the `polls` argument of rpc_client_new(). True means that no other
 * thread in this process is guaranteed to poll. */
bool rpc_client_polls(const struct rpc_client *client);

/* Borrowed. */
struct rpc_timers *rpc_client_timers(const struct rpc_client *client);

/* Between these two calls the calling thread polls on behalf of all threads. */
void rpc_client_begin_wait(struct rpc_client *client);
void rpc_client_end_wait(struct rpc_client *client);

/* The long polls that the client's own thread checks: see rpc_long_poll.c. */
struct rpc_long_polls {
    pthread_mutex_t lock; /* guards `list`; held during should_abort() */
    LIST_HEAD(, rpc_long_poll) list; /* borrowed */
};

struct rpc_long_polls *rpc_client_long_polls(struct rpc_client *client);

/* Cancel the long polls that should be aborted. Returns whether there is any
 * long poll. */
bool rpc_long_polls_check(struct rpc_long_polls *polls);

/* Report that the list has become empty, so that no thread may be polling. */
void rpc_client_long_poll_ended(struct rpc_client *client);

/* As rpc_call_cancel(), from any thread. The call may have finished. */
void rpc_queue_cancel(struct rpc_queue *queue, struct rpc_call *call);

/* Count the client's queues. */
void rpc_client_add_queue(struct rpc_client *client);
void rpc_client_remove_queue(struct rpc_client *client);

/* Record a completed call of the method `name`; `rc` is 0 or its error. */
void rpc_client_count(struct rpc_client *client,
                      const char *name,
                      int rc,
                      int64_t duration_ns);

bool rpc_client_has_identity(struct rpc_client *client);

/* The newest peer, from which `next` leads to all others. Borrowed. */
struct rpc_peer *rpc_client_peers(struct rpc_client *client);

/* Apply rpc_link_limit_idle() to all links, including future ones. */
void rpc_client_limit_idle(struct rpc_client *client, int64_t idle_ms);

struct rpc_timer;

/* Apply rpc_peer_watch() to all peers, including future ones. */
void rpc_client_watch_peers(struct rpc_client *client, struct rpc_timer *watch);

/* State of a higher layer that lives as long as the client. */
struct rpc_extension {
    /* Runs after the timers have stopped, and before the peers are freed. */
    void (*free)(struct rpc_extension *extension);
};

/* Return the client's only extension. If it has none, `create` is called with
 * the client's lock held, and may return NULL. */
struct rpc_extension *rpc_client_extend(
    struct rpc_client *client,
    struct rpc_extension *(*create)(struct rpc_client *client));
