/* A caller's queries of whether one node is slow. The node knows that, because
 * it compares its disks and its link with those of other nodes.
 *
 * For the modules of this folder. No call blocks. Not thread-safe. */
#pragma once

#include <stdint.h>

#include "common/rpc/path/raw_call.h"
#include "common/rpc/rpc_peer.h"

/* The call has no messages. The node replies with OK or with PACE_SLOW_STATUS,
 * and tests its link if the header is PACE_LAGGING. */
#define PACE_METHOD  "/gabion.Rpc/Pace"
#define PACE_LAGGING "lagging"
constexpr int PACE_SLOW_STATUS = GRPC_STATUS_FAILED_PRECONDITION;

/* Why a query is needed, in order of urgency. */
enum pace_need {
    PACE_NEED_NONE,
    PACE_NEED_ROUTINE,
    PACE_NEED_LAGGING
};

/* The caller zeroes it and sets the first two fields, which are borrowed. It
 * must not be moved. */
struct pace_query {
    struct rpc_peer *peer;
    grpc_completion_queue *cq; /* of the timers */
    enum pace_need need;       /* the caller may raise it */

    /* Results. A disk can also block the threads that reply. */
    bool is_slow;
    bool is_hung; /* no reply since a query timed out, or since it was slow */

    /* Private. */
    bool is_awaited;
    int64_t sent_ms;
    struct raw_call call;
};

/* Take the reply, and send a query if one is due. Returns when to call again.
 * For the thread of the timers. */
int64_t pace_query_step(struct pace_query *query, int64_t now_ms);
