#include "common/rpc/path/path_list.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/rpc/rpc_client_internal.h"

/* How long a path is watched after its last cause. */
constexpr int KEEP_MS = 30000;

static void keep(struct path *path)
{
    int64_t until_ms = clock_mono_ms() + KEEP_MS;

    path->until_ms = MAX(path->until_ms, until_ms);
}

/* Find or add the peer's path. Returns NULL when out of memory. */
static struct path *list_peer(struct path_list *list, struct rpc_peer *peer)
{
    size_t i = 0;

    while (i < list->n && list->items[i].peer != peer) {
        i++;
    }
    if (i == list->n) {
        struct pace_query *pace = calloc(1, sizeof *pace);

        if (pace == nullptr || ARRAY_GROW(&list->items, list->n) != 0) {
            free(pace);
            return nullptr;
        }
        pace->peer = peer;
        pace->cq = rpc_timers_cq(rpc_client_timers(list->client));
        list->items[list->n++] = (struct path){ .peer = peer, .pace = pace };
        rpc_peer_watch(peer, list->timer);
        rpc_timer_advance(list->timer, 0);
    }
    list->items[i].is_listed = true;
    return &list->items[i];
}

/* The peer of a node of the directory, or NULL. */
static struct rpc_peer *look_up(const struct path_list *list, uint32_t node)
{
    const char *address = list->others.find != nullptr && node != list->self
                              ? list->others.find(list->others.context, node)
                              : nullptr;
    struct rpc_peer *peer;

    return address != nullptr &&
                   rpc_client_node(list->client, node, address, &peer) == 0
               ? peer
               : nullptr;
}

struct path *path_list_find(const struct path_list *list, uint32_t node)
{
    for (size_t i = 0; i < list->n; i++) {
        if (list->items[i].is_listed && list->items[i].peer->node == node) {
            return &list->items[i];
        }
    }
    return nullptr;
}

struct path *path_list_need(struct path_list *list, uint32_t node)
{
    struct path *path = path_list_find(list, node);
    struct rpc_peer *peer = path == nullptr ? look_up(list, node) : nullptr;

    if (peer != nullptr) {
        path = list_peer(list, peer);
    }
    if (path != nullptr) {
        keep(path);
    }
    return path;
}

void path_list_add_suspects(struct path_list *list)
{
    for (struct rpc_peer *peer = rpc_client_peers(list->client);
         peer != nullptr; peer = peer->next) {
        if (rpc_peer_symptoms(peer) != 0 &&
            __atomic_load_n(&peer->watch, __ATOMIC_SEQ_CST) != list->timer &&
            look_up(list, peer->node) == peer) {
            (void)path_list_need(list, peer->node);
        }
    }
}

unsigned path_list_take_symptoms(struct path *path)
{
    unsigned symptoms = rpc_peer_take_symptoms(path->peer);

    if (symptoms != 0) {
        keep(path);
    }
    path->is_used |= (symptoms & ~RPC_SYMPTOM_REPORTED) != 0;
    if ((symptoms & RPC_SYMPTOM_REPORTED) != 0) {
        symptoms |= RPC_SYMPTOM_SLOW | RPC_SYMPTOM_UNANSWERED;
    }
    return symptoms;
}

/* A peer that is avoided causes no symptoms, so its path stays until it has
 * recovered. */
static bool has_expired(const struct path *path, int64_t now_ms)
{
    return now_ms >= path->until_ms && path->exam == nullptr &&
           !path->pace->call.is_running &&
           !__atomic_load_n(&path->peer->is_avoided, __ATOMIC_RELAXED);
}

void path_list_expire(struct path_list *list, int64_t now_ms)
{
    for (size_t i = list->n; i-- > 0;) {
        struct path *path = &list->items[i];

        if (has_expired(path, now_ms)) {
            rpc_peer_watch(path->peer, list->admission);
            (void)rpc_peer_take_symptoms(path->peer);
            free(path->pace);
            *path = list->items[--list->n];
        }
    }
}

void path_list_release_directory(const struct path_directory *directory)
{
    if (directory->release != nullptr) {
        directory->release(directory->context);
    }
}

int path_list_set(struct path_list *list, const struct path_nodes *nodes)
{
    if (list->n == 0) {
        rpc_client_watch_peers(list->client, list->admission);
    }
    path_list_release_directory(&list->others);
    list->others = nodes->others;
    list->self = nodes->self;
    for (size_t i = 0; i < list->n; i++) {
        struct path *path = &list->items[i];

        path->is_listed = look_up(list, path->peer->node) == path->peer;
        if (path->until_ms == INT64_MAX) {
            path->until_ms = clock_mono_ms() + KEEP_MS;
        }
    }
    for (size_t i = 0; i < nodes->n_peers; i++) {
        struct path *path = list_peer(list, nodes->peers[i]);

        if (path == nullptr) {
            return -ENOMEM;
        }
        path->until_ms = INT64_MAX;
    }
    path_list_add_suspects(list);
    return 0;
}

void path_list_close(struct path_list *list)
{
    for (size_t i = 0; i < list->n; i++) {
        if (list->items[i].exam != nullptr) {
            path_exam_abort(list->items[i].exam);
            free(list->items[i].exam);
        }
        raw_call_abort(&list->items[i].pace->call);
        free(list->items[i].pace);
    }
    free(list->items);
    path_list_release_directory(&list->others);
}
