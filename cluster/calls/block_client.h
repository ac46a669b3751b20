/* struct block_io over gRPC: the client of the block service. It reports each
 * block that a get finds damaged to its node (damage_reports.h). */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/object/block_io.h"
#include "common/rpc/rpc_client.h"

struct block_client;

/* Create a client. It borrows `rpc` for its lifetime and takes a reference to
 * `map`.
 *
 * Errors: -EINVAL  The map contains an invalid address.
 *         -ENOMEM  Out of memory. */
MUST_CHECK int block_client_new(struct rpc_client *rpc,
                                struct cluster_map *map,
                                struct block_client **ret_client);

/* Switch to a newer map of the same cluster. Transfers may be in flight.
 * Errors: those of block_client_new(); the old map then stays in use. */
MUST_CHECK int block_client_set_map(struct block_client *client,
                                    struct cluster_map *map);

/* Mark the client's transfers as a node's background work. No
 * application waits for them, and other work does not yield to them. Call this
 * before the first transfer. */
void block_client_set_background(struct block_client *client);

/* Leave the reports of damage to the caller. Call this before the first
 * transfer. */
void block_client_disable_reports(struct block_client *client);

/* Start connecting to all nodes, unless there are more than 32. Only the first
 * call has an effect. */
void block_client_prepare(struct block_client *client);

/* Free the client. No transfer may be in flight. */
void block_client_free(struct block_client *client);

/* The vtable; borrowed. */
struct block_io *block_client_io(struct block_client *client);
