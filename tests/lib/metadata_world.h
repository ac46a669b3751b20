/* The metadata of a cluster in one process: each node with an RPC server and a
 * client of its own, on loopback. Without Check, for benchmarks too: what fails
 * ends the process. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/metadata.pb-c.h"
#include "storaged/replicas/metadata.h"
#include "tests/lib/cut_links.h"

constexpr uint64_t WORLD_CLUSTER = 0x0123456789abcdef;
constexpr unsigned WORLD_NODES_MAX = 7;

struct world_node {
    struct rpc_client *rpc;    /* owned */
    struct rpc_server *server; /* owned; NULL: down */
    struct metadata *metadata; /* owned */
};

struct metadata_world {
    char dir[64]; /* node N has dir/nodeN */
    unsigned n_nodes;
    struct cluster_map *map;   /* owned: ids 1..n_nodes, with incarnations */
    struct rpc_client *client; /* owned: of the test */
    struct world_node nodes[WORLD_NODES_MAX + 1]; /* by id */
    uint32_t shunned; /* metadata_world_submit() does not ask it; 0: none */
    int64_t call_ms;  /* timeout of each call; 0: two seconds */
    /* From the next start on, as in struct metadata_config. */
    int64_t expiry_ms;
    uint64_t reserve;
    uint64_t snapshot_entries;
    uint64_t trailing;

    /* After metadata_world_link(): connections between nodes go through
     * `links`, owned, and each node knows the others by their places there. */
    struct cut_links *links;
    struct cluster_map *maps[WORLD_NODES_MAX + 1]; /* owned, by node */
};

/* Directory, map and client, no node is up. `parent` NULL: /tmp. */
void metadata_world_init(struct metadata_world *world,
                         const char *parent,
                         unsigned n_nodes,
                         unsigned n_shards);

/* Have the nodes' connections go through links that can be cut, by
 * cut_links_set(). Before the first start. */
void metadata_world_link(struct metadata_world *world);

/* Stop what is up, remove everything. */
void metadata_world_close(struct metadata_world *world);

void metadata_world_start(struct metadata_world *world, uint32_t node);
void metadata_world_stop(struct metadata_world *world, uint32_t node);

/* Call one node. `*ret_reply`, after 0, is to be freed by
 * protobuf_c_message_free_unpacked(). Answers the error of the call. */
int metadata_world_call(struct metadata_world *world,
                        uint32_t node,
                        const struct rpc_method *method,
                        const ProtobufCMessage *request,
                        ProtobufCMessage **ret_reply);

/* Submit an op to whoever leads the shard, over and over until it is answered.
 * The op's result; `*ret_ino`, if wanted, is its ino. -ETIMEDOUT after 30 s. */
int metadata_world_submit(struct metadata_world *world,
                          uint32_t shard,
                          Gabion__Op *op,
                          uint64_t *ret_ino);

/* The node that leads the shard and serves, once there is one; the process ends
 * when there is none for 30 s. */
uint32_t metadata_world_leader(struct metadata_world *world, uint32_t shard);
