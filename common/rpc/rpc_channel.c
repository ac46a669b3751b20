#include "common/rpc/rpc_channel.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_probe.h"
#include "common/rpc/rpc_timers.h"

/* A server is probed this long after its last reply, but not before a call has
 * waited for half of that. It then has as long again to reply. */
constexpr int PROBE_MS = 2000;

/* A call whose reply is due, or a busy stream, waits only so long for a probe.
 */
constexpr int HURRIED_PROBE_MS = 750;

/* Probes are due at multiples of this, so that channels share wake-ups. */
constexpr int GRID_MS = 250;

/* A check that is this late shows that this process did not run. */
constexpr int STALL_MS = 250;

/* A server that stalls for this long fails a probe. */
constexpr int64_t SERVER_MARGIN_MS = INT64_C(2) * PROBE_MS;

/* A call with blocks that takes this long shows that the link is saturated. */
constexpr int SATURATED_MS = PROBE_MS / 4;

#define DEADLINE_REASON "the deadline has passed"

static int64_t on_grid(int64_t ms)
{
    return ms - ms % GRID_MS;
}

static struct rpc_dialer *new_dialer(const struct rpc_channel *channel)
{
    return rpc_dialer_new(channel->route, channel->route->target,
                          channel->is_patient);
}

/* ---------------------------------------------------------------- exchanges */

/* The server ends a call too, in case its caller is frozen. It counts from a
 * cached time, which is as old as its last stall, so without a margin it could
 * end the call early. A relay needs the exact deadline for its own call. */
static int64_t server_deadline_ms(const struct rpc_exchange *exchange)
{
    bool is_exact = exchange->deadline_ms > INT64_MAX - SERVER_MARGIN_MS ||
                    strcmp(exchange->method, RPC_FORWARD_METHOD) == 0;

    return exchange->deadline_ms + (is_exact ? 0 : SERVER_MARGIN_MS);
}

/* An exchange that cannot be sent also gets a call, so that it ends on its
 * queue like any other. */
static void create_call(struct rpc_exchange *exchange)
{
    const struct rpc_channel *channel = exchange->channel;
    grpc_channel *grpc =
        channel->grpc != nullptr && exchange->abort_reason == nullptr
            ? channel->grpc
            : rpc_timers_lame_channel(channel->route->timers);

    assert(exchange->call == nullptr);
    exchange->call = rpc_grpc_call(grpc, exchange->cq, exchange->method,
                                   server_deadline_ms(exchange));
}

int64_t rpc_channel_next_probe_ms(const struct rpc_channel *channel)
{
    return channel->probe == nullptr ? channel->probe_ms : INT64_MAX;
}

int64_t rpc_channel_add(struct rpc_channel *channel,
                        struct rpc_exchange *exchange,
                        int64_t now_ms)
{
    exchange->channel = channel;
    exchange->begin_ms = now_ms;
    exchange->abort_reason = channel->close_reason;
    exchange->abort_status = GRPC_STATUS_UNAVAILABLE;
    TAILQ_INSERT_TAIL(&channel->exchanges, exchange, link);
    channel->n_exchanges++;
    if (exchange->deadline_ms <= now_ms) {
        exchange->abort_reason = DEADLINE_REASON;
        exchange->abort_status = GRPC_STATUS_DEADLINE_EXCEEDED;
    }
    assert(exchange->wire == nullptr || exchange->abort_reason == nullptr);
    if (exchange->wire == nullptr &&
        (channel->grpc != nullptr || exchange->abort_reason != nullptr ||
         exchange->start == nullptr)) {
        create_call(exchange);
    }
    if (channel->close_reason != nullptr) {
        return exchange->deadline_ms;
    }
    if (channel->probe_ms == INT64_MAX) {
        channel->probe_ms =
            on_grid(MAX(channel->replied_ms + PROBE_MS, now_ms + PROBE_MS / 2));
    }
    if (exchange->wire == nullptr) {
        channel->is_owed = true;
        (void)rpc_channel_hurry(channel, now_ms + exchange->held_ms);
    }
    return MIN(exchange->deadline_ms, rpc_channel_next_probe_ms(channel));
}

int64_t rpc_channel_hurry(struct rpc_channel *channel, int64_t now_ms)
{
    if (channel->probe != nullptr || channel->probe_ms == INT64_MAX) {
        return INT64_MAX;
    }
    channel->probe_ms =
        MIN(channel->probe_ms, on_grid(now_ms + HURRIED_PROBE_MS));
    return channel->probe_ms;
}

