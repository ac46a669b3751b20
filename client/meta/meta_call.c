/* How a request of the client library reaches the leader of its shard.
 *
 * meta_call_run() fixes the deadline, and calls run_round() for each attempt.
 * meta_call_start() takes the presumed leader from the cache that all threads
 * share (shard_routes.h), and sends the request. The thread waits on its own
 * RPC queue. meta_call_conclude() records in the cache that the node has
 * replied as the leader. The caller gets the reply, or the error that the reply
 * reports.
 *
 * What can go wrong:
 *
 * - The node does not lead, and replies EREMCHG. The cache moves to the leader
 *   that it names, or to the next replica. After the first such reply,
 *   await_next_attempt() continues at once if a leader is known. Otherwise it
 *   pauses, for 10 ms at first and 200 ms at most, to let an election finish.
 * - The leader is busy, and replies EAGAIN. It is called again after a pause.
 * - The node is unreachable. The cache skips it for a while, and the next
 *   replica is called. A pause follows only when all of them have failed.
 * - The node does not reply. run_round() cancels the attempt when other calls
 *   have found a different leader, or when the node has replied to no call of
 *   this client for a second. That time doubles after each timeout. A node
 *   that replies to other calls is only slow, and gets ATTEMPT_MS.
 * - The deadline passes, and the call fails with -ETIMEDOUT or -EHOSTUNREACH.
 *   A hard mount has no deadline, unless the call brings its own.
 * - The shard has lost its quorum. After one call has waited for it in vain,
 *   later ones fail with -EHOSTUNREACH as soon as they have tried each replica.
 * - The user interrupts the request. The next pause fails with -EINTR.
 * - The client is stopping. should_retry() allows only a few more attempts,
 *   each after EREMCHG. Once the client refuses calls, all of them fail with
 *   -EIO, except one that closes the session.
 *
 * An attempt without a reply may have been executed. Every attempt therefore
 * sends the same request, whose ops the shard recognises by their session and
 * sequence number. If the call fails nevertheless, its outcome is in doubt:
 * `attempts` counts how often it was sent, and lost_reply.h resolves it.
 *
 * meta_call_scatter() runs the same rounds for several shards at once, and
 * repeats only the calls that are not done. */
#include "client/meta/meta_call.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/calls/leader_call.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "proto/metadata.pb-c.h"

/* Timeout of one attempt, so that an interrupted request does not block its
 * process for the whole timeout. */
constexpr int ATTEMPT_MS = 5000;
constexpr int SLICE_MS = 50;       /* polling interval during an attempt */
constexpr int HELD_SLICE_MS = 250; /* the same with meta_call.is_held */
constexpr int PAUSE_MIN_MS = 10;
constexpr int PAUSE_MAX_MS = 200;
constexpr int FASTEST_MAX_MS = 200;

/* A caller may have fixed its deadline this long before the call. */
constexpr int DEADLINE_SLACK_MS = 500;

/* Number of leader hints that are followed even when retries are disabled. */
constexpr unsigned HINTS_MAX = 4;

/* The retry state of a call. */
struct retry_state {
    unsigned n_hints;  /* replies from non-leaders */
    unsigned n_failed; /* attempts without a reply */
    struct backoff backoff;
    int64_t attempt_timeout_ms; /* with the next attempt */
};

/* ------------------------------------------------------------- one attempt */

/* A timeout counts only if the node had enough time to reply. */
bool meta_call_is_unresponsive(int rc, const struct shard_target *target)
{
    return rc == -EHOSTUNREACH ||
           (rc == -ETIMEDOUT &&
            clock_mono_ms() - target->picked_ms >= META_PATIENCE_MS);
}

static bool is_transient(int rc)
{
    return rc == -EREMCHG || rc == -EHOSTUNREACH || rc == -ETIMEDOUT ||
           rc == -EAGAIN;
}

bool meta_call_conclude(struct shard_routes *routes,
                        struct meta_scatter_call *shot)
{
    const char *detail = "";
    int error =
        shot->rpc.rc == 0 ? leader_call_error(shot->rpc.reply, &detail) : 0;
    bool at_once = false;

