#include "storaged/cluster_metrics.h"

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

    *metrics = (struct cluster_metrics){ .health = HEALTH_UNKNOWN };
    if (status_query(rpc, map, clock_mono_ms() + QUERY_MS, &status) == 0) {
        metrics->health = status.health;
        metrics->n_losable = status.n_losable;
        metrics->hosts = host_tolerance_get(&status);
        status_clear(&status);
    }
    metrics->valid_until_ms = clock_mono_ms() + VALID_MS;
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
