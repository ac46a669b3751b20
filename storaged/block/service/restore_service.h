/* The repair part of a node's block service. Block.CheckObjects
 * reports which blocks of given objects the node has.
 * Block.RestoreBlocks makes the node fetch or rebuild blocks. Shard
 * leaders call both methods (storaged/meta/jobs/healer.h).
 *
 * The service's threads read the blocks from other nodes, then verify, store
 * and sync them. They keep to repair's share of the disk
 * (disk_scheduler.h) and to the map's repair_bytes_per_s. Requests
 * beyond RESTORE_REQUESTS_MAX fail with EBUSY.
 *
 * Life cycle: create the service, register its methods with an rpc_server, stop
 * the service, stop the server, free the service. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/object/objio.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/block/block_store.h"
#include "storaged/block/service/rebuild_meter.h"

constexpr unsigned RESTORE_THREADS = 2; /* each serves one request at a time */
constexpr unsigned RESTORE_REQUESTS_MAX = 4; /* being served or waiting */

struct restore_service;

struct restore_options {
    struct block_store *store; /* borrowed for the life of the service */
    struct rpc_client *rpc;    /* borrowed for the life of the service */
    struct cluster_map *map;   /* counted reference: the initial map */
    /* borrowed for the life of the service: for other background jobs that read
     * encrypted data; may be NULL */
    struct key_ring *keys;

    /* Return a new reference to the node's newest map. It must be the map by
     * which the node deletes surplus copies (storaged/scrub/inventory.h). */
    struct cluster_map *(*newest)(void *context);
    void *context; /* borrowed */
};

/* Errors: -EAGAIN, -ENOMEM; -EINVAL an address in the map is invalid */
MUST_CHECK int restore_service_new(const struct restore_options *options,
                                   struct restore_service **ret_service);

/* Use the nodes and the repair limit of a newer map. Errors: those of
 * restore_service_new() */
MUST_CHECK int restore_service_set_map(struct restore_service *service,
                                       struct cluster_map *map);

/* Return an objio for the node's other background jobs. It reads and writes
 * objects by the newest map, as background I/O. Borrowed until
 * restore_service_free(). */
struct objio *restore_service_objio(struct restore_service *service);

/* Add its RPCs, which borrow `service`, to those of a server. */
void restore_service_bind(struct restore_service *service,
                          struct rpc_bindings *bindings);

/* Bytes of blocks that have been restored here since the start. */
uint64_t restore_service_bytes(const struct restore_service *service);

/* The work of this disk in its recent rebuilds, also before the start. */
struct rebuild_work restore_service_rebuilt(struct restore_service *service);

/* Stop restoring. Pending requests complete soon, with ECANCELED for the blocks
 * not yet restored. */
void restore_service_stop(struct restore_service *service);

/* The RPC server must have stopped. NULL is allowed. */
void restore_service_free(struct restore_service *service);
