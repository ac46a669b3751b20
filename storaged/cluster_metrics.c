#include "storaged/cluster_metrics.h"

#include <math.h>

#include "cluster/health/durability.h"
#include "cluster/map/id_list.h"
#include "cluster/usage/usage_client.h"
#include "common/clock.h"
#include "common/metrics.h"

constexpr int QUERY_MS = 2000;

/* Scrapes are not authenticated, so this limits the load that they cause. */
constexpr int VALID_MS = 2000;

/* The list of snapshots may be long, and a hold matters only after a day. */
constexpr int64_t SNAPSHOTS_VALID_MS = INT64_C(3600) * 1000;

void cluster_metrics_update(struct cluster_metrics *metrics,
                            const struct cluster_status *status)
{
    struct arena arena = { 0 };
    const struct durability_list list =
        durability_list(status, nullptr, &arena);
    struct findings findings = { .status = status,
                                 .observer = { .classes = &metrics->classes,
                                               .durability = &list,
                                               .needs_spread =
                                                   &metrics->needs_spread },
                                 .arena = &arena };

    if (metrics->map_version != status->map->version) {
        metrics->map_version = status->map->version;
        metrics->needs_spread = host_tolerance_needs_spread(status->map);
    }
    metrics->min_nines = status->map->min_nines;
    metrics->health = status->health;
    metrics->n_losable = status->n_losable;
    metrics->hosts = host_tolerance_get(status);
    metrics->classes = class_status_list(status);
    metrics->nines = list.n > 0 ? list.weakest->estimate.nines : NAN;
    conditions_find(&findings);
    arena_close(&arena);

    /* A node that sees no leader may be cut off, and rules nothing out. */
    for (size_t i = 0; i < CONDITIONS; i++) {
        unsigned traits = condition_table[i].traits;

        metrics->holds[i] = findings.counts[i] > 0;
        metrics->is_known[i] =
            (traits & TRAIT_LOCAL) == 0 &&
            (metrics->holds[i] ||
             (status->shards[0].leader != nullptr &&
              ((traits & TRAIT_LISTED) == 0 || status->quotas != nullptr)));
    }
}

/* Only the leader of shard 0 calls this, so that the lists cross no network.
 * The caller frees the result, which is `status->quotas`. */
static Gabion__ListQuotasReply *fetch_lists(struct cluster_metrics *metrics,
                                            struct rpc_client *rpc,
                                            struct cluster_status *status)
{
    struct usage_client usage = { .rpc = rpc,
                                  .map = status->map,
                                  .timeout_ms = QUERY_MS,
                                  .leaders = {
                                      status->shards[0].leader->node } };
    Gabion__ListQuotasReply *quotas = nullptr;

    if (usage_client_list_quotas(&usage, false, &quotas) != 0) {
        return nullptr;
    }
    status->quotas = quotas;
    if (metrics->holds[CONDITION_MIRROR_HOLD] ||
        clock_mono_ms() >= metrics->snapshots_due_ms) {
        status_fetch_schedules(status, rpc, QUERY_MS);
        metrics->snapshots_due_ms = clock_mono_ms() + SNAPSHOTS_VALID_MS;
    } else {
        status_fetch_backups(status, rpc, QUERY_MS);
    }
    return quotas;
}

static void refresh(struct cluster_metrics *metrics,
                    struct rpc_client *rpc,
                    struct cluster_map *map,
                    uint32_t node)
{
    struct cluster_status status;

    if (status_query(rpc, map, clock_mono_ms() + QUERY_MS, &status) == 0) {
        const struct replica_status *leader = status.shards[0].leader;
        Gabion__ListQuotasReply *quotas =
            leader != nullptr && leader->node == node
                ? fetch_lists(metrics, rpc, &status)
                : nullptr;

        cluster_metrics_update(metrics, &status);
        gabion__list_quotas_reply__free_unpacked(quotas, nullptr);
        status_clear(&status);
    } else {
        *metrics = (struct cluster_metrics){ .health = HEALTH_UNKNOWN,
                                             .nines = NAN,
                                             .min_nines = map->min_nines };
    }
    metrics->valid_until_ms = clock_mono_ms() + VALID_MS;
}

