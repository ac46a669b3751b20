#include "storaged/replicas/metadata.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cluster/map/id_list.h"
#include "cluster/map/link_faults.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc/rpc_distance.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/service/follower_room.h"
#include "storaged/meta/service/meta_admission.h"
#include "storaged/replicas/metadata_bootstrap.h"
#include "storaged/replicas/metadata_internal.h"

constexpr unsigned APPLIERS = 2;
constexpr unsigned INSTALLERS = 1;
constexpr unsigned CHECKPOINTERS = 1;

/* How long a shutdown waits for leadership transfers. */
constexpr int RESIGN_MS = 500;

/* ------------------------------------------------------------------ wiring */

static struct raft_node *raft_get(struct metadata *metadata)
{
    return __atomic_load_n(&metadata->raft, __ATOMIC_ACQUIRE);
}

/* raft_peers_config.receive */
static void receive(void *context, Gabion__RaftFrame *frame)
{
    struct raft_node *raft = raft_get(context);
    bool has_turn;

    if (raft == nullptr) {
        gabion__raft_frame__free_unpacked(frame, nullptr);
        return;
    }
    has_turn = raft_node_claim_turn(raft);
    raft_node_receive(raft, frame);
    if (has_turn) {
        raft_node_run_turn(raft);
    }
}

/* raft_node_config.send */
static void send_messages(void *context,
                          uint32_t node,
                          Gabion__RaftMessage *const *messages,
                          size_t n)
{
    struct metadata *metadata = context;

    raft_peers_send(metadata->peers, node, messages, n);
}

/* read_check_config.view */
static int view(void *context, uint32_t group, struct raft_view *ret_view)
{
    struct raft_node *raft = raft_get(context);

    return raft == nullptr ? -ENOENT : raft_node_view(raft, group, ret_view);
}

struct cluster_map *metadata_get_map(struct metadata *metadata)
{
    LOCK_GUARD(&metadata->lock);
    return cluster_map_ref(metadata->map);
}

static struct cluster_map *current_map(void *context)
{
    return metadata_get_map(context);
}

static bool is_up(void *context, uint32_t node)
{
    struct metadata *metadata = context;

    return raft_peers_is_up(metadata->peers, node);
}

/* cluster_view.is_up. One node's view must not get another declared dead. */
static bool is_alive(void *context, uint32_t node)
{
    struct metadata *metadata = context;

    return raft_peers_seems_up(metadata->peers, node) ||
           path_watch_is_reached_by_others(metadata->config.rpc, node);
}

struct rpc_peer *metadata_find_peer(void *context, uint32_t node)
{
    struct metadata *metadata = context;
    struct cluster_map *map = metadata_get_map(metadata);
    const struct cluster_node *found = cluster_map_node(map, node);
    struct rpc_peer *peer = nullptr;

    if (found == nullptr || rpc_client_node(metadata->config.rpc, found->id,
                                            found->address, &peer) != 0) {
        peer = nullptr;
    }
    cluster_map_unref(map);
    return peer;
}

/* -------------------------------------------------------------------- parts */

static int connections_new(struct metadata *metadata)
{
    const struct metadata_config *config = &metadata->config;
    struct raft_peers_config peers = { .cluster = config->map->id,
                                       .node = config->node,
                                       .client = config->rpc,
                                       .receive = receive,
                                       .context = metadata };
    struct read_check_config reads = { .cluster = config->map->id,
                                       .node = config->node,
                                       .rpc = config->rpc,
                                       .view = view,
                                       .view_context = metadata,
                                       .peer = metadata_find_peer,
                                       .peer_context = metadata };
    int rc = raft_peers_new(&peers, &metadata->peers);

    if (rc == 0) {
        rc = raft_peers_set_map(metadata->peers, config->map);
    }
    if (rc == 0) {
        rc = read_check_new(&reads, &metadata->reads);
    }
    if (rc == 0) {
        rc = link_view_new(config->rpc, config->map->id, config->node,
                           &metadata->links);
    }
    if (rc == 0) {
        rc = relay_new(config->rpc, &metadata->relay);
    }
    return rc;
}

