/* cluster.conf: the initial cluster map, written by the administrator.
 *
 *   [cluster]
 *   id = 0123456789abcdef       16 hex digits, random, never changed
 *   policy = ec:4+2             or copies:N; ec:4+2 by default
 *   unit = 256K                 bytes of a full block
 *   min_write = 5               k+1 by default
 *   shards = 16                 metadata shards, 1..128, at first
 *   replicas = 5                per shard, odd; 2m+1 by default, if there are
 *                               enough nodes
 *   dead_after = 10min          this key, the next ones and `policy` can change
 *   scrub_period = 14d          later (proto/cluster_settings.h)
 *   repair_limit = unlimited
 *   orphan_after = 1h
 *   rewrite_after = 10min
 *
 *   [node 1]                    one section for each node
 *   replaces = 2                a removed node whose address this one may have
 *   address = host[:port]
 *   zone = rack1                failure domain above the host (proto/zone.h)
 *   weight = 100                a number, a size such as 4T, or auto: the size
 *                               of the disk. The default is auto, or 100 if
 *                               another node has a number
 *
 * The placement and the nodes of the shards are computed; every node of the
 * cluster computes the same. This computation ignores hosts and must not
 * change: nodes of all releases compare checksums of its result. Hosts are
 * taken into account when the cluster forms (storaged/join/formation.h). */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config.h"
#include "common/object/ec.h"
#include "common/object/policy.h"
#include "proto/cluster_map.h"
#include "proto/cluster_settings.h"
#include "proto/shard_plan.h"
#include "proto/validate.h"
#include "proto/weight.h"

#define UNIT_DEFAULT   (256u << 10)
#define ID_DIGITS      16u
#define SHARDS_DEFAULT 16u

/* Seconds. */
#define DEAD_AFTER_DEFAULT    600u
#define SCRUB_PERIOD_DEFAULT  1209600u
#define ORPHAN_AFTER_DEFAULT  3600u
#define REWRITE_AFTER_DEFAULT 600u

/* The contents of the file. */
struct cluster_conf {
    uint64_t id;        /* 0: not given */
    uint32_t k, m;      /* of the policy */
    uint32_t unit;      /* bytes of a full block */
    uint32_t min_write; /* 0: not given */
    uint32_t n_shards;
    uint32_t n_replicas; /* of each shard; 0: not given */
    uint32_t n_wanted;   /* the target if there are enough nodes */
    uint32_t dead_after_s;
    uint32_t scrub_period_s;
    uint32_t orphan_after_s;
    uint32_t rewrite_after_s;
    uint64_t repair_bytes_per_s;
    bool has_weight_number; /* some node has a weight that is not a size */
    size_t n_nodes;
    struct cluster_node nodes[PLACEMENT_NODES_MAX]; /* addresses owned */
    bool is_replaced[PLACEMENT_NODES_MAX]; /* a later node may have its address
                                            */
};

/* -------------------------------------------------------- [cluster] setters */

static int set_id(void *target,
                  const char *suffix,
                  const char *value,
                  struct errmsg *msg)
{
    struct cluster_conf *conf = target;
    size_t n_digits = 0;

    (void)suffix;
    while (isxdigit((unsigned char)value[n_digits])) {
        n_digits++;
    }
    if (n_digits == ID_DIGITS && value[n_digits] == '\0') {
        conf->id = strtoull(value, NULL, 16);
    }
    if (conf->id == 0) {
        errmsg_set(msg, "'%s' is not a nonzero number of %u hex digits", value,
                   ID_DIGITS);
        return -EINVAL;
    }
    return 0;
}

static int set_policy(void *target,
                      const char *suffix,
                      const char *value,
                      struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return policy_parse(value, &conf->k, &conf->m, msg);
}

static int set_unit(void *target,
                    const char *suffix,
                    const char *value,
                    struct errmsg *msg)
{
    struct cluster_conf *conf = target;
    uint64_t unit = 0;
    int rc = config_parse_size(value, &unit);

    (void)suffix;
    if (rc != 0 || unit == 0 || unit > BLOCK_LENGTH_MAX || unit % 4096 != 0) {
        errmsg_set(msg, "'%s' is not a multiple of 4K up to 1M", value);
        return -EINVAL;
    }
    conf->unit = (uint32_t)unit;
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

static int set_min_write(void *target,
                         const char *suffix,
                         const char *value,
                         struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return parse_u32(value, EC_BLOCKS_MAX, &conf->min_write, msg);
}

static int set_shards(void *target,
                      const char *suffix,
                      const char *value,
                      struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return parse_u32(value, SHARDS_MAX, &conf->n_shards, msg);
}

/* An even number of replicas tolerates no more failures than one fewer. */
static int set_replicas(void *target,
                        const char *suffix,
                        const char *value,
                        struct errmsg *msg)
{
    struct cluster_conf *conf = target;
    int rc = parse_u32(value, REPLICAS_MAX, &conf->n_replicas, msg);

