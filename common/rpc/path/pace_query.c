#include "common/rpc/path/pace_query.h"

#include <stdio.h>

constexpr int POLL_MS = 25; /* the queue is served only when a timer runs */
constexpr int REST_MS = 500;

/* A slow node is queried until it has recovered. */
constexpr int REST_SLOW_MS = 2000;

constexpr int HUNG_MS = 1500; /* a failure after this long was not a refusal */
constexpr int QUERY_MS = 5000;

static void start(struct pace_query *query, int64_t now_ms)
{
    query->call = (struct raw_call){
        .exchange = { .method = PACE_METHOD,
                      .cq = query->cq,
                      .deadline_ms = now_ms + QUERY_MS },
        .done = raw_call_clear,
    };
    (void)snprintf(query->call.header, sizeof query->call.header, "%s",
                   query->need == PACE_NEED_LAGGING ? PACE_LAGGING : "-");
    query->need = PACE_NEED_NONE;
    query->sent_ms = now_ms;
    query->is_awaited =
        raw_call_start(&query->call, &query->peer->links[RPC_CONTROL]) == 0;
}

/* A node that is down is not slow. But the queue of a slow link also breaks
 * connections, so it stays avoided. */
static void take_result(struct pace_query *query, int64_t now_ms)
{
    grpc_status_code status = query->call.batch.status;

    query->is_hung =
        !rpc_status_is_reply(status) && (query->is_slow || query->is_hung ||
                                         now_ms - query->sent_ms >= HUNG_MS);
    if (status != GRPC_STATUS_DEADLINE_EXCEEDED) {
        query->is_slow = status == PACE_SLOW_STATUS;
    }
    query->is_awaited = false;
}

int64_t pace_query_step(struct pace_query *query, int64_t now_ms)
{
    int64_t due_ms;

    if (query->call.is_running) {
        return now_ms + POLL_MS;
    }
    if (query->is_awaited) {
        take_result(query, now_ms);
    }
    if (!query->is_slow && !query->is_hung && query->need == PACE_NEED_NONE) {
        return INT64_MAX;
    }
    due_ms = query->sent_ms + (query->is_slow ? REST_SLOW_MS : REST_MS);
    if (now_ms < due_ms) {
        return due_ms;
    }
    start(query, now_ms);
    return now_ms + POLL_MS;
}