static void write_conditions(const struct cluster_metrics *metrics, FILE *page)
{
    metric_begin(page, "gabion_cluster_condition", METRIC_GAUGE,
                 "Whether a condition of gabion status holds");
    for (enum condition_id id = 0; id < CONDITIONS; id++) {
        const struct metric_label labels[] = {
            { "condition", condition_table[id].name },
            { "severity",
              severity_name(condition_severity(id, metrics->health)) },
            { "text", condition_table[id].text },
            { "advice", condition_table[id].advice },
        };

        if (metrics->is_known[id]) {
            metric_sample(page, "gabion_cluster_condition", labels,
                          sizeof labels / sizeof *labels, metrics->holds[id]);
        }
    }
}

static void write_classes(const struct class_list *list, FILE *page)
{
    static const char *const series[][2] = {
        { "gabion_class_total_bytes",
          "Size of the disks of a class that are up" },
        { "gabion_class_available_bytes",
          "Bytes that blocks may still take on a class of disks" },
        { "gabion_class_losable_nodes",
          "Nodes of a class that may still fail" },
        { "gabion_class_losable_hosts",
          "Hosts whose disks of a class may still fail" },
        { "gabion_class_nodes_down", "Nodes of a class that are not up" },
        { "gabion_class_spilling",
          "Whether new data for a class goes to the cold tier" },
    };

    for (size_t i = 0; i < sizeof series / sizeof *series; i++) {
        metric_begin(page, series[i][0], METRIC_GAUGE, series[i][1]);
        for (size_t j = 0; j < list->n; j++) {
            const struct class_status *sum = &list->classes[j];
            const double values[sizeof series / sizeof *series] = {
                (double)sum->total,
                (double)sum->available,
                sum->losable.n_nodes,
                sum->losable.n_hosts,
                (double)(sum->n_nodes - sum->n_up),
                sum->spill != GABION__SPILL__SPILL_NONE,
            };

            metric_sample(page, series[i][0],
                          &(struct metric_label){ "class", sum->name }, 1,
                          values[i]);
        }
    }
}

void cluster_metrics_print(const struct cluster_metrics *metrics, FILE *page)
{
    metric_write(
        page, "gabion_cluster_health", METRIC_GAUGE,
        "As in gabion status: 0 healthy, 1 unknown, 2 degraded, 3 at risk",
        metrics->health);
    metric_write(
        page, "gabion_cluster_losable_nodes", METRIC_GAUGE,
        "Nodes that may still fail; negative: some data is unavailable",
        metrics->n_losable);
    metric_write(page, "gabion_cluster_losable_hosts", METRIC_GAUGE,
                 "Hosts that may still fail", metrics->hosts.n_losable);
    metric_write(page, "gabion_cluster_losable_zones", METRIC_GAUGE,
                 "Zones that may still fail", metrics->hosts.n_losable_zones);
    if (!isnan(metrics->nines)) {
        metric_write(page, "gabion_cluster_durability_nines", METRIC_GAUGE,
                     "Estimated durability of an object in the weakest policy",
                     metrics->nines);
    }
    metric_write(page, "gabion_cluster_min_nines", METRIC_GAUGE,
                 "The setting min_nines", metrics->min_nines);
    write_classes(&metrics->classes, page);
    write_conditions(metrics, page);
}

void cluster_metrics_write(struct cluster_metrics *metrics,
                           const struct node_report *sources,
                           uint32_t node,
                           FILE *page)
{
    struct cluster_map *map = map_tracker_get(sources->maps);

    if (id_list_has32(map->shards[0].replicas, map->shards[0].n_replicas,
                      node)) {
        if (clock_mono_ms() >= metrics->valid_until_ms) {
            refresh(metrics, sources->rpc, map, node);
        }
        cluster_metrics_print(metrics, page);
    }
    cluster_map_unref(map);
}
