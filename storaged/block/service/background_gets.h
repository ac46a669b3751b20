/* Runs the gets of other nodes' repair and rewriting: on one thread, in the
 * order of their arrival, and within repair's share of the disk. A run of
 * blocks is thus read without seeks, and no client waits for the thread. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/block/block_store.h"

struct background_gets;

/* `serve` replies to a GetBlock request. `store` and `context` are borrowed.
 * Errors: -EAGAIN, -ENOMEM */
MUST_CHECK int background_gets_new(struct block_store *store,
                                   void (*serve)(struct rpc_request *request,
                                                 void *context),
                                   void *context,
                                   struct background_gets **ret_gets);

/* All requests must have been answered. NULL is allowed. */
void background_gets_free(struct background_gets *gets);

/* Take over a GetBlock request. It is rejected if it waits for too long. */
void background_gets_submit(struct background_gets *gets,
                            struct rpc_request *request);
