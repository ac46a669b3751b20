#include "storaged/cluster_metrics.h"

#include <math.h>

#include "cluster/health/durability.h"
#include "cluster/map/id_list.h"
#include "common/clock.h"
#include "common/metrics.h"

#define QUERY_MS 2000

/* Scrapes are not authenticated, so this limits the load that they cause. */
#define VALID_MS 2000

static void refresh(struct cluster_metrics *metrics,
                    struct rpc_client *rpc,
                    struct cluster_map *map)
{
    struct cluster_status status;

    *metrics = (struct cluster_metrics){ .health = HEALTH_UNKNOWN,
                                         .nines = NAN,
                                         .min_nines = map->min_nines };
    if (status_query(rpc, map, clock_mono_ms() + QUERY_MS, &status) == 0) {
        struct arena arena = { 0 };
        const struct durability_list list =
            durability_list(&status, NULL, &arena);

        metrics->health = status.health;
        metrics->n_losable = status.n_losable;
        metrics->hosts = host_tolerance_get(&status);
        metrics->classes = class_status_list(&status);
        metrics->nines = list.n > 0 ? list.weakest->estimate.nines : NAN;
        arena_close(&arena);
        status_clear(&status);
    }
    metrics->valid_until_ms = clock_mono_ms() + VALID_MS;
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

static void write_result(const struct cluster_metrics *metrics, FILE *page)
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
            refresh(metrics, sources->rpc, map);
        }
        write_result(metrics, page);
    }
    cluster_map_unref(map);
}