    (void)suffix;
    if (rc == 0 && conf->n_replicas % 2 == 0) {
        errmsg_set(msg,
                   "%s is even: it tolerates no more failures than %" PRIu32
                   "; use an odd number",
                   value, conf->n_replicas - 1);
        rc = -EINVAL;
    }
    return rc;
}

static int parse_seconds(Gabion__Setting setting,
                         const char *value,
                         uint32_t *ret_seconds,
                         struct errmsg *msg)
{
    uint64_t seconds = 0;
    int rc = cluster_setting_parse(setting, value, &seconds, msg);

    *ret_seconds = (uint32_t)seconds;
    return rc;
}

static int set_repair_limit(void *target,
                            const char *suffix,
                            const char *value,
                            struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return cluster_setting_parse(GABION__SETTING__SETTING_REPAIR_LIMIT, value,
                                 &conf->repair_bytes_per_s, msg);
}

static int set_dead_after(void *target,
                          const char *suffix,
                          const char *value,
                          struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return parse_seconds(GABION__SETTING__SETTING_DEAD_AFTER, value,
                         &conf->dead_after_s, msg);
}

static int set_scrub_period(void *target,
                            const char *suffix,
                            const char *value,
                            struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return parse_seconds(GABION__SETTING__SETTING_SCRUB_PERIOD, value,
                         &conf->scrub_period_s, msg);
}

static int set_orphan_after(void *target,
                            const char *suffix,
                            const char *value,
                            struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return parse_seconds(GABION__SETTING__SETTING_ORPHAN_AFTER, value,
                         &conf->orphan_after_s, msg);
}

static int set_rewrite_after(void *target,
                             const char *suffix,
                             const char *value,
                             struct errmsg *msg)
{
    struct cluster_conf *conf = target;

    (void)suffix;
    return parse_seconds(GABION__SETTING__SETTING_REWRITE_AFTER, value,
                         &conf->rewrite_after_s, msg);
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

static int set_address(void *target,
                       const char *suffix,
                       const char *value,
                       struct errmsg *msg)
{
    struct cluster_conf *conf = target;
    struct cluster_node *node;
    int rc = find_node(conf, suffix, &node, msg);

    if (rc == 0) {
        rc = config_parse_address(value, &node->address, msg);
    }
    for (size_t i = 0; i < conf->n_nodes && rc == 0; i++) {
        const struct cluster_node *other = &conf->nodes[i];

        if (other != node && other->address != NULL && !conf->is_replaced[i] &&
            strcmp(other->address, node->address) == 0) {
            errmsg_set(msg, "node %" PRIu32 " already has the address %s",
                       other->id, other->address);
            rc = -EINVAL;
        }
    }
    return rc;
}

/* The node stays in the file, from which the first map is computed. */
static int set_replaces(void *target,
                        const char *suffix,
                        const char *value,
                        struct errmsg *msg)
{
    struct cluster_conf *conf = target;
    struct cluster_node *old;
    int rc = find_node(conf, value, &old, msg);

    (void)suffix;
    if (rc == 0) {
        conf->is_replaced[old - conf->nodes] = true;
    }
    return rc;
}

static int set_zone(void *target,
                    const char *suffix,
                    const char *value,
                    struct errmsg *msg)
{
    struct cluster_node *node;
    struct zone zone;
    int rc = find_node(target, suffix, &node, msg);

    if (rc == 0) {
        rc = zone_parse(value, &zone, msg);
    }
    if (rc == 0) {
        node->zone = zone.number;
        memcpy(node->zone_name, zone.name, sizeof zone.name);
    }
    return rc;
}

static int set_weight(void *target,
                      const char *suffix,
                      const char *value,
                      struct errmsg *msg)
{
    struct cluster_conf *conf = target;
    struct cluster_node *node;
    struct weight weight;
    int rc = find_node(conf, suffix, &node, msg);

