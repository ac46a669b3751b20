/* cluster.conf: the initial cluster map, written by the administrator.
 *
 * The placement and the nodes of the shards are computed; every node of the
 * cluster computes the same. This computation ignores hosts and must not
 * change: nodes of all releases compare checksums of its result. Hosts are
 * taken into account when the cluster forms (storaged/join/formation.h). */
#include "cluster/map/cluster_map_load.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_map.h"
#include "cluster/map/cluster_settings.h"
#include "cluster/map/shard_plan.h"
#include "cluster/map/topology.h"
#include "cluster/map/weight.h"
#include "cluster/validate/validate.h"
#include "common/config/setting.h"
#include "common/feature.h"
#include "common/object/ec.h"

constexpr unsigned ID_DIGITS = 16;

/* The contents of the file. */
struct cluster_conf {
    /* First, so that this struct is a target of cluster_settings too. */
    struct cluster_map draft;
    uint32_t n_shards;
    uint32_t n_replicas;    /* of each shard at first; 0: not given */
    bool has_weight_number; /* some node has a weight that is not a size */
    bool needs_placement;
    size_t n_nodes;
    struct cluster_node nodes[PLACEMENT_NODES_MAX]; /* addresses owned */
    bool is_replaced[PLACEMENT_NODES_MAX]; /* a later node may have its address
                                            */
};

/* -------------------------------------------------------- [cluster] setters */

static int set_id(const struct setting_input *input)
{
    struct cluster_conf *conf = input->target;
    size_t n_digits = strspn(input->text, "0123456789abcdefABCDEF");

    if (n_digits == ID_DIGITS && input->text[n_digits] == '\0') {
        conf->draft.id = strtoull(input->text, nullptr, 16);
    }
    if (conf->draft.id == 0) {
        return setting_refuse(input, "a nonzero number of 16 hex digits");
    }
    return 0;
}

static int set_unit(const struct setting_input *input)
{
    struct cluster_conf *conf = input->target;
    uint64_t unit = 0;
    int rc = config_parse_size(input->text, &unit);

    if (rc != 0 || unit == 0 || unit > BLOCK_LENGTH_MAX || unit % 4096 != 0) {
        return setting_refuse(input, "a multiple of 4K up to 1M");
    }
    conf->draft.policy.unit = (uint32_t)unit;
    return 0;
}

static int parse_u32(const char *value,
                     uint32_t max,
                     uint32_t *ret,
                     struct errmsg *msg)
{
    uint64_t number;

    if (config_parse_uint(value, 1, max, &number) != 0) {
        errmsg_set(msg, "'%s' is not a number in 1..%" PRIu32, value, max);
        return -EINVAL;
    }
    *ret = (uint32_t)number;
    return 0;
}

/* An even number of replicas tolerates no more failures than one fewer. */
static int set_replicas(const struct setting_input *input)
{
    struct cluster_conf *conf = input->target;
    int rc =
        parse_u32(input->text, REPLICAS_MAX, &conf->n_replicas, input->msg);

    if (rc == 0 && conf->n_replicas % 2 == 0) {
        errmsg_set(input->msg,
                   "%s is even: it tolerates no more failures than %" PRIu32
                   "; use an odd number",
                   input->text, conf->n_replicas - 1);
        rc = -EINVAL;
    }
    return rc;
}

/* --------------------------------------------------------- [node N] setters */

/* Find or add the node of a section. */
static int find_node(struct cluster_conf *conf,
                     const char *suffix,
                     struct cluster_node **ret_node,
                     struct errmsg *msg)
{
    uint32_t id;
    int rc = parse_u32(suffix, UINT16_MAX, &id, msg);

    if (rc != 0) {
        return rc;
    }
    if (*suffix == '0') {
        errmsg_set(msg, "node id '%s' must not have a leading 0", suffix);
        return -EINVAL;
    }
    for (size_t i = 0; i < conf->n_nodes; i++) {
        if (conf->nodes[i].id == id) {
            *ret_node = &conf->nodes[i];
            return 0;
        }
    }
    if (conf->n_nodes == PLACEMENT_NODES_MAX) {
        errmsg_set(msg, "more than %u nodes", PLACEMENT_NODES_MAX);
        return -EINVAL;
    }
    *ret_node = &conf->nodes[conf->n_nodes++];
    **ret_node = (struct cluster_node){ .id = id };
    return 0;
}

