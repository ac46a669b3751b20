#include "common/rpc/express/express_pool.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/log.h"
#include "common/rpc/express/express_dial.h"
#include "common/thread/backoff.h"

/* A channel is busy from this many calls in a window. Opening a connection
 * costs about as much as it would have saved them. */
constexpr unsigned BUSY_CALLS = 32;
constexpr unsigned BUSY_BULK_CALLS = 4;
constexpr int WINDOW_MS = 500;

constexpr int DIAL_POLL_MS = 2;
constexpr int UNUSED_MS = 10000;

/* A wire that was idle for this long is checked before use, because a server
 * may have restarted meanwhile. */
constexpr int TRUSTED_MS = 2;

/* Idle wires are checked this often, in case descriptors have become scarce. */
constexpr int YIELD_CHECK_MS = 1000;

/* How long no wire is opened after the server had none to spare, and after it
 * has refused to have any. */
constexpr int BUSY_PAUSE_MS = 5000;
constexpr int REFUSED_PAUSE_MS = 60000;

/* The pause after a failure doubles within these bounds, until there has been
 * no failure for a while after its end. A long one deserves a warning. */
constexpr int BACKOFF_MIN_MS = 5000;
constexpr int BACKOFF_WARNING_MS = 20000;
constexpr int BACKOFF_MAX_MS = 320000;
constexpr int FORGIVEN_MS = 60000;

constexpr int LOG_PERIOD_MS = 60000;

static bool is_busy(const struct express_pool *pool)
{
    return pool->n_takes >= (pool->is_bulk ? BUSY_BULK_CALLS : BUSY_CALLS);
}

/* The first dial goes alone, because the server may refuse them all. */
static bool may_grow(const struct express_pool *pool, int64_t now_ms)
{
    unsigned n_coming = pool->n_dials + pool->n_wanted;

    return is_busy(pool) && now_ms >= pool->pause_end_ms &&
           n_coming < MIN(pool->n_lent + 1, EXPRESS_POOL_DIALS_MAX) &&
           pool->n_lent + n_coming < EXPRESS_POOL_WIRES_MAX &&
           express_budget_left() > 0;
}

struct express_wire *express_pool_take(struct express_pool *pool,
                                       int64_t now_ms)
{
    if (now_ms >= pool->window_end_ms) {
        pool->window_end_ms = now_ms + WINDOW_MS;
        pool->n_takes = 0;
    }
    pool->n_takes++;
    if (is_busy(pool)) {
        pool->busy_ms = now_ms;
    }
    while (pool->n_idle > 0) {
        const struct idle_wire *idle = &pool->idle[--pool->n_idle];

        assert(express_wire_fault(idle->wire) == EXPRESS_SOUND);
        if (now_ms < idle->since_ms + TRUSTED_MS ||
            !express_wire_has_ended(idle->wire)) {
            pool->n_lent++;
            return idle->wire;
        }
        express_wire_free(idle->wire);
    }
    if (may_grow(pool, now_ms)) {
        pool->n_wanted++;
        pool->due_ms = now_ms;
    }
    return nullptr;
}

static void add_idle(struct express_pool *pool,
                     struct express_wire *wire,
                     int64_t now_ms)
{
    assert(pool->n_idle + pool->n_lent < EXPRESS_POOL_WIRES_MAX);
    assert(express_wire_fault(wire) == EXPRESS_SOUND &&
           !express_wire_is_sending(wire));
    pool->idle[pool->n_idle++] = (struct idle_wire){ wire, now_ms };
    pool->due_ms = MIN(pool->due_ms, now_ms + YIELD_CHECK_MS);
}

static void close_idle(struct express_pool *pool, int64_t since_ms_max)
{
    unsigned n = 0;

    while (n < pool->n_idle && pool->idle[n].since_ms <= since_ms_max) {
        express_wire_free(pool->idle[n++].wire);
    }
    pool->n_idle -= n;
    memmove(pool->idle, pool->idle + n, pool->n_idle * sizeof *pool->idle);
}

