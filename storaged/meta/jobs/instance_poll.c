#include "storaged/meta/jobs/instance_poll.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "storaged/meta/jobs/heal_nodes.h"

#define TIMEOUT_MS 5000

struct instance_poll {
    /* Guards what follows. It is held while waiting for replies, so that
     * concurrent callers use the results of the same round. */
    pthread_mutex_t lock;
    struct heal_nodes *nodes;        /* owned */
    struct polled_instance *results; /* owned: one for each of `nodes` */
    uint64_t cluster;
    uint64_t map_version; /* 0: there is no map yet */
    int64_t next_round_ms;
};

/* heal_node.answered */
static int take_reply(struct heal_node *node, const ProtobufCMessage *message)
{
    const Gabion__NodeStatsReply *reply = (const void *)message;
    struct polled_instance *result = node->context;

    if (reply->error != 0 || reply->node != node->id) {
        return -EIO;
    }
    result->current = reply->instance;
    result->previous = reply->previous_instance;
    return 0;
}

static void run_round_locked(struct instance_poll *poll)
{
    Gabion__NodeStatsRequest request = GABION__NODE_STATS_REQUEST__INIT;
    int64_t begin_ms = clock_mono_ms();
    size_t n;
    struct heal_node *nodes = heal_nodes_all(poll->nodes, &n);

    /* Replies that were left uncollected for this long are out of date. */
    if (begin_ms - poll->next_round_ms > TIMEOUT_MS) {
        heal_nodes_cancel(poll->nodes);
        for (size_t i = 0; i < n; i++) {
            poll->results[i].current = 0;
        }
    }
    request.cluster = poll->cluster;
    request.instance_only = true;
    for (size_t i = 0; i < n; i++) {
        if (!nodes[i].is_calling) {
            nodes[i].context = &poll->results[i];
            nodes[i].on_reply = take_reply;
            heal_node_call(&nodes[i], "/gabion.Block/NodeStats", &request.base,
                           &gabion__node_stats_reply__descriptor, TIMEOUT_MS);
        }
    }
    do {
        heal_nodes_wait(poll->nodes);
    } while (heal_nodes_are_calling(poll->nodes) &&
             clock_mono_ms() - begin_ms < HEAL_BUSY_MS);
    poll->next_round_ms = clock_mono_ms() + INSTANCE_POLL_PERIOD_MS;
}

void instance_poll_refresh(struct instance_poll *poll)
{
    (void)pthread_mutex_lock(&poll->lock);
    if (clock_mono_ms() >= poll->next_round_ms) {
        run_round_locked(poll);
    }
    (void)pthread_mutex_unlock(&poll->lock);
}

struct polled_instance instance_poll_get(struct instance_poll *poll,
                                         uint32_t node)
{
    struct polled_instance result = { 0 };
    const struct heal_node *found;

    (void)pthread_mutex_lock(&poll->lock);
    found = heal_nodes_find(poll->nodes, node);
    /* A node in backoff has failed its last query. */
    if (found != NULL && found->context != NULL && found->retry_ms == 0) {
        result = *(const struct polled_instance *)found->context;
    }
    (void)pthread_mutex_unlock(&poll->lock);
    return result;
}

static int set_map_locked(struct instance_poll *poll,
                          const struct cluster_map *map)
{
    struct polled_instance *results = calloc(map->n_nodes, sizeof *results);
    int rc;

    heal_nodes_cancel(poll->nodes);
    rc = results != NULL ? heal_nodes_set_map(poll->nodes, map) : -ENOMEM;
    if (rc != 0) {
        free(results);
        return rc;
    }
    free(poll->results);
    poll->results = results;
    poll->cluster = map->id;
    poll->map_version = map->version;
    poll->next_round_ms = 0;
    return 0;
}

int instance_poll_set_map(struct instance_poll *poll,
                          const struct cluster_map *map)
{
    int rc;

    (void)pthread_mutex_lock(&poll->lock);
    rc = map->version > poll->map_version ? set_map_locked(poll, map) : 0;
    (void)pthread_mutex_unlock(&poll->lock);
    return rc;
}

int instance_poll_new(struct rpc_client *rpc, struct instance_poll **ret_poll)
{
    struct instance_poll *poll = calloc(1, sizeof *poll);
    int rc = poll != NULL ? heal_nodes_new(rpc, &poll->nodes) : -ENOMEM;

    if (rc != 0) {
        free(poll);
        return rc;
    }
    (void)pthread_mutex_init(&poll->lock, NULL);
    *ret_poll = poll;
    return 0;
}

void instance_poll_free(struct instance_poll *poll)
{
    if (poll == NULL) {
        return;
    }
    heal_nodes_cancel(poll->nodes);
    heal_nodes_free(poll->nodes);
    free(poll->results);
    (void)pthread_mutex_destroy(&poll->lock);
    free(poll);
}