static int set_address(const struct setting_input *input)
{
    struct cluster_conf *conf = input->target;
    struct cluster_node *node;
    int rc = find_node(conf, input->suffix, &node, input->msg);

    if (rc == 0) {
        rc = config_parse_address(input->text, &node->address, input->msg);
    }
    for (size_t i = 0; i < conf->n_nodes && rc == 0; i++) {
        const struct cluster_node *other = &conf->nodes[i];

        if (other != node && other->address != nullptr &&
            !conf->is_replaced[i] &&
            strcmp(other->address, node->address) == 0) {
            errmsg_set(input->msg,
                       "node %" PRIu32 " already has the address %s", other->id,
                       other->address);
            rc = -EINVAL;
        }
    }
    return rc;
}

/* The node stays in the file, from which the first map is computed. */
static int set_replaces(const struct setting_input *input)
{
    struct cluster_conf *conf = input->target;
    struct cluster_node *old;
    int rc = find_node(conf, input->text, &old, input->msg);

    if (rc == 0) {
        conf->is_replaced[old - conf->nodes] = true;
    }
    return rc;
}

static int set_zone(const struct setting_input *input)
{
    struct cluster_node *node;
    struct zone zone;
    int rc = find_node(input->target, input->suffix, &node, input->msg);

    if (rc == 0) {
        rc = zone_parse(input->text, &zone, input->msg);
    }
    if (rc == 0) {
        node->zone = zone.number;
        memcpy(node->zone_name, zone.name, sizeof zone.name);
    }
    return rc;
}

static int set_weight(const struct setting_input *input)
{
    struct cluster_conf *conf = input->target;
    struct cluster_node *node;
    struct weight weight;
    int rc = find_node(conf, input->suffix, &node, input->msg);

    if (rc == 0) {
        rc = weight_parse(input->text, &weight, input->msg);
    }
    if (rc == 0) {
        conf->has_weight_number |= weight.number != 0;
        node->weight =
            weight.number != 0 ? weight.number : (uint32_t)(weight.bytes >> 30);
        node->wants_disk_weight = node->weight == 0;
    }
    return rc;
}

/* ---------------------------------------------------------------- the whole */

/* clang-format off */
#define SETTING_TARGET struct cluster_conf
static const struct setting fixed_rows[] = {
    SETTING_OTHER("id", set_id, "HEX", setting_required,
        "16 random hexadecimal digits that never change, for example from "
        "od -An -N8 -tx8 /dev/urandom"),
    SETTING_OTHER("unit", set_unit, "SIZE", "256K",
        "the size of a full block: a multiple of 4K, up to 1M"),
    SETTING_NUMBER("min_write", draft.policy.min_write, setting_count,
        1, EC_BLOCKS_MAX, nullptr,
        "how many blocks of a stripe must be stored for a write to succeed; "
        "by default K+1"),
    SETTING_NUMBER("shards", n_shards, setting_count, 1, SHARDS_MAX, "16",
        "the number of metadata shards; gabion shards grow adds more later"),
    SETTING_OTHER("replicas", set_replicas, "N", nullptr,
        "the number of replicas of each shard, which must be odd; by default "
        "2M+1, if there are enough nodes"),
};

static const struct setting node_rows[] = {
    SETTING_OTHER("address", set_address, "HOST[:PORT]", setting_required,
        "where other nodes and mounts reach the node; the default port is "
        "7700"),
    SETTING_OTHER("replaces", set_replaces, "ID", nullptr,
        "a removed node whose address this node has; gabion node join writes "
        "this key before the address"),
    SETTING_OTHER("zone", set_zone, "ZONE", nullptr,
        "the node's failure domain above its host, such as a rack: a name or a "
        "number. The blocks of a stripe are spread over the zones, and over "
        "the hosts of each zone. With 'none' or 0, and by default, the host is "
        "the only failure domain"),
    SETTING_OTHER("weight", set_weight, "WEIGHT", nullptr,
        "the node's share of the data, relative to the other weights. A size "
        "such as 4T counts as its number of GiB, and 'auto' follows the size "
        "of the disk. The default is 100 if any node has a plain number, "
        "otherwise 'auto'"),
};
/* clang-format on */

