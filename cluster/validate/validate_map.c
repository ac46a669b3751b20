#include <inttypes.h>
#include <string.h>

#include "cluster/map/cluster_admins.h"
#include "cluster/map/cluster_classes.h"
#include "cluster/map/cluster_keys.h"
#include "cluster/map/cluster_map.h"
#include "cluster/map/cluster_reuse.h"
#include "cluster/map/cluster_revoked.h"
#include "cluster/map/cluster_s3.h"
#include "cluster/map/id_list.h"
#include "cluster/meta/ino.h"
#include "cluster/validate/validate_internal.h"
#include "common/object/placement.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"
#include "common/sorted.h"
#include "common/tls/role.h"

constexpr int NODE_ID_MAX = UINT16_MAX;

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
        return INVALID(msg, "node id %" PRIu32 " is not in 1..%u", node->id,
                       NODE_ID_MAX);
    }
    if (has_id(ids, node->id)) {
        return INVALID(msg, "duplicate node id %" PRIu32, node->id);
    }
    ids->bits[node->id / 8] =
        (uint8_t)(ids->bits[node->id / 8] | 1U << node->id % 8);
    if (node->weight == 0 || node->weight > CLUSTER_WEIGHT_MAX) {
        return INVALID(msg, "the weight of node %" PRIu32 " is not in 1..%u",
                       node->id, CLUSTER_WEIGHT_MAX);
    }
    if (node->disk_class >= DISK_CLASSES) {
        return INVALID(msg, "the class of node %" PRIu32 " is unknown",
                       node->id);
    }
    if (!zone_is_valid(node->zone, node->zone_name)) {
        return INVALID(msg, "the zone name of node %" PRIu32 " is invalid",
                       node->id);
    }
    if (node->address == nullptr ||
        rpc_address_check_listen(node->address) != 0 ||
        rpc_address_target(node->address, target) != 0) {
        return INVALID(msg, "the address of node %" PRIu32 " is not host:port",
                       node->id);
    }
    return 0;
}

typedef const Gabion__Node *node_pointer;

DEFINE_ORDER(by_incarnation, node_pointer, n, (*n)->incarnation, (*n)->id);
DEFINE_ORDER(by_zone,
             node_pointer,
             n,
             (*n)->zone_name[0] != '\0',
             (*n)->zone,
             (*n)->id);

/* No two nodes may share a data directory, and no two names of zones a hash. */
static int validate_pairs(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    node_pointer nodes[PLACEMENT_NODES_MAX];

    memcpy(nodes, map->node, map->n_node * sizeof(void *));
    SORT(nodes, map->n_node, by_incarnation);
    for (size_t i = 1; i < map->n_node; i++) {
        if (nodes[i]->incarnation != 0 &&
            nodes[i]->incarnation == nodes[i - 1]->incarnation) {
            return INVALID(msg,
                           "nodes %" PRIu32 " and %" PRIu32
                           " have the same incarnation",
                           nodes[i - 1]->id, nodes[i]->id);
        }
    }
    SORT(nodes, map->n_node, by_zone);
    for (size_t i = 1; i < map->n_node; i++) {
        const char *name = nodes[i - 1]->zone_name;

        if (nodes[i]->zone == nodes[i - 1]->zone && name[0] != '\0' &&
            strcmp(name, nodes[i]->zone_name) != 0) {
            return INVALID(
                msg,
                "the zones %s and %s have the same number: rename one of them",
                name, nodes[i]->zone_name);
        }
    }
    return 0;
}

static int validate_nodes(const Gabion__ClusterMap *map,
                          struct id_set *ret_ids,
                          struct errmsg *msg)
{
    int rc = REQUIRE(map->n_node > 0 && map->n_node <= PLACEMENT_NODES_MAX, msg,
                     "node count %zu is not in 1..%u", map->n_node,
                     PLACEMENT_NODES_MAX);

    memset(ret_ids, 0, sizeof *ret_ids);
    for (size_t i = 0; i < map->n_node && rc == 0; i++) {
        rc = validate_node(map->node[i], ret_ids, msg);
    }
    return rc != 0 ? rc : validate_pairs(map, msg);
}

static int validate_policy(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    const Gabion__Policy *policy = map->policy;
    int rc;

    if (policy == nullptr) {
        return INVALID(msg, "the policy is missing");
    }
    rc = validate_coding(policy->k, policy->m, policy->unit, msg);
    if (rc != 0) {
        return rc;
    }
    if (policy->min_write < policy->k ||
        policy->min_write > policy->k + policy->m) {
        return INVALID(msg, "min_write is not in %" PRIu32 "..%" PRIu32,
                       policy->k, policy->k + policy->m);
    }
    if (policy->k + policy->m > map->n_node) {
        return INVALID(msg,
                       "the policy needs %" PRIu32 "+%" PRIu32
                       " nodes, but the cluster has %zu",
                       policy->k, policy->m, map->n_node);
    }
    return 0;
}

