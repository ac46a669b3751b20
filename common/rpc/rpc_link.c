/* While the current channel has failed, calls on it fail at once. gRPC retries
 * its connection, but only at the same addresses and only while its timers run.
 * The link therefore also tries a new channel now and then, and continues
 * with whichever of the two connects.
 *
 * No call waits for such a new channel, so it is *patient*. A busy process that
 * aborted all its handshakes after a second would never complete one. */
#include "common/rpc/rpc_link.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/rpc/rpc_args.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

/* The first pause between new channels. It doubles up to ATTEMPT_MS, because
 * with TLS each costs milliseconds of CPU time. */
constexpr int RETRY_MS = 1000;

/* How long a new channel may take to connect, and calls wait for a look-up. */
constexpr int ATTEMPT_MS = RPC_CHANNEL_PATIENT_MS;

/* How often a link without a connection is checked. */
constexpr int CHECK_MS = 250;

/* An unused link stops retrying after this long, and starts over when needed.
 */
constexpr int UNUSED_MS = 60000;

static bool has_failed(const struct rpc_channel *channel)
{
    return rpc_channel_state(channel, false) == GRPC_CHANNEL_TRANSIENT_FAILURE;
}

/* On a grid, so that links share wake-ups. */
static int64_t next_check_ms(int64_t now_ms)
{
    return now_ms - now_ms % CHECK_MS + CHECK_MS;
}

/* ------------------------------------------------------------ new channels */

static void on_resolved(void *context)
{
    struct rpc_link *link = context;

    rpc_timer_advance(&link->timer, 0);
}

/* The channel uses the last known addresses, which are refreshed meanwhile.
 * Returns NULL when out of memory. */
static struct rpc_channel *add_channel_locked(struct rpc_link *link,
                                              int64_t now_ms)
{
    struct rpc_channel *channel =
        rpc_channel_new(&link->route, link->current != nullptr);

    if (channel != nullptr) {
        LIST_INSERT_HEAD(&link->channels, channel, link);
    }
    link->attempt_ms = now_ms;
    link->retry_ms = link->next != nullptr && link->route.target[0] != '\0'
                         ? backoff_next(link->retry_ms, 0, ATTEMPT_MS)
                         : RETRY_MS;
    if (link->name != nullptr && link->lookup == nullptr &&
        rpc_lookup_start(link->name, on_resolved, link, &link->lookup) != 0) {
        link->lookup = nullptr; /* as if it had failed */
    }
    rpc_timer_advance(&link->timer, next_check_ms(now_ms));
    return channel;
}

/* Open or close a channel that waits for the name's first addresses. */
static void end_pending_locked(const struct rpc_link *link,
                               struct rpc_channel *channel,
                               int64_t now_ms)
{
    if (link->route.target[0] != '\0') {
        rpc_channel_open(channel);
        (void)rpc_channel_state(channel, true); /* it may have no call yet */
    } else if (link->lookup == nullptr ||
               now_ms >= link->attempt_ms + ATTEMPT_MS) {
        rpc_channel_close(channel, "cannot resolve the host name");
    }
}

/* Switch to the next channel if it is connected. Exchanges finish on the old
 * one, unless they wait there for a connection. */
static void try_next_locked(struct rpc_link *link)
{
    if (link->next == nullptr ||
        rpc_channel_state(link->next, true) != GRPC_CHANNEL_READY) {
        return;
    }
    link->current = link->next;
    link->next = nullptr;
    link->is_outdated = false;
}

static bool is_retry_due_locked(const struct rpc_link *link, int64_t now_ms)
{
    bool is_trying = link->next != nullptr && !has_failed(link->next);

    return now_ms >=
           link->attempt_ms + (is_trying ? ATTEMPT_MS : link->retry_ms);
}

/* Keep, replace or drop the current channel. Returns when to check again. */
static int64_t maintain_locked(struct rpc_link *link, int64_t now_ms)
{
    bool is_bad = link->is_outdated || has_failed(link->current);
    bool is_brief = link->is_brief || link->idle_ms > 0;
    int64_t idle_ms = link->idle_ms > 0 ? link->idle_ms : UNUSED_MS;
    int64_t end_ms = link->used_ms + idle_ms;

    if ((is_bad || is_brief) && link->current->n_exchanges == 0 &&
        now_ms >= end_ms) {
        link->current = link->next = nullptr;
        return INT64_MAX;
    }
    if (!is_bad) {
        link->next = nullptr;
        link->retry_ms = RETRY_MS;
        if (rpc_channel_state(link->current, false) ==
            GRPC_CHANNEL_CONNECTING) {
            return next_check_ms(now_ms);
        }
        if (!is_brief) {
            return INT64_MAX;
        }
        return next_check_ms(now_ms < end_ms ? end_ms : now_ms + idle_ms);
    }
    try_next_locked(link);
    if ((link->is_outdated || has_failed(link->current)) &&
        is_retry_due_locked(link, now_ms)) {
        link->next = add_channel_locked(link, now_ms);
        try_next_locked(link);
    }
    /* In a large cluster, only a waiting stream is worth gRPC's quick retries.
     */
    if (link->idle_ms > 0 && link->next != nullptr &&
        link->current->n_exchanges == 0 && link->current->grpc != nullptr &&
        has_failed(link->current)) {
        rpc_channel_close(link->current, "failed to connect");
    }
    return next_check_ms(now_ms);
}

