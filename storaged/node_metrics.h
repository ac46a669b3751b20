/* What a node tells Prometheus, but for its metadata
 * (storaged/replicas/metadata.h). */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/block/block_store.h"
#include "storaged/block/service/restore_service.h"
#include "storaged/scrub/caretaker.h"

/* All borrowed. */
struct node_metrics {
    uint32_t node; /* id */
    struct block_store *store;
    const struct restore_service *restores;
    struct caretaker *caretaker;
    const struct rpc_server *server;
    const struct rpc_client *rpc;
};

/* Write a page of common/metrics.h. May wait for the disk. */
void node_metrics_write(const struct node_metrics *metrics, FILE *page);
