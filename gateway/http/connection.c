#include "gateway/http/connection.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

constexpr int SWEEP_MS = 250;
constexpr int SWEEP_DRAINING_MS = 20;

/* A connection that has been idle for a shorter time is probably about to be
 * used, and is not evicted. */
constexpr int EVICTION_IDLE_MS_MIN = 1000;

constexpr int EVICTION_RETRY_MS = 100;

/* An unauthorized request is always cut at this multiple of the patience. */
constexpr int UNAUTHORIZED_LAG_FACTOR = 10;

/* An accepted socket never arrives if libmicrohttpd runs out of memory. */
constexpr int ARRIVAL_MS_MAX = 1000;

static bool is_draining(const struct connection_set *set)
{
    return __atomic_load_n(&set->is_draining, __ATOMIC_RELAXED);
}

static int64_t waiting_since(const struct connection *connection)
{
    return __atomic_load_n(&connection->waiting_since_ms, __ATOMIC_RELAXED);
}

static bool is_waiting(const struct connection *connection)
{
    return waiting_since(connection) != INT64_MAX;
}

static enum connection_state state_of(const struct connection *connection)
{
    return __atomic_load_n(&connection->state, __ATOMIC_ACQUIRE);
}

static bool is_idle(const struct connection *connection)
{
    return state_of(connection) == CONNECTION_IDLE;
}

static int64_t request_age_ms(const struct connection *connection)
{
    return clock_mono_ms() -
           __atomic_load_n(&connection->begun_ms, __ATOMIC_RELAXED);
}

/* The last measurement may be of the previous request. */
static int64_t lag_of(const struct connection *connection)
{
    int64_t lag_ms = __atomic_load_n(&connection->lag_ms, __ATOMIC_RELAXED);
    int64_t age_ms = request_age_ms(connection);

    return MIN(lag_ms, age_ms);
}

static int64_t patience_of(const struct connection *connection)
{
    return connection->set->patience_ms *
           (state_of(connection) == CONNECTION_SIGNED ? 2 : 1);
}

/* The bytes of an unauthorized request are no progress. */
static bool is_stalled(const struct connection *connection)
{
    enum connection_state state = state_of(connection);
    int64_t lag_ms = state == CONNECTION_UNAUTHORIZED
                         ? request_age_ms(connection)
                         : lag_of(connection);

    return state != CONNECTION_IDLE && is_waiting(connection) &&
           lag_ms >= patience_of(connection);
}

/* The kernel's counters show the progress of a download even while the socket's
 * buffer is too full for the server to write. */
