/* struct block_io over gRPC: the client of the block service. */
#pragma once

#include "common/object/block_io.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct block_client;

/* `rpc` is borrowed for the life of the client, of the map a reference is
 * taken. Errors: -ENOMEM, -EINVAL an address of the map is not one. */
MUST_CHECK int block_client_new(struct rpc_client *rpc,
                                struct cluster_map *map,
                                struct block_client **ret_client);

/* Follow a newer map of the same cluster, while transfers run. Errors as above;
 * the old map then goes on to count. */
MUST_CHECK int block_client_set_map(struct block_client *client,
                                    struct cluster_map *map);

/* What it does is a node's own work: no program waits for it, and it is no
 * reason for others to give way. Before any transfer. */
void block_client_set_keeper(struct block_client *client);

/* No transfer may be under way. */
void block_client_free(struct block_client *client);

/* The vtable; borrowed. */
struct block_io *block_client_io(struct block_client *client);
