#include "cluster/time/agreed_time.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/time/clock_poll.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

constexpr int64_t NS_PER_MS = 1000000;

/* The time between measurements. A node sends at most about one request per
 * second, whatever the size of the cluster. */
constexpr int64_t CLIENT_PERIOD_MS = 30000;
constexpr int64_t NODE_PERIOD_MS_MIN = 5000;
constexpr int64_t PERIOD_MS_PER_NODE = 1000;

/* After a change, the time between measurements doubles from this. */
constexpr int64_t PAUSE_MS_MIN = 500;

/* While too few hosts reply, a result stays valid for this many periods. */
constexpr int VALID_PERIODS = 6;

/* See agreed_time_refresh(). */
constexpr int FRESH_MS = 1000;

/* A change of the wall clock by more than STEP_NS causes a measurement. Each
 * query checks for that, and a node also checks every WATCH_MS. */
constexpr int64_t STEP_NS = 1000 * NS_PER_MS;
constexpr int64_t WATCH_MS = 1000;

/* A result that differs less from the last one is noise. Keeping the last one
 * keeps the times of files in order. */
constexpr int64_t NOISE_NS = 20 * NS_PER_MS;

/* Times in milliseconds are those of clock_boot_ms(). */
struct agreed_time {
    struct agreed_time_config config;
    struct worker worker;

    /* Used by the worker only. */
    struct clock_poll poll;
    int64_t pause_ms;
    int64_t corrects_until_ms; /* unless enough nodes reply */
    bool is_wrong;             /* the local clock was last logged as wrong */

    pthread_mutex_t lock;    /* guards what follows */
    pthread_cond_t measured; /* `fresh_until_ms` has changed */
    int64_t boot_ns;         /* the agreed time less clock_boot_ns() */
    int64_t local_boot_ns; /* the same for the wall clock, when last measured */
    int64_t valid_until_ms;
    int64_t fresh_until_ms;
    int64_t due_ms; /* of the next measurement */
    int last_rc;    /* of the last one; the worker reads it without the lock */
    struct expiry_clock expiry;
    int64_t ran_ms; /* when that was last advanced, by clock_mono_ms() */
};

static int64_t read_local_boot_ns(void)
{
    return clock_local_ns() - clock_boot_ns();
}

static bool has_stepped_locked(const struct agreed_time *time)
{
    return llabs(read_local_boot_ns() - time->local_boot_ns) > STEP_NS;
}

/* Bring the expiry clock up to date, and raise it to `confirmed_ms`. Returns
 * the agreed time in milliseconds, or 0.
 *
 * The length of a suspend comes from the hardware clock, which may be wrong, so
 * it is no running time. */
static int64_t advance_locked(struct agreed_time *time, int64_t confirmed_ms)
{
    int64_t now_ms = clock_mono_ms();
    int64_t agreed_ms = (time->boot_ns + clock_boot_ns()) / NS_PER_MS;

    expiry_clock_run(&time->expiry, MAX(now_ms - time->ran_ms, 0));
    time->ran_ms = now_ms;
    if (clock_boot_ms() >= time->valid_until_ms || agreed_ms <= 0) {
        return 0;
    }
    expiry_clock_raise(&time->expiry, MIN(confirmed_ms, agreed_ms));
    expiry_clock_follow(&time->expiry, agreed_ms);
    return agreed_ms;
}

/* ---------------------------------------------------------------- measuring */

/* The other nodes vouch for the time in which this one was down or did not
 * exist. A client has no clock of its own. */
static void adopt_expiry_locked(struct agreed_time *time)
{
    int64_t boot_ns = time->poll.expiry_boot_ns;

    if (time->config.node == 0) {
        time->expiry = (struct expiry_clock){ 0 };
    }
    (void)advance_locked(time,
                         boot_ns != INT64_MIN
                             ? MAX((boot_ns + clock_boot_ns()) / NS_PER_MS, 1)
                             : 0);
}

static int64_t find_period_ms(const struct agreed_time *time)
{
    return time->config.node == 0
               ? CLIENT_PERIOD_MS
               : MAX(NODE_PERIOD_MS_MIN,
                     (int64_t)time->poll.n_read * PERIOD_MS_PER_NODE);
}