static int copies_new(struct metadata *metadata, struct errmsg *msg)
{
    struct copy_source_config config = { .cluster = metadata->config.map->id,
                                         .reserve = metadata->config.reserve };
    char *dir;
    int rc;

    if (asprintf(&dir, "%s/copies", metadata->config.dir) < 0) {
        return -ENOMEM;
    }
    config.dir = dir;
    rc = copy_source_new(&config, &metadata->copies, msg);
    free(dir);
    return rc;
}

static int txns_new(struct metadata *metadata)
{
    struct txn_runner_config config = { .map = metadata->config.map,
                                        .rpc = metadata->config.rpc,
                                        .peer = metadata_find_peer,
                                        .context = metadata };

    return txn_runner_new(&config, &metadata->txns);
}

static int room_new(struct metadata *metadata)
{
    struct meta_space_config config = { .dir = metadata->config.dir,
                                        .cluster = metadata->config.map->id,
                                        .reserve = metadata->config.reserve,
                                        .rpc = metadata->config.rpc,
                                        .links = metadata->links,
                                        .router = metadata->router,
                                        .peer = metadata_find_peer,
                                        .context = metadata };

    return meta_space_new(&config, &metadata->room);
}

/* node_watch_config.started */
static void note_start(void *context, uint32_t node)
{
    struct metadata *metadata = context;

    instance_poll_expire(metadata->instances, node);
}

static int watch_new(struct metadata *metadata)
{
    struct node_watch_config config = { .cluster = metadata->config.map->id,
                                        .node = metadata->config.node,
                                        .rpc = metadata->config.rpc,
                                        .peers = metadata->peers,
                                        .map = current_map,
                                        .view = view,
                                        .started = note_start,
                                        .context = metadata };

    return node_watch_new(&config, &metadata->watch);
}

/* meta_router_hint */
static uint32_t hint_leader(void *context, uint32_t shard)
{
    struct raft_node *raft = raft_get(context);

    return raft != nullptr ? raft_node_heard_leader(raft, shard) : 0;
}

static int parts_new(struct metadata *metadata, struct errmsg *msg)
{
    const struct metadata_config *config = &metadata->config;
    int rc = meta_router_new(config->map->id, hint_leader, metadata,
                             &metadata->router);

    if (rc == 0) {
        rc = connections_new(metadata);
    }
    if (rc == 0) {
        rc = copies_new(metadata, msg);
    }
    if (rc == 0) {
        rc = txns_new(metadata);
    }
    if (rc == 0) {
        rc = recall_channels_new(&metadata->channels);
    }
    if (rc == 0) {
        rc = room_new(metadata);
    }
    if (rc == 0) {
        rc = instance_poll_new(config->rpc, &metadata->instances);
    }
    if (rc == 0) {
        rc = watch_new(metadata);
    }
    if (rc == 0) {
        rc = thread_pool_new("apply", APPLIERS, &metadata->appliers);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("checkpoint", CHECKPOINTERS,
                                    &metadata->checkpointers);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("install", INSTALLERS,
                                    &metadata->installers);
    }
    return rc;
}

static int copy_strings(struct metadata *metadata,
                        const struct metadata_config *config)
{
    metadata->dir = strdup(config->dir);
    metadata->address =
        config->address != nullptr ? strdup(config->address) : nullptr;
    metadata->config.dir = metadata->dir;
    metadata->config.address = metadata->address;
    return metadata->dir == nullptr ||
                   (config->address != nullptr && metadata->address == nullptr)
               ? -ENOMEM
               : 0;
}

int metadata_new(const struct metadata_config *config,
                 struct metadata **ret_metadata,
                 struct errmsg *msg)
{
    struct metadata *metadata = calloc(1, sizeof *metadata);
    int rc;

    if (metadata == nullptr) {
        return -ENOMEM;
    }
    metadata->config = *config;
    metadata->config.map = cluster_map_ref(config->map);
    metadata->map = cluster_map_ref(config->map);
    metadata->view = (struct cluster_view){ current_map, is_alive, metadata };
    (void)pthread_mutex_init(&metadata->lock, nullptr);
    rc = copy_strings(metadata, config);
    if (rc == 0) {
        rc = parts_new(metadata, msg);
    }
    if (rc != 0) {
        metadata_free(metadata);
        return rc;
    }
    *ret_metadata = metadata;
    return 0;
}

