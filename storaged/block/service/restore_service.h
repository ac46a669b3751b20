/* The part of the block service that keeps a node's blocks complete:
 * "/gabion.Block/CheckObjects", which blocks of some objects it has, and
 * "/gabion.Block/RestoreBlocks", which has it fetch or rebuild some. The
 * leaders of shards call both (storaged/meta/jobs/healer.h).
 *
 * Restored blocks are read from other nodes, checked, stored and synced by
 * threads of the service. They give way to what programs wait for: after each
 * block that had company they rest for longer than it took. Requests beyond
 * RESTORE_REQUESTS_MAX are told EBUSY.
 *
 * Order of life: new, the methods into an rpc_server, stop, the server's stop,
 * free. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/cluster_map.h"
#include "storaged/block/block_store.h"
#include "storaged/block/service/block_service.h"

#define RESTORE_THREADS      2u /* restore blocks, one request each */
#define RESTORE_REQUESTS_MAX 4u /* being served or waiting */

struct restore_service;

struct restore_options {
    struct block_store *store;    /* borrowed for the life of the service */
    struct block_service *blocks; /* borrowed likewise: whose load matters */
    struct rpc_client *rpc;       /* borrowed likewise */
    struct cluster_map *map;      /* counted: the first one */
    struct key_ring *keys;        /* borrowed likewise: for other keepers, who
                                     must read what is encrypted; may be NULL */

    /* The newest map that the node knows, a reference for the caller: the same
     * by which it deletes surplus copies (storaged/scrub/inventory.h). */
    struct cluster_map *(*newest)(void *context);
    void *context; /* borrowed */
};

/* Errors: -EAGAIN, -ENOMEM; -EINVAL an address of the map is not one */
MUST_CHECK int restore_service_new(const struct restore_options *options,
                                   struct restore_service **ret_service);

/* Find other nodes by a newer map. Errors: as restore_service_new() */
MUST_CHECK int restore_service_set_map(struct restore_service *service,
                                       struct cluster_map *map);

/* For other keepers of the node: reads and writes objects by the newest map, as
 * a node's own work. Borrowed, until restore_service_free(). */
struct objio *restore_service_objio(struct restore_service *service);

/* The methods, for rpc_server_new(); borrowed. */
const struct rpc_method *restore_service_methods(
    struct restore_service *service,
    size_t *ret_n);

/* Bytes of blocks that have been restored here since the start. */
uint64_t restore_service_bytes(const struct restore_service *service);

/* Restore no more: requests are answered soon, blocks not yet restored with
 * ECANCELED. */
void restore_service_stop(struct restore_service *service);

/* The server has stopped. NULL is allowed. */
void restore_service_free(struct restore_service *service);
