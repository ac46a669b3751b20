/* Unary RPCs over gRPC C-core, client side.
 *
 * One rpc_client per process holds the channels; each thread that calls has an
 * rpc_queue, where its completions arrive. A peer has two channels: control for
 * small calls, data for blocks, so that a small call never waits behind a
 * megabyte. Connecting goes on while no caller waits, as long as some thread
 * polls: one of the client's own, or a server's. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/rpc/rpc_method.h"

struct identity;
struct metric_table;
struct rpc_client;
struct rpc_peer;  /* one server, shared by all threads */
struct rpc_queue; /* one thread's completions */

enum rpc_lane {
    RPC_CONTROL,
    RPC_DATA
};

/* Create a client. With `polls` it keeps a thread that polls while no caller
 * waits. In a process whose rpc_server already polls, that thread would only
 * intercept the server's events. This initialises gRPC, so daemonize first.
 * Errors: -ENOMEM */
MUST_CHECK int rpc_client_new(bool polls, struct rpc_client **ret_client);

/* Present `identity` to all peers, and accept only nodes of the same cluster as
 * peers. Without an identity, or with NULL, the client uses plain text, on
 * loopback only. Takes a reference. A replacement identity applies to calls and
 * streams that begin afterwards. Thread-safe.
 *
 * Errors: -ENOMEM  Some peers still see the old identity. */
int rpc_client_set_identity(struct rpc_client *client,
                            struct identity *identity);

/* All calls must have finished and all queues be freed. NULL is allowed. */
void rpc_client_free(struct rpc_client *client);

/* Statistics of completed calls, keyed by path_last_name(). Borrowed. */
const struct metric_table *rpc_client_calls(const struct rpc_client *client);

constexpr unsigned RPC_ANY_NODE = 0;

/* Return the peer for `node` at `address` ("host:port", IPv6 in brackets, or
 * "unix:/path"). It is created on first use and lives as long as the client.
 * This does not connect. With TLS, a server whose certificate is not that of
 * `node` is sent nothing and counts as unreachable.
 *
 * Errors: -EINVAL  The address is invalid.
 *         -EPERM   The peer is on another machine, and the client has no
 *                  identity.
 *         -ENOMEM  Out of memory. */
MUST_CHECK int rpc_client_node(struct rpc_client *client,
                               uint32_t node,
                               const char *address,
                               struct rpc_peer **ret_peer);

/* rpc_client_node() for RPC_ANY_NODE, which accepts even a removed node. Use it
 * only for the first contact with a cluster, when no id is known. */
MUST_CHECK int rpc_client_peer(struct rpc_client *client,
                               const char *address,
                               struct rpc_peer **ret_peer);

/* Returns false if the last call to the peer failed for lack of a connection,
 * and true before the first call. A peer that was down counts as up again when
 * a call succeeds or, at the latest, a second after the failure, so that
 * callers retry it. Also returns false while the network path to the peer is
 * faulty (common/rpc/path/path_watch.h). */
bool rpc_peer_is_up(const struct rpc_peer *peer);

/* Whether the peer's certificate has failed verification within the last
 * minute, and it has not replied since. Use it only for messages. */
bool rpc_peer_is_untrusted(const struct rpc_peer *peer);

const char *rpc_peer_address(const struct rpc_peer *peer);

/* Errors: -ENOMEM */
MUST_CHECK int rpc_queue_new(struct rpc_client *client,
                             struct rpc_queue **ret_queue);

/* Cancel the calls in flight, run the `done` of each, and free the queue. */
void rpc_queue_free(struct rpc_queue *queue);

/* The calling thread's queue, made on first use and freed when the thread ends.
 * NULL when out of memory. Threads must end before rpc_client_free(), except
 * the one that calls it. */
struct rpc_queue *rpc_client_thread_queue(struct rpc_client *client);

/* One call. The caller allocates and zeroes it, sets the fields up to
 * `context`, keeps it valid until `done` has run, and then calls
 * rpc_call_clear(). */
struct rpc_call {
    const struct rpc_method *method; /* static; see RPC_CALL() */
    enum rpc_lane lane;
    const ProtobufCMessage *request; /* borrowed until rpc_call_start returns */
    struct buf *payload;   /* borrowed or NULL: sent by reference as the
                              request's bytes field number 15, which must be
                              empty in `request`; referenced for as long as
                              gRPC needs it, after a failure perhaps a moment
                              longer than until `done` */
    size_t payload_offset; /* in payload */
    size_t payload_size;   /* 0: no payload */
    int64_t deadline_ms; /* in clock_mono_ms(); required; see rpc_distance.h */