/* ------------------------------------------------------------------- checks */

/* Perhaps only an established connection is dead, so the next call waits for a
 * new one. If connecting itself hangs, calls fail until a retry succeeds. */
static void close_unresponsive_locked(struct rpc_link *link,
                                      struct rpc_channel *channel)
{
    if (channel == link->current &&
        rpc_channel_state(channel, false) == GRPC_CHANNEL_READY) {
        link->current = link->next = nullptr;
    }
    rpc_channel_close(channel, "the peer does not respond");
}

static void free_replaced_locked(struct rpc_link *link)
{
    struct rpc_channel *after;

    for (struct rpc_channel *channel = LIST_FIRST(&link->channels);
         channel != nullptr; channel = after) {
        after = LIST_NEXT(channel, link);
        if (channel == link->current || channel == link->next) {
            continue;
        }
        if (channel->n_exchanges == 0) {
            LIST_REMOVE(channel, link);
            rpc_channel_free(channel);
        } else if (has_failed(channel)) {
            rpc_channel_close(channel, "the connection was replaced");
        }
    }
}

/* New addresses are tried without a long pause. */
static void check_lookup_locked(struct rpc_link *link)
{
    char before[sizeof link->route.target];

    memcpy(before, link->route.target, sizeof before);
    if (rpc_lookup_result(link->lookup, link->route.target) != -EINPROGRESS) {
        rpc_lookup_free(link->lookup);
        link->lookup = nullptr;
    }
    if (strcmp(before, link->route.target) != 0) {
        link->retry_ms = RETRY_MS;
    }
}

/* The link's timer. */
static int64_t check(void *context, int64_t now_ms)
{
    struct rpc_link *link = context;
    struct rpc_channel *channel;
    int64_t due_ms = INT64_MAX;

    LOCK_GUARD(&link->lock);
    if (link->lookup != nullptr) {
        check_lookup_locked(link);
    }
    LIST_FOREACH (channel, &link->channels, link) {
        if (rpc_channel_is_pending(channel)) {
            end_pending_locked(link, channel, now_ms);
        }
        if (!rpc_channel_check(channel, now_ms, &due_ms)) {
            close_unresponsive_locked(link, channel);
        }
    }
    if (link->current != nullptr) {
        int64_t next_ms = maintain_locked(link, now_ms);

        due_ms = MIN(due_ms, next_ms);
    }
    free_replaced_locked(link);
    return due_ms;
}

/* ---------------------------------------------------------------- exchanges */

int rpc_link_begin(struct rpc_link *link, struct rpc_exchange *exchange)
{
    int64_t now_ms = clock_mono_ms();
    int rc = -ENOMEM;

    LOCK_GUARD(&link->lock);
    link->used_ms = now_ms;
    try_next_locked(link);
    if (link->current != nullptr && link->current->is_patient &&
        rpc_channel_state(link->current, false) == GRPC_CHANNEL_IDLE) {
        link->current = link->next = nullptr; /* the call would wait for it */
    }
    if (link->current == nullptr) {
        link->current = add_channel_locked(link, now_ms);
        link->is_outdated = false;
    }
    if (link->current != nullptr) {
        rpc_timer_advance(&link->timer,
                          rpc_channel_add(link->current, exchange, now_ms));
        rc = exchange->call != nullptr ? 0 : -EINPROGRESS;
    }
    return rc;
}

bool rpc_link_begin_express(struct rpc_link *link,
                            struct rpc_exchange *exchange)
{
    int64_t now_ms = clock_mono_ms();
    struct rpc_channel *channel;

    LOCK_GUARD(&link->lock);
    channel = link->current;
    if (channel == nullptr || channel->grpc == nullptr ||
        link->next != nullptr || exchange->deadline_ms <= now_ms) {
        return false;
    }
    exchange->wire = express_pool_take(&channel->express, now_ms);
    if (exchange->wire == nullptr) {
        rpc_timer_advance(&link->timer, channel->express.due_ms);
        return false;
    }
    link->used_ms = now_ms;
    rpc_timer_advance(&link->timer, rpc_channel_add(channel, exchange, now_ms));
    return true;
}