void metadata_free(struct metadata *metadata)
{
    if (metadata == nullptr) {
        return;
    }
    assert(metadata->raft == nullptr);
    thread_pool_free(metadata->installers);
    thread_pool_free(metadata->checkpointers);
    thread_pool_free(metadata->appliers);
    node_watch_free(metadata->watch);
    instance_poll_free(metadata->instances);
    meta_space_free(metadata->room);
    txn_runner_free(metadata->txns);
    recall_channels_free(metadata->channels);
    copy_source_free(metadata->copies);
    relay_free(metadata->relay);
    link_view_free(metadata->links);
    read_check_free(metadata->reads);
    raft_peers_free(metadata->peers);
    meta_router_free(metadata->router);
    (void)pthread_mutex_destroy(&metadata->lock);
    cluster_map_unref(metadata->map);
    cluster_map_unref(metadata->config.map);
    free(metadata->address);
    free(metadata->dir);
    free(metadata);
}

void metadata_bind(struct metadata *metadata, struct rpc_bindings *bindings)
{
    meta_router_bind(metadata->router, bindings);
    read_check_bind(metadata->reads, bindings);
    copy_source_bind(metadata->copies, bindings);
    meta_space_bind(metadata->room, bindings);
    link_view_bind(metadata->links, bindings);
    node_watch_bind(metadata->watch, bindings);
    relay_bind(metadata->relay, bindings);
}

struct meta_space *metadata_get_space(struct metadata *metadata)
{
    return metadata->room;
}

int metadata_start(struct metadata *metadata, struct rpc_server *server)
{
    int rc = raft_peers_serve(metadata->peers, server);

    if (rc == 0) {
        rc = read_check_start(metadata->reads, server);
    }
    if (rc == 0) {
        metadata->is_started = true;
        rc = copy_source_start(metadata->copies);
    }
    if (rc == 0) {
        rc = txn_runner_start(metadata->txns, server);
    }
    if (rc == 0) {
        rc = link_view_start(metadata->links);
    }
    return rc;
}

/* --------------------------------------------------------------- life cycle */

/* Release 0.6.0 has logged the secret of S3, also on nodes that have since lost
 * their replica of shard 0. */
static void purge_former_entries(const struct metadata *metadata,
                                 struct raft_node *raft)
{
    const struct data_keys *keys = metadata->config.keys;
    const struct raft_purge purge = { .number = RAFT_PURGE_FIRST };
    int rc = keys != nullptr && data_keys_are_sealing(keys)
                 ? raft_node_purge(raft, &purge)
                 : 0;

    if (rc != 0) {
        log_warn("cannot purge the Raft log, the next start retries "
                 "error=\"%s\"",
                 err_text(rc));
    }
}

static int raft_open(struct metadata *metadata, struct errmsg *msg)
{
    struct raft_node_config config = {
        .cluster = metadata->config.map->id,
        .node = metadata->config.node,
        .trailing = metadata->config.trailing,
        .memory = metadata->config.raft_memory,
        .wal_limit = meta_admission_spared(metadata->config.reserve),
        .round_trip_ms = rpc_client_round_trip(metadata->config.rpc),
        .send = send_messages,
        .context = metadata
    };
    struct raft_node *raft = nullptr;
    char *path = metadata_log_path(metadata->config.dir);
    int rc = -ENOMEM;

    if (path != nullptr) {
        config.path = path;
        rc = raft_node_new(&config, &raft, msg);
        free(path);
    }
    if (rc == 0) {
        purge_former_entries(metadata, raft);
        __atomic_store_n(&metadata->raft, raft, __ATOMIC_RELEASE);
        metadata->host = (struct shard_host){ raft,
                                              metadata->reads,
                                              metadata->appliers,
                                              metadata->checkpointers,
                                              metadata->installers,
                                              metadata->copies };
    }
    return rc;
}

