#include "storaged/meta/service/meta_heartbeat.h"

#include <errno.h>
#include <stdlib.h>

#include "storaged/meta/db/meta_migrate.h"
#include "storaged/meta/service/meta_mounts.h"

/* Send `reply` with the orphans added. Errors: -ENOMEM nothing was sent */
static int reply_orphans(Gabion__HeartbeatReply reply,
                         struct rpc_request *rpc,
                         const struct meta_orphan *orphans,
                         size_t n)
{
    Gabion__Orphan *messages = calloc(n + 1, sizeof *messages);
    Gabion__Orphan **pointers = calloc(n + 1, sizeof(void *));
    int rc = -ENOMEM;

    if (messages != NULL && pointers != NULL) {
        for (size_t i = 0; i < n; i++) {
            gabion__orphan__init(&messages[i]);
            messages[i].number = orphans[i].number;
            messages[i].ino = orphans[i].ino;
            pointers[i] = &messages[i];
        }
        reply.orphan = pointers;
        reply.n_orphan = n;
        rpc_reply(rpc, &reply.base, NULL, 0, 0);
        rc = 0;
    }
    free(pointers);
    free(messages);
    return rc;
}

/* 0 if the database is closed. */
static uint32_t feature_level(struct shard *shard)
{
    const struct meta_db *db = shard_hold(shard);
    uint32_t level = 0;

    if (db != NULL) {
        level = meta_db_feature_level(db);
        shard_release(shard);
    }
    return level;
}

int meta_heartbeat_serve(struct shard *shard,
                         struct sessions *sessions,
                         int64_t expiry_ms,
                         struct rpc_request *rpc)
{
    const Gabion__HeartbeatRequest *request =
        (const Gabion__HeartbeatRequest *)rpc_request_message(rpc);
    Gabion__HeartbeatReply reply;
    struct meta_orphan *orphans = NULL;
    struct meta_reader *reader = NULL;
    size_t n = 0;
    int rc;

    rc = sessions_heartbeat(sessions, request->session, request->orphans_seen,
                            request->held, request->n_held);
    if (rc < 0) {
        return rc;
    }
    sessions_replace(sessions, request->session, request->replaces);
    if (shard_number(shard) == 0) {
        meta_mounts_record(sessions, rpc);
    }
    orphans = malloc(META_ORPHANS_MAX * sizeof *orphans);
    rc = orphans == NULL ? -ENOMEM : shard_reader_take(shard, &reader);
    if (rc == 0) {
        rc = meta_read_orphans(reader, request->orphans_seen, META_ORPHANS_MAX,
                               orphans, &n);
        shard_reader_release(shard, reader);
    }
    if (rc == 0) {
        gabion__heartbeat_reply__init(&reply);
        reply.expiry_ms = (uint32_t)expiry_ms;
        reply.n_writers = sessions_count_writers(sessions, request->session);
        reply.feature_level = feature_level(shard);
        rc = reply_orphans(reply, rpc, orphans, n);
    }
    free(orphans);
    return rc;
}
