#include "gateway/http/connection.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/clock.h"

#define SWEEP_MS          500
#define SWEEP_DRAINING_MS 20

/* A connection that has been idle for a shorter time is probably about to be
 * used, and is not evicted. */
#define EVICTION_IDLE_MS_MIN 1000

#define EVICTION_RETRY_MS 100

/* An accepted socket never arrives if libmicrohttpd runs out of memory. */
#define ARRIVAL_MS_MAX 1000

static bool is_draining(const struct connection_set *set)
{
    return __atomic_load_n(&set->is_draining, __ATOMIC_RELAXED);
}

static int64_t waiting_since(const struct connection *connection)
{
    return __atomic_load_n(&connection->waiting_since_ms, __ATOMIC_RELAXED);
}

static bool is_idle(const struct connection *connection)
{
    return __atomic_load_n(&connection->is_idle, __ATOMIC_RELAXED);
}

/* Close an idle connection. Only the input is shut down, so a request that has
 * just arrived still gets its response. */
static void evict_locked(struct connection *connection)
{
    connection->is_evicted = true;
    (void)shutdown(connection->fd, SHUT_RD);
}

static void evict_oldest_locked(struct connection_set *set)
{
    int64_t oldest_ms = clock_mono_ms() - EVICTION_IDLE_MS_MIN;
    struct connection *oldest = NULL;
    struct connection *connection;

    LIST_FOREACH (connection, &set->all, link) {
        if (is_idle(connection) && !connection->is_evicted &&
            waiting_since(connection) < oldest_ms) {
            oldest = connection;
            oldest_ms = waiting_since(connection);
        }
    }
    if (oldest != NULL) {
        evict_locked(oldest);
    }
}

/* A worker_step. */
static int64_t sweep(void *context)
{
    struct connection_set *set = context;
    int64_t expired_ms = clock_mono_ms() - set->idle_ms;
    struct connection *connection;

    pthread_mutex_lock(&set->lock);
    LIST_FOREACH (connection, &set->all, link) {
        if (waiting_since(connection) < expired_ms) {
            (void)shutdown(connection->fd, SHUT_RDWR);
        } else if (is_draining(set) && is_idle(connection)) {
            evict_locked(connection);
        }
    }
    pthread_mutex_unlock(&set->lock);
    return is_draining(set) ? SWEEP_DRAINING_MS : SWEEP_MS;
}

int connection_set_init(struct connection_set *set,
                        unsigned n_max,
                        int64_t idle_ms)
{
    *set = (struct connection_set){ .idle_ms = idle_ms, .n_max = n_max };
    pthread_mutex_init(&set->lock, NULL);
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
    unsigned n;

    pthread_mutex_lock(&set->lock);
    n = set->n;
    pthread_mutex_unlock(&set->lock);
    return n;
}

bool connection_set_wait_for_room(struct connection_set *set)
{
    pthread_mutex_lock(&set->lock);
    while (set->n >= set->n_max && !is_draining(set)) {
        __atomic_store_n(&set->is_crowded, true, __ATOMIC_RELAXED);
        evict_oldest_locked(set);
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

    if (connection == NULL || coroutine_new(&connection->coroutine) != 0) {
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
    if (connection == NULL) {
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
    __atomic_store_n(&connection->is_idle, false, __ATOMIC_RELAXED);
}

void connection_end_request(struct connection *connection)
{
    connection_set_waiting(connection);
    __atomic_store_n(&connection->is_idle, true, __ATOMIC_RELAXED);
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
    char discarded[16384];
    ssize_t size;

    (void)shutdown(connection->fd, SHUT_WR);
    do {
        (void)poll(&input, 1, -1);
        size = recv(connection->fd, discarded, sizeof discarded, 0);
    } while (size > 0 || (size < 0 && (errno == EAGAIN || errno == EINTR)));
}