    /* Called exactly once, from rpc_queue_wait() on the queue of the call. */
    void (*done)(struct rpc_call *call);
    void *context; /* borrowed, for done */

    /* Result: 0 or an error.
     *
     * Errors: -ETIMEDOUT     The deadline passed.
     *         -EHOSTUNREACH  No connection, or it broke. The peer may or may
     *                        not have executed the request.
     *         -ECANCELED     The call was cancelled.
     *         -ENOSYS        The peer does not know the method.
     *         -EMSGSIZE      The request or reply exceeds RPC_MESSAGE_SIZE_MAX
     *                        (common/rpc/rpc_message.h).
     *         -EPROTO        The reply cannot be decoded.
     *         -EACCES        The peer denied access.
     *         -EINVAL        The peer reports a malformed request.
     *         -EAGAIN        The peer cannot serve the request now.
     *         -ENOMEM        Out of memory. */
    int rc;
    /* The request was sent again after its express connection had failed, so
     * the peer may have executed it twice. */
    bool was_repeated;
    bool is_finished;        /* `done` is running or has run */
    ProtobufCMessage *reply; /* unpacked, owned by the call; bytes field 15 is
                                left empty when it travelled as payload */

    /* Private. */
    struct rpc_call_impl *impl; /* owned; NULL when it could not be started */
    struct rpc_call *next;      /* in the queue's list of such calls */
};

/* Start the call. Errors are reported through `done`. */
void rpc_call_start(struct rpc_queue *queue,
                    struct rpc_peer *peer,
                    struct rpc_call *call);

/* Start the call on a server's queue (rpc_server_queue()), from any thread;
 * `done` runs on the poller, perhaps before this returns. Errors: -EMSGSIZE,
 * -ENOMEM: it has not been started, and `done` will not run. */
MUST_CHECK int rpc_call_post(struct rpc_queue *queue,
                             struct rpc_peer *peer,
                             struct rpc_call *call);

/* Request cancellation, from the queue's thread. `done` still runs. */
void rpc_call_cancel(struct rpc_call *call);

/* Return the error message from the peer or from gRPC, or "". Valid in or after
 * `done`, until rpc_call_clear(). */
const char *rpc_call_reason(const struct rpc_call *call);

/* Size of the reply's payload (bytes field 15). In or after done. */
size_t rpc_call_payload_size(const struct rpc_call *call);

/* Copy the reply's payload to `target`, which has room for all of it. */
void rpc_call_copy_payload(const struct rpc_call *call, void *target);

struct slices;

/* Transfer the reply's payload to the caller without copying it, unless it has
 * more than `n_iov_max` pieces. Returns whether it did. `reply` then stays
 * valid until the slices are closed, and only rpc_call_clear() may follow. */
bool rpc_call_take_payload(struct rpc_call *call,
                           size_t n_iov_max,
                           struct slices *ret_slices);

/* Transfer the reply to the caller, which frees it with
 * protobuf_c_message_free_unpacked(reply, NULL). Returns NULL if there is
 * none. */
ProtobufCMessage *rpc_call_take_reply(struct rpc_call *call);

/* Release reply and payload. Zeroes the results. */
void rpc_call_clear(struct rpc_call *call);

/* Run the `done` of at least one finished call, waiting until `deadline_ms`
 * (clock_mono_ms()). Errors: -ETIMEDOUT none finished. */
int rpc_queue_wait(struct rpc_queue *queue, int64_t deadline_ms);

/* Start the call, wait for it on the calling thread's queue (running others'
 * `done` meanwhile), return call->rc. `done` may be NULL. */
MUST_CHECK int rpc_call_sync(struct rpc_client *client,
                             struct rpc_peer *peer,
                             struct rpc_call *call);

/* Like rpc_call_sync(), for a call that the peer holds for a long time. `done`
 * must be NULL. `should_abort` cancels the call by returning true. It is called
 * after rpc_client_check_long_polls() and at least every two seconds, on any
 * thread, and must not block. See also rpc_server_run_long_polls(). */
typedef bool rpc_should_abort(void *context);
MUST_CHECK int rpc_call_long_poll(struct rpc_client *client,
                                  struct rpc_peer *peer,
                                  struct rpc_call *call,
                                  rpc_should_abort *should_abort,
                                  void *context);

/* Have `should_abort` of each long poll called soon. Call it after a change
 * that may end one. The caller may hold any lock. NULL is allowed. */
void rpc_client_check_long_polls(struct rpc_client *client);