static int balance_new(struct metadata *metadata)
{
    struct leader_balance_config config = { .raft = metadata->raft,
                                            .node = metadata->config.node,
                                            .map = current_map,
                                            .is_up = is_up,
                                            .space = metadata->room,
                                            .links = metadata->links,
                                            .context = metadata };

    return leader_balance_new(&config, &metadata->balance);
}

/* follower_room_config.has_refuge */
static bool has_refuge(void *context, const struct raft_view *view)
{
    struct cluster_map *map = metadata_get_map(context);
    bool has = false;

    for (size_t i = 0; i < map->n_nodes && !has; i++) {
        const struct cluster_node *node = &map->nodes[i];

        has = !node->is_dead && !node->is_draining && !node->is_crowded &&
              is_up(context, node->id);
        for (size_t j = 0; j < view->n_voters; j++) {
            has = has && view->voters[j].node != node->id;
        }
    }
    cluster_map_unref(map);
    return has;
}

static int room_of_followers_new(struct metadata *metadata)
{
    const struct follower_room_config config = {
        .raft = metadata->raft,
        .space = metadata->room,
        .map = current_map,
        .reserve = metadata->config.reserve,
        .is_up = is_up,
        .has_refuge = has_refuge,
        .context = metadata,
    };

    return follower_room_new(&config, &metadata->follower_room);
}

/* reconciler_config.is_catching_up. Without a reply, the log alone decides. */
static bool is_catching_up(void *context, uint32_t node, uint32_t shard)
{
    struct metadata *metadata = context;
    Gabion__RoomReply *reply;
    bool is;

    meta_space_query(metadata->room, &node, 1, &reply);
    is = reply != nullptr &&
         id_list_has32(reply->catching_up, reply->n_catching_up, shard);
    gabion__room_reply__free_unpacked(reply, nullptr);
    return is;
}

static int members_new(struct metadata *metadata,
                       struct reconciler **ret_reconciler)
{
    struct reconciler_config config = { .raft = metadata->raft,
                                        .node = metadata->config.node,
                                        .map = current_map,
                                        .is_up = is_up,
                                        .is_catching_up = is_catching_up,
                                        .recovered = metadata_replica_recovered,
                                        .context = metadata };

    return reconciler_new(&config, ret_reconciler);
}

static int replicas_new(struct metadata *metadata,
                        struct replica_manager **ret_manager)
{
    struct replica_manager_config config = {
        .announce = { .node = metadata->config.node,
                      .incarnation = metadata->config.incarnation,
                      .address = metadata->address,
                      .conf = metadata->config.map,
                      .offer_map = metadata->config.map_news,
                      .displaced = metadata->config.displaced,
                      .offer_context = metadata->config.news_context,
                      .rpc = metadata->config.rpc },
        .raft = metadata->raft,
        .map = current_map,
        .open_dormant = metadata_replicas_open_dormant,
        .mute_old = old_nodes_mute,
        .has = metadata_replica_has,
        .create = metadata_replica_create,
        .destroy = metadata_replica_delete,
        .migrate = metadata_replica_migrate,
        .recovered = metadata_replica_recovered,
        .reclaimed = metadata_replica_reclaimed,
        .context = metadata
    };

    return replica_manager_new(&config, ret_manager);
}

/* The threads that act on the map. */
static int followers_new(struct metadata *metadata)
{
    struct reconciler *reconciler = nullptr;
    struct replica_manager *manager = nullptr;
    int rc = members_new(metadata, &reconciler);

    if (rc == 0 && metadata->config.incarnation != 0) {
        rc = replicas_new(metadata, &manager);
    }
    LOCK_GUARD(&metadata->lock);
    metadata->reconciler = reconciler;
    metadata->replica_manager = manager;
    return rc;
}

static void followers_free(struct metadata *metadata)
{
    struct reconciler *reconciler = metadata->reconciler;
    struct replica_manager *manager = metadata->replica_manager;

    (void)pthread_mutex_lock(&metadata->lock);
    metadata->reconciler = nullptr;
    metadata->replica_manager = nullptr;
    (void)pthread_mutex_unlock(&metadata->lock);
    replica_manager_free(manager);
    reconciler_free(reconciler);
}