static int validate_replicas(const Gabion__Shard *shard,
                             const struct id_set *ids,
                             struct errmsg *msg)
{
    if (shard->n_replica == 0 || shard->n_replica > REPLICAS_MAX) {
        return INVALID(msg,
                       "shard %" PRIu32 " has no replicas, or more than %u",
                       shard->id, REPLICAS_MAX);
    }
    for (size_t i = 0; i < shard->n_replica; i++) {
        if (!has_id(ids, shard->replica[i])) {
            return INVALID(
                msg, "shard %" PRIu32 " has a replica on unknown node %" PRIu32,
                shard->id, shard->replica[i]);
        }
        if (id_list_has32(shard->replica, i, shard->replica[i])) {
            return INVALID(
                msg, "shard %" PRIu32 " has two replicas on node %" PRIu32,
                shard->id, shard->replica[i]);
        }
    }
    return 0;
}

static int validate_replica_ids(const Gabion__Shard *shard, struct errmsg *msg)
{
    if (shard->n_replica_id != 0 && shard->n_replica_id != shard->n_replica) {
        return INVALID(msg,
                       "shard %" PRIu32
                       " has different numbers of replicas and replica ids",
                       shard->id);
    }
    for (size_t i = 0; i < shard->n_replica_id; i++) {
        if (shard->replica_id[i] == 0 ||
            id_list_has64(shard->replica_id, i, shard->replica_id[i])) {
            return INVALID(
                msg, "shard %" PRIu32 " has a missing or duplicate replica id",
                shard->id);
        }
    }
    return 0;
}

static int validate_initial_replicas(const Gabion__Shard *shard,
                                     struct errmsg *msg)
{
    bool is_good = shard->n_initial_replica <= REPLICAS_MAX &&
                   shard->n_initial_replica_id == shard->n_initial_replica;

    for (size_t i = 0; is_good && i < shard->n_initial_replica; i++) {
        is_good =
            shard->initial_replica[i] != 0 && shard->initial_replica_id[i] != 0;
    }
    return REQUIRE(is_good, msg,
                   "shard %" PRIu32 " has invalid initial replicas", shard->id);
}

static bool is_column_valid(const ProtobufCBinaryData *column, size_t n_shards)
{
    bool is_valid = column->len == METADATA_SLOTS;

    for (size_t slot = 0; is_valid && slot < METADATA_SLOTS; slot++) {
        is_valid = column->data[slot] < n_shards;
    }
    return is_valid;
}

static bool is_move_valid(const Gabion__SlotTable *table, size_t n_shards)
{
    const Gabion__SlotMove *move = table->move;
    bool is_valid = move->number == table->version + 1 && move->n_slot > 0 &&
                    move->to < n_shards && move->to != move->from;

    for (size_t i = 0; is_valid && i < move->n_slot; i++) {
        is_valid = move->slot[i] > (i > 0 ? move->slot[i - 1] : 0) &&
                   move->slot[i] < METADATA_SLOTS &&
                   table->shard.data[move->slot[i]] == move->from;
    }
    return is_valid;
}

static int validate_slot_table(const Gabion__SlotTable *table,
                               size_t n_shards,
                               struct errmsg *msg)
{
    if (!is_column_valid(&table->shard, n_shards) ||
        !is_column_valid(&table->target, n_shards)) {
        return INVALID(msg,
                       "the slot table does not name a shard for each slot");
    }
    if (table->target.data[0] != table->shard.data[0]) {
        return INVALID(msg, "slot 0 has the root directory and cannot move");
    }
    return REQUIRE(table->move == nullptr || is_move_valid(table, n_shards),
                   msg, "the move of slots is invalid");
}

