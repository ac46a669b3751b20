#include "cluster/map/cluster_map.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_admins.h"
#include "cluster/map/cluster_aliases.h"
#include "cluster/map/cluster_classes.h"
#include "cluster/map/cluster_keys.h"
#include "cluster/map/cluster_reuse.h"
#include "cluster/map/cluster_s3.h"
#include "cluster/map/cluster_settings.h"
#include "cluster/map/cluster_slots.h"
#include "cluster/map/failure_domain.h"
#include "cluster/map/id_list.h"
#include "cluster/validate/validate.h"
#include "common/mix64.h"
#include "common/sorted.h"
#include "proto/wire.h"

DEFINE_ORDER(by_node_id, struct cluster_node, node, node->id);

static int decode_nodes(const Gabion__ClusterMap *message,
                        struct cluster_map *map)
{
    map->nodes = calloc(message->n_node, sizeof *map->nodes);
    if (map->nodes == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < message->n_node; i++) {
        const Gabion__Node *from = message->node[i];
        struct cluster_node *node = &map->nodes[map->n_nodes++];

        node->id = from->id;
        node->zone = from->zone;
        (void)snprintf(node->zone_name, sizeof node->zone_name, "%s",
                       from->zone_name);
        node->weight = from->weight;
        node->weight_source = from->weight_source;
        node->incarnation = from->incarnation;
        node->is_dead = from->dead;
        node->is_draining = from->draining;
        node->joined_ms = from->joined_ms;
        node->join = from->join;
        node->disk_class = from->disk_class;
        node->class_source = from->class_source;
        node->has_fast_metadata = from->fast_metadata;
        node->is_crowded = from->is_crowded;
        node->maintenance_until_ms = from->maintenance_until_ms;
        node->address = strdup(from->address);
        if (node->address == nullptr) {
            return -ENOMEM;
        }
    }
    SORT(map->nodes, map->n_nodes, by_node_id);
    return 0;
}

DEFINE_ORDER(by_client_id, struct cluster_client_entry, client, client->id);

/* Returns whether there are any. */
static bool decode_realms(const uint32_t *realms, size_t n, bool *is_listed)
{
    for (size_t i = 0; i < n; i++) {
        if (realms[i] <= MAP_CLIENTS_MAX) {
            is_listed[realms[i]] = true;
        }
    }
    return n > 0;
}

static void decode_mirrored(const Gabion__ClusterMap *message,
                            struct cluster_map *map)
{
    map->has_mirrored =
        decode_realms(message->mirrored, message->n_mirrored, map->is_mirrored);
    map->has_draining =
        decode_realms(message->draining, message->n_draining, map->is_draining);
}

/* Errors: -ENOMEM */
static int decode_confines(const Gabion__Confines *from,
                           struct cluster_map *map,
                           struct cluster_restrictions *ret_confines)
{
    *ret_confines =
        (struct cluster_restrictions){ .number = from->number,
                                       .path = strdup(from->path),
                                       .root = from->root,
                                       .above = cluster_reuse_above(from),
                                       .is_read_only = from->read_only,
                                       .squash = from->squash,
                                       .owner_uid = from->owner_uid,
                                       .owner_gid = from->owner_gid };
    map->has_confined = true;
    map->first_sessions[from->number] = from->first_session;
    map->realm_parent[from->number] = (uint16_t)ret_confines->above;
    return ret_confines->path != nullptr ? 0 : -ENOMEM;
}

static int decode_s3_user(const Gabion__S3User *from,
                          struct cluster_s3_user *ret_user)
{
    (void)snprintf(ret_user->access_key, sizeof ret_user->access_key, "%s",
                   from->access_key);
    ret_user->uid = from->uid;
    ret_user->gid = from->gid;
    ret_user->owns_client = from->owns_client;
    if (from->sealed_secret.len == sizeof ret_user->import.sealed) {
        (void)snprintf(ret_user->import.id, sizeof ret_user->import.id, "%s",
                       from->imported_key);
        memcpy(ret_user->import.sealed, from->sealed_secret.data,
               from->sealed_secret.len);
    }
    if (from->identity != nullptr) {
        ret_user->identity = wire_clone(&from->identity->base);
        return ret_user->identity != nullptr ? 0 : -ENOMEM;
    }
    return 0;
}

