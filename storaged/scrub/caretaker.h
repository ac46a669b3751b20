/* Runs a node's background disk maintenance. The scrubber finds damaged blocks
 * and the inventory finds unneeded ones. "/gabion.Block/Scrub" reports on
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
#include "storaged/state/map_keeper.h"

struct caretaker;

struct caretaker_config {
    struct block_store *store;     /* borrowed */
    struct block_service *blocks;  /* borrowed: reports the alarm */
    struct rpc_client *rpc;        /* borrowed */
    struct map_keeper *maps;       /* borrowed */
    uint64_t cluster;              /* id */
    uint32_t node;                 /* this node's id */
    struct db_scrubber *databases; /* borrowed or NULL: started here */
};

/* Errors: -ENOMEM */
MUST_CHECK int caretaker_new(const struct caretaker_config *config,
                             struct caretaker **ret_caretaker);

/* The service must be stopped or never started, and no request may be in
 * progress. NULL is allowed. */
void caretaker_free(struct caretaker *caretaker);

/* After a failure, call caretaker_stop().
 * Errors: -EAGAIN no thread could be created */
MUST_CHECK int caretaker_start(struct caretaker *caretaker);

/* Does nothing when not started. */
void caretaker_stop(struct caretaker *caretaker);

/* Return the statistics of the scrubber and the inventory. Callable from any
 * thread. */
void caretaker_get_stats(struct caretaker *caretaker,
                         struct scrub_state *ret_scrub,
                         struct inventory_stats *ret_inventory);

/* Return the RPC methods for rpc_server_new(); the array is borrowed. */
const struct rpc_method *caretaker_methods(struct caretaker *caretaker,
                                           size_t *ret_n);