static void log_result(struct agreed_time *time, int rc, bool was_disputed)
{
    int64_t offset_ms = agreed_time_offset_ms(time);
    bool is_wrong = llabs(offset_ms) > CLOCK_WRONG_MS;

    if (rc == -ERANGE && !was_disputed) {
        log_warn("no majority of the hosts' clocks agree: expiry and the "
                 "renewal of certificates wait");
    }
    if (rc != 0) {
        return;
    }
    if (was_disputed) {
        log_info("a majority of the hosts' clocks agree again");
    }
    if (is_wrong && !time->is_wrong) {
        log_warn("this machine's clock is wrong, using the time of the nodes "
                 "offset_s=%+.0f",
                 (double)offset_ms / 1000);
    } else if (!is_wrong && time->is_wrong) {
        log_info("this machine's clock is right again");
    }
    time->is_wrong = is_wrong;
}

/* Other clocks are often set at about the same moment as the local one, so
 * measurements are frequent for a while after `has_stepped`. */
static void measure(struct agreed_time *time, bool has_stepped)
{
    struct cluster_map *map = time->config.map(time->config.context);
    int64_t local_boot_ns = read_local_boot_ns();
    bool was_disputed = time->last_rc == -ERANGE;
    int64_t boot_ns = 0;
    int rc = clock_poll_run(&time->poll, map, &boot_ns);
    int64_t period_ms = find_period_ms(time);
    int64_t now_ms = clock_boot_ms();

    cluster_map_unref(map);
    time->pause_ms = has_stepped || (rc != 0 && time->last_rc == 0)
                         ? PAUSE_MS_MIN
                         : backoff_next(time->pause_ms, 0, period_ms);
    if (rc == 0 || rc == -ERANGE) {
        time->corrects_until_ms = now_ms + VALID_PERIODS * period_ms;
    } else if (now_ms >= time->corrects_until_ms) {
        clock_correct(0); /* it may be what makes TLS fail */
    }
    (void)pthread_mutex_lock(&time->lock);
    if (rc == 0) {
        if (llabs(boot_ns - time->boot_ns) > NOISE_NS) {
            time->boot_ns = boot_ns;
        }
        time->valid_until_ms = time->corrects_until_ms;
        clock_correct(time->boot_ns);
        adopt_expiry_locked(time);
    } else if (rc == -ERANGE) {
        time->valid_until_ms = 0;
    }
    time->last_rc = rc;
    time->local_boot_ns = local_boot_ns;
    time->fresh_until_ms = now_ms + FRESH_MS;
    time->due_ms = now_ms + time->pause_ms;
    (void)pthread_cond_broadcast(&time->measured);
    (void)pthread_mutex_unlock(&time->lock);
    log_result(time, rc, was_disputed);
}

/* A worker_step. */
static int64_t step(void *context)
{
    struct agreed_time *time = context;
    bool has_stepped;
    int64_t wait_ms;

    (void)pthread_mutex_lock(&time->lock);
    has_stepped = has_stepped_locked(time);
    wait_ms = time->due_ms - clock_boot_ms();
    (void)pthread_mutex_unlock(&time->lock);
    if (has_stepped || wait_ms <= 0) {
        measure(time, has_stepped);
        wait_ms = time->pause_ms;
    }
    return time->config.node != 0 ? MIN(wait_ms, WATCH_MS) : wait_ms;
}

/* ------------------------------------------------------------------ queries */

int agreed_time_get(struct agreed_time *time, int64_t *ret_ns)
{
    int rc = -EAGAIN;

    if (time == nullptr) {
        *ret_ns = clock_local_ns();
        return 0;
    }
    LOCK_GUARD(&time->lock);
    if (clock_boot_ms() < time->valid_until_ms) {
        *ret_ns = time->boot_ns + clock_boot_ns();
        rc = 0;
    }
    if (has_stepped_locked(time)) {
        worker_wake(&time->worker);
    }
    return rc;
}

struct expiry_time agreed_time_get_expiry(struct agreed_time *time)
{
    int64_t agreed_ms = clock_local_ns() / NS_PER_MS;

    if (time == nullptr) {
        return (struct expiry_time){ agreed_ms, agreed_ms, agreed_ms, 0 };
    }
    LOCK_GUARD(&time->lock);
    agreed_ms = advance_locked(time, 0);
    return (struct expiry_time){
        .agreed_ms = agreed_ms,
        .begin_ms = MAX(agreed_ms, expiry_clock_latest_ms(&time->expiry)),
        .due_ms = expiry_clock_read(time->expiry.time_ms, agreed_ms),
        .steady_since_ms =
            MAX(agreed_ms - expiry_clock_steady_ms(&time->expiry), 0),
    };
}

