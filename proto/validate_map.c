#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/object/placement.h"
#include "common/rpc_address.h"
#include "common/tls/role.h"
#include "proto/cluster_map.h"
#include "proto/ino.h"
#include "proto/validate_internal.h"

#define NODE_ID_MAX UINT16_MAX
#define WEIGHT_MAX  1000000u

/* A set of node ids. */
struct id_set {
    uint8_t bits[(NODE_ID_MAX + 1) / 8];
};

static bool has_id(const struct id_set *set, uint32_t id)
{
    return id <= NODE_ID_MAX && (set->bits[id / 8] >> id % 8 & 1) != 0;
}

static int validate_node(const Gabion__Node *node,
                         struct id_set *ids,
                         struct errmsg *msg)
{
    char target[RPC_TARGET_SIZE_MAX];

    if (node->id == 0 || node->id > NODE_ID_MAX) {
        errmsg_set(msg, "node id %" PRIu32 " is not in 1..%u", node->id,
                   NODE_ID_MAX);
        return -EINVAL;
    }
    if (has_id(ids, node->id)) {
        errmsg_set(msg, "node %" PRIu32 " is there twice", node->id);
        return -EINVAL;
    }
    ids->bits[node->id / 8] =
        (uint8_t)(ids->bits[node->id / 8] | 1U << node->id % 8);
    if (node->weight == 0 || node->weight > WEIGHT_MAX) {
        errmsg_set(msg, "the weight of node %" PRIu32 " is not in 1..%u",
                   node->id, WEIGHT_MAX);
        return -EINVAL;
    }
    if (node->address == NULL || rpc_address_check_listen(node->address) != 0 ||
        rpc_address_target(node->address, target) != 0) {
        errmsg_set(msg, "the address of node %" PRIu32 " is not host:port",
                   node->id);
        return -EINVAL;
    }
    return 0;
}

/* A data directory has one node. */
static int validate_incarnation(const Gabion__ClusterMap *map,
                                size_t node_index,
                                struct errmsg *msg)
{
    const Gabion__Node *node = map->node[node_index];

    for (size_t i = 0; i < node_index && node->incarnation != 0; i++) {
        if (map->node[i]->incarnation == node->incarnation) {
            errmsg_set(msg,
                       "nodes %" PRIu32 " and %" PRIu32
                       " have the same incarnation",
                       map->node[i]->id, node->id);
            return -EINVAL;
        }
    }
    return 0;
}

static int validate_nodes(const Gabion__ClusterMap *map,
                          struct id_set *ret_ids,
                          struct errmsg *msg)
{
    int rc = check(map->n_node > 0 && map->n_node <= PLACEMENT_NODES_MAX, msg,
                   "no nodes, or too many");

    memset(ret_ids, 0, sizeof *ret_ids);
    for (size_t i = 0; i < map->n_node && rc == 0; i++) {
        rc = validate_node(map->node[i], ret_ids, msg);
    }
    for (size_t i = 0; i < map->n_node && rc == 0; i++) {
        rc = validate_incarnation(map, i, msg);
    }
    return rc;
}

static int validate_policy(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    const Gabion__Policy *policy = map->policy;
    int rc;

    if (policy == NULL) {
        return check(false, msg, "the policy is missing");
    }
    rc = validate_coding(policy->k, policy->m, policy->unit, msg);
    if (rc != 0) {
        return rc;
    }
    if (policy->min_write < policy->k ||
        policy->min_write > policy->k + policy->m) {
        errmsg_set(msg, "min_write is not in %" PRIu32 "..%" PRIu32, policy->k,
                   policy->k + policy->m);
        return -EINVAL;
    }
    if (policy->k + policy->m > map->n_node) {
        errmsg_set(msg,
                   "%" PRIu32 "+%" PRIu32 " blocks need as many nodes, there "
                   "are %zu",
                   policy->k, policy->m, map->n_node);
        return -EINVAL;
    }
    return 0;
}

