/* One lane to one server. A link resolves the server's name, and replaces its
 * channel when that fails or the identity changes (docs/design/connections.md).
 *
 * Thread-safe. For the rpc_* modules only. */
#pragma once

#include <pthread.h>

#include "common/err.h"
#include "common/rpc/rpc_channel.h"
#include "common/rpc/rpc_timers.h"

/* All fields are private. */
struct rpc_link {
    const char
        *name; /* borrowed: "name:port"; NULL if the address is numeric */
    struct rpc_timer timer;
    pthread_mutex_t lock; /* guards what follows */
    struct rpc_route route;
    struct rpc_lookup *lookup; /* owned; NULL: none is in progress */
    /* Owned: the two below, and earlier ones until their exchanges end. */
    LIST_HEAD(, rpc_channel) channels;
    struct rpc_channel *current; /* takes new exchanges; NULL: none yet */
    struct rpc_channel *next;    /* replaces it once connected; may be NULL */
    bool is_outdated;            /* `current` has earlier credentials */
    bool is_brief;               /* see rpc_link_init() */
    int64_t idle_ms;             /* see rpc_link_limit_idle() */
    int64_t attempt_ms;          /* when the newest channel was created */
    int64_t retry_ms;            /* the pause after it, if it fails */
    int64_t used_ms;             /* when the last exchange began */
};

/* Copies the route and takes over its credentials. If it has no target,
 * `address` (borrowed) is looked up. With `is_brief`, the link disconnects when
 * it has not been used for a while. This does not connect. */
void rpc_link_init(struct rpc_link *link,
                   const struct rpc_route *route,
                   const char *address,
                   bool is_brief);

/* After rpc_timers_stop(), and after all exchanges have ended. */
void rpc_link_close(struct rpc_link *link);

/* Take over `credentials`. New exchanges use them as soon as a connection with
 * them is established, so that none waits or fails because of the switch. */
void rpc_link_set_credentials(struct rpc_link *link,
                              grpc_channel_credentials *credentials);

/* Disconnect whenever no exchange has begun for `idle_ms`. 0 ends that. */
void rpc_link_limit_idle(struct rpc_link *link, int64_t idle_ms);

/* Copy the server's numeric addresses; "" if its name is not resolved. */
void rpc_link_get_target(struct rpc_link *link,
                         char ret_target[RPC_LOOKUP_TARGET_SIZE]);

bool rpc_link_is_connected(struct rpc_link *link);

/* Create a patient channel with the link's credentials, apart from the link.
 * The caller frees it. */
struct rpc_dialer *rpc_link_connect(struct rpc_link *link, const char *target);

/* Begin an exchange. On success the caller starts its batches on
 * `exchange->call`.
 *
 * Errors: -EINPROGRESS  It has begun, and `exchange->start` is called instead.
 *         -ENOMEM       It has not begun. */
MUST_CHECK int rpc_link_begin(struct rpc_link *link,
                              struct rpc_exchange *exchange);

/* Begin an exchange on an express connection, if one is idle, and return
 * whether it has begun. The caller then uses `exchange->wire`, and breaks it
 * unless it can take another call. */
bool rpc_link_begin_express(struct rpc_link *link,
                            struct rpc_exchange *exchange);

/* See rpc_channel_hurry(). The exchange is in flight. */
void rpc_link_hurry(struct rpc_link *link, const struct rpc_exchange *exchange);

/* See rpc_channel_fall_back(). */
bool rpc_link_fall_back(struct rpc_link *link, struct rpc_exchange *exchange);

/* Cancel an exchange that has begun. Does nothing if it has ended. */
void rpc_link_cancel(struct rpc_link *link, struct rpc_exchange *exchange);

/* Whether new exchanges use another channel than this one, which is in flight.
 */
bool rpc_link_has_moved(struct rpc_link *link,
                        const struct rpc_exchange *exchange);

/* End an exchange whose batches have completed with `status`. Returns the
 * status that counts, which differs if this side has aborted the call. The
 * caller then releases `exchange->call`. */
grpc_status_code rpc_link_end(struct rpc_link *link,
                              struct rpc_exchange *exchange,
                              grpc_status_code status);

/* Start connecting without an exchange, unless the link is connected. */
void rpc_link_prepare(struct rpc_link *link);
