#include "common/rpc/rpc_client.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <grpc/grpc.h>
#include <grpc/support/time.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_peer.h"
#include "common/tls/identity.h"

/* See keep_polling(). */
#define NAP_NS         50000000
#define KEEPER_POLL_MS 2
#define RECONNECT_MS   1000

struct rpc_client {
    pthread_key_t thread_queue;  /* struct rpc_queue, owned by its thread */
    grpc_completion_queue *idle; /* owned: where the keeper polls; NULL: there
                                    is no keeper */
    pthread_t keeper;
    struct metric_table *calls; /* owned */
    uint64_t waits; /* atomic: threads in rpc_queue_wait() now (low half) and
                       how often it was entered (high half) */
    int64_t reconnecting_until_ms; /* atomic: see keep_polling() */

    pthread_mutex_t lock;      /* guards what follows */
    struct identity *identity; /* counted; NULL: plain text */
    struct rpc_peer *peers;    /* owned; only ever grows */
    size_t n_queues;
    bool is_stopping;    /* the keeper shall end */
    pthread_cond_t stop; /* is_stopping was set */
};

/* ------------------------------------------------------------------ keeper */

/* Returns whether the client is being freed. */
static bool nap(struct rpc_client *client, int64_t deadline_ns)
{
    const struct timespec deadline =
        clock_system_timespec((deadline_ns + 999999) / 1000000);
    bool is_stopping;
    int rc = 0;

    (void)pthread_mutex_lock(&client->lock);
    while (!client->is_stopping && rc == 0) {
        rc = pthread_cond_clockwait(&client->stop, &client->lock,
                                    CLOCK_MONOTONIC, &deadline);
    }
    is_stopping = client->is_stopping;
    (void)pthread_mutex_unlock(&client->lock);
    return is_stopping;
}

/* Returns whether the client is being freed. */
static bool poll_until(struct rpc_client *client, int64_t deadline_ms)
{
    grpc_event event = grpc_completion_queue_next(
        client->idle, rpc_deadline(deadline_ms), NULL);

    return event.type == GRPC_QUEUE_SHUTDOWN;
}

static bool is_reconnecting(const struct rpc_client *client)
{
    return clock_mono_ms() <
           __atomic_load_n(&client->reconnecting_until_ms, __ATOMIC_RELAXED);
}

/* gRPC moves bytes, connects and answers pings only while some thread polls,
 * and one polling thread serves all. While callers wait on their queues, they
 * poll; a keeper beside them would catch their events and have to wake them,
 * which doubles the cost of a small call. So the keeper naps nearly all of the
 * time: pings have seconds, and who waits for a connection polls. It polls for
 * a moment between its naps, unless a caller has waited since the last one.
 *
 * Calls to an unreachable peer are the exception: they fail without polling,
 * and a connection attempt that nobody polls times out. So for RECONNECT_MS
 * after such a call the keeper polls instead of napping, unless a caller is
 * waiting at that moment. */
static void *keep_polling(void *context)
{
    struct rpc_client *client = context;
    uint64_t seen = 0;
    bool is_stopping = false;

    while (!is_stopping) {
        uint64_t waits = __atomic_load_n(&client->waits, __ATOMIC_RELAXED);
        int64_t next_ns = clock_mono_ns() + NAP_NS;
        bool is_unpolled = (uint32_t)waits == 0;

        if (is_unpolled && is_reconnecting(client)) {
            is_stopping = poll_until(client, next_ns / 1000000);
        } else if (is_unpolled && waits == seen) {
            is_stopping = poll_until(client, clock_mono_ms() + KEEPER_POLL_MS);
        }
        seen = waits;
        is_stopping = is_stopping || nap(client, next_ns);
    }
    return NULL;
}

static int start_keeper(struct rpc_client *client)
{
    client->idle = grpc_completion_queue_create_for_next(NULL);
    if (pthread_create(&client->keeper, NULL, keep_polling, client) != 0) {
        grpc_completion_queue_shutdown(client->idle);
        (void)keep_polling(client);
        grpc_completion_queue_destroy(client->idle);
        client->idle = NULL;
        return -ENOMEM;
    }
    return 0;
}

static void stop_keeper(struct rpc_client *client)
{
    if (client->idle == NULL) {
        return;
    }
    grpc_completion_queue_shutdown(client->idle);
    (void)pthread_join(client->keeper, NULL);
    while (grpc_completion_queue_next(client->idle,
                                      gpr_inf_future(GPR_CLOCK_MONOTONIC), NULL)
               .type != GRPC_QUEUE_SHUTDOWN) {
    }
    grpc_completion_queue_destroy(client->idle);
}

bool rpc_client_polls(const struct rpc_client *client)
{
    return client->idle != NULL;
}

