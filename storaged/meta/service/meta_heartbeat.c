#include "storaged/meta/service/meta_heartbeat.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/validate/validate.h"
#include "common/coarse_set.h"
#include "storaged/access/old_programs.h"
#include "storaged/meta/feed/feed_service.h"
#include "storaged/meta/service/meta_mounts.h"
#include "storaged/meta/session/session_dormancy.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/trash/rows/trash_rows.h"

/* Add the orphans to those of the reply, in one allocation that begins with the
 * array of pointers. Errors: -ENOMEM */
static int add_orphans(Gabion__HeartbeatReply *reply,
                       const struct meta_orphan *orphans,
                       size_t n_added)
{
    const size_t n_old = reply->n_orphan;
    const size_t n = n_old + n_added;
    Gabion__Orphan **all = calloc(n, sizeof(Gabion__Orphan *) + sizeof **all);
    Gabion__Orphan *messages;

    if (all == nullptr) {
        return -ENOMEM;
    }
    messages = (Gabion__Orphan *)(all + n);
    for (size_t i = 0; i < n; i++) {
        all[i] = &messages[i];
        gabion__orphan__init(all[i]);
        all[i]->number =
            i < n_old ? reply->orphan[i]->number : orphans[i - n_old].number;
        all[i]->ino =
            i < n_old ? reply->orphan[i]->ino : orphans[i - n_old].ino;
    }
    free(reply->orphan);
    reply->orphan = all;
    reply->n_orphan = n;
    return 0;
}

/* Errors: -ENOMEM; those of shard_reader_take() and meta_read_orphans() */
static int list_orphans(struct shard *shard, struct meta_heartbeat *heartbeat)
{
    struct meta_orphan *orphans =
        malloc(heartbeat->orphans_max * sizeof *orphans);
    size_t n = 0;
    int rc = orphans == nullptr
                 ? -ENOMEM
                 : SHARD_QUERY(shard, meta_read_orphans,
                               heartbeat->request->orphans_seen,
                               heartbeat->orphans_max, orphans, &n);

    if (rc == 0 && n > 0) {
        rc = add_orphans(&heartbeat->reply, orphans, n);
    }
    free(orphans);
    return rc;
}

/* The orphan number 0 acknowledges nothing. Errors: -ENOMEM */
static int probe_closes(struct close_probe *probe,
                        struct meta_heartbeat *heartbeat)
{
    struct meta_orphan files[CLOSE_PROBE_MAX];
    uint64_t inos[CLOSE_PROBE_MAX];
    size_t n = close_probe_heartbeat(probe, heartbeat->request, inos);

    for (size_t i = 0; i < n; i++) {
        files[i] = (struct meta_orphan){ .ino = inos[i] };
    }
    heartbeat->reply.wants_known |= n > 0;
    return n > 0 ? add_orphans(&heartbeat->reply, files, n) : 0;
}

/* Record what the mount reports. Errors: -EINVAL; those of
 * sessions_heartbeat() and sessions_refuse_heartbeat() */
static int record(const struct meta_heartbeat_target *target,
                  struct meta_heartbeat *heartbeat)
{
    const Gabion__HeartbeatRequest *request = heartbeat->request;
    const Gabion__CoarseSet *known = request->known;
    int rc;

    if (known != nullptr && known->n_key > COARSE_SET_KEYS_MAX) {
        return -EINVAL;
    }
    /* An old mount then requests another session, and learns the reason. */
    if (request->serial == 0) {
        (void)old_programs_refuse(heartbeat->rpc);
        sessions_bar(target->sessions, request->session);
    }
    rc = sessions_heartbeat(target->sessions, request->session,
                            request->orphans_seen, request->held,
                            request->n_held);
    if (rc != 0) {
        return rc == -ESTALE ? sessions_refuse_heartbeat(target->sessions,
                                                         request->session,
                                                         request->if_dormant)
                             : rc;
    }
    sessions_allow_dormancy(target->sessions, request->session,
                            request->if_dormant !=
                                GABION__IF_DORMANT__IF_DORMANT_END);
    sessions_replace(target->sessions, request->session, request->replaces);
    if (known != nullptr) {
        sessions_complete_known(target->sessions, request->session, known->key,
                                known->n_key, known->shift);
    }
    if (shard_number(target->shard) == 0) {
        meta_mounts_record(target->sessions, heartbeat->rpc, request);
        meta_mounts_find_shared(target->sessions, request->report,
                                &heartbeat->reply);
    }
    return 0;
}