/* Begin a new period of waiting at `ms`, if any exchange is left. */
static void note_reply(struct rpc_channel *channel, int64_t ms)
{
    const struct rpc_exchange *exchange;

    rpc_probe_free(channel->probe);
    channel->probe = nullptr;
    channel->replied_ms = ms;
    channel->probe_ms =
        channel->n_exchanges > 0 && channel->close_reason == nullptr
            ? on_grid(ms + PROBE_MS)
            : INT64_MAX;
    channel->is_owed = false;
    TAILQ_FOREACH (exchange, &channel->exchanges, link) {
        if (exchange->wire == nullptr) {
            channel->is_owed = true;
            (void)rpc_channel_hurry(
                channel, MAX(ms, exchange->begin_ms + exchange->held_ms));
            if (exchange->held_ms == 0) {
                break; /* no other can be due earlier */
            }
        }
    }
}

/* Callers cancel a call that seems stuck before its wire counts as stalled. The
 * pool must back off then too, or each new wire would hold up another call. */
static void return_wire(struct rpc_exchange *exchange, int64_t now_ms)
{
    struct express_pool *pool = &exchange->channel->express;
    enum express_fault fault = express_wire_fault(exchange->wire);

    if (fault == EXPRESS_CLOSED && exchange->is_prompt &&
        now_ms >=
            express_wire_progress_ms(exchange->wire) + EXPRESS_STALL_MS / 2) {
        fault = EXPRESS_STALLED;
    }
    express_pool_put(pool, exchange->wire, fault, now_ms);
    exchange->wire = nullptr;
}

bool rpc_channel_fall_back(struct rpc_exchange *exchange)
{
    assert(express_wire_fault(exchange->wire) != EXPRESS_SOUND);
    if (exchange->abort_reason != nullptr) {
        return false;
    }
    return_wire(exchange, clock_mono_ms());
    exchange->channel->is_owed = true;
    (void)rpc_channel_hurry(exchange->channel, clock_mono_ms());
    create_call(exchange);
    exchange->start(exchange);
    return true;
}

/* A reply on a wire says nothing about the connection on which other exchanges
 * wait, or have waited in vain. But on a saturated link, a probe would wait too
 * long behind their blocks. */
static bool replaces_probe(const struct rpc_exchange *exchange, int64_t now_ms)
{
    const struct rpc_channel *channel = exchange->channel;

    return exchange->wire == nullptr || !channel->is_owed ||
           (channel->express.is_bulk &&
            now_ms >= exchange->begin_ms + SATURATED_MS);
}

void rpc_channel_remove(struct rpc_exchange *exchange, grpc_status_code status)
{
    struct rpc_channel *channel = exchange->channel;
    int64_t now_ms = clock_mono_ms();
    bool is_alive =
        rpc_status_is_reply(status) && replaces_probe(exchange, now_ms);

    if (exchange->wire != nullptr) {
        return_wire(exchange, now_ms);
    }
    TAILQ_REMOVE(&channel->exchanges, exchange, link);
    channel->n_exchanges--;
    exchange->channel = nullptr;
    if (is_alive) {
        note_reply(channel, now_ms);
    }
}

void rpc_channel_abort(struct rpc_exchange *exchange,
                       grpc_status_code status,
                       const char *reason)
{
    if (exchange->abort_reason != nullptr) {
        return;
    }
    exchange->abort_reason = reason;
    exchange->abort_status = status;
    if (exchange->wire != nullptr) {
        express_wire_break(exchange->wire, EXPRESS_CLOSED);
    } else if (exchange->call != nullptr) {
        (void)grpc_call_cancel(exchange->call, nullptr);
    } else {
        create_call(exchange);
        exchange->start(exchange);
    }
}

/* ------------------------------------------------------------------- checks */

/* Returns the next deadline. */
static int64_t expire(struct rpc_channel *channel, int64_t now_ms)
{
    struct rpc_exchange *exchange;
    int64_t next_ms = INT64_MAX;

    TAILQ_FOREACH (exchange, &channel->exchanges, link) {
        if (exchange->deadline_ms <= now_ms) {
            rpc_channel_abort(exchange, GRPC_STATUS_DEADLINE_EXCEEDED,
                              DEADLINE_REASON);
        } else {
            next_ms = MIN(next_ms, exchange->deadline_ms);
        }
    }
    return next_ms;
}

/* At the server's limit, gRPC would hold a probe back until a call ends. */
static bool is_saturated(const struct rpc_channel *channel)
{
    return channel->n_exchanges >= RPC_CONCURRENT_CALLS_MAX;
}