    assert(shot->rpc.is_finished && !shot->is_done);
    assert(shot->target.shard == shot->call.shard);
    shot->call.attempts += shot->rpc.was_repeated;
    /* An attempt is cancelled if it is stuck. */
    shot->rc = shot->rpc.rc == -ECANCELED ? -ETIMEDOUT : shot->rpc.rc;
    if (meta_call_is_unresponsive(shot->rc, &shot->target)) {
        shard_routes_failed(routes, &shot->target);
    } else if (error == EREMCHG) {
        at_once = shard_routes_not_leader(routes, &shot->target,
                                          leader_call_hint(shot->rpc.reply));
    } else if (shot->rc == 0) {
        shard_routes_replied(routes, &shot->target);
    }
    if (error != 0) {
        shot->rc = -error;
        log_debug("metadata call failed method=%s shard=%u node=%u error=%s "
                  "detail=%s",
                  shot->call.method->path, shot->call.shard, shot->target.node,
                  err_text(shot->rc), detail);
    }
    shot->reply = shot->rc == 0 ? rpc_call_take_reply(&shot->rpc) : nullptr;
    shot->is_done = !is_transient(shot->rc);
    rpc_call_clear(&shot->rpc);
    return at_once;
}

void meta_call_start(struct meta_caller *caller,
                     struct rpc_queue *queue,
                     struct meta_scatter_call *shot,
                     int64_t deadline_ms)
{
    assert(!shot->is_done && shot->reply == nullptr);
    assert(shot->call.request->descriptor == shot->call.method->request_type);
    shard_routes_pick(caller->routes, shot->call.shard, &shot->target);
    shot->call.attempts++;
    shot->rpc = (struct rpc_call){ .method = shot->call.method,
                                   .lane = RPC_CONTROL,
                                   .request = shot->call.request,
                                   .deadline_ms = deadline_ms };
    rpc_call_start(queue, shot->target.peer, &shot->rpc);
}

/* Make one attempt at each call that is not done, of which there must be one.
 * Returns whether meta_call_conclude() was true for any. */
static bool run_round(struct meta_caller *caller,
                      struct rpc_queue *queue,
                      struct meta_scatter_call *shots,
                      size_t n,
                      int64_t patience_ms,
                      int64_t deadline_ms)
{
    int64_t slice_ms = shots[0].call.is_held ? HELD_SLICE_MS : SLICE_MS;
    size_t n_started = 0;
    bool at_once = false;

    assert(patience_ms >= META_PATIENCE_MS && patience_ms <= ATTEMPT_MS);
    for (size_t i = 0; i < n; i++) {
        if (!shots[i].is_done) {
            meta_call_start(caller, queue, &shots[i], deadline_ms);
            n_started++;
        }
    }
    assert(n_started > 0);
    for (bool is_any_running = true; is_any_running;) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + slice_ms);
        is_any_running = false;
        for (size_t i = 0; i < n; i++) {
            bool is_running = !shots[i].is_done && !shots[i].rpc.is_finished;

            if (is_running &&
                shard_routes_is_stuck(caller->routes, &shots[i].target,
                                      patience_ms)) {
                rpc_call_cancel(&shots[i].rpc);
            }
            is_any_running |= is_running;
        }
    }
    for (size_t i = 0; i < n; i++) {
        at_once |=
            !shots[i].is_done && meta_call_conclude(caller->routes, &shots[i]);
    }
    if (shots->rc == 0) {
        int64_t ms = 1 + clock_mono_ms() - shots->target.picked_ms;
        int64_t best_ms = caller->fastest_ms;

        caller->fastest_ms = MIN(ms, best_ms != 0 ? best_ms : FASTEST_MAX_MS);
    }
    return at_once;
}

/* ----------------------------------------------------------------- retries */

static bool is_refused(struct meta_caller *caller, const struct meta_call *call)
{
    const Gabion__SubmitRequest *submit = (const void *)call->request;

    return caller->refusing &&
           (call->request->descriptor != &gabion__submit_request__descriptor ||
            submit->op[0]->body_case != GABION__OP__BODY_CLOSE_SESSION);
}

/* A node that has just returned seems down until gRPC's next attempt to connect
 * (rpc_args.c), so only later failures show that it still is. */
constexpr int RECONNECT_MS = 250;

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
    return !caller->stopping ||
           (rc == -EREMCHG && retry_state->n_hints < HINTS_MAX);
}