void express_pool_clear(struct express_pool *pool)
{
    close_idle(pool, INT64_MAX);
    while (pool->n_dials > 0) {
        express_dial_free(pool->dials[--pool->n_dials]);
    }
    pool->n_wanted = 0;
    pool->due_ms = INT64_MAX;
}

/* Failures during a pause have the cause that began it. */
static void back_off(struct express_pool *pool,
                     enum express_fault fault,
                     int64_t now_ms)
{
    static struct log_limit limit;
    const char *reason = express_budget_count(fault);
    uint64_t n_more;

    if (now_ms < pool->pause_end_ms) {
        return;
    }
    pool->backoff_ms = backoff_next(
        now_ms < pool->pause_end_ms + FORGIVEN_MS ? pool->backoff_ms : 0,
        BACKOFF_MIN_MS, BACKOFF_MAX_MS);
    pool->pause_end_ms = now_ms + pool->backoff_ms;
    if (pool->backoff_ms >= BACKOFF_WARNING_MS &&
        log_limit_allow(&limit, LOG_PERIOD_MS, &n_more) != 0) {
        log_warn("express connections keep failing, so calls are slower: check "
                 "firewalls and proxies, or set express to no"
                 " peer=%s reason=%s pause_s=%" PRId64 " more=%" PRIu64,
                 pool->target, reason, pool->backoff_ms / 1000, n_more);
    }
}

/* Damage is no reason to prefer gRPC, where it would fail many calls at once.
 */
void express_pool_put(struct express_pool *pool,
                      struct express_wire *wire,
                      enum express_fault fault,
                      int64_t now_ms)
{
    assert(pool->n_lent > 0);
    pool->n_lent--;
    if (fault == EXPRESS_SOUND && now_ms < pool->busy_ms + UNUSED_MS) {
        add_idle(pool, wire, now_ms);
        return;
    }
    express_wire_free(wire);
    if (fault == EXPRESS_DAMAGED) {
        (void)express_budget_count(fault);
    } else if (fault == EXPRESS_LOST || fault == EXPRESS_STALLED) {
        express_pool_clear(pool);
        back_off(pool, fault, now_ms);
    }
}

/* Returns whether the dial has ended. */
static bool step_dial(struct express_pool *pool,
                      struct express_dial *dial,
                      int64_t now_ms)
{
    struct express_wire *wire;
    int rc = express_dial_step(dial, &wire);

    if (rc == 0) {
        add_idle(pool, wire, now_ms);
    } else if (rc == -EOPNOTSUPP || rc == -EBUSY) {
        log_debug("no express connection peer=%s error=%s", pool->target,
                  err_text(rc));
        pool->pause_end_ms =
            MAX(pool->pause_end_ms,
                now_ms + (rc == -EBUSY ? BUSY_PAUSE_MS : REFUSED_PAUSE_MS));
    } else if (rc != -EAGAIN) {
        back_off(pool, EXPRESS_UNOPENED, now_ms);
    }
    return rc != -EAGAIN;
}

int64_t express_pool_check(struct express_pool *pool,
                           grpc_channel *channel,
                           grpc_completion_queue *cq,
                           int64_t now_ms)
{
    assert(pool->n_idle + pool->n_lent + pool->n_dials + pool->n_wanted <=
           EXPRESS_POOL_WIRES_MAX);
    close_idle(pool, pool->n_idle > 0 && express_budget_is_tight()
                         ? INT64_MAX
                         : now_ms - UNUSED_MS);
    for (unsigned i = pool->n_dials; i-- > 0;) {
        if (step_dial(pool, pool->dials[i], now_ms)) {
            express_dial_free(pool->dials[i]);
            pool->dials[i] = pool->dials[--pool->n_dials];
        }
    }
    for (; pool->n_wanted > 0; pool->n_wanted--) {
        struct express_dial *dial = express_dial_start(channel, cq);

        if (dial != nullptr) {
            assert(pool->n_dials < EXPRESS_POOL_DIALS_MAX);
            pool->dials[pool->n_dials++] = dial;
        }
    }
    pool->due_ms = pool->n_dials > 0  ? now_ms + DIAL_POLL_MS
                   : pool->n_idle > 0 ? now_ms + YIELD_CHECK_MS
                                      : INT64_MAX;
    return pool->due_ms;
}
