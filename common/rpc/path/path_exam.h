/* One examination of the path to a node: what is wrong with it, whether other
 * nodes reach the node, and which of them can be the relay.
 *
 * For path_watch.c, on the thread of the client's timers. No call blocks. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/rpc/path/raw_call.h"
#include "common/rpc/path/wire_probe.h"
#include "common/rpc/rpc_peer.h"

constexpr unsigned PATH_WITNESSES_MAX = 3;

enum exam_state {
    EXAM_WIRE,   /* the wire probe runs */
    EXAM_ECHO,   /* a large reply has been requested */
    EXAM_SEARCH, /* `fault` is known, and a relay may be needed */
    EXAM_ENDING, /* its calls are cancelled */
    EXAM_DONE
};

/* The caller zeroes it, and sets the fields up to `wire`. All pointers are
 * borrowed. */
struct path_exam {
    struct rpc_peer *peer;
    grpc_completion_queue *cq;                      /* of the timers */
    struct rpc_peer *witnesses[PATH_WITNESSES_MAX]; /* other nodes to query */
    size_t n_witnesses;
    enum path_fault previous; /* the last verdict */
    bool has_failed;          /* a call has found no connection */
    bool wants_echo;          /* also test large packets from the node */
    struct wire_probe wire;   /* set its parameters, except for the target */

    /* Results. */
    enum exam_state state;
    enum path_fault fault;
    /* A node that reaches the peer; may be NULL. Other threads may read it. */
    struct rpc_peer *_Atomic witness;
    bool can_relay; /* `witness` can be the relay */
    int64_t begin_ms;

    /* Private. */
    int64_t state_ms;   /* when the state was entered */
    int64_t queried_ms; /* when `query` was sent */
    size_t index;       /* in `witnesses`: the one to query */
    unsigned n_reached; /* replies of the peer to witnesses, in this state */
    struct raw_call echo;
    struct raw_call query;
};

/* Times are in clock_mono_ms(). */
void path_exam_start(struct path_exam *exam, int64_t now_ms);

/* Continue. Returns when to call again, unless the state is then EXAM_DONE. */
int64_t path_exam_step(struct path_exam *exam, int64_t now_ms);

/* Whether the node seems to hang: its kernel replies, but its process replies
 * neither to the echo nor to a witness. */
bool path_exam_seems_hung(const struct path_exam *exam, int64_t now_ms);

/* End an examination after rpc_timers_stop(), and wait for its calls. */
void path_exam_abort(struct path_exam *exam);