static int decode_clients(const Gabion__ClusterMap *message,
                          struct cluster_map *map)
{
    int rc = 0;

    map->clients = calloc(message->n_client + 1, sizeof *map->clients);
    if (map->clients == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < message->n_client && rc == 0; i++) {
        const Gabion__Client *from = message->client[i];
        struct cluster_client_entry *client = &map->clients[map->n_clients++];

        client->id = from->id;
        client->is_removed = from->removed;
        (void)snprintf(client->name, sizeof client->name, "%s", from->name);
        if (from->limits != nullptr) {
            client->limits.ops = from->limits->ops;
            client->limits.bytes = from->limits->bytes;
            map->has_limited = map->has_limited || from->limits->ops != 0 ||
                               from->limits->bytes != 0;
        }
        if (from->s3 != nullptr) {
            rc = decode_s3_user(from->s3, &client->s3);
        }
        if (rc == 0 && from->confines != nullptr) {
            rc = decode_confines(from->confines, map, &client->confines);
        }
    }
    SORT(map->clients, map->n_clients, by_client_id);
    return rc;
}

static int decode_shards(const Gabion__ClusterMap *message,
                         struct cluster_map *map)
{
    map->shards = calloc(message->n_shard, sizeof *map->shards);
    if (map->shards == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < message->n_shard; i++) {
        const Gabion__Shard *from = message->shard[i];
        struct cluster_shard *shard = &map->shards[map->n_shards++];

        shard->id = from->id;
        shard->first_slot = from->first_slot;
        shard->last_slot = from->last_slot;
        shard->n_replicas = from->n_replica;
        memcpy(shard->replicas, from->replica,
               from->n_replica * sizeof *from->replica);
        if (from->n_replica_id > 0) {
            memcpy(shard->replica_ids, from->replica_id,
                   from->n_replica_id * sizeof *from->replica_id);
        }
        shard->n_initial_replicas = from->n_initial_replica;
        for (size_t j = 0; j < from->n_initial_replica; j++) {
            shard->initial_replicas[j] = from->initial_replica[j];
            shard->initial_replica_ids[j] = from->initial_replica_id[j];
        }
    }
    cluster_slots_decode(message, map);
    return 0;
}

static int decode_placement(const Gabion__ClusterMap *message,
                            struct cluster_map *map)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    int rc =
        placement_decode_sized(message->placement, message->n_placement,
                               message->placement_width, 0, &map->placement);

    if (rc == 0) {
        rc = cluster_classes_decode(message, map);
    }
    if (rc != 0) {
        return rc;
    }
    failure_domain_list(message, nodes);
    return placement_set_zones(map->placement, nodes, message->n_node);
}

static uint64_t hash_homes(const struct cluster_map *map,
                           uint32_t disk_class,
                           uint64_t hash)
{
    const struct placement *placement =
        placement_of_class(map->placement, disk_class);
    const uint32_t *list = placement_table(placement);
    uint32_t n_assigned = cluster_classes_n_assigned(map, disk_class);
    uint32_t n_rows = n_assigned > 0 ? placement_n_partitions(placement) : 0;
    uint32_t width = placement_width(placement);

    hash += (uint64_t)n_assigned << 8 * disk_class;
    for (size_t row = 0; row < n_rows; row++, list += width) {
        for (uint32_t i = 0; i < n_assigned && i < width; i++) {
            const struct cluster_node *node = cluster_map_node(map, list[i]);

            hash = mix64(hash + node->id);
            hash = mix64(hash + node->incarnation);
        }
    }
    return hash;
}

static uint64_t compute_layout(const struct cluster_map *map)
{
    uint64_t hash = 0;

    for (uint32_t i = 0; i < DISK_CLASSES; i++) {
        hash = hash_homes(map, i, hash);
    }
    return hash != 0 ? hash : 1;
}

