#include "ctl/dashboard/repair_progress.h"

#include <sys/param.h>

/* The estimate never claims more than this part of the queue. */
constexpr double ESTIMATED_MAX = 0.95;

/* The bytes to restore for an average object; 0 if that is not known. */
static double estimate_object_bytes(const struct cluster_status *status)
{
    const struct repair_status *repair = &status->repair;
    double n_missing = MAX((double)repair->margin_max - repair->margin, 1);
    double stored = 0;
    double n_objects = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        stored += (double)status->nodes[i].block_bytes;
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *leader = status->shards[i].leader;

        n_objects += leader != nullptr ? (double)leader->n_objects : 0;
    }
    return n_objects > 0 ? stored * n_missing / n_objects /
                               (status->map->policy.k + status->map->policy.m)
                         : 0;
}

void repair_progress_update(struct repair_progress *progress,
                            const struct cluster_status *status,
                            double seconds)
{
    const struct repair_status *repair = &status->repair;
    uint64_t n = repair->n_objects - MIN(repair->n_lost, repair->n_objects);
    double object_bytes = estimate_object_bytes(status);
    double n_left = (double)n;

    /* A shard that is still checking its blocks may queue more objects. */
    if (n == 0 && repair->n_unchecked_shards == 0) {
        *progress = (struct repair_progress){ 0 };
        return;
    }
    /* The queue of a waiting repair shrinks as files are deleted. */
    if (status_find_obstacle(repair) != OBSTACLE_NONE) {
        *progress = (struct repair_progress){
            .n_objects = n, .n_objects_max = n > 0 ? n : progress->n_objects_max
        };
        return;
    }
    if (n < progress->n_objects) {
        progress->restored = 0;
    } else {
        progress->restored += (double)repair->bytes_per_s * seconds;
    }
    progress->n_objects = n;
    progress->n_objects_max = MAX(n, progress->n_objects_max);
    progress->left_s = repair->left_s;
    if (n == 0) {
        return;
    }
    if (object_bytes > 0) {
        n_left -=
            MIN(progress->restored / object_bytes, n_left * ESTIMATED_MAX);
    }
    progress->done = 1 - n_left / (double)progress->n_objects_max;
    if (progress->left_s == 0 && object_bytes > 0 && repair->bytes_per_s > 0) {
        double left_s = n_left * object_bytes / (double)repair->bytes_per_s;

        progress->left_s = (uint64_t)MIN(left_s + 1, UINT32_MAX);
    }
}
