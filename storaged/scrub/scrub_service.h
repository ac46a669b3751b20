/* Runs a node's background disk maintenance. The scrubber finds damaged blocks
 * and the inventory finds unneeded ones. Block.Scrub reports on
 * both. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/block/block_store.h"
#include "storaged/block/service/block_service.h"
#include "storaged/scrub/db_scrubber.h"
#include "storaged/scrub/inventory.h"
#include "storaged/scrub/scrubber.h"
#include "storaged/state/map_tracker.h"

struct scrub_service;

struct scrub_service_config {
    struct block_store *store;     /* borrowed */
    struct block_service *blocks;  /* borrowed: reports the alarm */
    struct rpc_client *rpc;        /* borrowed */
    struct map_tracker *maps;      /* borrowed */
    uint64_t cluster;              /* id */
    uint32_t node;                 /* this node's id */
    struct db_scrubber *databases; /* borrowed or NULL: started here */
    const char *data;              /* copied: the data directory */
};

/* Errors: -ENOMEM */
MUST_CHECK int scrub_service_new(const struct scrub_service_config *config,
                                 struct scrub_service **ret_service);

/* The service must be stopped or never started, and no request may be in
 * progress. NULL is allowed. */
void scrub_service_free(struct scrub_service *scrub_service);

/* After a failure, call scrub_service_stop().
 * Errors: -EAGAIN no thread could be created */
MUST_CHECK int scrub_service_start(struct scrub_service *scrub_service);

/* Does nothing when not started. */
void scrub_service_stop(struct scrub_service *scrub_service);

/* Return the statistics of the scrubber and the inventory. Callable from any
 * thread. */
void scrub_service_get_stats(struct scrub_service *scrub_service,
                             struct scrub_state *ret_scrub,
                             struct inventory_stats *ret_inventory);

/* Add its RPCs, which borrow `scrub_service`, to those of a server. */
void scrub_service_bind(struct scrub_service *scrub_service,
                        struct rpc_bindings *bindings);