/* Shards disappear only if an older backup is restored while this node keeps
 * its metadata. Their replicas cannot run under such a map. */
static bool lacks_running_shard(struct metadata *metadata,
                                const struct cluster_map *map)
{
    for (size_t i = map->n_shards; i < SHARDS_MAX; i++) {
        if (__atomic_load_n(&metadata->replicas[i].service, __ATOMIC_RELAXED) !=
            nullptr) {
            return true;
        }
    }
    return false;
}

void metadata_set_map(struct metadata *metadata, struct cluster_map *map)
{
    struct cluster_map *old;
    int rc;

    if (lacks_running_shard(metadata, map)) {
        log_error(
            "the cluster was restored with fewer shards: stop this node and "
            "delete its metadata dir=%s",
            metadata->config.dir);
        return;
    }
    (void)pthread_mutex_lock(&metadata->lock);
    old = metadata->map;
    metadata->map = cluster_map_ref(map);
    (void)pthread_mutex_unlock(&metadata->lock);
    cluster_map_unref(old);
    link_faults_watch(metadata->config.rpc, map, metadata->config.node);
    txn_runner_set_map(metadata->txns, map);
    rc = raft_peers_set_map(metadata->peers, map);
    if (rc != 0) {
        log_error("cannot connect to some nodes error=\"%s\"", err_text(rc));
    }
    (void)pthread_mutex_lock(&metadata->lock);
    if (metadata->reconciler != nullptr) {
        reconciler_wake(metadata->reconciler);
    }
    if (metadata->replica_manager != nullptr) {
        replica_manager_wake(metadata->replica_manager);
    }
    (void)pthread_mutex_unlock(&metadata->lock);
}

int metadata_open(struct metadata *metadata,
                  const struct metadata_bootstrap_info *bootstrap,
                  struct errmsg *msg)
{
    int rc = metadata_bootstrap(metadata->config.dir, metadata->config.node,
                                bootstrap, msg);

    if (rc == 0) {
        metadata->bootstrap = *bootstrap;
        (void)cluster_map_ref(bootstrap->map);
        rc = raft_open(metadata, msg);
    }
    if (rc == 0) {
        rc = balance_new(metadata); /* the replicas use it */
    }
    if (rc == 0) {
        rc = room_of_followers_new(metadata);
    }
    if (rc == 0) {
        rc = metadata_replicas_open(metadata, msg);
    }
    if (rc == 0) {
        rc = raft_node_start(metadata->raft);
    }
    if (rc == 0) {
        rc = leader_balance_start(metadata->balance);
    }
    if (rc == 0) {
        rc = follower_room_start(metadata->follower_room);
    }
    if (rc == 0) {
        rc = followers_new(metadata);
    }
    if (rc == 0) {
        rc = node_watch_start(metadata->watch);
    }
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "metadata: %s", err_text(rc));
    }
    return rc;
}

void metadata_close(struct metadata *metadata)
{
    struct raft_node *raft = raft_get(metadata);

    node_watch_stop(metadata->watch);
    followers_free(metadata);
    if (metadata->balance != nullptr) {
        leader_balance_stop(metadata->balance);
    }
    follower_room_stop(metadata->follower_room);
    if (raft != nullptr) {
        raft_node_resign(raft, clock_mono_ms() + RESIGN_MS);
    }
    if (metadata->is_started) {
        metadata->is_started = false;
        relay_stop(metadata->relay);
        link_view_stop(metadata->links);
        read_check_stop(metadata->reads);
        raft_peers_stop(metadata->peers);
    }
    metadata_replicas_close(metadata);
    leader_balance_free(metadata->balance);
    metadata->balance = nullptr;
    follower_room_free(metadata->follower_room);
    metadata->follower_room = nullptr;
    txn_runner_stop(metadata->txns);
    copy_source_stop(metadata->copies);
    if (raft != nullptr) {
        raft_node_stop(raft);
        __atomic_store_n(&metadata->raft, nullptr, __ATOMIC_RELEASE);
        raft_node_free(raft);
    }
    cluster_map_unref(metadata->bootstrap.map);
    metadata->bootstrap.map = nullptr;
}