const struct setting_table cluster_fixed_settings =
    SETTING_TABLE("cluster", SETTING_STYLE_KEY, fixed_rows);
const struct setting_table cluster_node_settings =
    SETTING_TABLE("node ", SETTING_STYLE_KEY, node_rows);

static const struct config_format format = {
    .tables = { &cluster_fixed_settings, &cluster_settings,
                &cluster_node_settings }
};

/* The largest odd number that exceeds neither the target nor the nodes. */
static uint32_t default_replicas(const struct cluster_conf *conf)
{
    size_t n = MIN(conf->draft.n_replicas, conf->n_nodes);

    return (uint32_t)(n - (n % 2 == 0));
}

/* A node whose disk is yet to be measured starts with the average of the given
 * sizes, if there are any. */
static void complete_weights(struct cluster_conf *conf)
{
    uint64_t sum = 0;
    size_t n = 0;

    for (size_t i = 0; i < conf->n_nodes && !conf->has_weight_number; i++) {
        sum += conf->nodes[i].weight;
        n += conf->nodes[i].weight != 0;
    }
    for (size_t i = 0; i < conf->n_nodes; i++) {
        struct cluster_node *node = &conf->nodes[i];

        if (node->weight == 0) {
            node->wants_disk_weight |= !conf->has_weight_number;
            node->weight = n > 0 ? (uint32_t)(sum / n) : CLUSTER_WEIGHT_DEFAULT;
        }
    }
}

/* Check the required settings and derive the defaults. */
static int complete(struct cluster_conf *conf,
                    const char *path,
                    struct errmsg *msg)
{
    struct objio_policy *policy = &conf->draft.policy;

    if (conf->n_nodes == 0) {
        errmsg_set(msg, "%s: no nodes are defined: add a section [node 1]",
                   path);
        return -EINVAL;
    }
    for (size_t i = 0; i < conf->n_nodes; i++) {
        if (conf->nodes[i].address == nullptr) {
            errmsg_set(msg, "%s: section [node %" PRIu32 "] has no address",
                       path, conf->nodes[i].id);
            return -EINVAL;
        }
    }
    complete_weights(conf);
    if (policy->min_write == 0) {
        policy->min_write = policy->m > 0 ? policy->k + 1 : policy->k;
    }
    /* With 2m+1 replicas, metadata tolerates as many failures as data. */
    conf->draft.n_replicas = conf->n_replicas != 0
                                 ? conf->n_replicas
                                 : MIN(2 * policy->m + 1, REPLICAS_MAX);
    if (conf->n_replicas == 0) {
        conf->n_replicas = default_replicas(conf);
    }
    if (conf->n_replicas > conf->n_nodes) {
        errmsg_set(msg,
                   "%s: %" PRIu32 " replicas need at least as many nodes: add "
                   "nodes or lower 'replicas'",
                   path, conf->n_replicas);
        return -EINVAL;
    }
    return 0;
}

/* Errors: -ENOMEM */
static int place_in_turn(const struct cluster_conf *conf,
                         struct placement **ret_placement)
{
    uint32_t width = conf->draft.policy.k + conf->draft.policy.m;
    size_t n = (size_t)PLACEMENT_PARTITIONS * width;
    uint32_t *table = calloc(n, sizeof *table);
    int rc;

    if (table == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        table[i] = conf->nodes[i % conf->n_nodes].id;
    }
    rc = placement_decode(table, width, ret_placement);
    free(table);
    return rc;
}