int cluster_map_decode(const Gabion__ClusterMap *message,
                       struct cluster_map **ret_map,
                       struct errmsg *msg)
{
    struct cluster_map *map;
    int rc = validate_cluster_map(message, msg);

    if (rc != 0) {
        return rc;
    }
    if (message->n_evicted > CLUSTER_EVICTED_MAX) {
        errmsg_set(msg, "more than %u evicted sessions", CLUSTER_EVICTED_MAX);
        return -EINVAL;
    }
    map = calloc(1, sizeof *map);
    if (map == nullptr) {
        return -ENOMEM;
    }
    map->refs = 1;
    map->id = message->id;
    map->version = message->version;
    map->feature_level = message->feature_level;
    map->n_replicas = message->replicas;
    map->n_replicas_min = message->min_replicas;
    map->n_assigned_before = message->former_homes;
    map->last_node = message->last_node;
    cluster_settings_decode(message, map);
    for (size_t i = 0; i < message->n_evicted; i++) {
        map->evicted[map->n_evicted++] = message->evicted[i];
    }
    decode_mirrored(message, map);
    cluster_reuse_decode(message, map);
    map->policy.k = message->policy->k;
    map->policy.m = message->policy->m;
    map->policy.unit = message->policy->unit;
    map->policy.min_write = message->policy->min_write;
    map->n_assigned = cluster_map_count_assigned(message);
    rc = decode_shards(message, map);
    if (rc == 0) {
        rc = decode_nodes(message, map);
    }
    if (rc == 0) {
        rc = decode_clients(message, map);
    }
    if (rc == 0) {
        rc = cluster_admins_decode(message, map);
        rc = rc != 0 ? rc : cluster_aliases_decode(message, map);
        rc = rc != 0 ? rc : cluster_s3_decode_removed(message, map);
        rc = rc != 0 ? rc : cluster_keys_decode(message, map);
    }
    if (rc == 0) {
        rc = decode_placement(message, map);
    }
    if (rc != 0) {
        cluster_map_unref(map);
        return rc;
    }
    map->layout = compute_layout(map);
    *ret_map = map;
    return 0;
}

/* ------------------------------------------------------------------ encode */

static void *duplicate(const void *data, size_t size)
{
    void *copy = malloc(size);

    return copy != nullptr ? memcpy(copy, data, size) : nullptr;
}

int cluster_map_name_zone(Gabion__Node *node, const char *name)
{
    char *copy;

    if (strcmp(node->zone_name, name) == 0) {
        return 0;
    }
    copy = strdup(name);
    if (copy == nullptr) {
        return -ENOMEM;
    }
    if (node->zone_name != protobuf_c_empty_string) {
        free(node->zone_name);
    }
    node->zone_name = copy;
    return 0;
}

static int encode_nodes(const struct cluster_map *map,
                        Gabion__ClusterMap *message)
{
    message->node = calloc(map->n_nodes, sizeof(void *));
    if (message->node == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        Gabion__Node *node = wire_new(&gabion__node__descriptor);
        char *address = strdup(map->nodes[i].address);

        if (node == nullptr || address == nullptr) {
            free(node);
            free(address);
            return -ENOMEM;
        }
        node->id = map->nodes[i].id;
        node->zone = map->nodes[i].zone;
        node->weight = map->nodes[i].weight;
        node->weight_source = map->nodes[i].weight_source;
        node->incarnation = map->nodes[i].incarnation;
        node->dead = map->nodes[i].is_dead;
        node->draining = map->nodes[i].is_draining;
        node->joined_ms = map->nodes[i].joined_ms;
        node->join = map->nodes[i].join;
        node->disk_class = map->nodes[i].disk_class;
        node->class_source = map->nodes[i].class_source;
        node->fast_metadata = map->nodes[i].has_fast_metadata;
        node->is_crowded = map->nodes[i].is_crowded;
        node->maintenance_until_ms = map->nodes[i].maintenance_until_ms;
        node->address = address;
        message->node[message->n_node++] = node;
        if (cluster_map_name_zone(node, map->nodes[i].zone_name) != 0) {
            return -ENOMEM;
        }
    }
    return 0;
}

