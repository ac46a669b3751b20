#include "storaged/join/formation_round.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/map/topology.h"
#include "common/clock.h"
#include "proto/stubs.pb-c.h"

constexpr int CALL_MS = 2000;
constexpr int SLICE_MS = 50; /* how often a round checks for a stop */

/* In a large cluster: the calls of a round, and how long a reply stays recent.
 */
constexpr unsigned CALLS_MAX = 256;
constexpr int RECENT_MS = 60000;

/* While its parent fails, a node also tries one other node in each round. */
static void select_parent(struct formation_round *round)
{
    assert(round->map->n_nodes > 1);
    round->parent->is_called = true;
    if (round->parent->problem != NO_PROBLEM &&
        round->parent->problem != NO_CHOICE) {
        round->peers[round->turn++ % round->map->n_nodes].is_called = true;
    }
}

static void select_missing(struct formation_round *round)
{
    size_t n = 0;

    for (size_t i = 0; i < round->map->n_nodes && n < CALLS_MAX; i++) {
        struct peer *peer = &round->peers[round->turn++ % round->map->n_nodes];

        if (peer->problem != NO_PROBLEM) {
            peer->is_called = true;
            n++;
        }
    }
}

/* The node also calls its own address, which should reach this process. */
static void select_peers(struct formation_round *round)
{
    bool is_large = topology_is_large(round->map);

    for (size_t i = 0; i < round->map->n_nodes; i++) {
        struct peer *peer = &round->peers[i];

        peer->is_called =
            !is_large || peer->node == round->source ||
            (peer->node == round->request.node && peer->problem != NO_PROBLEM);
    }
    if (round->parent != nullptr) {
        select_parent(round);
    } else if (is_large) {
        select_missing(round);
    }
}

static void start_call(struct formation_round *round,
                       struct rpc_queue *queue,
                       size_t index)
{
    const struct cluster_node *node = &round->map->nodes[index];
    struct peer *peer = &round->peers[index];
    struct rpc_peer *target;

    if (rpc_client_node(round->rpc, node->id, node->address, &target) != 0) {
        peer->is_called = false;
        peer->problem = UNREACHABLE;
        return;
    }
    round->request.joins = node->id == round->source;
    peer->called_ms = clock_mono_ms();
    peer->call =
        (struct rpc_call){ RPC_CALL(rpc_cluster_hello, &round->request),
                           .lane = RPC_CONTROL,
                           .deadline_ms = peer->called_ms + CALL_MS };
    rpc_call_start(queue, target, &peer->call);
}

void formation_round_run(struct formation_round *round,
                         struct rpc_queue *queue,
                         const struct worker *worker)
{
    select_peers(round);
    for (size_t i = 0; i < round->map->n_nodes; i++) {
        if (round->peers[i].is_called) {
            start_call(round, queue, i);
        }
    }
    round->source = 0;
    for (size_t i = 0; i < round->map->n_nodes; i++) {
        struct peer *peer = &round->peers[i];

        while (peer->is_called && !peer->call.is_finished) {
            if (worker_is_stopping(worker)) {
                rpc_call_cancel(&peer->call);
            }
            (void)rpc_queue_wait(queue, clock_mono_ms() + SLICE_MS);
        }
    }
}

void formation_round_restart(struct formation_round *round)
{
    for (size_t i = 0; i < round->map->n_nodes; i++) {
        round->peers[i].problem = NO_CHOICE;
    }
}

bool formation_round_confirm(struct formation_round *round)
{
    int64_t now_ms = clock_mono_ms();
    bool is_recent = true;

    for (size_t i = 0; i < round->map->n_nodes; i++) {
        if (now_ms - round->peers[i].called_ms > RECENT_MS ||
            (!round->is_confirming && !round->peers[i].is_called)) {
            round->peers[i].problem = NO_CHOICE;
        }
        is_recent &= round->peers[i].problem == NO_PROBLEM;
    }
    round->is_confirming = true;
    return is_recent;
}

int formation_round_init(struct formation_round *round,
                         struct rpc_client *rpc,
                         const struct cluster_map *map,
                         uint32_t self)
{
    const struct cluster_node *parent = topology_parent(map, self, 0);

    round->peers = calloc(map->n_nodes, sizeof *round->peers);
    if (round->peers == nullptr) {
        return -ENOMEM;
    }
    round->rpc = rpc;
    round->map = map;
    round->turn = self;
    for (size_t i = 0; i < map->n_nodes; i++) {
        round->peers[i].node = map->nodes[i].id;
    }
    if (topology_is_large(map) && self != map->nodes[0].id) {
        round->parent =
            &round->peers[parent != nullptr ? parent - map->nodes : 0];
    }
    formation_round_restart(round);
    return 0;
}

void formation_round_close(struct formation_round *round)
{
    free(round->peers);
    round->peers = round->parent = nullptr;
}