/* Mark the initial slots of a shard. */
static int take_slots(const Gabion__Shard *shard,
                      bool served[METADATA_SLOTS],
                      struct errmsg *msg)
{
    if (shard->n_initial_replica > 0) {
        return REQUIRE(shard->first_slot == 1 && shard->last_slot == 0, msg,
                       "added shard %" PRIu32 " has initial slots", shard->id);
    }
    if (shard->first_slot > shard->last_slot ||
        shard->last_slot >= METADATA_SLOTS) {
        return INVALID(msg, "the slots of shard %" PRIu32 " are out of range",
                       shard->id);
    }
    for (uint32_t slot = shard->first_slot; slot <= shard->last_slot; slot++) {
        if (served[slot]) {
            return INVALID(
                msg, "metadata slot %" PRIu32 " is assigned to two shards",
                slot);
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
    int rc =
        REQUIRE(map->n_shard > 0 && map->n_shard <= SHARDS_MAX, msg,
                "shard count %zu is not in 1..%u", map->n_shard, SHARDS_MAX);

    if (rc == 0) {
        rc = REQUIRE(map->replicas <= REPLICAS_MAX &&
                         (map->replicas == 0 || map->replicas % 2 == 1),
                     msg,
                     "replica count %" PRIu32 " is not an odd number up to %u",
                     map->replicas, REPLICAS_MAX);
    }
    for (size_t i = 0; i < map->n_shard && rc == 0; i++) {
        rc = REQUIRE(map->shard[i]->id == i, msg,
                     "the shards are not numbered from 0");
        if (rc == 0) {
            rc = validate_replicas(map->shard[i], ids, msg);
        }
        if (rc == 0) {
            rc = validate_replica_ids(map->shard[i], msg);
        }
        if (rc == 0) {
            rc = validate_initial_replicas(map->shard[i], msg);
        }
        if (rc == 0) {
            rc = take_slots(map->shard[i], served, msg);
        }
    }
    for (size_t slot = 0; slot < METADATA_SLOTS && rc == 0; slot++) {
        rc = REQUIRE(served[slot], msg,
                     "metadata slot %zu is not assigned to a shard", slot);
    }
    if (rc == 0 && map->slots != nullptr) {
        rc = validate_slot_table(map->slots, map->n_shard, msg);
    }
    return rc;
}

static int validate_table(const uint32_t *table,
                          size_t n,
                          uint32_t width,
                          const struct id_set *ids,
                          struct errmsg *msg)
{
    uint16_t last_row[NODE_ID_MAX + 1] = { 0 }; /* counted from 1 */

    if (!placement_is_size_valid(n, width)) {
        return INVALID(msg, "the placement table is incomplete");
    }
    for (size_t row = 1; row <= n / width; row++) {
        for (uint32_t i = 0; i < width; i++) {
            uint32_t id = *table++;

            if (!has_id(ids, id)) {
                return INVALID(
                    msg, "the placement table lists unknown node %" PRIu32, id);
            }
            if (last_row[id] == row) {
                return INVALID(msg,
                               "the placement table lists node %" PRIu32
                               " twice in a partition",
                               id);
            }
            last_row[id] = (uint16_t)row;
        }
    }
    return 0;
}

static int validate_classes(const Gabion__ClusterMap *map,
                            const struct id_set *ids,
                            struct errmsg *msg)
{
    int rc = REQUIRE(map->n_hot_tier <= CLUSTER_HOT_TIERS_MAX, msg,
                     "too many hot tiers");

    for (size_t i = 0; i < map->n_hot_tier && rc == 0; i++) {
        rc = REQUIRE(map->hot_tier[i] != 0 && policy_is_valid(map->hot_tier[i]),
                     msg, "a hot tier is invalid");
    }
    for (size_t i = 0; i < map->n_class_table && rc == 0; i++) {
        const Gabion__ClassTable *table = map->class_table[i];

        rc = REQUIRE(
            table->disk_class != DISK_CLASS_ANY &&
                table->disk_class < DISK_CLASSES &&
                cluster_classes_find(map, table->disk_class) == table &&
                table->homes > 0 && table->homes <= table->placement_width,
            msg, "the table of class %" PRIu32 " is invalid",
            table->disk_class);
        for (size_t j = 0; j < table->n_coding && rc == 0; j++) {
            rc = REQUIRE(
                table->coding[j] != 0 && policy_is_valid(table->coding[j]) &&
                    policy_class(table->coding[j]) == table->disk_class,
                msg, "a coding of class %" PRIu32 " is invalid",
                table->disk_class);
        }
        if (rc == 0) {
            rc = validate_table(table->placement, table->n_placement,
                                table->placement_width, ids, msg);
        }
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
        return INVALID(msg, "invalid placement width %" PRIu32, width);
    }
    if (map->homes != 0 &&
        (map->homes < map->policy->k + map->policy->m || map->homes > width)) {
        return INVALID(
            msg, "invalid number of assigned nodes per partition: %" PRIu32,
            map->homes);
    }
    return validate_table(map->placement, map->n_placement, width, ids, msg);
}

static int validate_confines(const Gabion__Client *client, struct errmsg *msg)
{
    const Gabion__Confines *confines = client->confines;
    bool is_marked =
        (client->id & CLUSTER_CONFINED_BITS) == CLUSTER_CONFINED_BITS;

    if (confines == nullptr) {
        return 0;
    }
    return REQUIRE(
        is_marked && confines->number > 0 &&
            confines->number <= MAP_CLIENTS_MAX &&
            confines->above < confines->number &&
            (confines->root == 0 || ino_realm(confines->root) != 0) &&
            confines->squash <= GABION__SQUASH__SQUASH_ALL,
        msg, "client '%s' has invalid restrictions", client->name);
}

int validate_limits(const Gabion__ClientLimits *limits, struct errmsg *msg)
{
    return REQUIRE(
        (limits->ops == 0 || limits->ops >= CLIENT_OPS_MIN) &&
            (limits->bytes == 0 || (limits->bytes >= CLIENT_BYTES_MIN &&
                                    limits->bytes <= CLIENT_BYTES_MAX)),
        msg, "client rate limits are out of range");
}

static bool has_other_number(const Gabion__Client *client,
                             const Gabion__Client *other)
{
    return client->confines == nullptr || other->confines == nullptr ||
           client->confines->number != other->confines->number;
}

static bool has_other_access_key(const Gabion__Client *client,
                                 const Gabion__Client *other)
{
    return client->s3 == nullptr || other->s3 == nullptr ||
           strcmp(client->s3->access_key, other->s3->access_key) != 0;
}

/* Client ids and access keys are unique, and so are the names of clients that
 * are not removed. */
static int validate_clients(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    int rc = REQUIRE(map->n_client <= MAP_CLIENTS_MAX, msg,
                     "more than %u clients", MAP_CLIENTS_MAX);

    if (rc == 0 && map->removed_copies != nullptr) {
        rc = REQUIRE(map->removed_copies->n_copy <= CLUSTER_S3_REMOVED_MAX &&
                         cluster_revoked_is_valid(map->removed_copies),
                     msg, "too many or invalid revoked S3 users and keys");
    }
    for (size_t i = 0; i < map->n_client && rc == 0; i++) {
        const Gabion__Client *client = map->client[i];

        rc = REQUIRE(client->id != 0 && role_is_name(client->name), msg,
                     "a client has no id or an invalid name");
        if (rc == 0) {
            rc = validate_confines(client, msg);
        }
        if (rc == 0 && client->limits != nullptr) {
            rc = validate_limits(client->limits, msg);
        }
        if (rc == 0 && client->s3 != nullptr) {
            rc = cluster_s3_validate(client->name, client->s3, msg);
        }
        for (size_t j = 0; j < i && rc == 0; j++) {
            const Gabion__Client *other = map->client[j];

            rc = REQUIRE(client->id != other->id &&
                             has_other_number(client, other) &&
                             has_other_access_key(client, other) &&
                             (client->removed || other->removed ||
                              strcmp(client->name, other->name) != 0),
                         msg, "duplicate client '%s'", client->name);
        }
    }
    return rc != 0 ? rc : cluster_reuse_validate(map, msg);
}

int validate_cluster_map(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    struct id_set ids;
    int rc = REQUIRE(map->id != 0 && map->version != 0, msg,
                     "the cluster map has no cluster id or no version");

    if (rc == 0) {
        rc = REQUIRE(map->last_node <= UINT16_MAX, msg,
                     "removed node id %" PRIu32 " is out of range",
                     map->last_node);
    }

    if (rc == 0) {
        rc = validate_clients(map, msg);
    }
    if (rc == 0) {
        rc = cluster_admins_validate(map, msg);
    }
    if (rc == 0) {
        rc = validate_nodes(map, &ids, msg);
    }
    if (rc == 0) {
        rc = validate_policy(map, msg);
    }
    if (rc == 0) {
        rc = cluster_keys_validate(map, msg);
    }
    if (rc == 0) {
        rc = validate_shards(map, &ids, msg);
    }
    if (rc == 0) {
        rc = validate_placement(map, &ids, msg);
    }
    return rc != 0 ? rc : validate_classes(map, &ids, msg);
}

int validate_set_map(const Gabion__SetMap *op, struct errmsg *msg)
{
    Gabion__ClusterMap *map =
        gabion__cluster_map__unpack(nullptr, op->map.len, op->map.data);
    int rc;

    if (map == nullptr) {
        return INVALID(msg, "cannot decode the cluster map");
    }
    rc = validate_cluster_map(map, msg);
    if (rc == 0) {
        rc = REQUIRE(op->version > 0 && op->version < INT64_MAX &&
                         map->version == op->version + 1,
                     msg,
                     "cluster map version %" PRIu64
                     " does not follow version %" PRIu64,
                     map->version, op->version);
    }
    gabion__cluster_map__free_unpacked(map, nullptr);
    return rc;
}
