/* A node looks after its own disk: the scrubber finds what is damaged, the
 * inventory what is not needed; "/gabion.Block/Scrub" tells of both. */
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
    uint32_t node;                 /* this one */
    struct db_scrubber *databases; /* borrowed or NULL: started here */
};

/* Errors: -ENOMEM */
MUST_CHECK int caretaker_new(const struct caretaker_config *config,
                             struct caretaker **ret_caretaker);

/* Stopped or never started; no request is under way. NULL is allowed. */
void caretaker_free(struct caretaker *caretaker);

/* Errors: -EAGAIN no more threads; then caretaker_stop() */
MUST_CHECK int caretaker_start(struct caretaker *caretaker);

/* Does nothing when not started. */
void caretaker_stop(struct caretaker *caretaker);

/* What both have done. Any thread. */
void caretaker_get_stats(struct caretaker *caretaker,
                         struct scrub_state *ret_scrub,
                         struct inventory_stats *ret_inventory);

/* The methods, for rpc_server_new(); borrowed. */
const struct rpc_method *caretaker_methods(struct caretaker *caretaker,
                                           size_t *ret_n);
