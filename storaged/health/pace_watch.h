/* Finds out whether this node's disks or its link are slow (pace_rules.h), and
 * publishes that to its callers (common/rpc/path/path_watch.h), in NodeStats
 * and as metrics. Thread-safe. Nothing here waits for a disk. */
#pragma once

#include <stdio.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/block.pb-c.h"
#include "storaged/health/data_watch.h"
#include "storaged/state/map_tracker.h"

constexpr unsigned PACE_WATCH_PARTS_MAX = 8;
constexpr int PACE_WATCH_PATH_SIZE = 256;

struct pace_watch;

/* All pointers are borrowed. */
struct pace_watch_config {
    struct rpc_client *rpc;
    struct map_tracker *maps;
    struct data_watch *disks;
    uint64_t cluster;
    uint32_t node; /* this node's id */
};

/* Errors: -ENOMEM */
MUST_CHECK int pace_watch_new(const struct pace_watch_config *config,
                              struct pace_watch **ret_watch);

/* Add its RPCs, which borrow `watch`, to those of a server. */
void pace_watch_bind(struct pace_watch *watch, struct rpc_bindings *bindings);

/* Errors: -EAGAIN */
MUST_CHECK int pace_watch_start(struct pace_watch *watch);
void pace_watch_stop(struct pace_watch *watch);

/* After pace_watch_stop() and rpc_server_stop(). NULL is allowed. */
void pace_watch_free(struct pace_watch *watch);

/* The memory of a field `repeated SlowPart`. It must not be moved. */
struct slow_parts {
    Gabion__SlowPart *list[PACE_WATCH_PARTS_MAX]; /* borrowed from `messages` */
    size_t n;
    Gabion__SlowPart messages[PACE_WATCH_PARTS_MAX];
    char paths[PACE_WATCH_PARTS_MAX][PACE_WATCH_PATH_SIZE];
};

/* List the parts that have been slow for some seconds: this node's, and
 * those that its neighbours have reported, which may no longer reply. */
void pace_watch_list(struct pace_watch *watch,
                     bool with_paths,
                     struct slow_parts *ret_parts);

/* Write the metrics to `page` (common/metrics.h). */
void pace_watch_write_metrics(struct pace_watch *watch, FILE *page);
