#include "storaged/membership/link_view.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/id_list.h"
#include "cluster/map/topology.h"
#include "common/clock.h"
#include "common/rpc/path/path_watch.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"

constexpr int PERIOD_MS = 1000;
constexpr int CALL_MS = 1000;

/* A node with more faulty paths than this is the cause, and has noticed it. */
constexpr unsigned REPORTS_MAX = 64;

struct bad_link {
    uint32_t node;
    int64_t until_ms;
};

struct link_view {
    struct rpc_client *rpc; /* borrowed */
    uint64_t cluster;
    uint32_t node;
    struct worker worker;
    pthread_mutex_t lock; /* guards what follows */
    size_t n_links;
    struct bad_link links[PLACEMENT_NODES_MAX];
};

/* ----------------------------------------------------------------- the list */

/* Returns whether the fault is new. */
static bool note(struct link_view *view, uint32_t node)
{
    size_t i = 0;
    bool is_new;

    LOCK_GUARD(&view->lock);
    while (i < view->n_links && view->links[i].node != node) {
        i++;
    }
    is_new = i == view->n_links;
    if (i < PLACEMENT_NODES_MAX) {
        view->links[i] =
            (struct bad_link){ node, clock_mono_ms() + LINK_VIEW_HOLD_MS };
        view->n_links += is_new;
    }
    return is_new;
}

size_t link_view_list(struct link_view *view,
                      uint32_t ret_nodes[PLACEMENT_NODES_MAX])
{
    struct path_report own[PLACEMENT_NODES_MAX];
    size_t n_own = path_watch_list(view->rpc, own, PLACEMENT_NODES_MAX);
    const struct own_pace *pace = path_watch_own_pace(view->rpc);
    int64_t now_ms = clock_mono_ms();
    size_t n = 0;

    if (pace != nullptr && pace->is_slow) {
        return path_watch_nodes(view->rpc, ret_nodes, PLACEMENT_NODES_MAX);
    }
    for (size_t i = 0; i < n_own && own[i].is_certain; i++) {
        (void)note(view, own[i].node);
    }
    LOCK_GUARD(&view->lock);
    for (size_t i = 0; i < view->n_links; i++) {
        if (view->links[i].until_ms > now_ms) {
            ret_nodes[n] = view->links[i].node;
            view->links[n++] = view->links[i];
        }
    }
    view->n_links = n;
    return n;
}

bool link_view_has(const struct bad_links *links, uint32_t node)
{
    return id_list_has32(links->nodes, links->n, node);
}

unsigned link_view_handicap(const struct bad_links *links,
                            const struct cluster_map *map,
                            uint32_t shard)
{
    const struct cluster_shard *place = &map->shards[shard];
    size_t n_sound = 0; /* replicas, including the leader */
    size_t n_alive = 0;

    if (links->n == 0) {
        return 0;
    }
    for (size_t i = 0; i < place->n_replicas; i++) {
        n_sound += !link_view_has(links, place->replicas[i]);
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        n_alive += !map->nodes[i].is_dead;
    }
    if (topology_is_large(map)) { /* the node examines only its contacts */
        n_alive = MIN(n_alive, TOPOLOGY_FAN_OUT + place->n_replicas);
    }
    return (2 * n_sound <= place->n_replicas ? 2u : 0u) +
           (2 * links->n >= n_alive ? 1u : 0u);
}

/* ------------------------------------------------------------------ reports */

static void handle_report(struct rpc_request *rpc, void *context)
{
    const Gabion__ReportLinkRequest *request =
        (const void *)rpc_request_message(rpc);
    Gabion__ReportLinkReply reply = GABION__REPORT_LINK_REPLY__INIT;
    struct link_view *view = context;
    bool is_sound;

    if (request->cluster != view->cluster) {
        reply.error = ESTALE;
    } else if (path_watch_find(view->rpc, request->node, &is_sound) ==
               nullptr) {
        reply.error = ENOENT;
    } else if (note(view, request->node)) {
        path_watch_suspect(view->rpc, request->node);
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

void link_view_bind(struct link_view *view, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_LINK_VIEW, view);
}

/* Returns whether there is a call to wait for. */
static bool start_report(struct link_view *view,
                         uint32_t node,
                         struct rpc_call *ret_call)
{
    Gabion__ReportLinkRequest request =
        REPORT_LINK_REQUEST(.cluster = view->cluster, .node = view->node);
    struct rpc_queue *queue = rpc_client_thread_queue(view->rpc);
    bool is_sound;
    struct rpc_peer *peer = path_watch_find(view->rpc, node, &is_sound);

    if (queue == nullptr || peer == nullptr) {
        return false;
    }
    *ret_call = (struct rpc_call){
        RPC_CALL(rpc_cluster_report_link, &request),
        .deadline_ms = clock_mono_ms() + CALL_MS,
    };
    rpc_call_start(queue, peer, ret_call);
    ret_call->request = nullptr;
    return true;
}

/* A worker_step. */
static int64_t send_reports(void *context)
{
    struct link_view *view = context;
    struct path_report own[REPORTS_MAX];
    struct rpc_call calls[REPORTS_MAX];
    size_t n_own = path_watch_list(view->rpc, own, REPORTS_MAX);
    size_t n = 0;

    for (size_t i = 0; i < n_own && own[i].is_certain; i++) {
        n += start_report(view, own[i].node, &calls[n]);
    }
    for (size_t i = 0; i < n; i++) {
        while (!calls[i].is_finished) {
            (void)rpc_queue_wait(rpc_client_thread_queue(view->rpc), INT64_MAX);
        }
        rpc_call_clear(&calls[i]);
    }
    return PERIOD_MS;
}

/* --------------------------------------------------------------- life cycle */

int link_view_new(struct rpc_client *rpc,
                  uint64_t cluster,
                  uint32_t node,
                  struct link_view **ret_view)
{
    struct link_view *view = calloc(1, sizeof *view);

    if (view == nullptr) {
        return -ENOMEM;
    }
    view->rpc = rpc;
    view->cluster = cluster;
    view->node = node;
    (void)pthread_mutex_init(&view->lock, nullptr);
    *ret_view = view;
    return 0;
}

int link_view_start(struct link_view *view)
{
    return worker_start_shared(&view->worker, "link-reports", send_reports,
                               view, 0);
}

void link_view_stop(struct link_view *view)
{
    worker_stop(&view->worker);
}

void link_view_free(struct link_view *view)
{
    if (view != nullptr) {
        (void)pthread_mutex_destroy(&view->lock);
        free(view);
    }
}
