#include "common/rpc/rpc_client.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/grpc.h>
#include <grpc/support/time.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_client_role.h"
#include "common/rpc/rpc_distance.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_peer.h"
#include "common/rpc/rpc_pin.h"
#include "common/rpc/rpc_timers.h"
#include "common/thread/job_local.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "common/tls/identity.h"

/* See poll_when_idle(). */
constexpr int POLL_PERIOD_MS = 50;
constexpr int BRIEF_POLL_MS = 2;
constexpr int RECONNECT_MS = 1000;
constexpr int LONG_POLLS_MS = 2000;

constexpr unsigned N_BUCKETS = 256;

struct rpc_client {
    struct job_local thread_queue; /* struct rpc_queue, owned by its thread */
    grpc_completion_queue *idle;   /* owned: polled by `poller`; may be NULL */
    struct worker poller;
    struct rpc_timers *timers;   /* owned */
    struct rpc_dialers *dialers; /* owned */
    struct rpc_long_polls long_polls;
    grpc_completion_queue *server_cq; /* borrowed; may be NULL */
    struct metric_table *calls;       /* owned */
    uint64_t waits; /* atomic: threads in rpc_queue_wait() now (low half) and
                       how often it was entered (high half) */
    uint64_t last_waits;           /* `waits` at the poller's previous step */
    int64_t reconnecting_until_ms; /* atomic: see poll_when_idle() */
    _Atomic bool spreads_data;
    _Atomic uint32_t round_trip_ms;

    pthread_mutex_t lock;                /* guards what follows */
    struct identity *identity;           /* counted; NULL: plain text */
    struct rpc_peer *peers;              /* owned; only ever grows */
    struct rpc_extension *extension;     /* owned; may be NULL */
    struct rpc_peer *buckets[N_BUCKETS]; /* borrowed: `peers`, by node */
    struct rpc_timer *watch; /* borrowed: of new peers; may be NULL */
    int64_t idle_ms;         /* of all links */
    size_t n_queues;
};

/* ------------------------------------------------------------- idle polling */

static void poll_until(struct rpc_client *client, int64_t deadline_ms)
{
    (void)rpc_timers_next_event(client->timers, client->idle, deadline_ms);
}

static bool is_reconnecting(const struct rpc_client *client)
{
    return clock_mono_ms() <
           __atomic_load_n(&client->reconnecting_until_ms, __ATOMIC_RELAXED);
}

/* gRPC transfers data, connects and replies to pings only while some thread
 * polls, and one polling thread serves all. Callers poll while they wait on
 * their queues. Another poller would intercept their events and have to wake
 * them, which doubles the cost of a small call. This worker therefore sleeps
 * nearly all the time, and polls briefly only if no caller has waited since its
 * previous step. That is enough for pings, whose timeouts are seconds.
 *
 * Calls to an unreachable peer are the exception: they fail without polling,
 * and a connection attempt times out unless it is polled. For RECONNECT_MS
 * after such a call the worker polls continuously, unless a caller is
 * waiting.
 *
 * The thread of a long poll always waits, so the worker then only checks
 * whether to abort it. */
static int64_t poll_when_idle(void *context)
{
    struct rpc_client *client = context;
    uint64_t waits = __atomic_load_n(&client->waits, __ATOMIC_RELAXED);
    int64_t next_ms = clock_mono_ms() + POLL_PERIOD_MS;
    bool is_unpolled = (uint32_t)waits == 0;
    int64_t left_ms;

    if (rpc_long_polls_check(&client->long_polls)) {
        return LONG_POLLS_MS;
    }
    if (is_unpolled && is_reconnecting(client)) {
        poll_until(client, next_ms);
    } else if (is_unpolled && waits == client->last_waits) {
        poll_until(client, clock_mono_ms() + BRIEF_POLL_MS);
    }
    client->last_waits = waits;
    left_ms = next_ms - clock_mono_ms();
    return left_ms > 0 ? left_ms : 0;
}

static int start_poller(struct rpc_client *client)
{
    client->idle = grpc_completion_queue_create_for_next(nullptr);
    return worker_start(&client->poller, "rpc-idle", poll_when_idle, client, 0);
}

