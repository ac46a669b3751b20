/* Linearizable reads without the log: one per node, for all of its groups.
 *
 * A leader may serve a read when nobody can have been elected in its place
 * before the read arrived. That is asked of the other voters, one small RPC
 * (TermCheck) to each of as many nodes as make a majority, for all reads of all
 * groups that wait. A read costs a round trip, or up to two when it has to wait
 * for the answer to an earlier question; it costs no disk and trusts no clock.
 *
 * All on the threads that are there anyway: the one that submits sends the
 * question, the server's first poller takes the answer and runs `ready`. A
 * thread that mostly sleeps looks after peers that are silent. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/raft/raft_node.h"

/* How long a question may take, until the other voters are asked as well; and
 * until a read is given up. */
#define READ_CHECK_FALLBACK_MS 5
#define READ_CHECK_TIMEOUT_MS  500

struct read_check;

struct read_check_config {
    uint64_t cluster;
    uint32_t node;          /* this one */
    struct rpc_client *rpc; /* borrowed */
    int64_t fallback_ms;    /* 0: READ_CHECK_FALLBACK_MS */
    int64_t timeout_ms;     /* 0: READ_CHECK_TIMEOUT_MS */

    /* As raft_node_view(). Any thread. */
    int (*view)(void *context, uint32_t group, struct raft_view *ret_view);
    void *view_context; /* borrowed */

    /* Where a node is; NULL: not known. Asked anew for each question, so that
     * it may change. Any thread; must not call back. */
    struct rpc_peer *(*peer)(void *context, uint32_t node);
    void *peer_context; /* borrowed */
};

/* `config` is copied. Errors: -ENOMEM */
MUST_CHECK int read_check_new(const struct read_check_config *config,
                              struct read_check **ret_check);

/* After read_check_stop(), or never started. NULL is allowed. */
void read_check_free(struct read_check *check);

/* The method that answers other nodes, for rpc_server_new(); borrowed. It does
 * so from rpc_server_start() on, whether `check` has been started or not. */
const struct rpc_method *read_check_method(const struct read_check *check);

/* Begin to ask, on `server` (borrowed), started or about to be.
 * Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int read_check_start(struct read_check *check,
                                struct rpc_server *server);

/* Refuse the reads that wait and all later ones, with -EREMCHG, and return when
 * nothing is under way any more. Before rpc_server_stop(); not on a poller. */
void read_check_stop(struct read_check *check);

/* A read. The caller's memory; fill in the first part, keep it until `ready`
 * has run. */
struct read_request {
    uint32_t group;

    /* Called once: from within read_check_submit() when the answer is known at
     * once, else on the poller or, with an error, any thread. Must be short;
     * may submit. Hold no lock in read_check_submit() that it takes. */
    void (*ready)(struct read_request *request);

    /* 0: whatever anybody was told of before the submission is at or below
     * `index`; the read may be served when that is applied, in term `term`.
     * -EREMCHG: this node does not lead the group, or could not show that it
     * does within the timeout; or stopped. */
    int rc;
    uint64_t index;
    uint64_t term;

    /* Private. */
    struct read_request *next;
    uint64_t serial;       /* of the submissions, ascending */
    int64_t submitted_ms;  /* clock_mono_ms() */
    int64_t chosen_ms;     /* when voters were last chosen */
    struct raft_view view; /* at the submission */
    uint16_t chosen;    /* voters to be asked: bits by index in view.voters */
    uint16_t heard;     /* voters that have answered */
    size_t n_confirmed; /* of them, who stand by the leader */
};

/* Any thread. */
void read_check_submit(struct read_check *check, struct read_request *request);
