#include "ctl/status/forecast.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/health/host_tolerance.h"
#include "cluster/map/failure_domain.h"
#include "cluster/map/write_needs.h"
#include "common/feature.h"
#include "common/mix64.h"
#include "common/object/policy.h"
#include "common/rpc_address.h"
#include "common/text/size_text.h"
#include "ctl/status/status_durability.h"

/* The map that the nodes will agree on. */
static int place(const struct cluster_map *conf, struct cluster_map **ret_map)
{
    Gabion__ClusterMap *message = cluster_map_encode(conf);
    int rc = message != nullptr ? failure_domain_place_new(message) : -ENOMEM;

    if (rc == 0) {
        rc = cluster_map_decode(message, ret_map, nullptr);
    }
    gabion__cluster_map__free_unpacked(message, nullptr);
    return rc;
}

/* Fill in the status of `status->map` with everything up and in place. */
static int assume_healthy(struct cluster_status *status)
{
    const struct cluster_map *map = status->map;

    status->nodes = calloc(map->n_nodes, sizeof *status->nodes);
    status->shards = calloc(map->n_shards, sizeof *status->shards);
    if (status->nodes == nullptr || status->shards == nullptr) {
        return -ENOMEM;
    }
    status->n_shards = map->n_shards;
    for (size_t i = 0; i < map->n_nodes; i++) {
        status->nodes[i].up = true;
    }
    for (size_t i = 0; i < map->n_shards; i++) {
        struct shard_status *shard = &status->shards[i];

        shard->n_up = shard->n_replicas = map->shards[i].n_replicas;
        for (size_t j = 0; j < shard->n_replicas; j++) {
            shard->replicas[j].node = map->shards[i].replicas[j];
            shard->replicas[j].up = true;
        }
    }
    status->repair.margin = (int)map->policy.m;
    status->n_losable = (int)MIN(map->policy.m, map->shards[0].n_replicas / 2);
    return 0;
}

/* Weights will even out disks of different sizes, as far as stripes allow. What
 * the number of disks on each host allows shows with disks of the mean size. */
void forecast_print_capacity(const struct cluster_map *map,
                             const struct node_space *disks,
                             size_t n_disks,
                             FILE *file)
{
    struct node_space nodes[PLACEMENT_NODES_MAX];
    struct cluster_space space = { nodes, map->n_nodes };
    uint64_t mean = 0;
    uint64_t total;
    uint64_t available;

    assert(n_disks > 0);
    for (size_t i = 0; i < n_disks; i++) {
        mean += disks[i].total / n_disks;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        nodes[i] = disks[i % n_disks];
        nodes[i].node = map->nodes[i].id;
        nodes[i].filesystem = mix64(
            nodes[i].filesystem + rpc_address_host_key(map->nodes[i].address));
    }
    cluster_space_sum(&space, &map->policy, &total, &available);
    for (size_t i = 0; i < map->n_nodes; i++) {
        nodes[i].total = mean;
    }
    total = MIN(total, cluster_space_find_bottleneck(&space, map).usable);
    (void)fprintf(
        file, "capacity: about %s of files%s\n", size_text(total).text,
        n_disks < map->n_nodes ? ", if all disks are like this machine's" : "");
}

/* Print "any 2 disks, or any 1 host". */
static void print_failures(int n_nodes, int n_hosts, int n_zones, FILE *file)
{
    (void)fprintf(file, "any %d disk%s", n_nodes, n_nodes > 1 ? "s" : "");
    if (n_hosts > 0) {
        (void)fprintf(file, ", or any %d host%s", n_hosts,
                      n_hosts > 1 ? "s" : "");
    }
    if (n_zones > 0) {
        (void)fprintf(file, ", or any %d zone%s", n_zones,
                      n_zones > 1 ? "s" : "");
    }
}

/* Two nodes add their second metadata replica once they have started. */
static bool is_pair(const struct cluster_map *conf)
{
    return conf->n_nodes == 2 && conf->n_replicas > 1;
}