static bool has_trash(struct shard *shard)
{
    const struct meta_db *db = shard_hold(shard);
    bool has = db == nullptr || trash_is_on(db);

    if (db != nullptr) {
        shard_release(shard);
    }
    return has;
}

static int run_as_leader(const struct meta_heartbeat_target *target,
                         struct meta_heartbeat *heartbeat)
{
    Gabion__HeartbeatReply *reply = &heartbeat->reply;
    uint64_t session = heartbeat->request->session;
    int rc = record(target, heartbeat);

    if (rc == 0) {
        rc = probe_closes(target->closes, heartbeat);
    }
    if (rc == 0 && sessions_must_see_orphans(target->sessions, session)) {
        rc = list_orphans(target->shard, heartbeat);
    }
    if (rc == 0) {
        reply->expiry_ms = (uint32_t)target->expiry_ms;
        reply->n_writers = sessions_count_writers(target->sessions, session);
        reply->has_trash = has_trash(target->shard);
        reply->has_feed = feed_service_is_on(target->shard);
        reply->feature_level = shard_feature_level(target->shard);
        reply->grant = meta_admission_grant(target->admission, session,
                                            heartbeat->request->wants_grant);
        reply->wants_known |= sessions_request_known(target->sessions, session);
    }
    return rc;
}

/* An evicted session is refused first: see meta_mounts.h. */
void meta_heartbeat_run(const struct meta_heartbeat_target *target,
                        struct meta_heartbeat *heartbeat)
{
    static char expired[] = "the session has expired";
    const struct cluster_view *view =
        target != nullptr ? target->view : nullptr;
    struct cluster_map *map =
        view != nullptr ? view->map(view->context) : nullptr;
    Gabion__HeartbeatReply *reply = &heartbeat->reply;
    int rc = -EREMCHG;

    gabion__heartbeat_reply__init(reply);
    if (map != nullptr &&
        cluster_map_is_evicted(map, heartbeat->request->session)) {
        rc = -EACCES;
    } else if (target != nullptr && target->serves) {
        rc = run_as_leader(target, heartbeat);
    }
    reply->error = -rc;
    reply->map_version = map != nullptr ? map->version : 0;
    if (rc == -EREMCHG && target != nullptr) {
        reply->leader = shard_leader_node(target->shard);
    } else if (rc == -ESTALE) {
        reply->detail = expired;
    }
    cluster_map_unref(map);
}

void meta_heartbeat_clear(struct meta_heartbeat *heartbeat)
{
    free(heartbeat->reply.orphan);
    free(heartbeat->reply.shared_mapping);
}

void meta_heartbeat_serve_node(struct rpc_request *rpc,
                               void (*run)(void *context,
                                           struct meta_heartbeat *heartbeat),
                               void *context)
{
    const Gabion__NodeHeartbeatRequest *request =
        (const Gabion__NodeHeartbeatRequest *)rpc_request_message(rpc);
    Gabion__NodeHeartbeatReply reply;
    struct meta_heartbeat heartbeats[SHARDS_MAX];
    Gabion__HeartbeatReply *replies[SHARDS_MAX];

    gabion__node_heartbeat_reply__init(&reply);
    if (request->n_shard > SHARDS_MAX) {
        meta_reply_error(rpc, EINVAL,
                         "more heartbeats than a cluster can have shards");
        return;
    }
    for (size_t i = 0; i < request->n_shard; i++) {
        heartbeats[i] = (struct meta_heartbeat){
            .rpc = rpc,
            .request = request->shard[i],
            .orphans_max = META_ORPHANS_MAX / request->n_shard,
        };
        run(context, &heartbeats[i]);
        replies[i] = &heartbeats[i].reply;
    }
    reply.shard = replies;
    reply.n_shard = request->n_shard;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    for (size_t i = 0; i < reply.n_shard; i++) {
        meta_heartbeat_clear(&heartbeats[i]);
    }
}