static void send_probe(struct rpc_channel *channel)
{
    const struct rpc_route *route = channel->route;
    struct rpc_dialer *own =
        is_saturated(channel) ? new_dialer(channel) : nullptr;

    channel->probe = rpc_probe_start(
        own != nullptr ? rpc_dialer_channel(own) : channel->grpc, own,
        rpc_timers_cq(route->timers), RPC_PROBE_METHOD);
    channel->probed_ms = clock_mono_ms();
    channel->verdict_ms = on_grid(channel->probed_ms + PROBE_MS);
}

/* A probe that fails on the channel itself needs no verdict, because gRPC has
 * then failed the other calls of that connection too. */
static bool is_probe_over(const struct rpc_channel *channel)
{
    int rc = rpc_probe_result(channel->probe);

    return rc == 0 || (rc == -EHOSTUNREACH && !is_saturated(channel));
}

bool rpc_channel_check(struct rpc_channel *channel,
                       int64_t now_ms,
                       int64_t *due_ms)
{
    int64_t next_ms = expire(channel, now_ms);

    *due_ms = MIN(*due_ms, next_ms);
    if (channel->grpc == nullptr) {
        return true;
    }
    next_ms = express_pool_check(&channel->express, channel->grpc,
                                 rpc_timers_cq(channel->route->timers), now_ms);
    *due_ms = MIN(*due_ms, next_ms);
    if (channel->probe != nullptr && is_probe_over(channel)) {
        note_reply(channel, channel->probed_ms);
    }
    if (channel->probe != nullptr && now_ms >= channel->verdict_ms) {
        if (now_ms < channel->verdict_ms + STALL_MS ||
            channel->verdict_ms > channel->probed_ms + PROBE_MS) {
            return false;
        }
        /* The reply may be unread in the socket. This is granted once. */
        channel->verdict_ms = now_ms + PROBE_MS / 2;
    }
    if (channel->probe == nullptr && now_ms >= channel->probe_ms) {
        send_probe(channel);
    }
    next_ms =
        now_ms < channel->probe_ms ? channel->probe_ms : channel->verdict_ms;
    *due_ms = MIN(*due_ms, next_ms);
    return true;
}

/* --------------------------------------------------------------- life cycle */

struct rpc_channel *rpc_channel_new(const struct rpc_route *route,
                                    bool is_patient)
{
    struct rpc_channel *channel = calloc(1, sizeof *channel);

    if (channel == nullptr) {
        return nullptr;
    }
    channel->route = route;
    channel->is_patient = is_patient;
    TAILQ_INIT(&channel->exchanges);
    channel->probe_ms = INT64_MAX;
    channel->express.target = route->target;
    channel->express.is_bulk = route->args == &rpc_args_data;
    channel->express.due_ms = INT64_MAX;
    if (route->target[0] != '\0') {
        rpc_channel_open(channel);
    }
    return channel;
}

bool rpc_channel_is_pending(const struct rpc_channel *channel)
{
    return channel->grpc == nullptr && channel->close_reason == nullptr;
}

void rpc_channel_open(struct rpc_channel *channel)
{
    struct rpc_exchange *exchange;

    assert(rpc_channel_is_pending(channel));
    channel->dialer = new_dialer(channel);
    channel->grpc = rpc_dialer_channel(channel->dialer);
    note_reply(channel, clock_mono_ms());
    TAILQ_FOREACH (exchange, &channel->exchanges, link) {
        if (exchange->call == nullptr) {
            create_call(exchange);
            exchange->start(exchange);
        }
    }
}

void rpc_channel_close(struct rpc_channel *channel, const char *reason)
{
    struct rpc_exchange *exchange;

    channel->close_reason = reason;
    TAILQ_FOREACH (exchange, &channel->exchanges, link) {
        rpc_channel_abort(exchange, GRPC_STATUS_UNAVAILABLE, reason);
    }
    express_pool_clear(&channel->express);
    rpc_probe_free(channel->probe);
    channel->probe = nullptr;
    rpc_dialer_free(channel->dialer);
    channel->dialer = nullptr;
    channel->grpc = nullptr;
}

void rpc_channel_free(struct rpc_channel *channel)
{
    assert(channel->n_exchanges == 0);
    rpc_channel_close(channel, "");
    free(channel);
}

grpc_connectivity_state rpc_channel_state(const struct rpc_channel *channel,
                                          bool connects)
{
    if (channel->grpc != nullptr) {
        return grpc_channel_check_connectivity_state(channel->grpc, connects);
    }
    return rpc_channel_is_pending(channel) ? GRPC_CHANNEL_CONNECTING
                                           : GRPC_CHANNEL_TRANSIENT_FAILURE;
}
