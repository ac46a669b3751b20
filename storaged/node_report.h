/* What a node reports about its metadata disk, calls, clock, links, keys and
 * certificates, in NodeStats and as metrics. Thread-safe; may block on the
 * disk. */
#pragma once

#include <limits.h>
#include <stdio.h>

#include "cluster/time/agreed_time.h"
#include "common/disk_outages.h"
#include "common/rpc/rpc_server.h"
#include "common/tls/expiry.h"
#include "proto/block.pb-c.h"
#include "storaged/access/callers.h"
#include "storaged/block/service/restore_service.h"
#include "storaged/health/pace_watch.h"
#include "storaged/meta/service/meta_space.h"
#include "storaged/scrub/scrub_service.h"
#include "storaged/state/data_keys.h"
#include "storaged/state/map_tracker.h"

/* The sources of the report. All pointers are borrowed. */
struct node_report {
    struct meta_space *space;
    const struct expiry *expiry;
    struct callers *callers;
    struct map_tracker *maps;
    struct agreed_time *time;
    struct rpc_client *rpc;
    struct pace_watch *pace;
    const struct data_keys *keys;
    uint64_t machine; /* see machine_id() */
    struct scrub_service *scrub;
    struct restore_service *restores;
    char data_path[PATH_MAX];
    uint32_t disk_class;
    struct disk_outages outages;
    bool has_fast_metadata;
};

/* Set the last three members. `metadata` is NULL if it is in `data`. */
void node_report_set_disks(struct node_report *report,
                           const char *data,
                           const char *metadata);

/* A block_service_stats_cb; the context is a struct node_report. */
void node_report_send(void *context,
                      struct rpc_request *request,
                      Gabion__NodeStatsReply *reply);

/* Write the metrics to `page` (common/metrics.h). */
void node_report_write_metrics(const struct node_report *report, FILE *page);