/* NULL when out of memory. */
static Gabion__Confines *encode_confines(
    const struct cluster_restrictions *confines)
{
    Gabion__Confines *message = wire_new(&gabion__confines__descriptor);
    char *path = strdup(confines->path);

    if (message == nullptr || path == nullptr) {
        free(message);
        free(path);
        return nullptr;
    }
    message->number = confines->number;
    message->path = path;
    message->root = confines->root;
    cluster_reuse_set_above(message, confines->above);
    message->read_only = confines->is_read_only;
    message->squash = confines->squash;
    message->owner_uid = confines->owner_uid;
    message->owner_gid = confines->owner_gid;
    return message;
}

static int encode_s3_user(const struct cluster_s3_user *user,
                          Gabion__Client *client)
{
    client->s3 = wire_new(&gabion__s3_user__descriptor);
    if (client->s3 == nullptr) {
        return -ENOMEM;
    }
    client->s3->uid = user->uid;
    client->s3->gid = user->gid;
    client->s3->owns_client = user->owns_client;
    if (user->import.id[0] != '\0') {
        client->s3->imported_key = strdup(user->import.id);
        if (client->s3->imported_key == nullptr ||
            wire_copy(&client->s3->sealed_secret, user->import.sealed,
                      sizeof user->import.sealed) != 0) {
            return -ENOMEM;
        }
    }
    if (user->identity != nullptr) {
        client->s3->identity = wire_clone(&user->identity->base);
        if (client->s3->identity == nullptr) {
            return -ENOMEM;
        }
    }
    client->s3->access_key = strdup(user->access_key);
    return client->s3->access_key != nullptr ? 0 : -ENOMEM;
}

static int encode_client(const struct cluster_client_entry *client,
                         Gabion__ClusterMap *message)
{
    Gabion__Client *added = wire_new(&gabion__client__descriptor);

    if (added == nullptr) {
        return -ENOMEM;
    }
    message->client[message->n_client++] = added;
    added->id = client->id;
    added->removed = client->is_removed;
    added->name = strdup(client->name);
    if (added->name == nullptr) {
        return -ENOMEM;
    }
    if (client->limits.ops != 0 || client->limits.bytes != 0) {
        added->limits = wire_new(&gabion__client_limits__descriptor);
        if (added->limits == nullptr) {
            return -ENOMEM;
        }
        added->limits->ops = client->limits.ops;
        added->limits->bytes = client->limits.bytes;
    }
    if (client->s3.access_key[0] != '\0' &&
        encode_s3_user(&client->s3, added) != 0) {
        return -ENOMEM;
    }
    if (client->confines.number != 0) {
        added->confines = encode_confines(&client->confines);
        return added->confines != nullptr ? 0 : -ENOMEM;
    }
    return 0;
}

static int encode_clients(const struct cluster_map *map,
                          Gabion__ClusterMap *message)
{
    int rc = 0;

    message->client = calloc(map->n_clients + 1, sizeof(void *));
    if (message->client == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_clients && rc == 0; i++) {
        rc = encode_client(&map->clients[i], message);
    }
    return rc;
}

static int encode_initial_replicas(const struct cluster_shard *shard,
                                   Gabion__Shard *added)
{
    size_t n = shard->n_initial_replicas;

    if (n == 0) {
        return 0;
    }
    added->n_initial_replica = n;
    added->initial_replica =
        duplicate(shard->initial_replicas, n * sizeof *shard->initial_replicas);
    added->n_initial_replica_id = n;
    added->initial_replica_id = duplicate(
        shard->initial_replica_ids, n * sizeof *shard->initial_replica_ids);
    return added->initial_replica != nullptr &&
                   added->initial_replica_id != nullptr
               ? 0
               : -ENOMEM;
}

