/* Serves the GetBlock requests of the block service, which is the `context`. */
#pragma once

#include "storaged/block/service/block_service.h"

/* Serve a get from memory, or leave it to read-ahead or to a thread. */
void get_request_start(struct block_service *service,
                       struct rpc_request *request);

/* Serve a get on this thread, which may wait for the disk. */
void get_request_serve(struct rpc_request *request, void *context);

/* read_ahead_cb */
void get_request_finish(void *context,
                        void *request,
                        struct block_piece *piece);

/* Verify a block, and trigger its repair if it is damaged.
 * Errors: those of block_store_verify() */
int get_request_verify(struct block_service *service,
                       const struct block_key *key);