/* Compute the placement and the nodes of the shards. */
static int place(const struct cluster_conf *conf, struct cluster_map *draft)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    struct placement_shape shape = { PLACEMENT_PARTITIONS,
                                     PLACEMENT_WIDTH_MAX };
    int rc;

    for (size_t i = 0; i < conf->n_nodes; i++) {
        nodes[i] = (struct placement_node){ .id = conf->nodes[i].id,
                                            .zone = conf->nodes[i].zone,
                                            .weight = conf->nodes[i].weight };
    }
    if (conf->n_nodes > PLACEMENT_SMALL_NODES_MAX) {
        shape = placement_shape_for(conf->n_nodes,
                                    draft->policy.k + draft->policy.m);
        draft->client_level = FEATURE_LEVEL_FLOOR;
    }
    rc = conf->needs_placement || conf->n_nodes <= TOPOLOGY_SMALL_MAX
             ? placement_new_shaped(nodes, conf->n_nodes, shape,
                                    &draft->placement)
             : place_in_turn(conf, &draft->placement);
    if (rc == 0) {
        rc = shard_plan(nodes, conf->n_nodes, conf->n_shards, conf->n_replicas,
                        &draft->shards);
    }
    draft->n_shards = conf->n_shards;
    return rc;
}

/* Encode and decode the map, so that it is validated like any other. */
static int make_map(struct cluster_conf *conf,
                    struct cluster_map **ret_map,
                    struct errmsg *msg)
{
    struct cluster_map *draft = &conf->draft;
    Gabion__ClusterMap *message = nullptr;
    int rc = place(conf, draft);

    draft->version = 1;
    draft->nodes = conf->nodes;
    draft->n_nodes = conf->n_nodes;
    if (rc == 0) {
        message = cluster_map_encode(draft);
        rc = message != nullptr ? cluster_map_decode(message, ret_map, msg)
                                : -ENOMEM;
    }
    for (size_t i = 0; i < conf->n_nodes && rc == 0; i++) {
        struct cluster_map *map = *ret_map;
        size_t index =
            (size_t)(cluster_map_node(map, conf->nodes[i].id) - map->nodes);

        map->nodes[index].wants_disk_weight = conf->nodes[i].wants_disk_weight;
    }
    gabion__cluster_map__free_unpacked(message, nullptr);
    placement_unref(draft->placement);
    free(draft->shards);
    return rc;
}

static int load(const char *path,
                bool needs_placement,
                struct cluster_map **ret_map,
                struct errmsg *msg)
{
    struct cluster_conf *conf = calloc(1, sizeof *conf);
    struct errmsg why = { "" };
    int rc;

    if (conf == nullptr) {
        errmsg_set(msg, "%s: %s", path, err_text(ENOMEM));
        return -ENOMEM;
    }
    conf->needs_placement = needs_placement;
    rc = setting_init(&cluster_fixed_settings, conf);
    if (rc == 0) {
        rc = setting_init(&cluster_settings, &conf->draft);
    }
    if (rc == 0) {
        rc = config_read(path, &format, conf, msg);
    }
    if (rc == 0) {
        rc = complete(conf, path, msg);
    }
    if (rc == 0) {
        rc = make_map(conf, ret_map, &why);
        if (rc != 0) {
            errmsg_set(msg, "%s: %s", path,
                       why.text[0] != '\0' ? why.text : err_text(rc));
        }
    }
    for (size_t i = 0; i < conf->n_nodes; i++) {
        free(conf->nodes[i].address);
    }
    free(conf);
    return rc;
}

int cluster_map_load(const char *path,
                     struct cluster_map **ret_map,
                     struct errmsg *msg)
{
    return load(path, true, ret_map, msg);
}

int cluster_map_load_unplaced(const char *path,
                              struct cluster_map **ret_map,
                              struct errmsg *msg)
{
    return load(path, false, ret_map, msg);
}

char *cluster_map_print_added(const struct cluster_map *conf,
                              uint32_t node,
                              const char *address)
{
    char replaces[32] = "";
    char *text;

    for (size_t i = 0; i < conf->n_nodes; i++) {
        if (strcmp(conf->nodes[i].address, address) == 0) {
            (void)snprintf(replaces, sizeof replaces,
                           "replaces = %" PRIu32 "\n", conf->nodes[i].id);
        }
    }
    return asprintf(&text, "\n[node %" PRIu32 "]\n%saddress = %s\n", node,
                    replaces, address) >= 0
               ? text
               : nullptr;
}