    if (rc == 0) {
        rc = weight_parse(value, &weight, msg);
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

static const struct config_key keys[] = {
    { "cluster", "id", set_id },
    { "cluster", "policy", set_policy },
    { "cluster", "unit", set_unit },
    { "cluster", "min_write", set_min_write },
    { "cluster", "shards", set_shards },
    { "cluster", "replicas", set_replicas },
    { "cluster", "dead_after", set_dead_after },
    { "cluster", "scrub_period", set_scrub_period },
    { "cluster", "repair_limit", set_repair_limit },
    { "cluster", "orphan_after", set_orphan_after },
    { "cluster", "rewrite_after", set_rewrite_after },
    { "node ", "address", set_address },
    { "node ", "replaces", set_replaces },
    { "node ", "zone", set_zone },
    { "node ", "weight", set_weight },
};

/* With 2m+1 replicas, metadata tolerates as many failures as data. */
static uint32_t wanted_replicas(const struct cluster_conf *conf)
{
    uint32_t n = 2 * conf->m + 1;

    return n < REPLICAS_MAX ? n : REPLICAS_MAX;
}

/* The largest odd number that exceeds neither the target nor the nodes. */
static uint32_t default_replicas(const struct cluster_conf *conf)
{
    size_t n = conf->n_wanted < conf->n_nodes ? conf->n_wanted : conf->n_nodes;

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
    if (conf->id == 0) {
        errmsg_set(msg, "%s: section [cluster] has no id", path);
        return -EINVAL;
    }
    if (conf->n_nodes == 0) {
        errmsg_set(msg, "%s: no nodes are defined: add a section [node 1]",
                   path);
        return -EINVAL;
    }
    for (size_t i = 0; i < conf->n_nodes; i++) {
        if (conf->nodes[i].address == NULL) {
            errmsg_set(msg, "%s: section [node %" PRIu32 "] has no address",
                       path, conf->nodes[i].id);
            return -EINVAL;
        }
    }
    complete_weights(conf);
    if (conf->min_write == 0) {
        conf->min_write = conf->m > 0 ? conf->k + 1 : conf->k;
    }
    conf->n_wanted =
        conf->n_replicas != 0 ? conf->n_replicas : wanted_replicas(conf);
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

/* Compute the placement and the nodes of the shards. */
static int place(const struct cluster_conf *conf, struct cluster_map *draft)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    int rc;

    for (size_t i = 0; i < conf->n_nodes; i++) {
        nodes[i] = (struct placement_node){ .id = conf->nodes[i].id,
                                            .zone = conf->nodes[i].zone,
                                            .weight = conf->nodes[i].weight };
    }
    rc = placement_new(nodes, conf->n_nodes, PLACEMENT_WIDTH_MAX,
                       &draft->placement);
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
    struct cluster_map draft = { .id = conf->id,
                                 .version = 1,
                                 .policy = { conf->k, conf->m, conf->unit,
                                             conf->min_write },
                                 .n_replicas = conf->n_wanted,
                                 .dead_after_s = conf->dead_after_s,
                                 .scrub_period_s = conf->scrub_period_s,
                                 .orphan_after_s = conf->orphan_after_s,
                                 .rewrite_after_s = conf->rewrite_after_s,
                                 .repair_bytes_per_s = conf->repair_bytes_per_s,
                                 .nodes = conf->nodes,
                                 .n_nodes = conf->n_nodes };
    Gabion__ClusterMap *message = NULL;
    int rc = place(conf, &draft);

    if (rc == 0) {
        message = cluster_map_encode(&draft);
        rc = message != NULL ? cluster_map_decode(message, ret_map, msg)
                             : -ENOMEM;
    }
    for (size_t i = 0; i < conf->n_nodes && rc == 0; i++) {
        struct cluster_map *map = *ret_map;
        size_t index =
            (size_t)(cluster_map_node(map, conf->nodes[i].id) - map->nodes);

        map->nodes[index].wants_disk_weight = conf->nodes[i].wants_disk_weight;
    }
    if (message != NULL) {
        gabion__cluster_map__free_unpacked(message, NULL);
    }
    placement_unref(draft.placement);
    free(draft.shards);
    return rc;
}

int cluster_map_load(const char *path,
                     struct cluster_map **ret_map,
                     struct errmsg *msg)
{
    struct cluster_conf *conf = calloc(1, sizeof *conf);
    struct errmsg why = { "" };
    int rc;

    if (conf == NULL) {
        errmsg_set(msg, "%s: %s", path, err_text(ENOMEM));
        return -ENOMEM;
    }
    conf->k = 4;
    conf->m = 2;
    conf->unit = UNIT_DEFAULT;
    conf->n_shards = SHARDS_DEFAULT;
    conf->dead_after_s = DEAD_AFTER_DEFAULT;
    conf->scrub_period_s = SCRUB_PERIOD_DEFAULT;
    conf->orphan_after_s = ORPHAN_AFTER_DEFAULT;
    conf->rewrite_after_s = REWRITE_AFTER_DEFAULT;
    rc = config_read(path, keys, sizeof keys / sizeof *keys, conf, msg);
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
               : NULL;
}
