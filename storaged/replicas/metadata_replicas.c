/* Opens, creates and deletes a node's shard replicas. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "common/log.h"
#include "storaged/meta/shard/copy_fetch.h"
#include "storaged/replicas/metadata_bootstrap.h"
#include "storaged/replicas/metadata_internal.h"
#include "storaged/replicas/recover.h"
#include "storaged/sql/meta_create.h"

/* Between attempts to fetch a copy. */
constexpr int FETCH_PAUSE_MS = 500;

constexpr int LOG_PERIOD_MS = 10000;

/* ------------------------------------------------------------------- copies */

/* The nodes that may have a copy: the leader, then the other replicas'. */
static size_t list_sources(struct metadata *metadata,
                           uint32_t shard,
                           uint32_t leader,
                           struct rpc_peer *ret_peers[RAFT_MEMBERS_MAX + 1])
{
    struct cluster_map *map = metadata_get_map(metadata);
    const struct cluster_shard *place = &map->shards[shard];
    size_t n = 0;

    ret_peers[n] = metadata_find_peer(metadata, leader);
    n += ret_peers[n] != nullptr;
    for (size_t i = 0; i < place->n_replicas; i++) {
        uint32_t node = place->replicas[i];

        if (node != leader && node != metadata->config.node) {
            ret_peers[n] = metadata_find_peer(metadata, node);
            n += ret_peers[n] != nullptr;
        }
    }
    cluster_map_unref(map);
    return n;
}

static bool is_local_error(int rc)
{
    return rc == -EIO || rc == -ENOSPC || rc == -ENOMEM || rc == -ECANCELED;
}

/* shard_config.fetch */
static int fetch_copy(void *context,
                      const struct shard_fetch *fetch,
                      struct errmsg *msg)
{
    static const struct timespec pause = { .tv_nsec =
                                               FETCH_PAUSE_MS * 1000000L };
    struct metadata *metadata = context;
    struct rpc_peer *peers[RAFT_MEMBERS_MAX + 1];
    struct copy_fetch copy = {
        .path = fetch->path,
        .cluster = metadata->config.map->id,
        .id = *fetch->id,
        .applied_min = fetch->applied_min,
        .reserve = metadata->config.reserve,
        .rpc = metadata->config.rpc,
        .peers = peers,
        .cancel = fetch->cancel,
    };
    uint64_t applied;
    int rc;

    for (;;) {
        copy.n_peers =
            list_sources(metadata, fetch->id->shard, fetch->node, peers);
        rc = copy_fetch_run(&copy, &applied, msg);
        if (rc == 0 || is_local_error(rc) || fetch->is_single_attempt) {
            return rc;
        }
        log_warn("cannot fetch a copy of the shard's database, retrying "
                 "shard=%" PRIu32 " error=\"%s\"",
                 fetch->id->shard, msg->text);
        (void)nanosleep(&pause, nullptr);
    }
}

/* ---------------------------------------------------------------- services */

/* meta_service_config.resign */
static bool resign(void *context, uint32_t shard, uint64_t bytes)
{
    struct metadata *metadata = context;

    return leader_balance_resign(metadata->balance, shard, bytes);
}

/* Without the database's path. */
static struct meta_service_config service_config(struct metadata *metadata,
                                                 struct cluster_map *map,
                                                 uint32_t shard)
{
    const struct metadata_bootstrap_info *bootstrap = &metadata->bootstrap;
    const struct cluster_shard *place = &map->shards[shard];

    return (struct meta_service_config){
        .shard = { .host = &metadata->host,
                   .cluster = bootstrap->map->id,
                   .id = { shard, place->first_slot, place->last_slot },
                   .created_ns = bootstrap->created_ns,
                   .map = bootstrap->map,
                   .wal_pages_max = metadata->config.wal_pages_max,
                   .snapshot_entries = metadata->config.snapshot_entries,
                   .fetch = fetch_copy,
                   .fetch_context = metadata },
        .expiry_ms = metadata->config.expiry_ms,
        .reserve = metadata->config.reserve,
        .n_shards = (uint32_t)map->n_shards,
        .txns = metadata->txns,
        .channels = metadata->channels,
        .instances = metadata->instances,
        .rpc = metadata->config.rpc,
        .copier = metadata->config.copier,
        .deletions = metadata->config.deletions,
        .keys = metadata->config.keys,
        .node = metadata->config.node,
        .time = metadata->config.time,
        .view = &metadata->view,
        .map_news = metadata->config.map_news,
        .news_context = metadata->config.news_context,
        .resign = resign,
        .resign_context = metadata,
        .followers = metadata->follower_room,
        .mono_ms = metadata->config.mono_ms,
    };
}

