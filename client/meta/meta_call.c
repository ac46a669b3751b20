#include "client/meta/meta_call.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "proto/metadata.pb-c.h"

/* Timeout of one attempt, so that an interrupted request does not block its
 * process for the whole timeout. */
#define ATTEMPT_MS    5000
#define SLICE_MS      50  /* polling interval during an attempt */
#define HELD_SLICE_MS 250 /* the same with meta_call.is_held */
#define PAUSE_MIN_MS  10
#define PAUSE_MAX_MS  200

/* Number of leader hints that are followed even when retries are disabled. */
#define HINTS_MAX 4u

/* What every reply of the service begins with. */
struct reply_head {
    ProtobufCMessage base;
    int32_t error;
    char *detail;
    uint32_t leader;
};

#define ASSERT_REPLY_HEAD(type)                                              \
    _Static_assert(                                                          \
        offsetof(type, error) == offsetof(struct reply_head, error) &&       \
            offsetof(type, detail) == offsetof(struct reply_head, detail) && \
            offsetof(type, leader) == offsetof(struct reply_head, leader),   \
        "every reply begins with error, detail and leader")

ASSERT_REPLY_HEAD(Gabion__SubmitReply);
ASSERT_REPLY_HEAD(Gabion__HeartbeatReply);
ASSERT_REPLY_HEAD(Gabion__AttrReply);
ASSERT_REPLY_HEAD(Gabion__ReadDirReply);
ASSERT_REPLY_HEAD(Gabion__ReadLinkReply);
ASSERT_REPLY_HEAD(Gabion__GetXattrReply);
ASSERT_REPLY_HEAD(Gabion__GetLayoutReply);
ASSERT_REPLY_HEAD(Gabion__PackFileReply);
ASSERT_REPLY_HEAD(Gabion__FindLockReply);
ASSERT_REPLY_HEAD(Gabion__RenewSharesReply);
ASSERT_REPLY_HEAD(Gabion__ShardStatsReply);

/* The retry state of a call. */
struct retry_state {
    unsigned n_hints;  /* replies from non-leaders */
    unsigned n_failed; /* attempts without a reply */
    struct backoff backoff;
    int64_t attempt_timeout_ms; /* with the next attempt */
};

/* ------------------------------------------------------------- one attempt */

static struct rpc_call make_rpc(const struct meta_call *call,
                                int64_t deadline_ms)
{
    return (struct rpc_call){ .method = call->method,
                              .lane = RPC_CONTROL,
                              .request = call->request,
                              .reply_type = call->reply_type,
                              .deadline_ms = deadline_ms };
}

/* Errno that a shard sends: positive, in the kernel's range. */
static int decode_error(int32_t error)
{
    return error > 0 && error < 4096 ? -error : -EPROTO;
}

/* A timeout counts only if the node had enough time to reply. */
bool meta_call_is_unresponsive(int rc, const struct shard_target *target)
{
    return rc == -EHOSTUNREACH ||
           (rc == -ETIMEDOUT &&
            clock_mono_ms() - target->picked_ms >= META_PATIENCE_MS);
}

/* Take the result of the finished call, and update the leader cache. -EREMCHG:
 * the target is not the leader; `*ret_at_once` indicates whether to try another
 * replica immediately. */
static int conclude(struct meta_caller *caller,
                    const struct meta_call *call,
                    const struct shard_target *target,
                    struct rpc_call *rpc,
                    ProtobufCMessage **ret_reply,
                    bool *ret_at_once)
{
    /* The attempt was cancelled because it was stuck. */
    int rc = rpc->rc == -ECANCELED ? -ETIMEDOUT : rpc->rc;
    const struct reply_head *head;
    ProtobufCMessage *reply;

    *ret_at_once = false;
    if (rc != 0) {
        rpc_call_clear(rpc);
        if (meta_call_is_unresponsive(rc, target)) {
            shard_routes_failed(caller->routes, target);
        }
        return rc;
    }
    reply = rpc_call_take_reply(rpc);
    rpc_call_clear(rpc);
    head = (const struct reply_head *)reply;
    rc = head->error != 0 ? decode_error(head->error) : 0;
    if (rc == -EREMCHG) {
        *ret_at_once =
            shard_routes_not_leader(caller->routes, target, head->leader);
    } else {
        shard_routes_replied(caller->routes, target);
    }
    if (rc != 0) {
        assert(rc < 0);
        log_debug("metadata call failed method=%s shard=%u node=%u error=%s "
                  "detail=%s",
                  call->method, call->shard, target->node, err_text(rc),
                  head->detail);
        protobuf_c_message_free_unpacked(reply, NULL);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}

/* The result of one attempt. */
struct outcome {
    struct shard_target target; /* the replica that was called */
    ProtobufCMessage *reply;    /* owned: NULL after an error */
    bool at_once;               /* see conclude() */
};

static void run_rpc(struct meta_caller *caller,
                    const struct meta_call *call,
                    const struct shard_target *target,
                    int64_t timeout_ms,
                    struct rpc_call *rpc)
{
    struct rpc_queue *queue = rpc_client_thread_queue(caller->rpc);
    int64_t slice_ms = call->is_held ? HELD_SLICE_MS : SLICE_MS;

    rpc_call_start(queue, target->peer, rpc);
    while (!rpc->is_finished) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + slice_ms);
        if (!rpc->is_finished &&
            shard_routes_is_stuck(caller->routes, target, timeout_ms)) {
            rpc_call_cancel(rpc);
        }
    }
}