void rpc_client_begin_wait(struct rpc_client *client)
{
    (void)__atomic_add_fetch(&client->waits, ((uint64_t)1 << 32) + 1,
                             __ATOMIC_RELAXED);
}

void rpc_client_end_wait(struct rpc_client *client)
{
    (void)__atomic_sub_fetch(&client->waits, 1, __ATOMIC_RELAXED);
}

/* -------------------------------------------------------------- life cycle */

static void free_thread_queue(void *queue)
{
    rpc_queue_free(queue);
}

static void destroy(struct rpc_client *client)
{
    (void)pthread_cond_destroy(&client->stop);
    (void)pthread_mutex_destroy(&client->lock);
    (void)pthread_key_delete(client->thread_queue);
    rpc_grpc_unref();
    identity_unref(client->identity);
    metric_table_free(client->calls);
    free(client);
}

int rpc_client_new(bool polls, struct rpc_client **ret_client)
{
    struct rpc_client *client = calloc(1, sizeof *client);

    if (client == NULL) {
        return -ENOMEM;
    }
    if (pthread_key_create(&client->thread_queue, free_thread_queue) != 0) {
        free(client);
        return -ENOMEM;
    }
    rpc_grpc_ref();
    (void)pthread_mutex_init(&client->lock, NULL);
    (void)pthread_cond_init(&client->stop, NULL);
    if (metric_table_new(&client->calls) != 0 ||
        (polls && start_keeper(client) != 0)) {
        destroy(client);
        return -ENOMEM;
    }
    *ret_client = client;
    return 0;
}

int rpc_client_identify(struct rpc_client *client, struct identity *identity)
{
    struct identity *old;
    int rc = 0;

    (void)pthread_mutex_lock(&client->lock);
    old = client->identity;
    client->identity = identity_ref(identity);
    for (struct rpc_peer *peer = client->peers;
         peer != NULL && rc == 0 && !identity_is_same(old, identity);
         peer = peer->next) {
        rc = rpc_peer_identify(peer, identity);
    }
    (void)pthread_mutex_unlock(&client->lock);
    identity_unref(old);
    return rc;
}

const struct metric_table *rpc_client_calls(const struct rpc_client *client)
{
    return client->calls;
}

void rpc_client_count(struct rpc_client *client,
                      const char *name,
                      int rc,
                      int64_t duration_ns)
{
    metric_table_add(client->calls, name, rc, duration_ns);
    if (rc == -EHOSTUNREACH) {
        __atomic_store_n(&client->reconnecting_until_ms,
                         clock_mono_ms() + RECONNECT_MS, __ATOMIC_RELAXED);
    }
}

void rpc_client_free(struct rpc_client *client)
{
    struct rpc_peer *peer;

    if (client == NULL) {
        return;
    }
    rpc_queue_free(pthread_getspecific(client->thread_queue));
    (void)pthread_mutex_lock(&client->lock);
    assert(client->n_queues == 0);
    client->is_stopping = true;
    (void)pthread_cond_signal(&client->stop);
    (void)pthread_mutex_unlock(&client->lock);
    while ((peer = client->peers) != NULL) {
        client->peers = peer->next;
        rpc_peer_free(peer);
    }
    stop_keeper(client);
    destroy(client);
}

/* -------------------------------------------------------- peers and queues */

int rpc_client_peer(struct rpc_client *client,
                    const char *address,
                    struct rpc_peer **ret_peer)
{
    struct rpc_peer *peer;
    int rc = 0;

    (void)pthread_mutex_lock(&client->lock);
    for (peer = client->peers; peer != NULL; peer = peer->next) {
        if (strcmp(peer->address, address) == 0) {
            break;
        }
    }
    if (peer == NULL) {
        rc = rpc_peer_new(client->identity, address, &peer);
        if (rc == 0) {
            peer->next = client->peers;
            client->peers = peer;
        }
    }
    (void)pthread_mutex_unlock(&client->lock);
    if (rc == 0) {
        *ret_peer = peer;
    }
    return rc;
}

void rpc_client_add_queue(struct rpc_client *client)
{
    (void)pthread_mutex_lock(&client->lock);
    client->n_queues++;
    (void)pthread_mutex_unlock(&client->lock);
}

void rpc_client_remove_queue(struct rpc_client *client)
{
    (void)pthread_mutex_lock(&client->lock);
    client->n_queues--;
    (void)pthread_mutex_unlock(&client->lock);
}

struct rpc_queue *rpc_client_thread_queue(struct rpc_client *client)
{
    struct rpc_queue *queue = pthread_getspecific(client->thread_queue);

    if (queue == NULL && rpc_queue_new(client, &queue) == 0 &&
        pthread_setspecific(client->thread_queue, queue) != 0) {
        rpc_queue_free(queue);
        queue = NULL;
    }
    return queue;
}
