#include "storaged/meta/service/meta_space.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/service/meta_router.h"
#include "storaged/state/space.h"

struct meta_space {
    struct meta_space_config config; /* without its dir */
    int dir;                         /* owned: the directory; -1 none */
    bool has_space;                  /* `space` is to be closed */
    struct space space;              /* of the filesystem there */
};

/* ---------------------------------------------------------------- replying */

static void add_shard(void *context, struct meta_service *service)
{
    struct shard *shard = meta_service_shard(service);
    Gabion__RoomReply *reply = context;
    struct raft_view view;

    /* The backlog is stored in the WAL, and then in the database. */
    reply->owed += 2 * shard_backlog_size(shard);
    if (shard_view(shard, &view) != 0 ||
        shard_applied(shard) < view.catch_up_index) {
        reply->catching_up[reply->n_catching_up++] = shard_number(shard);
    }
    if (shard_is_lagging(shard)) {
        reply->lagging[reply->n_lagging++] = shard_number(shard);
    }
}

static void store_backlog(void *, struct meta_service *service)
{
    shard_store_backlog(meta_service_shard(service));
}

static void handle_room(struct rpc_request *rpc, void *context)
{
    const Gabion__RoomRequest *request =
        (const Gabion__RoomRequest *)rpc_request_message(rpc);
    struct meta_space *room = context;
    struct space_usage figures = { 0 };
    Gabion__RoomReply reply = GABION__ROOM_REPLY__INIT;
    uint32_t badly_linked[PLACEMENT_NODES_MAX];
    uint32_t lagging[META_SHARDS_MAX];
    uint32_t catching_up[META_SHARDS_MAX];
    int rc = request->cluster == room->config.cluster ? 0 : -ESTALE;

    if (rc == 0) {
        rc = space_measure(&room->space, &figures);
    }
    reply.error = -rc;
    reply.available = figures.available;
    reply.badly_linked = badly_linked;
    reply.n_badly_linked = link_view_list(room->config.links, badly_linked);
    reply.lagging = lagging;
    reply.catching_up = catching_up;
    meta_router_visit(room->config.router, add_shard, &reply);
    reply.owed = MIN(reply.owed, reply.available);
    /* The estimate is high, so it must not be what refuses ops for long. */
    if (reply.owed > reply.available / 2) {
        meta_router_visit(room->config.router, store_backlog, nullptr);
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

int meta_space_measure(struct meta_space *room,
                       struct space_usage *ret_usage,
                       uint64_t *ret_filesystem)
{
    int rc = space_measure(&room->space, ret_usage);

    return rc != 0 ? rc : space_identity(room->dir, ret_filesystem);
}

void meta_space_bind(struct meta_space *room, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_META_SPACE, room);
}

/* ------------------------------------------------------------------- asking */

/* Start to ask the node. Returns whether there is a call to wait for. */
static bool ask(struct meta_space *room,
                struct rpc_queue *queue,
                uint32_t node,
                struct rpc_call *ret_call)
{
    struct rpc_peer *peer = room->config.peer(room->config.context, node);
    Gabion__RoomRequest request = ROOM_REQUEST(.cluster = room->config.cluster);

    if (peer == nullptr) {
        return false;
    }
    *ret_call = (struct rpc_call){
        RPC_CALL(rpc_raft_room, &request),
        .lane = RPC_CONTROL,
        .deadline_ms = clock_mono_ms() + META_SPACE_QUERY_MS,
    };
    rpc_call_start(queue, peer, ret_call);
    return true;
}

static Gabion__RoomReply *take_reply(struct rpc_call *call)
{
    const Gabion__RoomReply *reply = (const void *)call->reply;

    return call->rc == 0 && reply->error == 0
               ? (Gabion__RoomReply *)rpc_call_take_reply(call)
               : nullptr;
}

void meta_space_query(struct meta_space *room,
                      const uint32_t *nodes,
                      size_t n,
                      Gabion__RoomReply **ret_replies)
{
    struct rpc_queue *queue = rpc_client_thread_queue(room->config.rpc);
    struct rpc_call *calls = calloc(n + 1, sizeof *calls);
    bool *is_asked = calloc(n + 1, sizeof *is_asked);

    for (size_t i = 0; i < n; i++) {
        ret_replies[i] = nullptr;
        if (queue != nullptr && calls != nullptr && is_asked != nullptr) {
            is_asked[i] = ask(room, queue, nodes[i], &calls[i]);
        }
    }
    for (size_t i = 0; i < n && is_asked != nullptr; i++) {
        if (is_asked[i]) {
            while (!calls[i].is_finished) {
                (void)rpc_queue_wait(queue, INT64_MAX);
            }
            ret_replies[i] = take_reply(&calls[i]);
            rpc_call_clear(&calls[i]);
        }
    }
    free(is_asked);
    free(calls);
}

/* --------------------------------------------------------------- lifecycle */

int meta_space_new(const struct meta_space_config *config,
                   struct meta_space **ret_room)
{
    struct meta_space *room = calloc(1, sizeof *room);
    int rc;

    if (room == nullptr) {
        return -ENOMEM;
    }
    room->config = *config;
    room->config.dir = nullptr;
    room->dir = open(config->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    rc = room->dir < 0 ? -errno : 0;
    if (rc == 0) {
        room->has_space = true;
        rc = space_init(&room->space, room->dir, config->reserve);
    }
    if (rc != 0) {
        meta_space_free(room);
        return rc;
    }
    *ret_room = room;
    return 0;
}

void meta_space_free(struct meta_space *room)
{
    if (room == nullptr) {
        return;
    }
    if (room->has_space) {
        space_close(&room->space);
    }
    if (room->dir >= 0) {
        (void)close(room->dir);
    }
    free(room);
}