static int encode_shard(const struct cluster_shard *shard,
                        Gabion__ClusterMap *message)
{
    Gabion__Shard *added = wire_new(&gabion__shard__descriptor);
    size_t n = shard->n_replicas;

    if (added == nullptr) {
        return -ENOMEM;
    }
    message->shard[message->n_shard++] = added;
    added->id = shard->id;
    added->first_slot = shard->first_slot;
    added->last_slot = shard->last_slot;
    added->n_replica = n;
    added->replica = duplicate(shard->replicas, n * sizeof *shard->replicas);
    if (added->replica == nullptr ||
        encode_initial_replicas(shard, added) != 0) {
        return -ENOMEM;
    }
    if (cluster_shard_has_ids(shard)) {
        added->n_replica_id = n;
        added->replica_id =
            duplicate(shard->replica_ids, n * sizeof *shard->replica_ids);
        return added->replica_id != nullptr ? 0 : -ENOMEM;
    }
    return 0;
}

static int encode_shards(const struct cluster_map *map,
                         Gabion__ClusterMap *message)
{
    message->shard = calloc(map->n_shards, sizeof(void *));
    if (message->shard == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_shards; i++) {
        if (encode_shard(&map->shards[i], message) != 0) {
            return -ENOMEM;
        }
    }
    return map->has_slot_table ? cluster_slots_encode(map, message) : 0;
}

static int encode_evicted(const struct cluster_map *map,
                          Gabion__ClusterMap *message)
{
    if (map->n_evicted == 0) {
        return 0;
    }
    message->n_evicted = map->n_evicted;
    message->evicted =
        duplicate(map->evicted, map->n_evicted * sizeof *map->evicted);
    return message->evicted != nullptr ? 0 : -ENOMEM;
}

static int encode_mirrored(const struct cluster_map *map,
                           Gabion__ClusterMap *message)
{
    if (!map->has_mirrored) {
        return 0;
    }
    message->mirrored = calloc(MAP_CLIENTS_MAX, sizeof *message->mirrored);
    message->draining = calloc(MAP_CLIENTS_MAX, sizeof *message->draining);
    if (message->mirrored == nullptr || message->draining == nullptr) {
        return -ENOMEM;
    }
    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        if (map->is_mirrored[realm]) {
            message->mirrored[message->n_mirrored++] = realm;
        }
        if (map->is_draining[realm]) {
            message->draining[message->n_draining++] = realm;
        }
    }
    return 0;
}

static int encode_placement(const struct cluster_map *map,
                            Gabion__ClusterMap *message)
{
    message->placement_width = placement_width(map->placement);
    message->placement =
        cluster_classes_copy_table(map->placement, &message->n_placement);
    return message->placement != nullptr ? cluster_classes_encode(map, message)
                                         : -ENOMEM;
}

Gabion__ClusterMap *cluster_map_encode(const struct cluster_map *map)
{
    Gabion__ClusterMap *message = wire_new(&gabion__cluster_map__descriptor);

    if (message == nullptr) {
        return nullptr;
    }
    message->id = map->id;
    message->version = map->version;
    message->feature_level = map->feature_level;
    message->replicas = map->n_replicas;
    message->last_node = map->last_node;
    message->homes = map->n_assigned;
    message->former_homes = map->n_assigned_before;
    message->min_replicas = map->n_replicas_min;
    cluster_settings_encode(map, message);
    message->policy = wire_new(&gabion__policy__descriptor);
    if (message->policy == nullptr || encode_nodes(map, message) != 0 ||
        encode_clients(map, message) != 0 || encode_shards(map, message) != 0 ||
        cluster_keys_encode(map, message) != 0 ||
        encode_evicted(map, message) != 0 ||
        encode_mirrored(map, message) != 0 ||
        cluster_reuse_encode(map, message) != 0 ||
        cluster_admins_encode(map, message) != 0 ||
        cluster_aliases_encode(map, message) != 0 ||
        cluster_s3_encode_removed(map, message) != 0 ||
        encode_placement(map, message) != 0) {
        gabion__cluster_map__free_unpacked(message, nullptr);
        return nullptr;
    }
    message->policy->k = map->policy.k;
    message->policy->m = map->policy.m;
    message->policy->unit = map->policy.unit;
    message->policy->min_write = map->policy.min_write;
    return message;
}

/* -------------------------------------------------------------------- life */

