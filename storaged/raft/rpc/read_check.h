/* Linearizable reads without log entries (Raft's ReadIndex). A node has one
 * read_check for all of its groups.
 *
 * A leader may serve a read if no other leader can have been elected before the
 * read arrived. To confirm that, it sends one small RPC (TermCheck) to just
 * enough voters' nodes for a quorum, batching the waiting reads of all groups.
 * A read costs one round trip, or up to two if it must wait for the reply to an
 * earlier check. It needs no disk I/O and relies on no clock.
 *
 * The work runs on existing threads: the submitting thread sends the request,
 * and the server's first poller receives the reply and runs `ready`. A mostly
 * idle thread handles unresponsive peers. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/raft/raft_node.h"

/* FALLBACK_MS: how long to wait for a reply before the other voters are queried
 * too. TIMEOUT_MS: how long until a read fails, plus two round trips. */
constexpr int READ_CHECK_FALLBACK_MS = 5;
constexpr int READ_CHECK_TIMEOUT_MS = 500;

struct read_check;

struct read_check_config {
    uint64_t cluster;
    uint32_t node;          /* this node's id */
    struct rpc_client *rpc; /* borrowed */
    int64_t fallback_ms;    /* 0: READ_CHECK_FALLBACK_MS */
    int64_t timeout_ms;     /* 0: READ_CHECK_TIMEOUT_MS */

    /* Works like raft_node_view(). Called from any thread. */
    int (*view)(void *context, uint32_t group, struct raft_view *ret_view);
    void *view_context; /* borrowed */

    /* Return a node's RPC peer, or NULL if it is unknown. Called for each
     * request, so the result may change. Called from any thread; must not call
     * back. */
    struct rpc_peer *(*peer)(void *context, uint32_t node);
    void *peer_context; /* borrowed */
};

/* `config` is copied. Errors: -ENOMEM */
MUST_CHECK int read_check_new(const struct read_check_config *config,
                              struct read_check **ret_check);

/* Call after read_check_stop(), unless never started. NULL is allowed. */
void read_check_free(struct read_check *check);

/* Add TermCheck to the RPCs of a server. It replies to other nodes from
 * rpc_server_start() on, whether or not `check` is started. */
void read_check_bind(struct read_check *check, struct rpc_bindings *bindings);

/* Start sending term checks through `server` (borrowed), which is running or
 * about to start.
 * Errors: -ENOMEM; -EAGAIN no thread could be created */
MUST_CHECK int read_check_start(struct read_check *check,
                                struct rpc_server *server);

/* Fail all waiting and future reads with -EREMCHG, and return once nothing is
 * in flight. Call before rpc_server_stop(), and not on a poller thread. */
void read_check_stop(struct read_check *check);

/* A read request. The caller provides the memory, sets `group` and `ready`, and
 * keeps it valid until `ready` has run. */
struct read_request {
    uint32_t group;

    /* Called once: inside read_check_submit() if the result is known
     * immediately, otherwise on the poller thread or, for an error, on any
     * thread. Must be short; may submit. The caller of read_check_submit() must
     * hold no lock that this callback takes. */
    void (*ready)(struct read_request *request);

    /* 0: every change acknowledged before the submission is at or below
     * `index`. The read may be served once `index` is applied, in term `term`.
     * -EREMCHG: this node does not lead the group, could not confirm its
     * leadership within the timeout, or has stopped. */
    int rc;
    uint64_t index;
    uint64_t term;

    /* Private. */
    struct read_request *next;
    uint64_t serial;       /* of the submissions, ascending */
    int64_t submitted_ms;  /* clock_mono_ms(); its timeout counts from here */
    int64_t chosen_ms;     /* when voters were last chosen */
    struct raft_view view; /* at the submission */
    uint16_t chosen;       /* voters to query: bits by index in view.voters */
    uint16_t replied;      /* voters that have replied */
    size_t n_confirmed;    /* replies that confirm the leadership */
};

/* Callable from any thread. */
void read_check_submit(struct read_check *check, struct read_request *request);
