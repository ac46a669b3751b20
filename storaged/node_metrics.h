/* A node's Prometheus metrics, except those of its metadata
 * (storaged/replicas/metadata.h). */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/block/block_store.h"
#include "storaged/block/service/restore_service.h"
#include "storaged/scrub/scrub_service.h"

/* The sources of the metrics. All pointers are borrowed. */
struct node_metrics {
    uint32_t node; /* id */
    struct block_store *store;
    const struct restore_service *restores;
    struct scrub_service *scrub_service;
    const struct rpc_server *server;
    const struct rpc_client *rpc;
};

/* Write the metrics to `page` (common/metrics.h). May block on the disk. */
void node_metrics_write(const struct node_metrics *metrics, FILE *page);
