#include "common/rpc/rpc_client.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/grpc.h>

#include "common/metrics.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_client_internal.h"
#include "common/rpc/rpc_event.h"
#include "common/rpc/rpc_peer.h"
#include "common/rpc/rpc_pin.h"
#include "common/rpc/rpc_standby.h"
#include "common/rpc/rpc_timers.h"
#include "common/thread/job_local.h"
#include "common/thread/lock_guard.h"
#include "common/tls/identity.h"

struct rpc_client {
    struct job_local thread_queue; /* struct rpc_queue, owned by its thread */
    struct rpc_standby *standby;   /* owned; may be NULL */
    struct rpc_timers *timers;     /* owned */
    struct rpc_long_polls long_polls;
    grpc_completion_queue *server_cq; /* borrowed; may be NULL */
    struct metric_table *calls;       /* owned */
    _Atomic bool spreads_data;

    pthread_mutex_t lock;            /* guards what follows */
    struct identity *identity;       /* counted; NULL: plain text */
    struct rpc_peer *peers;          /* owned; only ever grows */
    struct rpc_extension *extension; /* owned; may be NULL */
    size_t n_queues;
};

struct rpc_standby *rpc_client_standby(const struct rpc_client *client)
{
    return client->standby;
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
    if (client != NULL) {
        rpc_standby_wake(client->standby);
    }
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

/* -------------------------------------------------------------- life cycle */

static void free_thread_queue(void *queue)
{
    rpc_queue_free(queue);
}

int rpc_client_new(bool polls, struct rpc_client **ret_client)
{
    struct rpc_client *client = calloc(1, sizeof *client);

    if (client == NULL) {
        return -ENOMEM;
    }
    if (job_local_init(&client->thread_queue, free_thread_queue) != 0) {
        free(client);
        return -ENOMEM;
    }
    rpc_grpc_ref();
    (void)pthread_mutex_init(&client->lock, NULL);
    (void)pthread_mutex_init(&client->long_polls.lock, NULL);
    if (metric_table_new(&client->calls) != 0 ||
        rpc_timers_new(&client->timers) != 0 ||
        (polls && rpc_standby_new(client->timers, &client->long_polls,
                                  &client->standby) != 0)) {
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
         peer != NULL && rc == 0 && !identity_is_same(old, identity);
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
    return client->identity != NULL;
}

struct rpc_extension *rpc_client_extend(
    struct rpc_client *client,
    struct rpc_extension *(*create)(struct rpc_client *client))
{
    LOCK_GUARD(&client->lock);
    if (client->extension == NULL) {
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
        rpc_standby_note_unreachable(client->standby);
    }
}

void rpc_client_free(struct rpc_client *client)
{
    struct rpc_peer *peer;

    if (client == NULL) {
        return;
    }
    rpc_queue_free(job_local_get(&client->thread_queue));
    (void)pthread_mutex_lock(&client->lock);
    assert(client->n_queues == 0);
    (void)pthread_mutex_unlock(&client->lock);
    rpc_timers_stop(client->timers);
    if (client->extension != NULL) {
        client->extension->free(client->extension);
    }
    while ((peer = client->peers) != NULL) {
        client->peers = peer->next;
        rpc_peer_free(peer);
    }
    rpc_standby_free(client->standby);
    rpc_timers_free(client->timers);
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
    for (struct rpc_peer *peer = client->peers; peer != NULL;
         peer = peer->next) {
        if (peer->node == node &&
            (peer->is_pinned || strcmp(peer->address, address) == 0)) {
            return peer;
        }
    }
    return NULL;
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
    if (peer == NULL) {
        rc = rpc_peer_new(client->timers, client->identity, node, address,
                          &peer);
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

    if (queue == NULL && rpc_queue_new(client, &queue) == 0 &&
        job_local_set(&client->thread_queue, queue) != 0) {
        rpc_queue_free(queue);
        queue = NULL;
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