static int attempt(struct meta_caller *caller,
                   struct meta_call *call,
                   int64_t attempt_timeout_ms,
                   int64_t deadline_ms,
                   struct outcome *ret_outcome)
{
    struct rpc_queue *queue = rpc_client_thread_queue(caller->rpc);
    struct shard_target *target = &ret_outcome->target;
    struct rpc_call rpc;

    *ret_outcome = (struct outcome){ .reply = NULL };
    if (queue == NULL) {
        return -ENOMEM;
    }
    shard_routes_pick(caller->routes, call->shard, target);
    call->attempts++;
    rpc = make_rpc(call, deadline_ms);
    run_rpc(caller, call, target, attempt_timeout_ms, &rpc);
    return conclude(caller, call, target, &rpc, &ret_outcome->reply,
                    &ret_outcome->at_once);
}

/* ----------------------------------------------------------------- retries */

static bool is_stopping(const struct meta_caller *caller)
{
    return __atomic_load_n(&caller->stopping, __ATOMIC_RELAXED);
}

static bool is_refused(struct meta_caller *caller, const struct meta_call *call)
{
    const Gabion__SubmitRequest *submit = (const void *)call->request;

    return __atomic_load_n(&caller->refusing, __ATOMIC_RELAXED) &&
           (call->request->descriptor != &gabion__submit_request__descriptor ||
            submit->op[0]->body_case != GABION__OP__BODY_CLOSE_SESSION);
}

/* The callers check their deadlines, also before attempts without a pause. */
static struct backoff new_backoff(const struct meta_caller *caller)
{
    return (struct backoff){ INT64_MAX, PAUSE_MIN_MS, PAUSE_MAX_MS,
                             caller->is_interrupted };
}

/* Whether the error is transient. */
static bool is_transient(int rc)
{
    return rc == -EREMCHG || rc == -EHOSTUNREACH || rc == -ETIMEDOUT ||
           rc == -EAGAIN;
}

/* The error to return when retries are exhausted. */
static int last_error(int rc)
{
    return rc == -EREMCHG || rc == -EAGAIN ? -ETIMEDOUT : rc;
}

/* `timeout_at_ms`: INT64_MAX for a hard call. */
static bool should_retry(struct meta_caller *caller,
                         const struct retry_state *retry_state,
                         int rc,
                         int64_t timeout_at_ms)
{
    if (!is_transient(rc) || clock_mono_ms() >= timeout_at_ms) {
        return false;
    }
    return !is_stopping(caller) ||
           (rc == -EREMCHG && retry_state->n_hints < HINTS_MAX);
}

/* Errors: -EINTR */
static int await_next_attempt(struct retry_state *retry_state,
                              const struct shard_target *target,
                              int rc,
                              bool at_once)
{
    if (rc == -EREMCHG && retry_state->n_hints++ == 0 && at_once) {
        return 0;
    }
    if (rc == -ETIMEDOUT && retry_state->attempt_timeout_ms < ATTEMPT_MS) {
        retry_state->attempt_timeout_ms *= 2;
    }
    if (rc != -EREMCHG && rc != -EAGAIN &&
        ++retry_state->n_failed % target->n_replicas != 0) {
        return 0;
    }
    return backoff_wait(&retry_state->backoff);
}