struct expiry_clock agreed_time_get_clock(struct agreed_time *time)
{
    if (time == nullptr) {
        return (struct expiry_clock){ .time_ms = clock_local_ns() / NS_PER_MS };
    }
    LOCK_GUARD(&time->lock);
    (void)advance_locked(time, 0);
    return time->expiry;
}

void agreed_time_set_clock(struct agreed_time *time,
                           const struct expiry_clock *clock)
{
    LOCK_GUARD(&time->lock);
    time->expiry = *clock;
    time->ran_ms = clock_mono_ms();
}

int agreed_time_confirm(struct agreed_time *time, int64_t time_ms)
{
    LOCK_GUARD(&time->lock);
    return advance_locked(time, MAX(time_ms, 0)) != 0 ? 0 : -EAGAIN;
}

bool agreed_time_is_disputed(struct agreed_time *time)
{
    bool is_disputed = false;

    if (time != nullptr) {
        (void)pthread_mutex_lock(&time->lock);
        is_disputed = time->last_rc == -ERANGE;
        (void)pthread_mutex_unlock(&time->lock);
    }
    return is_disputed;
}

void agreed_time_refresh(struct agreed_time *time)
{
    int64_t until_ms = clock_mono_ms() + INT64_C(3) * CLOCK_POLL_MS;
    int64_t start_ms = clock_boot_ms();

    if (time == nullptr) {
        return;
    }
    LOCK_GUARD(&time->lock);
    while ((time->fresh_until_ms <= start_ms || has_stepped_locked(time)) &&
           !worker_is_stopping(&time->worker)) {
        time->due_ms = 0;
        worker_wake(&time->worker);
        if (!clock_cond_wait(&time->measured, &time->lock, until_ms)) {
            break;
        }
    }
}

/* A pause of the process between two readings must not look like an offset. */
int64_t agreed_time_offset_ms(struct agreed_time *time)
{
    int64_t before_ns = clock_local_ns();
    int64_t agreed_ns;
    int64_t after_ns;

    if (agreed_time_get(time, &agreed_ns) != 0) {
        return 0;
    }
    after_ns = clock_local_ns();
    return (MAX(before_ns, MIN(agreed_ns, after_ns)) - agreed_ns) / NS_PER_MS;
}

void agreed_time_write_metrics(struct agreed_time *time, FILE *page)
{
    int64_t now_ns;

    metric_write(page, "gabion_clock_agreed", METRIC_GAUGE,
                 "1 while a majority of the nodes' hosts agree on the time",
                 agreed_time_get(time, &now_ns) == 0);
    metric_write(page, "gabion_clock_offset_seconds", METRIC_GAUGE,
                 "This machine's clock minus the agreed time",
                 (double)agreed_time_offset_ms(time) / 1000);
}

/* --------------------------------------------------------------- life cycle */

int agreed_time_new(const struct agreed_time_config *config,
                    struct agreed_time **ret_time)
{
    struct agreed_time *time = calloc(1, sizeof *time);

    if (time == nullptr) {
        return -ENOMEM;
    }
    time->config = *config;
    time->poll =
        (struct clock_poll){ .rpc = config->rpc, .self = config->node };
    time->pause_ms = config->node != 0 ? PAUSE_MS_MIN : CLIENT_PERIOD_MS;
    time->local_boot_ns = read_local_boot_ns();
    (void)pthread_mutex_init(&time->lock, nullptr);
    clock_cond_init(&time->measured);
    *ret_time = time;
    return 0;
}

/* A client has no shared threads. */
int agreed_time_start(struct agreed_time *time)
{
    return time->config.node != 0
               ? worker_start_shared(&time->worker, "agreed-time", step, time,
                                     0)
               : worker_start(&time->worker, "agreed-time", step, time, 0);
}

void agreed_time_stop(struct agreed_time *time)
{
    worker_stop(&time->worker);
}

void agreed_time_free(struct agreed_time *time)
{
    if (time == nullptr) {
        return;
    }
    agreed_time_stop(time);
    clock_correct(0);
    (void)pthread_cond_destroy(&time->measured);
    (void)pthread_mutex_destroy(&time->lock);
    free(time);
}