/* A call with a short deadline of its own says little about the shard. */
static void note_failure(struct meta_caller *caller,
                         const struct meta_call *call,
                         int64_t begin_ms,
                         int rc)
{
    int64_t whole_ms =
        caller->timeout_ms - MIN(caller->timeout_ms / 8, DEADLINE_SLACK_MS);

    if (is_transient(rc) && !caller->hard &&
        clock_mono_ms() - begin_ms >= whole_ms &&
        shard_routes_timed_out(caller->routes, call->shard, begin_ms)) {
        log_error("too few replicas of a metadata shard are reachable, calls "
                  "fail at once until they return shard=%u",
                  call->shard);
    }
}

/* Errors: -EINTR */
static int await_next_attempt(struct retry_state *retry_state,
                              const struct shard_target *target,
                              int rc,
                              bool at_once)
{
    assert(is_transient(rc) && (!at_once || rc == -EREMCHG));
    if (rc == -EREMCHG && retry_state->n_hints++ == 0 && at_once) {
        return 0;
    }
    if (rc == -ETIMEDOUT) {
        retry_state->attempt_timeout_ms =
            backoff_next(retry_state->attempt_timeout_ms, 0, ATTEMPT_MS);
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
    struct rpc_queue *queue = rpc_client_thread_queue(caller->rpc);
    struct meta_scatter_call shot = { .call = *call };
    /* should_retry() checks the deadline, also before attempts without a pause.
     */
    struct retry_state retry_state = {
        .backoff = { INT64_MAX, PAUSE_MIN_MS, PAUSE_MAX_MS,
                     caller->is_interrupted },
        .attempt_timeout_ms = META_PATIENCE_MS,
    };
    int64_t begin_ms = clock_mono_ms();
    size_t n_attempts = 0;
    int64_t timeout_at_ms = call->deadline_ms != 0 ? call->deadline_ms
                            : caller->hard         ? INT64_MAX
                                           : begin_ms + caller->timeout_ms;

    while (queue != nullptr && !is_refused(caller, call)) {
        int64_t deadline_ms = clock_mono_ms() + ATTEMPT_MS;
        bool at_once =
            run_round(caller, queue, &shot, 1, retry_state.attempt_timeout_ms,
                      MIN(deadline_ms, timeout_at_ms));
        int rc = shot.rc;

        assert((rc == 0) == (shot.reply != nullptr));
        assert(shot.call.attempts > call->attempts);
        call->attempts = shot.call.attempts;
        *ret_reply = shot.reply;
        if (!should_retry(caller, &retry_state, rc, timeout_at_ms)) {
            note_failure(caller, call, begin_ms, rc);
            return last_error(rc);
        }
        log_debug("retrying metadata call method=%s shard=%u node=%u error=%s",
                  call->method->path, call->shard, shot.target.node,
                  err_text(rc));
        rc = await_next_attempt(&retry_state, &shot.target, rc, at_once);
        if (rc != 0) {
            return rc;
        }
        if (++n_attempts >= shot.target.n_replicas &&
            shard_routes_is_hopeless(caller->routes, call->shard,
                                     begin_ms + RECONNECT_MS)) {
            return -EHOSTUNREACH;
        }
    }
    return queue != nullptr ? -EIO : -ENOMEM;
}

/* ------------------------------------------------------------ many at once */

void meta_call_scatter(struct meta_caller *caller,
                       struct meta_scatter_call *shots,
                       size_t n,
                       int64_t deadline_ms)
{
    struct rpc_queue *queue = rpc_client_thread_queue(caller->rpc);
    struct backoff backoff = { deadline_ms, PAUSE_MIN_MS, PAUSE_MAX_MS,
                               nullptr };
    size_t n_done = 0; /* the calls before this one are done */

    for (size_t i = 0; i < n; i++) {
        shots[i].rc = -ENOMEM;
        shots[i].reply = nullptr;
        shots[i].is_done = queue == nullptr;
    }
    for (bool is_first = true; queue != nullptr && n > 0; is_first = false) {
        bool at_once =
            run_round(caller, queue, shots, n, META_PATIENCE_MS, deadline_ms);

        while (n_done < n && shots[n_done].is_done) {
            n_done++;
        }
        if (n_done == n || caller->stopping || clock_mono_ms() >= deadline_ms ||
            (!(is_first && at_once) && backoff_wait(&backoff) != 0)) {
            break;
        }
    }
    for (size_t i = 0; i < n; i++) {
        assert((shots[i].rc == 0) == (shots[i].reply != nullptr));
        shots[i].rc = last_error(shots[i].rc);
    }
}