int meta_call_run(struct meta_caller *caller,
                  struct meta_call *call,
                  ProtobufCMessage **ret_reply)
{
    struct retry_state retry_state = { .backoff = new_backoff(caller),
                                       .attempt_timeout_ms = META_PATIENCE_MS };
    int64_t timeout_at_ms = call->deadline_ms != 0 ? call->deadline_ms
                            : caller->hard
                                ? INT64_MAX
                                : clock_mono_ms() + caller->timeout_ms;

    while (!is_refused(caller, call)) {
        int64_t deadline_ms = clock_mono_ms() + ATTEMPT_MS;
        struct outcome outcome;
        int rc = attempt(caller, call, retry_state.attempt_timeout_ms,
                         MIN(deadline_ms, timeout_at_ms), &outcome);

        if (rc == 0) {
            *ret_reply = outcome.reply;
        }
        if (!should_retry(caller, &retry_state, rc, timeout_at_ms)) {
            return last_error(rc);
        }
        log_debug("retrying metadata call method=%s shard=%u node=%u error=%s",
                  call->method, call->shard, outcome.target.node, err_text(rc));
        rc = await_next_attempt(&retry_state, &outcome.target, rc,
                                outcome.at_once);
        if (rc != 0) {
            return rc;
        }
    }
    return -EIO;
}

int meta_call_await_slots(const struct meta_caller *caller,
                          uint64_t version,
                          int64_t deadline_ms)
{
    struct backoff backoff = { deadline_ms, PAUSE_MIN_MS, PAUSE_MIN_MS,
                               caller->is_interrupted };
    int64_t end_ms = clock_mono_ms() + PAUSE_MAX_MS;
    int rc = 0;

    while (rc == 0 && clock_mono_ms() < end_ms &&
           shard_routes_slots_version(caller->routes) == version) {
        rc = is_stopping(caller) ? -ETIMEDOUT : backoff_wait(&backoff);
    }
    return rc;
}

/* ------------------------------------------------------------ many at once */

/* Start all unfinished calls, and wait for them. */
static void run_round(struct meta_caller *caller,
                      struct rpc_queue *queue,
                      struct meta_scatter_call *shots,
                      size_t n,
                      int64_t deadline_ms)
{
    size_t n_running = 0;

    for (size_t i = 0; i < n; i++) {
        struct meta_scatter_call *shot = &shots[i];

        if (!shot->is_done) {
            shard_routes_pick(caller->routes, shot->call.shard, &shot->target);
            shot->call.attempts++;
            shot->rpc = make_rpc(&shot->call, deadline_ms);
            rpc_call_start(queue, shot->target.peer, &shot->rpc);
            n_running++;
        }
    }
    while (n_running > 0) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + SLICE_MS);
        n_running = 0;
        for (size_t i = 0; i < n; i++) {
            struct meta_scatter_call *shot = &shots[i];

            if (shot->is_done || shot->rpc.is_finished) {
                continue;
            }
            n_running++;
            if (shard_routes_is_stuck(caller->routes, &shot->target,
                                      META_PATIENCE_MS)) {
                rpc_call_cancel(&shot->rpc);
            }
        }
    }
}

/* Returns the number of calls that must be retried. */
static size_t conclude_round(struct meta_caller *caller,
                             struct meta_scatter_call *shots,
                             size_t n,
                             bool *ret_at_once)
{
    size_t n_left = 0;

    *ret_at_once = false;
    for (size_t i = 0; i < n; i++) {
        struct meta_scatter_call *shot = &shots[i];
        bool at_once;

        if (shot->is_done) {
            continue;
        }
        shot->rc = conclude(caller, &shot->call, &shot->target, &shot->rpc,
                            &shot->reply, &at_once);
        shot->is_done = !is_transient(shot->rc);
        n_left += !shot->is_done;
        *ret_at_once = *ret_at_once || at_once;
    }
    return n_left;
}

void meta_call_scatter(struct meta_caller *caller,
                       struct meta_scatter_call *shots,
                       size_t n,
                       int64_t deadline_ms)
{
    struct rpc_queue *queue = rpc_client_thread_queue(caller->rpc);
    struct backoff backoff = { deadline_ms, PAUSE_MIN_MS, PAUSE_MAX_MS, NULL };
    bool at_once;

    for (size_t i = 0; i < n; i++) {
        shots[i].rc = -ENOMEM;
        shots[i].reply = NULL;
        shots[i].is_done = queue == NULL;
    }
    for (bool is_first = true; queue != NULL; is_first = false) {
        run_round(caller, queue, shots, n, deadline_ms);
        if (conclude_round(caller, shots, n, &at_once) == 0 ||
            is_stopping(caller) || clock_mono_ms() >= deadline_ms ||
            (!(is_first && at_once) && backoff_wait(&backoff) != 0)) {
            break;
        }
    }
    for (size_t i = 0; i < n; i++) {
        shots[i].rc = last_error(shots[i].rc);
    }
}
