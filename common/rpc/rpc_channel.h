/* One gRPC channel, its express connections and the calls on both. It enforces
 * their deadlines, and probes a server that does not reply.
 *
 * For rpc_link.c, whose lock guards the channels and their exchanges. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include <grpc/grpc.h>

#include "common/rpc/express/express_pool.h"
#include "common/rpc/grpc/rpc_dialer.h"

struct rpc_probe;

/* A unary call, or one connection of a stream. Its owner zeroes
 * it and sets the fields up to `start`. */
struct rpc_exchange {
    const char *method;        /* static */
    grpc_completion_queue *cq; /* borrowed */
    int64_t deadline_ms;       /* INT64_MAX: none */
    bool is_prompt;            /* a call that is no long poll */
    int64_t held_ms;           /* by the server, at most; INT32_MAX: a stream */
    /* Start the batch of an exchange that had to wait for a look-up, or has
     * lost its wire. Runs on any thread, with the link's lock held. NULL: the
     * exchange fails instead of waiting. */
    void (*start)(struct rpc_exchange *exchange);

    grpc_call *call;           /* owned; NULL while it waits, or with `wire` */
    struct express_wire *wire; /* borrowed until the end; NULL: it uses gRPC */
    /* Why this side has ended the call: a static text, or NULL if it has not.
     */
    const char *abort_reason;
    grpc_status_code abort_status;

    /* Private. */
    struct rpc_channel *channel; /* borrowed */
    int64_t begin_ms;
    TAILQ_ENTRY(rpc_exchange) link;
};

/* A channel is pending, then open, then closed; it may skip being open. */
struct rpc_channel {
    LIST_ENTRY(rpc_channel) link;         /* for the owner */
    const struct rpc_route *route;        /* borrowed */
    struct rpc_dialer *dialer;            /* owned; NULL unless open */
    grpc_channel *grpc;                   /* borrowed from it, or NULL */
    const char *close_reason;             /* static; NULL unless closed */
    TAILQ_HEAD(, rpc_exchange) exchanges; /* borrowed */
    size_t n_exchanges;
    bool is_patient;
    struct express_pool express;

    bool is_owed;       /* the gRPC connection has yet to show a reply */
    int64_t replied_ms; /* the server's last reply */
    int64_t probe_ms;   /* when to probe; INT64_MAX: no reply is expected */
    struct rpc_probe *probe; /* owned; NULL: none is in flight */
    int64_t probed_ms;       /* when it was sent */
    int64_t verdict_ms;      /* when it times out */
};

/* Create a channel, which is open if the route has a target. It connects on its
 * first use. Returns NULL when out of memory. */
struct rpc_channel *rpc_channel_new(const struct rpc_route *route,
                                    bool is_patient);

/* It must have no exchanges. */
void rpc_channel_free(struct rpc_channel *channel);

bool rpc_channel_is_pending(const struct rpc_channel *channel);

/* Open a pending channel, and start the exchanges that wait. */
void rpc_channel_open(struct rpc_channel *channel);

/* Disconnect, and fail all present and future exchanges as unavailable. */
void rpc_channel_close(struct rpc_channel *channel, const char *reason);

/* A pending channel counts as connecting, and a closed one as failed. With
 * `connects`, an idle one starts to connect. */
grpc_connectivity_state rpc_channel_state(const struct rpc_channel *channel,
                                          bool connects);

/* Add an exchange, and create its call unless it has a wire or has to wait.
 * Returns the time by which rpc_channel_check() must run. */
int64_t rpc_channel_add(struct rpc_channel *channel,
                        struct rpc_exchange *exchange,
                        int64_t now_ms);

/* An exchange on the gRPC connection should make progress soon, so probe
 * earlier than for a long poll. Returns the time by which rpc_channel_check()
 * must run. */
int64_t rpc_channel_hurry(struct rpc_channel *channel, int64_t now_ms);

/* When rpc_channel_check() must send a probe. The next two functions may make
 * that earlier. */
int64_t rpc_channel_next_probe_ms(const struct rpc_channel *channel);

/* Remove an exchange whose call has ended with `status`. */
void rpc_channel_remove(struct rpc_exchange *exchange, grpc_status_code status);

/* Continue an exchange whose wire is broken over gRPC, unless it has been
 * aborted. Returns whether it continues. */
bool rpc_channel_fall_back(struct rpc_exchange *exchange);

/* End an exchange early, unless that has been done. `reason` is static. */
void rpc_channel_abort(struct rpc_exchange *exchange,
                       grpc_status_code status,
                       const char *reason);

/* From a timer: abort the exchanges that are past their deadline, and probe.
 * Lowers `*due_ms` to the time of the next check. Returns false if the server
 * is unresponsive; the caller must then close the channel. */
bool rpc_channel_check(struct rpc_channel *channel,
                       int64_t now_ms,
                       int64_t *due_ms);