static int validate_replicas(const Gabion__Shard *shard,
                             const struct id_set *ids,
                             struct errmsg *msg)
{
    if (shard->n_replica == 0 || shard->n_replica > REPLICAS_MAX) {
        errmsg_set(msg, "shard %" PRIu32 " has no replicas, or more than %u",
                   shard->id, REPLICAS_MAX);
        return -EINVAL;
    }
    for (size_t i = 0; i < shard->n_replica; i++) {
        if (!has_id(ids, shard->replica[i])) {
            errmsg_set(msg,
                       "shard %" PRIu32 " is on node %" PRIu32
                       ", which is not there",
                       shard->id, shard->replica[i]);
            return -EINVAL;
        }
        for (size_t j = 0; j < i; j++) {
            if (shard->replica[j] == shard->replica[i]) {
                errmsg_set(msg,
                           "shard %" PRIu32 " is on node %" PRIu32 " twice",
                           shard->id, shard->replica[i]);
                return -EINVAL;
            }
        }
    }
    return 0;
}

static int validate_replica_ids(const Gabion__Shard *shard, struct errmsg *msg)
{
    if (shard->n_replica_id != 0 && shard->n_replica_id != shard->n_replica) {
        errmsg_set(msg, "shard %" PRIu32 " has not an id for each replica",
                   shard->id);
        return -EINVAL;
    }
    for (size_t i = 0; i < shard->n_replica_id; i++) {
        bool is_good = shard->replica_id[i] != 0;

        for (size_t j = 0; j < i; j++) {
            is_good = is_good && shard->replica_id[j] != shard->replica_id[i];
        }
        if (!is_good) {
            errmsg_set(msg,
                       "a replica of shard %" PRIu32
                       " has no id, or that of another one",
                       shard->id);
            return -EINVAL;
        }
    }
    return 0;
}

/* Mark the slots of a shard. */
static int take_slots(const Gabion__Shard *shard,
                      bool served[METADATA_SLOTS],
                      struct errmsg *msg)
{
    if (shard->first_slot > shard->last_slot ||
        shard->last_slot >= METADATA_SLOTS) {
        return check(false, msg, "metadata slots out of range");
    }
    for (uint32_t slot = shard->first_slot; slot <= shard->last_slot; slot++) {
        if (served[slot]) {
            return check(false, msg, "a metadata slot is served twice");
        }
        served[slot] = true;
    }
    return 0;
}

/* Every slot is served by one shard, on nodes that exist. */
static int validate_shards(const Gabion__ClusterMap *map,
                           const struct id_set *ids,
                           struct errmsg *msg)
{
    bool served[METADATA_SLOTS] = { false };
    int rc = check(map->n_shard > 0 && map->n_shard <= SHARDS_MAX, msg,
                   "no shards, or too many");

    if (rc == 0) {
        rc = check(map->replicas <= REPLICAS_MAX &&
                       (map->replicas == 0 || map->replicas % 2 == 1),
                   msg, "not an odd number of replicas, or too many");
    }
    for (size_t i = 0; i < map->n_shard && rc == 0; i++) {
        rc = check(map->shard[i]->id == i, msg,
                   "the shards are not numbered from 0");
        if (rc == 0) {
            rc = validate_replicas(map->shard[i], ids, msg);
        }
        if (rc == 0) {
            rc = validate_replica_ids(map->shard[i], msg);
        }
        if (rc == 0) {
            rc = take_slots(map->shard[i], served, msg);
        }
    }
    for (size_t slot = 0; slot < METADATA_SLOTS && rc == 0; slot++) {
        rc = check(served[slot], msg, "a metadata slot is not served");
    }
    return rc;
}

static int validate_placement(const Gabion__ClusterMap *map,
                              const struct id_set *ids,
                              struct errmsg *msg)
{
    uint32_t width = map->placement_width;

    if (width == 0 || width > PLACEMENT_WIDTH_MAX || width > map->n_node ||
        width < map->policy->k + map->policy->m) {
        errmsg_set(msg, "placement lists of %" PRIu32 " nodes", width);
        return -EINVAL;
    }
    if (map->homes != 0 &&
        (map->homes < map->policy->k + map->policy->m || map->homes > width)) {
        errmsg_set(msg, "%" PRIu32 " homes for each partition", map->homes);
        return -EINVAL;
    }
    if (map->n_placement != (size_t)PLACEMENT_PARTITIONS * width) {
        return check(false, msg, "the placement is incomplete");
    }
    for (size_t i = 0; i < map->n_placement; i++) {
        size_t first = i - i % width;

        if (!has_id(ids, map->placement[i])) {
            errmsg_set(
                msg, "the placement names node %" PRIu32 ", which is not there",
                map->placement[i]);
            return -EINVAL;
        }
        for (size_t j = first; j < i; j++) {
            if (map->placement[j] == map->placement[i]) {
                return check(false, msg, "the placement lists a node twice");
            }
        }
    }
    return 0;
}