bool rpc_link_fall_back(struct rpc_link *link, struct rpc_exchange *exchange)
{
    LOCK_GUARD(&link->lock);
    bool continues = rpc_channel_fall_back(exchange);

    rpc_timer_advance(&link->timer,
                      rpc_channel_next_probe_ms(exchange->channel));
    return continues;
}

void rpc_link_hurry(struct rpc_link *link, const struct rpc_exchange *exchange)
{
    LOCK_GUARD(&link->lock);
    rpc_timer_advance(&link->timer,
                      rpc_channel_hurry(exchange->channel, clock_mono_ms()));
}

void rpc_link_prepare(struct rpc_link *link)
{
    LOCK_GUARD(&link->lock);
    if (link->current == nullptr) {
        link->used_ms = clock_mono_ms();
        link->current = add_channel_locked(link, link->used_ms);
        link->is_outdated = false;
    }
    if (link->current != nullptr) {
        (void)rpc_channel_state(link->current, true);
    }
}

void rpc_link_cancel(struct rpc_link *link, struct rpc_exchange *exchange)
{
    LOCK_GUARD(&link->lock);
    if (exchange->channel != nullptr) {
        rpc_channel_abort(exchange, GRPC_STATUS_CANCELLED, "cancelled");
    }
}

bool rpc_link_has_moved(struct rpc_link *link,
                        const struct rpc_exchange *exchange)
{
    LOCK_GUARD(&link->lock);
    return link->current != nullptr && link->current != exchange->channel;
}

grpc_status_code rpc_link_end(struct rpc_link *link,
                              struct rpc_exchange *exchange,
                              grpc_status_code status)
{
    const struct rpc_channel *channel;

    LOCK_GUARD(&link->lock);
    channel = exchange->channel;
    if (rpc_status_is_reply(status)) {
        exchange->abort_reason = nullptr; /* the reply was first */
    } else if (exchange->abort_reason != nullptr) {
        status = exchange->abort_status;
    } else if (status == GRPC_STATUS_UNKNOWN) {
        status =
            GRPC_STATUS_UNAVAILABLE; /* how gRPC reports a failure of TLS */
    }
    if (status == GRPC_STATUS_UNAVAILABLE || channel != link->current) {
        rpc_timer_advance(&link->timer, next_check_ms(clock_mono_ms()));
    }
    rpc_channel_remove(exchange, status);
    rpc_timer_advance(&link->timer, channel->express.due_ms);
    rpc_timer_advance(&link->timer, rpc_channel_next_probe_ms(channel));
    return status;
}

/* --------------------------------------------------------------- life cycle */

void rpc_link_init(struct rpc_link *link,
                   const struct rpc_route *route,
                   const char *address,
                   bool is_brief)
{
    *link = (struct rpc_link){
        .name = route->target[0] == '\0' ? address : nullptr,
        .timer = { .run = check, .context = link },
        .route = *route,
        .is_brief = is_brief,
    };
    (void)pthread_mutex_init(&link->lock, nullptr);
    rpc_timers_add(route->timers, &link->timer);
}

void rpc_link_close(struct rpc_link *link)
{
    rpc_lookup_free(link->lookup);
    link->current = link->next = nullptr;
    free_replaced_locked(link);
    assert(LIST_EMPTY(&link->channels));
    grpc_channel_credentials_release(link->route.credentials);
    (void)pthread_mutex_destroy(&link->lock);
}

void rpc_link_limit_idle(struct rpc_link *link, int64_t idle_ms)
{
    LOCK_GUARD(&link->lock);
    link->idle_ms = idle_ms;
    if (link->current != nullptr) {
        rpc_timer_advance(&link->timer, 0);
    }
}

void rpc_link_set_credentials(struct rpc_link *link,
                              grpc_channel_credentials *credentials)
{
    LOCK_GUARD(&link->lock);
    grpc_channel_credentials_release(link->route.credentials);
    link->route.credentials = credentials;
    if (link->current != nullptr) {
        link->is_outdated = true;
        link->next = add_channel_locked(link, clock_mono_ms());
        try_next_locked(link);
    }
}

/* ------------------------------------------------------------- examinations */

void rpc_link_get_target(struct rpc_link *link,
                         char ret_target[RPC_LOOKUP_TARGET_SIZE])
{
    LOCK_GUARD(&link->lock);
    memcpy(ret_target, link->route.target, sizeof link->route.target);
}

bool rpc_link_is_connected(struct rpc_link *link)
{
    LOCK_GUARD(&link->lock);
    return link->current != nullptr &&
           rpc_channel_state(link->current, false) == GRPC_CHANNEL_READY;
}

struct rpc_dialer *rpc_link_connect(struct rpc_link *link, const char *target)
{
    LOCK_GUARD(&link->lock);
    return rpc_dialer_new(&link->route, target, true);
}
