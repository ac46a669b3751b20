#include "storaged/backup/backup_point.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/random.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"
#include "proto/leader_call.h"
#include "proto/metadata.pb-c.h"
#include "proto/raft.pb-c.h"

#define ATTEMPTS  10
#define PAUSE_MS  3000 /* a pause expires after this time */
#define LEADER_MS 10000
#define REST_MS   2
#define CALL_MS   1000

/* An attempt. */
struct point {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint64_t pause;                /* its id */
    struct backup_source *sources;
    struct errmsg *msg;
};

/* Describe the error of a shard and return `rc`. */
static int fail(const struct point *point,
                uint32_t shard,
                int rc,
                const char *detail)
{
    errmsg_set(point->msg, "shard %" PRIu32 ": %s", shard,
               detail != NULL && detail[0] != '\0' ? detail : err_text(rc));
    return rc;
}

/* Errors: -EAGAIN changes are in flight; those of backup_point_find() */
static int request_pause(const struct point *point, uint32_t shard)
{
    Gabion__PauseRequest request = GABION__PAUSE_REQUEST__INIT;
    struct leader_call call = { .rpc = point->rpc,
                                .map = point->map,
                                .shard = shard,
                                .method = "/gabion.Meta/Pause",
                                .request = &request.base,
                                .reply_type = &gabion__pause_reply__descriptor,
                                .deadline_ms = clock_mono_ms() + LEADER_MS };
    ProtobufCMessage *reply = NULL;
    const char *detail = NULL;
    int rc;

    request.cluster = point->map->id;
    request.shard = shard;
    request.pause = point->pause;
    request.ms = PAUSE_MS;
    rc = leader_call_run(&call, &reply);
    if (rc != 0) {
        return fail(point, shard, rc, NULL);
    }
    rc = -leader_call_error(reply, &detail);
    point->sources[shard] = (struct backup_source){
        .node = ((const Gabion__PauseReply *)reply)->leader,
        .applied = ((const Gabion__PauseReply *)reply)->applied,
    };
    if (rc != 0 && rc != -EAGAIN) {
        rc = fail(point, shard, rc, detail);
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    return rc;
}

static int pause_shard(const struct point *point, uint32_t shard)
{
    const struct timespec rest = { .tv_nsec = REST_MS * 1000000L };
    int64_t end_ms = clock_mono_ms() + PAUSE_MS;
    int rc = request_pause(point, shard);

    while (rc == -EAGAIN && clock_mono_ms() < end_ms) {
        (void)nanosleep(&rest, NULL);
        rc = request_pause(point, shard);
    }
    return rc;
}

/* Call the leader that request_pause() has found. Errors: those of
 * rpc_call_sync() */
static int call_leader(const struct point *point,
                       uint32_t shard,
                       struct rpc_call *call)
{
    const struct cluster_node *node =
        cluster_map_node(point->map, point->sources[shard].node);
    struct rpc_peer *peer;
    int rc = node != NULL
                 ? rpc_client_node(point->rpc, node->id, node->address, &peer)
                 : -EAGAIN;

    call->lane = RPC_CONTROL;
    call->deadline_ms = clock_mono_ms() + CALL_MS;
    return rc == 0 ? rpc_call_sync(point->rpc, peer, call) : rc;
}

/* Errors: -EAGAIN the leader is gone; others are final */
static int begin_copy(const struct point *point, uint32_t shard)
{
    Gabion__FetchDatabaseRequest request = GABION__FETCH_DATABASE_REQUEST__INIT;
    struct rpc_call call = { .method = "/gabion.Raft/FetchDatabase",
                             .request = &request.base,
                             .reply_type =
                                 &gabion__fetch_database_reply__descriptor };
    int rc;

    request.cluster = point->map->id;
    request.group = shard;
    request.applied_min = point->sources[shard].applied;
    rc = call_leader(point, shard, &call);
    if (rc == 0) {
        const Gabion__FetchDatabaseReply *reply =
            (const Gabion__FetchDatabaseReply *)call.reply;

        point->sources[shard].applied = reply->applied;
        if (reply->copy == 0) {
            rc = reply->error == ENOSPC
                     ? fail(point, shard, -ENOSPC,
                            "its leader has not enough disk space for a copy "
                            "of the database")
                     : -EAGAIN;
        }
    } else if (rc != -EACCES && rc != -ENOMEM) {
        rc = -EAGAIN;
    }
    rpc_call_clear(&call);
    return rc == 0 || rc == -EAGAIN ? rc : fail(point, shard, rc, NULL);
}

/* End the pause. Returns whether it has lasted without interruption. */
static bool end_pause(const struct point *point, uint32_t shard)
{
    Gabion__PauseRequest request = GABION__PAUSE_REQUEST__INIT;
    struct rpc_call call = { .method = "/gabion.Meta/Pause",
                             .request = &request.base,
                             .reply_type = &gabion__pause_reply__descriptor };
    bool was_paused;

    request.cluster = point->map->id;
    request.shard = shard;
    request.pause = point->pause;
    was_paused = call_leader(point, shard, &call) == 0 &&
                 leader_call_error(call.reply, NULL) == 0;
    rpc_call_clear(&call);
    return was_paused;
}

/* Errors: -EAGAIN this attempt has failed */
static int try_to_find(const struct point *point, int64_t *ret_taken_ns)
{
    uint32_t n_shards = (uint32_t)point->map->n_shards;
    int64_t begin_ms = clock_mono_ms();
    uint32_t n_paused = 0;
    int rc = 0;

    while (n_paused < n_shards && rc == 0) {
        rc = pause_shard(point, n_paused++);
    }
    *ret_taken_ns = clock_real_ns();
    for (uint32_t i = 0; i < n_shards && rc == 0; i++) {
        rc = begin_copy(point, i);
    }
    for (uint32_t i = 0; i < n_paused; i++) { /* even after an error */
        if (!end_pause(point, i) && rc == 0) {
            rc = -EAGAIN;
        }
    }
    log_info("all shards have paused ms=%" PRId64 " result=\"%s\"",
             clock_mono_ms() - begin_ms, err_text(rc));
    return rc;
}

int backup_point_find(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      struct backup_source *ret_sources,
                      int64_t *ret_taken_ns,
                      struct errmsg *msg)
{
    struct point point = {
        .rpc = rpc, .map = map, .sources = ret_sources, .msg = msg
    };
    int rc = -EAGAIN;

    for (unsigned i = 0; i < ATTEMPTS && rc == -EAGAIN; i++) {
        if (getrandom(&point.pause, sizeof point.pause, 0) !=
            sizeof point.pause) {
            return -EIO;
        }
        point.pause |= 1; /* never 0 */
        rc = try_to_find(&point, ret_taken_ns);
    }
    if (rc == -EAGAIN) {
        errmsg_set(msg, "timed out pausing all shards: the cluster is "
                        "overloaded or its leaders keep changing; try again");
        rc = -ETIMEDOUT;
    }
    return rc;
}