/* Start the shard's replica from the log or, with `first`, a new and empty one.
 */
static int replica_open(struct metadata *metadata,
                        uint32_t shard,
                        const struct raft_saved *first,
                        struct errmsg *msg)
{
    struct meta_service_config config;
    struct meta_service *service = nullptr;
    char *path = metadata_database_path(metadata->config.dir, shard);
    struct cluster_map *map;
    int rc;

    if (path == nullptr) {
        return -ENOMEM;
    }
    if (first != nullptr) {
        meta_create_remove(path); /* left by a deleted replica */
    }
    map = metadata_get_map(metadata);
    config = service_config(metadata, map, shard);
    config.shard.path = path;
    rc = meta_service_new(&config, &service, msg);
    cluster_map_unref(map);
    free(path);
    if (rc == 0) {
        metadata->replicas[shard].service = service;
        rc = meta_service_start(service, first, msg);
    }
    if (rc == 0) {
        meta_router_set(metadata->router, shard, service);
    }
    return rc;
}

static void replica_close(struct metadata *metadata, uint32_t shard)
{
    struct metadata_replica *replica = &metadata->replicas[shard];

    if (replica->service != nullptr) {
        meta_router_set(metadata->router, shard, nullptr);
        meta_service_stop(replica->service);
        meta_service_free(replica->service);
        replica->service = nullptr;
    }
}

static void remove_database(const struct metadata *metadata, uint32_t shard)
{
    char *path = metadata_database_path(metadata->config.dir, shard);

    if (path != nullptr) {
        meta_create_remove(path);
    }
    free(path);
}

/* After an error the replica is still dormant. */
static int wake(struct metadata *metadata, uint32_t shard, struct errmsg *msg)
{
    static struct log_limit limit;
    struct metadata_replica *replica = &metadata->replicas[shard];
    uint64_t n_dropped;
    int rc;

    assert(replica->is_dormant && replica->service == nullptr);
    __atomic_store_n(&replica->recovered,
                     recover_get(metadata->config.dir, shard),
                     __ATOMIC_RELEASE);
    rc = replica_open(metadata, shard, nullptr, msg);
    if (rc != 0) {
        replica_close(metadata, shard);
    }
    if (rc == -ENOENT && replica->may_be_deleted) {
        remove_database(metadata, shard);
        rc = 0;
    }
    if (rc == 0) {
        replica->is_dormant = replica->may_be_deleted = false;
    } else if (rc != -ECANCELED &&
               log_limit_allow(&limit, LOG_PERIOD_MS, &n_dropped)) {
        log_error("cannot open a replica, retrying shard=%" PRIu32
                  " error=\"%s\"",
                  shard, msg->text[0] != '\0' ? msg->text : err_text(rc));
    }
    return rc;
}

/* Open the dormant replicas whose shards the newest map has. A node may start
 * with a map that is older than some of its replicas. It also starts if their
 * disk is full, because its blocks are still needed. */
static int open_dormant(struct metadata *metadata,
                        bool is_starting,
                        struct errmsg *msg)
{
    struct cluster_map *map = metadata_get_map(metadata);
    int rc = 0;

    for (uint32_t i = 0; i < map->n_shards && rc == 0; i++) {
        if (metadata->replicas[i].is_dormant) {
            rc = wake(metadata, i, msg);
        }
        if (!is_starting || rc == -ENOSPC) {
            msg->text[0] = '\0';
            rc = 0;
        }
    }
    cluster_map_unref(map);
    return rc;
}

void metadata_replicas_open_dormant(void *context)
{
    (void)open_dormant(context, false, &(struct errmsg){ "" });
}

int metadata_replicas_open(struct metadata *metadata, struct errmsg *msg)
{
    uint32_t *groups = nullptr;
    size_t n = 0;
    int rc = raft_node_groups(metadata->raft, &groups, &n);

    for (size_t i = 0; i < n && rc == 0; i++) {
        if (groups[i] >= SHARDS_MAX) {
            errmsg_set(msg,
                       "%s: contains a replica of a shard that does not exist "
                       "in the cluster",
                       metadata->config.dir);
            rc = -EBADMSG;
        } else {
            metadata->replicas[groups[i]].is_dormant = true;
        }
    }
    free(groups);
    return rc != 0 ? rc : open_dormant(metadata, true, msg);
}