static void stop_poller(struct rpc_client *client)
{
    if (client->idle == nullptr) {
        return;
    }
    worker_request_stop(&client->poller);
    grpc_completion_queue_shutdown(client->idle); /* ends a poll */
    worker_stop(&client->poller);
    rpc_cq_free(client->idle);
}

bool rpc_client_polls(const struct rpc_client *client)
{
    return client->idle != nullptr;
}

struct rpc_timers *rpc_client_timers(const struct rpc_client *client)
{
    return client->timers;
}

struct rpc_long_polls *rpc_client_long_polls(struct rpc_client *client)
{
    return &client->long_polls;
}

void rpc_client_check_long_polls(struct rpc_client *client)
{
    if (client != nullptr) {
        worker_wake(&client->poller);
    }
}

void rpc_client_long_poll_ended(struct rpc_client *client)
{
    worker_wake_in(&client->poller, POLL_PERIOD_MS);
}

void rpc_client_set_server_cq(struct rpc_client *client,
                              grpc_completion_queue *cq)
{
    client->server_cq = cq;
}

grpc_completion_queue *rpc_client_server_cq(const struct rpc_client *client)
{
    return client->server_cq;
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

int rpc_client_new(bool polls, struct rpc_client **ret_client)
{
    struct rpc_client *client = calloc(1, sizeof *client);

    if (client == nullptr) {
        return -ENOMEM;
    }
    if (job_local_init(&client->thread_queue, free_thread_queue) != 0) {
        free(client);
        return -ENOMEM;
    }
    rpc_grpc_ref();
    (void)pthread_mutex_init(&client->lock, nullptr);
    (void)pthread_mutex_init(&client->long_polls.lock, nullptr);
    if (metric_table_new(&client->calls) != 0 ||
        rpc_timers_new(&client->timers) != 0 ||
        rpc_dialers_new(client->timers, &client->dialers) != 0 ||
        (polls && start_poller(client) != 0)) {
        rpc_client_free(client);
        return -ENOMEM;
    }
    *ret_client = client;
    return 0;
}

int rpc_client_set_identity(struct rpc_client *client,
                            struct identity *identity)
{
    struct identity *old;
    int rc = 0;

    (void)pthread_mutex_lock(&client->lock);
    old = client->identity;
    client->identity = identity_ref(identity);
    for (struct rpc_peer *peer = client->peers;
         peer != nullptr && rc == 0 && !identity_is_same(old, identity);
         peer = peer->next) {
        rc = rpc_peer_set_identity(peer, identity);
    }
    (void)pthread_mutex_unlock(&client->lock);
    identity_unref(old);
    return rc;
}

bool rpc_client_has_identity(struct rpc_client *client)
{
    LOCK_GUARD(&client->lock);
    return client->identity != nullptr;
}

bool rpc_client_role(struct rpc_client *client, struct role *ret_role)
{
    LOCK_GUARD(&client->lock);
    if (client->identity != nullptr) {
        *ret_role = *identity_role(client->identity);
    }
    return client->identity != nullptr;
}

struct rpc_extension *rpc_client_extend(
    struct rpc_client *client,
    struct rpc_extension *(*create)(struct rpc_client *client))
{
    LOCK_GUARD(&client->lock);
    if (client->extension == nullptr) {
        client->extension = create(client);
    }
    return client->extension;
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

    if (client == nullptr) {
        return;
    }
    rpc_queue_free(job_local_get(&client->thread_queue));
    (void)pthread_mutex_lock(&client->lock);
    assert(client->n_queues == 0);
    (void)pthread_mutex_unlock(&client->lock);
    rpc_timers_stop(client->timers);
    if (client->extension != nullptr) {
        client->extension->free(client->extension);
    }
    while ((peer = client->peers) != nullptr) {
        client->peers = peer->next;
        rpc_peer_free(peer);
    }
    stop_poller(client);
    rpc_timers_free(client->timers);
    rpc_dialers_free(client->dialers);
    (void)pthread_mutex_destroy(&client->long_polls.lock);
    (void)pthread_mutex_destroy(&client->lock);
    job_local_close(&client->thread_queue);
    rpc_grpc_unref();
    identity_unref(client->identity);
    metric_table_free(client->calls);
    free(client);
}

/* -------------------------------------------------------- peers and queues */

static struct rpc_peer *find_peer_locked(const struct rpc_client *client,
                                         uint32_t node,
                                         const char *address)
{
    for (struct rpc_peer *peer = client->buckets[node % N_BUCKETS];
         peer != nullptr; peer = peer->next_in_bucket) {
        if (peer->node == node &&
            (peer->is_pinned || strcmp(peer->address, address) == 0)) {
            return peer;
        }
    }
    return nullptr;
}

static void limit_idle(struct rpc_peer *peer, int64_t idle_ms)
{
    for (size_t i = 0; i < RPC_N_LANES; i++) {
        rpc_link_limit_idle(&peer->links[i], idle_ms);
    }
}

static void add_peer_locked(struct rpc_client *client, struct rpc_peer *peer)
{
    struct rpc_peer **bucket = &client->buckets[peer->node % N_BUCKETS];

    limit_idle(peer, client->idle_ms);
    rpc_peer_watch(peer, client->watch);
    peer->next_in_bucket = *bucket;
    *bucket = peer;
    peer->next = client->peers;
    client->peers = peer;
}

struct rpc_peer *rpc_client_peers(struct rpc_client *client)
{
    LOCK_GUARD(&client->lock);
    return client->peers;
}

void rpc_client_limit_idle(struct rpc_client *client, int64_t idle_ms)
{
    LOCK_GUARD(&client->lock);
    for (struct rpc_peer *peer = client->peers;
         peer != nullptr && idle_ms != client->idle_ms; peer = peer->next) {
        limit_idle(peer, idle_ms);
    }
    client->idle_ms = idle_ms;
}

void rpc_client_watch_peers(struct rpc_client *client, struct rpc_timer *watch)
{
    LOCK_GUARD(&client->lock);
    client->watch = watch;
    for (struct rpc_peer *peer = client->peers; peer != nullptr;
         peer = peer->next) {
        rpc_peer_watch(peer, watch);
    }
}

int rpc_client_node(struct rpc_client *client,
                    uint32_t node,
                    const char *address,
                    struct rpc_peer **ret_peer)
{
    struct rpc_peer *peer;
    int rc = 0;

    (void)pthread_mutex_lock(&client->lock);
    peer = find_peer_locked(client, node, address);
    if (peer == nullptr) {
        rc = rpc_peer_new(client->timers, client->dialers, client->identity,
                          node, address, &peer);
        if (rc == 0) {
            add_peer_locked(client, peer);
        }
    }
    (void)pthread_mutex_unlock(&client->lock);
    if (rc == 0) {
        *ret_peer = peer;
    }
    return rc;
}

int rpc_client_pin(struct rpc_client *client,
                   uint32_t node,
                   const char *address)
{
    struct rpc_peer *peer;
    int rc = rpc_client_node(client, node, address, &peer);

    assert(node != RPC_ANY_NODE);
    if (rc == 0) {
        (void)pthread_mutex_lock(&client->lock);
        peer->is_pinned = true;
        (void)pthread_mutex_unlock(&client->lock);
    }
    return rc;
}

int rpc_client_peer(struct rpc_client *client,
                    const char *address,
                    struct rpc_peer **ret_peer)
{
    return rpc_client_node(client, RPC_ANY_NODE, address, ret_peer);
}

void rpc_client_add_queue(struct rpc_client *client)
{
    LOCK_GUARD(&client->lock);
    client->n_queues++;
}

void rpc_client_remove_queue(struct rpc_client *client)
{
    LOCK_GUARD(&client->lock);
    client->n_queues--;
}

struct rpc_queue *rpc_client_thread_queue(struct rpc_client *client)
{
    struct rpc_queue *queue = job_local_get(&client->thread_queue);

    if (queue == nullptr && rpc_queue_new(client, &queue) == 0 &&
        job_local_set(&client->thread_queue, queue) != 0) {
        rpc_queue_free(queue);
        queue = nullptr;
    }
    return queue;
}

void rpc_client_spread_data(struct rpc_client *client)
{
    client->spreads_data = true;
}

size_t rpc_client_n_data_links(const struct rpc_client *client)
{
    return client->spreads_data ? RPC_SPREAD_LINKS : 1;
}

_Atomic uint32_t *rpc_client_round_trip(struct rpc_client *client)
{
    return &client->round_trip_ms;
}