static void print_tolerance(const struct cluster_status *status, FILE *file)
{
    const struct cluster_map *map = status->map;
    struct host_tolerance kept = host_tolerance_get(status);
    struct host_tolerance writable = host_tolerance_get_writable(status);
    int n_nodes = status->n_losable;
    int n_writable =
        MIN(n_nodes, (int)(map->n_nodes - write_needs_nodes(map, 0)));

    if (is_pair(map) && map->policy.m > 0) {
        (void)fputs("survives: the loss of either disk, but only after 'gabion "
                    "recover': the\n"
                    "          cluster stops while one is down. Three disks "
                    "avoid that\n",
                    file);
        return;
    }
    if (n_nodes == 0) {
        (void)fputs(
            "survives: NO failure: the loss of any disk loses data. Use "
            "at least 3 disks, and\n          a policy with redundancy\n",
            file);
        return;
    }
    (void)fputs("survives: the loss of ", file);
    print_failures(n_nodes, kept.n_losable, kept.n_losable_zones, file);
    (void)fputs(kept.n_losable == 0 ? ", but NOT of a host\n"
                : kept.n_zones > 0 && kept.n_losable_zones == 0
                    ? ", but NOT of a zone\n"
                    : "\n",
                file);
    if (n_writable == 0) {
        (void)fputs("writes:   stop while any disk is down\n", file);
        return;
    }
    (void)fputs("writes:   continue without ", file);
    print_failures(n_writable, writable.n_losable, writable.n_losable_zones,
                   file);
    (void)fputc('\n', file);
}

/* This changes `status`, which is of no further use. */
static void print_durability(struct cluster_status *status,
                             const struct node_space *disks,
                             size_t n_disks,
                             bool shares_metadata,
                             FILE *file)
{
    const struct cluster_map *map = status->map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct node_space *like = &disks[i % n_disks];
        struct node_status *node = &status->nodes[i];
        uint64_t host = rpc_address_host_key(map->nodes[i].address);

        node->total = like->total + like->stored;
        node->filesystem = i < n_disks ? mix64(like->filesystem + host) : 0;
        node->metadata_filesystem = shares_metadata ? host : node->filesystem;
    }
    for (size_t i = 0; i < map->n_shards && is_pair(map); i++) {
        status->shards[i].n_replicas = 2;
        status->shards[i].replicas[0].node = map->nodes[0].id;
        status->shards[i].replicas[1].node = map->nodes[1].id;
    }
    (void)fputc('\n', file);
    status_durability_print_all(status, nullptr, file);
}

/* Whether the nodes 1 to `n` have the majority of the replicas of some shard.
 */
static bool have_majority(const struct cluster_map *map, size_t n)
{
    for (size_t i = 0; i < map->n_shards; i++) {
        const struct cluster_shard *shard = &map->shards[i];
        size_t n_held = 0;

        for (size_t j = 0; j < shard->n_replicas; j++) {
            n_held += shard->replicas[j] <= n;
        }
        if (n_held > shard->n_replicas / 2) {
            return true;
        }
    }
    return false;
}

int forecast_print(const struct cluster_map *conf,
                   const struct node_space *disks,
                   size_t n_disks,
                   const char *metadata,
                   FILE *file)
{
    const struct objio_policy *policy = &conf->policy;
    struct cluster_status status = { 0 };
    char text[POLICY_TEXT_SIZE];
    int rc = place(conf, &status.map);

    if (rc == 0) {
        status.map->feature_level = FEATURE_LEVEL_MAX; /* as it will be */
        rc = assume_healthy(&status);
    }
    if (rc == 0) {
        size_t n_hosts = host_tolerance_get(&status).n_hosts;
        size_t n_replicas = is_pair(conf) ? 2 : conf->shards[0].n_replicas;

        policy_print(policy->k, policy->m, text);
        (void)fprintf(file, "layout:   %zu disk%s on %zu host%s\n",
                      conf->n_nodes, conf->n_nodes > 1 ? "s" : "", n_hosts,
                      n_hosts > 1 ? "s" : "");
        (void)fprintf(
            file,
            "policy:   %s, which takes %.3g times the size of a file; "
            "%zu metadata replica%s\n",
            text, (double)(policy->k + policy->m) / policy->k, n_replicas,
            n_replicas > 1 ? "s" : "");
        forecast_print_capacity(status.map, disks, n_disks, file);
        print_tolerance(&status, file);
    }
    if (rc == 0 && metadata != nullptr && n_disks > 1 &&
        have_majority(status.map, n_disks)) {
        (void)fprintf(
            file,
            "warning:  the loss of %s alone stops the cluster and can "
            "lose all files:\n          put it on mirrored disks\n",
            metadata);
    }
    if (rc == 0) {
        print_durability(&status, disks, n_disks, metadata != nullptr, file);
    }
    status_clear(&status);
    return rc;
}