static int validate_confines(const Gabion__Client *client, struct errmsg *msg)
{
    const Gabion__Confines *confines = client->confines;
    bool is_marked =
        (client->id & CLUSTER_CONFINED_BITS) == CLUSTER_CONFINED_BITS;

    if (confines == NULL) {
        return 0;
    }
    return check(is_marked && confines->number > 0 &&
                     confines->number <= MAP_CLIENTS_MAX &&
                     confines->above < confines->number &&
                     (confines->root == 0 || ino_realm(confines->root) != 0) &&
                     confines->squash <= GABION__SQUASH__SQUASH_ALL,
                 msg, "a client with impossible confines");
}

int validate_limits(const Gabion__ClientLimits *limits, struct errmsg *msg)
{
    return check(
        (limits->ops == 0 || limits->ops >= CLIENT_OPS_MIN) &&
            (limits->bytes == 0 || (limits->bytes >= CLIENT_BYTES_MIN &&
                                    limits->bytes <= CLIENT_BYTES_MAX)),
        msg, "a client with impossible limits");
}

static bool has_other_number(const Gabion__Client *client,
                             const Gabion__Client *other)
{
    return client->confines == NULL || other->confines == NULL ||
           client->confines->number != other->confines->number;
}

/* Each has an id of its own, and of those with one name one is left at most. */
static int validate_clients(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    int rc = check(map->n_client <= MAP_CLIENTS_MAX, msg, "too many clients");

    for (size_t i = 0; i < map->n_client && rc == 0; i++) {
        const Gabion__Client *client = map->client[i];

        rc = check(client->id != 0 && role_is_name(client->name), msg,
                   "a client without an id or a name");
        if (rc == 0) {
            rc = validate_confines(client, msg);
        }
        if (rc == 0 && client->limits != NULL) {
            rc = validate_limits(client->limits, msg);
        }
        for (size_t j = 0; j < i && rc == 0; j++) {
            const Gabion__Client *other = map->client[j];

            rc = check(client->id != other->id &&
                           has_other_number(client, other) &&
                           (client->removed || other->removed ||
                            strcmp(client->name, other->name) != 0),
                       msg, "a client is there twice");
        }
    }
    return rc;
}

static int validate_keys(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    uint32_t seen = 0;

    for (size_t i = 0; i < map->n_key; i++) {
        uint32_t number = map->key[i]->number;

        if (number < 1 || number > OBJECT_KEYS_MAX ||
            (seen & 1u << number) != 0 || map->key[i]->check == 0) {
            return check(false, msg, "a key that is none, or is there twice");
        }
        seen |= 1u << number;
    }
    return 0;
}

int validate_cluster_map(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    struct id_set ids;
    int rc = check(map->id != 0 && map->version != 0, msg,
                   "a map without cluster id or version");

    if (rc == 0) {
        rc = check(map->last_node <= UINT16_MAX, msg,
                   "a node was removed whose id is out of range");
    }

    if (rc == 0) {
        rc = validate_clients(map, msg);
    }
    if (rc == 0) {
        rc = validate_nodes(map, &ids, msg);
    }
    if (rc == 0) {
        rc = validate_policy(map, msg);
    }
    if (rc == 0) {
        rc = validate_keys(map, msg);
    }
    if (rc == 0) {
        rc = validate_shards(map, &ids, msg);
    }
    if (rc == 0) {
        rc = validate_placement(map, &ids, msg);
    }
    return rc;
}

int validate_set_map(const Gabion__SetMap *op, struct errmsg *msg)
{
    Gabion__ClusterMap *map =
        gabion__cluster_map__unpack(NULL, op->map.len, op->map.data);
    int rc;

    if (map == NULL) {
        return check(false, msg, "a map that cannot be decoded");
    }
    rc = validate_cluster_map(map, msg);
    if (rc == 0) {
        rc = check(op->version > 0 && op->version < INT64_MAX &&
                       map->version == op->version + 1,
                   msg, "a map that is not of the next version");
    }
    gabion__cluster_map__free_unpacked(map, NULL);
    return rc;
}