static void measure_lag_locked(struct connection *connection, int64_t period_ms)
{
    struct tcp_info info = { 0 };
    socklen_t size = sizeof info;
    int64_t lag_ms = 0;

    if (!is_idle(connection) &&
        getsockopt(connection->fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0) {
        uint64_t n_bytes = info.tcpi_bytes_acked + info.tcpi_bytes_received;

        lag_ms = lag_of(connection) + (is_waiting(connection) ? period_ms : 0) -
                 (int64_t)((n_bytes - connection->n_bytes) * 1000 /
                           CONNECTION_RATE_MIN);
        connection->n_bytes = n_bytes;
    }
    __atomic_store_n(&connection->lag_ms, MAX(lag_ms, 0), __ATOMIC_RELAXED);
}

static bool is_overdue(const struct connection *connection)
{
    const struct connection_set *set = connection->set;

    return waiting_since(connection) < clock_mono_ms() - set->idle_ms ||
           (state_of(connection) == CONNECTION_UNAUTHORIZED &&
            lag_of(connection) >= UNAUTHORIZED_LAG_FACTOR * set->patience_ms);
}

/* Close an idle connection. Only the input is shut down, so a request that has
 * just arrived still gets its response. */
static void evict_locked(struct connection *connection)
{
    connection->is_evicted = true;
    (void)shutdown(connection->fd, SHUT_RD);
}

static bool evict_oldest_locked(struct connection_set *set)
{
    int64_t oldest_ms = clock_mono_ms() - EVICTION_IDLE_MS_MIN;
    struct connection *oldest = nullptr;
    struct connection *connection;

    LIST_FOREACH (connection, &set->all, link) {
        if (is_idle(connection) && !connection->is_evicted &&
            waiting_since(connection) < oldest_ms) {
            oldest = connection;
            oldest_ms = waiting_since(connection);
        }
    }
    if (oldest != nullptr) {
        evict_locked(oldest);
    }
    return oldest != nullptr;
}

static void cut_one_stalled_locked(struct connection_set *set)
{
    struct connection *slowest = nullptr;
    struct connection *connection;
    unsigned n_signed = 0;

    LIST_FOREACH (connection, &set->all, link) {
        if (state_of(connection) != CONNECTION_SIGNED) {
            if (connection_cut_if_stalled(connection)) {
                return;
            }
        } else if (is_stalled(connection)) {
            n_signed++;
            if (slowest == nullptr || lag_of(connection) >= lag_of(slowest)) {
                slowest = connection;
            }
        }
    }
    if (slowest != nullptr && n_signed > set->n_max / 4) {
        (void)connection_cut_if_stalled(slowest);
    }
}

/* A worker_step. */
static int64_t sweep(void *context)
{
    struct connection_set *set = context;
    int64_t period_ms = is_draining(set) ? SWEEP_DRAINING_MS : SWEEP_MS;
    struct connection *connection;

    pthread_mutex_lock(&set->lock);
    LIST_FOREACH (connection, &set->all, link) {
        measure_lag_locked(connection, period_ms);
        if (is_overdue(connection)) {
            (void)shutdown(connection->fd, SHUT_RDWR);
        } else if (is_draining(set) && is_idle(connection)) {
            evict_locked(connection);
        }
    }
    pthread_mutex_unlock(&set->lock);
    return period_ms;
}

int connection_set_init(struct connection_set *set,
                        unsigned n_max,
                        int64_t idle_ms,
                        int64_t patience_ms)
{
    *set = (struct connection_set){ .idle_ms = idle_ms,
                                    .patience_ms = patience_ms,
                                    .n_max = n_max };
    pthread_mutex_init(&set->lock, nullptr);
    clock_cond_init(&set->changed);
    LIST_INIT(&set->all);
    return worker_start(&set->sweeper, "http-timeouts", sweep, set, 0);
}

void connection_set_close(struct connection_set *set)
{
    assert(set->n == 0);
    worker_stop(&set->sweeper);
    pthread_cond_destroy(&set->changed);
    pthread_mutex_destroy(&set->lock);
}

unsigned connection_set_count(struct connection_set *set)
{
    LOCK_GUARD(&set->lock);
    return set->n;
}

bool connection_set_wait_for_room(struct connection_set *set)
{
    pthread_mutex_lock(&set->lock);
    while (set->n >= set->n_max && !is_draining(set)) {
        __atomic_store_n(&set->is_crowded, true, __ATOMIC_RELAXED);
        if (!evict_oldest_locked(set)) {
            cut_one_stalled_locked(set);
        }
        (void)clock_cond_wait(&set->changed, &set->lock,
                              clock_mono_ms() + EVICTION_RETRY_MS);
    }
    __atomic_store_n(&set->is_crowded, false, __ATOMIC_RELAXED);
    set->has_arrival = false;
    pthread_mutex_unlock(&set->lock);
    return !is_draining(set);
}

void connection_set_wait_for_arrival(struct connection_set *set)
{
    int64_t until_ms = clock_mono_ms() + ARRIVAL_MS_MAX;
    bool is_in_time = true;

    pthread_mutex_lock(&set->lock);
    while (!set->has_arrival && is_in_time) {
        is_in_time = clock_cond_wait(&set->changed, &set->lock, until_ms);
    }
    pthread_mutex_unlock(&set->lock);
}

void connection_set_drain(struct connection_set *set)
{
    __atomic_store_n(&set->is_draining, true, __ATOMIC_RELAXED);
    worker_wake(&set->sweeper);
}

bool connection_set_is_shedding(const struct connection_set *set)
{
    return is_draining(set) ||
           __atomic_load_n(&set->is_crowded, __ATOMIC_RELAXED);
}

int connection_new(struct connection_set *set,
                   int fd,
                   struct connection **ret_connection)
{
    struct connection *connection = calloc(1, sizeof *connection);

    if (connection == nullptr || coroutine_new(&connection->coroutine) != 0) {
        free(connection);
        return -ENOMEM;
    }
    connection->set = set;
    connection->fd = fd;
    connection_end_request(connection);
    pthread_mutex_lock(&set->lock);
    LIST_INSERT_HEAD(&set->all, connection, link);
    set->n++;
    set->has_arrival = true;
    pthread_cond_signal(&set->changed);
    pthread_mutex_unlock(&set->lock);
    *ret_connection = connection;
    return 0;
}

void connection_free(struct connection *connection)
{
    if (connection == nullptr) {
        return;
    }
    pthread_mutex_lock(&connection->set->lock);
    LIST_REMOVE(connection, link);
    connection->set->n--;
    pthread_cond_signal(&connection->set->changed);
    pthread_mutex_unlock(&connection->set->lock);
    coroutine_free(connection->coroutine);
    free(connection);
}

void connection_begin_request(struct connection *connection)
{
    __atomic_store_n(&connection->begun_ms, clock_mono_ms(), __ATOMIC_RELAXED);
    connection_set_state(connection, CONNECTION_UNAUTHORIZED);
}

void connection_set_state(struct connection *connection,
                          enum connection_state state)
{
    __atomic_store_n(&connection->state, state, __ATOMIC_RELEASE);
}

bool connection_cut_if_stalled(struct connection *connection)
{
    if (!is_stalled(connection)) {
        return false;
    }
    (void)shutdown(connection->fd, SHUT_RDWR);
    return true;
}

bool connection_should_yield(const struct connection *connection)
{
    return __atomic_load_n(&connection->set->is_crowded, __ATOMIC_RELAXED) &&
           (state_of(connection) != CONNECTION_SIGNED ||
            request_age_ms(connection) >= patience_of(connection));
}

void connection_end_request(struct connection *connection)
{
    connection_set_waiting(connection);
    connection_set_state(connection, CONNECTION_IDLE);
}

void connection_set_busy(struct connection *connection)
{
    __atomic_store_n(&connection->waiting_since_ms, INT64_MAX,
                     __ATOMIC_RELAXED);
}

void connection_set_waiting(struct connection *connection)
{
    __atomic_store_n(&connection->waiting_since_ms, clock_mono_ms(),
                     __ATOMIC_RELAXED);
}

void connection_linger(struct connection *connection)
{
    struct pollfd input = { .fd = connection->fd, .events = POLLIN };
    int64_t timeout_ms = UNAUTHORIZED_LAG_FACTOR * connection->set->patience_ms;
    char discarded[16384];
    ssize_t size;

    (void)shutdown(connection->fd, SHUT_WR);
    do {
        if (poll(&input, 1, (int)MIN(timeout_ms, INT_MAX)) == 0) {
            return;
        }
        size = recv(connection->fd, discarded, sizeof discarded, 0);
    } while (size > 0 || (size < 0 && (errno == EAGAIN || errno == EINTR)));
}
