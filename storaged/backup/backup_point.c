#include "storaged/backup/backup_point.h"

#include <errno.h>
#include <inttypes.h>

#include "cluster/snapshot/cluster_pause.h"
#include "common/log.h"
#include "proto/stubs.pb-c.h"

constexpr int CALL_MS = 4000;

struct point {
    struct shard_calls calls;
    Gabion__FetchDatabaseRequest request;
    struct backup_source *sources; /* borrowed */
};

/* shard_round.prepare */
static ProtobufCMessage *prepare_copy(void *context, uint32_t shard)
{
    struct point *point = context;
    const Gabion__PauseReply *paused =
        (const Gabion__PauseReply *)point->calls.results[shard].reply;

    point->request =
        FETCH_DATABASE_REQUEST(.cluster = point->calls.map->id, .group = shard,
                               .applied_min = paused->applied);
    return &point->request.base;
}

/* cluster_pause.capture: have each leader start to copy its database. */
static int begin_copies(struct cluster_pause *pause, struct errmsg *msg)
{
    struct point *point = pause->context;
    const struct shard_round round = { .method = &rpc_raft_fetch_database,
                                       .attempt_ms = CALL_MS,
                                       .prepare = prepare_copy,
                                       .context = point };

    shard_calls_run(&point->calls, &round);
    for (uint32_t i = 0; i < point->calls.map->n_shards; i++) {
        const struct shard_result *result = &point->calls.results[i];
        const Gabion__FetchDatabaseReply *reply =
            (const Gabion__FetchDatabaseReply *)result->reply;

        if (result->rc == -ENOSPC) {
            errmsg_set(msg,
                       "shard %" PRIu32 ": its leader has not enough disk "
                       "space for a copy of the database",
                       i);
            return -ENOSPC;
        }
        if (reply == nullptr || reply->copy == 0) {
            return -EAGAIN;
        }
        point->sources[i] =
            (struct backup_source){ result->node, reply->applied };
    }
    return cluster_pause_end(pause);
}

int backup_point_find(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      struct backup_source *ret_sources,
                      int64_t *ret_taken_ns,
                      struct errmsg *msg)
{
    struct point point = { .calls = { .rpc = rpc, .map = map },
                           .sources = ret_sources };
    struct cluster_pause pause = { .calls = &point.calls,
                                   .capture = begin_copies,
                                   .context = &point };
    int rc = cluster_pause_run(&pause, msg);

    shard_calls_close(&point.calls);
    if (rc != 0) {
        return rc;
    }
    log_info("all shards have paused ms=%" PRIu32, pause.length_ms);
    if (pause.n_late > 0) {
        log_warn("the backup may lack the latest changes of mounts that did "
                 "not reply n=%zu",
                 pause.n_late);
    }
    *ret_taken_ns = pause.taken_ns;
    return 0;
}
