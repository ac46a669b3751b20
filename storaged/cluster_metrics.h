/* The health of the whole cluster as metrics (cluster/health/health.h). The
 * nodes with a replica of shard 0 export them, with or without a quorum. */
#pragma once

#include <stdio.h>

#include "cluster/conditions/condition.h"
#include "cluster/health/class_status.h"
#include "storaged/node_report.h"

/* The last result. Zero it at first. Not thread-safe. */
struct cluster_metrics {
    int64_t valid_until_ms; /* clock_mono_ms() */
    enum status_health health;
    int n_losable;
    struct host_tolerance hosts;
    struct class_list classes;
    double nines; /* of the weakest policy; NAN: not known */
    uint32_t min_nines;
    bool holds[CONDITIONS];
    bool is_known[CONDITIONS]; /* the others have no sample */

    /* What is too costly to find out for each scrape */
    bool needs_spread;
    uint64_t map_version;     /* of `needs_spread` */
    int64_t snapshots_due_ms; /* clock_mono_ms() */
};

/* The two steps of cluster_metrics_write() that follow its queries. */
void cluster_metrics_update(struct cluster_metrics *metrics,
                            const struct cluster_status *status);
void cluster_metrics_print(const struct cluster_metrics *metrics, FILE *page);

/* Write the metrics of `node` to `page` (common/metrics.h). Queries all nodes
 * unless the last result is recent, which takes seconds if one of them hangs.
 */
void cluster_metrics_write(struct cluster_metrics *metrics,
                           const struct node_report *sources,
                           uint32_t node,
                           FILE *page);
