#include "storaged/meta/jobs/heal_nodes.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/rpc/path/path_watch.h"
#include "common/sorted.h"
#include "common/thread/backoff.h"

struct heal_nodes {
    struct rpc_client *rpc;  /* borrowed */
    struct rpc_queue *queue; /* owned */
    struct heal_node *nodes; /* owned: as the map's */
    size_t n;
    size_t n_calls; /* in flight */
    bool cancelled; /* the calls in flight */
};

int heal_nodes_new(struct rpc_client *rpc, struct heal_nodes **ret_nodes)
{
    struct heal_nodes *nodes = calloc(1, sizeof *nodes);
    int rc;

    if (nodes == nullptr) {
        return -ENOMEM;
    }
    nodes->rpc = rpc;
    rc = rpc_queue_new(rpc, &nodes->queue);
    if (rc != 0) {
        free(nodes);
        return rc;
    }
    *ret_nodes = nodes;
    return 0;
}

void heal_nodes_free(struct heal_nodes *nodes)
{
    if (nodes == nullptr) {
        return;
    }
    rpc_queue_free(nodes->queue);
    free(nodes->nodes);
    free(nodes);
}

int heal_nodes_set_map(struct heal_nodes *nodes, const struct cluster_map *map)
{
    struct heal_node *all = calloc(map->n_nodes, sizeof *all);
    int rc = all != nullptr ? 0 : -ENOMEM;

    assert(nodes->n_calls == 0);
    for (size_t i = 0; i < map->n_nodes && rc == 0; i++) {
        const struct heal_node *old = heal_nodes_find(nodes, map->nodes[i].id);

        all[i].id = map->nodes[i].id;
        all[i].nodes = nodes;
        if (old != nullptr) {
            all[i].retry_ms = old->retry_ms;
            all[i].back_off_ms = old->back_off_ms;
            all[i].is_busy = old->is_busy;
            all[i].batch_bytes = old->batch_bytes;
        }
        rc = rpc_client_node(nodes->rpc, map->nodes[i].id,
                             map->nodes[i].address, &all[i].peer);
    }
    if (rc != 0) {
        free(all);
        return rc;
    }
    free(nodes->nodes);
    nodes->nodes = all;
    nodes->n = map->n_nodes;
    return 0;
}

struct heal_node *heal_nodes_all(struct heal_nodes *nodes, size_t *ret_n)
{
    *ret_n = nodes->n;
    return nodes->nodes;
}

DEFINE_ORDER(by_id, struct heal_node, node, node->id);

struct heal_node *heal_nodes_find(struct heal_nodes *nodes, uint32_t id)
{
    return SEARCH(nodes->nodes, nodes->n, by_id, .id = id);
}

bool heal_node_is_ready(const struct heal_node *node)
{
    return !node->is_calling &&
           (node->retry_ms == 0 || clock_mono_ms() >= node->retry_ms);
}

bool heal_node_is_unreachable(const struct heal_node *node)
{
    return node == nullptr || (!node->is_busy && node->retry_ms != 0 &&
                               clock_mono_ms() < node->retry_ms);
}

bool heal_node_is_slow(const struct heal_node *node)
{
    bool is_lagging =
        node->is_calling && clock_mono_ms() - node->called_ms > HEAL_LAG_MS;

    return path_watch_is_slow(node->nodes->rpc, node->id, is_lagging);
}

static void leave_alone(struct heal_node *node, int rc)
{
    node->is_busy = rc == -EBUSY;
    if (node->is_busy) {
        node->retry_ms = clock_mono_ms() + HEAL_BUSY_MS;
        return;
    }
    if (rc == -ETIMEDOUT) {
        node->batch_bytes = 1;
    }
    if (node->back_off_ms == 0) {
        log_debug("repair request failed, will retry address=%s error=%s",
                  rpc_peer_address(node->peer), err_text(rc));
    }
    node->back_off_ms = backoff_next(node->back_off_ms, HEAL_BACK_OFF_MIN_MS,
                                     HEAL_BACK_OFF_MAX_MS);
    node->retry_ms = clock_mono_ms() + node->back_off_ms;
}

static void call_done(struct rpc_call *call)
{
    struct heal_node *node = call->context;
    int rc = call->rc;

    node->is_calling = false;
    node->nodes->n_calls--;
    if (!node->nodes->cancelled) {
        if (rc == 0) {
            rc = node->on_reply(node, call->reply);
        }
        if (rc == 0) {
            node->retry_ms = 0;
            node->back_off_ms = 0;
            node->is_busy = false;
        } else {
            leave_alone(node, rc);
        }
    }
    rpc_call_clear(call);
}

void heal_node_call(struct heal_node *node,
                    const struct rpc_method *method,
                    const ProtobufCMessage *request,
                    int64_t timeout_ms)
{
    assert(!node->is_calling);
    node->call = (struct rpc_call){ .method = method,
                                    .lane = RPC_CONTROL,
                                    .request = request,
                                    .deadline_ms = clock_mono_ms() + timeout_ms,
                                    .done = call_done,
                                    .context = node };
    node->is_calling = true;
    node->called_ms = clock_mono_ms();
    node->nodes->n_calls++;
    rpc_call_start(node->nodes->queue, node->peer, &node->call);
}

bool heal_nodes_are_calling(const struct heal_nodes *nodes)
{
    return nodes->n_calls > 0;
}

void heal_nodes_wait(struct heal_nodes *nodes)
{
    (void)rpc_queue_wait(nodes->queue, clock_mono_ms() + HEAL_BUSY_MS);
}

void heal_nodes_cancel(struct heal_nodes *nodes)
{
    nodes->cancelled = true;
    for (size_t i = 0; i < nodes->n; i++) {
        if (nodes->nodes[i].is_calling) {
            rpc_call_cancel(&nodes->nodes[i].call);
        }
    }
    while (nodes->n_calls > 0) {
        heal_nodes_wait(nodes);
    }
    nodes->cancelled = false;
}

void heal_nodes_reset_backoff(struct heal_nodes *nodes)
{
    for (size_t i = 0; i < nodes->n; i++) {
        nodes->nodes[i].retry_ms = 0;
    }
}