struct cluster_map *cluster_map_ref(struct cluster_map *map)
{
    (void)__atomic_fetch_add(&map->refs, 1, __ATOMIC_RELAXED);
    return map;
}

void cluster_map_unref(struct cluster_map *map)
{
    if (map == nullptr ||
        __atomic_sub_fetch(&map->refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        free(map->nodes[i].address);
    }
    free(map->nodes);
    for (size_t i = 0; i < map->n_clients; i++) {
        free(map->clients[i].confines.path);
        gabion__s3_identity__free_unpacked(map->clients[i].s3.identity,
                                           nullptr);
    }
    free(map->clients);
    free(map->admins);
    free(map->aliases);
    gabion__removed_copies__free_unpacked(map->removed_copies, nullptr);
    free(map->keys);
    free(map->shards);
    placement_unref(map->placement);
    free(map);
}

const struct cluster_node *cluster_map_node(const struct cluster_map *map,
                                            uint32_t id)
{
    /* Until a node is removed, the ids usually have no gaps. */
    if (id - 1 < map->n_nodes && map->nodes[id - 1].id == id) {
        return &map->nodes[id - 1];
    }
    return SEARCH(map->nodes, map->n_nodes, by_node_id, .id = id);
}

size_t cluster_map_count_replicas(const struct cluster_map *map, uint32_t node)
{
    size_t n = 0;

    for (size_t i = 0; i < map->n_shards; i++) {
        for (size_t j = 0; j < map->shards[i].n_replicas; j++) {
            n += map->shards[i].replicas[j] == node;
        }
    }
    return n;
}

const struct cluster_client_entry *cluster_map_client(
    const struct cluster_map *map,
    uint64_t id)
{
    return SEARCH(map->clients, map->n_clients, by_client_id, .id = id);
}

const struct cluster_client_entry *cluster_map_find_client(
    const struct cluster_map *map,
    const char *name,
    bool is_removed)
{
    for (size_t i = 0; i < map->n_clients; i++) {
        if (map->clients[i].is_removed == is_removed &&
            strcmp(map->clients[i].name, name) == 0) {
            return &map->clients[i];
        }
    }
    return nullptr;
}

bool cluster_map_is_within(const struct cluster_map *map,
                           uint32_t realm,
                           uint32_t top)
{
    while (realm != top && realm != 0 && realm <= MAP_CLIENTS_MAX) {
        realm = map->realm_parent[realm];
    }
    return realm == top;
}

static bool is_below_listed(const struct cluster_map *map,
                            const bool *is_listed,
                            uint32_t realm)
{
    while (realm > 0 && realm <= MAP_CLIENTS_MAX) {
        if (is_listed[realm]) {
            return true;
        }
        realm = map->realm_parent[realm];
    }
    return false;
}

bool cluster_map_is_mirrored(const struct cluster_map *map, uint32_t realm)
{
    return map->has_mirrored && is_below_listed(map, map->is_mirrored, realm);
}

bool cluster_map_is_draining(const struct cluster_map *map, uint32_t realm)
{
    return map->has_draining && is_below_listed(map, map->is_draining, realm);
}

uint32_t cluster_map_count_assigned(const Gabion__ClusterMap *message)
{
    return message->homes != 0 ? message->homes
                               : message->policy->k + message->policy->m;
}

uint64_t cluster_map_layout(const struct cluster_map *map)
{
    return map->layout;
}

bool cluster_shard_has_ids(const struct cluster_shard *shard)
{
    return shard->replica_ids[0] != 0;
}

uint64_t cluster_shard_replica_on(const struct cluster_shard *shard,
                                  uint32_t node)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        if (shard->replicas[i] == node) {
            return shard->replica_ids[i];
        }
    }
    return 0;
}

bool cluster_map_is_evicted(const struct cluster_map *map, uint64_t session)
{
    return id_list_has64(map->evicted, map->n_evicted, session);
}

uint32_t cluster_map_newest_key(const struct cluster_map *map)
{
    return map->n_keys > 0 ? map->keys[map->n_keys - 1].number : 0;
}