void metadata_replicas_close(struct metadata *metadata)
{
    for (uint32_t i = 0; i < META_SHARDS_MAX; i++) {
        struct metadata_replica *replica = &metadata->replicas[i];

        replica_close(metadata, i);
        replica->is_dormant = replica->may_be_deleted = false;
    }
}

/* -------------------------------------------------------------- membership */

bool metadata_replica_has(void *context, uint32_t shard)
{
    const struct metadata *metadata = context;

    return metadata->replicas[shard].service != nullptr;
}

/* The state with which a new replica starts. An initial member of an added
 * shard bootstraps the group, as the other initial members do; any other
 * replica waits for the leader. Errors: -ENOMEM */
static int first_state(struct metadata *metadata,
                       uint32_t shard,
                       uint64_t id,
                       struct raft_saved *ret_saved)
{
    struct cluster_map *map = metadata_get_map(metadata);
    const struct cluster_shard *place = &map->shards[shard];
    struct raft_members members = { .n = place->n_initial_replicas };
    bool is_initial = false;

    for (size_t i = 0; i < members.n; i++) {
        members.member[i] =
            (struct raft_member){ .id = place->initial_replica_ids[i],
                                  .node = place->initial_replicas[i],
                                  .role = MEMBER_VOTER };
        is_initial = is_initial || members.member[i].id == id;
    }
    cluster_map_unref(map);
    *ret_saved = (struct raft_saved){ .replica = id };
    return is_initial ? raft_saved_bootstrap(id, &members, ret_saved) : 0;
}

void metadata_replica_create(void *context, uint32_t shard, uint64_t id)
{
    struct metadata *metadata = context;
    struct metadata_replica *replica = &metadata->replicas[shard];
    struct raft_saved first;
    struct errmsg msg = { "" };
    int rc;

    if (replica->is_dormant) {
        return;
    }
    log_info("creating a replica that is newly assigned to this node "
             "shard=%" PRIu32 " replica=%016" PRIx64,
             shard, id);
    rc = first_state(metadata, shard, id, &first);
    if (rc == 0) {
        rc = replica_open(metadata, shard, &first, &msg);
        raft_saved_close(&first);
    }
    if (rc != 0) {
        log_error("cannot create a replica, retrying shard=%" PRIu32
                  " error=\"%s\"",
                  shard, msg.text[0] != '\0' ? msg.text : err_text(rc));
        if (replica->service != nullptr) {
            metadata_replica_delete(metadata, shard);
        }
    }
}

void metadata_replica_delete(void *context, uint32_t shard)
{
    struct metadata *metadata = context;
    struct metadata_replica *replica = &metadata->replicas[shard];
    int rc;

    meta_router_set(metadata->router, shard, nullptr);
    rc = meta_service_leave(replica->service);
    meta_service_free(replica->service);
    replica->service = nullptr;
    if (rc == 0) {
        remove_database(metadata, shard);
    } else if (rc != -ECANCELED) {
        replica->is_dormant = replica->may_be_deleted = true;
        log_error("cannot delete a replica, retrying shard=%" PRIu32
                  " error=\"%s\"",
                  shard, err_text(rc));
    }
}

bool metadata_replica_migrate(void *context,
                              uint32_t shard,
                              uint32_t feature_level)
{
    const struct metadata *metadata = context;
    struct shard *replica =
        meta_service_shard(metadata->replicas[shard].service);
    Gabion__Migrate migrate = GABION__MIGRATE__INIT;
    Gabion__Op op = GABION__OP__INIT;
    int error = 0;

    if (!shard_is_below(replica, feature_level)) {
        return true;
    }
    migrate.feature_level = feature_level;
    op.body_case = GABION__OP__BODY_MIGRATE;
    op.migrate = &migrate;
    return shard_run(replica, &op, &error) == 0 && error == 0;
}

uint64_t metadata_replica_recovered(void *context, uint32_t shard)
{
    struct metadata *metadata = context;

    return __atomic_load_n(&metadata->replicas[shard].recovered,
                           __ATOMIC_ACQUIRE);
}

void metadata_replica_reclaimed(void *context, uint32_t shard)
{
    struct metadata *metadata = context;

    if (metadata_replica_recovered(metadata, shard) != 0) {
        recover_done(metadata->config.dir, shard);
        __atomic_store_n(&metadata->replicas[shard].recovered, 0,
                         __ATOMIC_RELEASE);
    }
}
