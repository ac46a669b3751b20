/* Follows the cluster map, and passes its changes to the other components. */
#include "cluster/map/cluster_classes.h"
#include "cluster/map/pair.h"
#include "common/object/policy.h"
#include "common/object/write_outage.h"
#include "common/object/write_quorum.h"

#include "client/cluster/restrictions.h"
#include "client/fs/fs_impl.h"

static void apply_limits(struct client *client, const struct cluster_map *map)
{
    struct cluster_limits limits = restrictions_limits(client->identity, map);

    __atomic_store_n(&client->ops_max, limits.ops, __ATOMIC_RELAXED);
    objio_set_throttled(client->objio, limits.ops != 0 || limits.bytes != 0);
}

/* Drop what is cached of the slots that have moved. */
static void follow_slots(struct client *client, const struct cluster_map *map)
{
    bool has_gained[SHARDS_MAX] = { false };

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (inode_table_set_shard(client->inodes, slot,
                                  map->slot_shard[slot])) {
            has_gained[map->slot_shard[slot]] = true;
        }
    }
    for (uint32_t shard = 0; shard < map->n_shards; shard++) {
        if (has_gained[shard]) {
            inode_recall_all(client->inodes, shard);
        }
    }
}

/* Only a restore takes shards away or undoes moves. The client cannot follow,
 * and would find no files in the shards that it asks. */
static void check_restored(struct client *client, const struct cluster_map *map)
{
    if ((map->slots_version < meta_client_slots_version(client->meta) ||
         map->n_shards < meta_client_n_shards(client->meta)) &&
        !__atomic_exchange_n(&client->has_lost_slots, true, __ATOMIC_RELAXED)) {
        log_error("the cluster was restored to an earlier arrangement of its "
                  "shards: mount it again, or restart the gateway");
    }
}

constexpr int DRAIN_RETRY_MS = 1000;
constexpr int SAVED_POLL_MS = 50;

/* Returns the delay until the next check. Data may turn into a deferred op, so
 * it is checked first. */
static int64_t stop_retrying_if_saved(struct client *client)
{
    if (file_store_has_unsaved(client->files) ||
        session_n_deferred(client->session) > 0) {
        return SAVED_POLL_MS;
    }
    meta_client_stop_retrying(client->meta);
    return WORKER_NO_TIMER;
}

/* The client already refuses new writes in the draining realms. */
int64_t client_drain(void *context)
{
    struct client *client = context;
    uint64_t version = client->draining_version;

    if (client->expects_disconnect) {
        return stop_retrying_if_saved(client);
    }
    if (version > client->drained_version) {
        if (fs_cache_write_all_mapped(client) != 0 || fs_sync(client) != 0) {
            return DRAIN_RETRY_MS;
        }
        client->drained_version = version;
    }
    return WORKER_NO_TIMER;
}

static void note_draining(struct client *client, const struct cluster_map *map)
{
    client->draining_version = map->has_draining ? map->version : 0;
    worker_wake(&client->drainer);
}

Gabion__SavedNodes *client_list_nodes(const struct cluster_map *map,
                                      struct arena *arena)
{
    Gabion__SavedNodes *saved = SAVED_NEW(arena, saved_nodes);

    saved->address = ARENA_NEW(arena, char *, map->n_nodes);
    for (size_t i = 0; i < map->n_nodes; i++) {
        saved->address[saved->n_address++] =
            arena_strdup(arena, map->nodes[i].address);
    }
    return saved;
}

/* A successor must not depend on any node. The map is recorded before it is
 * used, so that no other record is newer. */
static int record_map(struct client *client, const struct cluster_map *map)
{
    struct arena arena = { 0 };
    Gabion__SavedNodes *saved;
    Gabion__ClusterMap *message;

    if (client->config.ledger == nullptr ||
        __atomic_load_n(&client->has_lost_slots, __ATOMIC_RELAXED)) {
        return 0;
    }
    message = cluster_map_encode(map);
    if (message == nullptr) {
        return -ENOMEM;
    }
    saved = client_list_nodes(map, &arena);
    saved->map.data =
        arena_reserve(&arena, gabion__cluster_map__get_packed_size(message));
    saved->map.len = gabion__cluster_map__pack(message, saved->map.data);
    ledger_put(client->config.ledger, LEDGER_KEY(LEDGER_NODES, 0, 0),
               &saved->base);
    gabion__cluster_map__free_unpacked(message, nullptr);
    arena_close(&arena);
    return 0;
}

/* What writes do when nodes are full or down. */
static void follow_write_rules(struct client *client,
                               const struct cluster_map *map)
{
    write_quorum_waive(client->objio, pair_is_detached(map));
    write_outage_allow_narrowing(client->objio,
                                 cluster_classes_may_narrow(map));
    __atomic_store_n(&client->spilling, cluster_classes_spilling(map),
                     __ATOMIC_RELAXED);
    __atomic_store_n(&client->orphan_after_s, map->orphan_after_s,
                     __ATOMIC_RELAXED);
}

/* The caches learn of a move before any request goes to the new shard. The
 * shards validate the map for the rest. The placement comes last, because its
 * nodes must be known by then. */
static int follow_map(void *context, struct cluster_map *newer)
{
    struct client *client = context;
    int rc;

    check_restored(client, newer);
    rc = record_map(client, newer);
    if (rc != 0) {
        return rc;
    }
    if (newer->slots_version > meta_client_slots_version(client->meta)) {
        follow_slots(client, newer);
    }
    client->is_draining = newer->has_draining;
    rc = meta_client_set_map(client->meta, newer);
    note_draining(client, newer);
    if (rc == 0) {
        rc = block_client_set_map(client->blocks, newer);
    }
    if (rc == 0) {
        apply_limits(client, newer);
        follow_write_rules(client, newer);
        __atomic_store_n(&client->default_policy,
                         policy_pack(newer->policy.k, newer->policy.m),
                         __ATOMIC_RELAXED);
        mount_keys_set_map(client->keys, newer);
        objio_set_placement(client->objio, newer->placement,
                            cluster_map_layout(newer));
    }
    return rc;
}

int client_watch_map(struct client *client)
{
    struct policies_config policies = { .rpc = client->rpc,
                                        .keys = mount_keys_ring(client->keys),
                                        .timeout_ms = client->config.timeout_ms,
                                        .is_interrupted =
                                            client->is_interrupted };
    const struct identity_origin identity = { client->config.identity,
                                              client->identity,
                                              client->config.ledger };
    int rc;

    apply_limits(client, client->map);
    follow_write_rules(client, client->map);
    note_draining(client, client->map);
    rc = record_map(client, client->map);
    rc = rc != 0 ? rc
                 : map_watch_new(client->rpc, client->map, identity, follow_map,
                                 client, &client->watch);
    if (rc == 0) {
        map_watch_set_seeds(client->watch, client->config.seeds,
                            client->config.n_seeds);
        policies.watch = client->watch;
        policies_init(&client->policies, &policies);
        statfs_cache_init(&client->statfs, client->rpc, client->watch,
                          client->meta);
    }
    return rc;
}
