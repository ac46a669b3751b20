/* Whole nodes, several in one process, on loopback. With Check. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "storaged/node.h"
#include "tests/lib/meta_ops.h"

constexpr uint64_t NODE_WORLD_CLUSTER = 0x0123456789abcdef;
constexpr unsigned NODE_WORLD_MAX = 7;
constexpr int NODE_WORLD_PATIENCE_MS = 60000;

struct node_world {
    char dir[64];                           /* node N has dir/nodeN, and maybe
                                               keys in dir/keysN */
    struct cluster_map *map;                /* owned: as cluster.conf has it */
    struct rpc_client *rpc;                 /* owned: of the test */
    struct node *nodes[NODE_WORLD_MAX + 1]; /* by id; NULL: down */
    char addresses[NODE_WORLD_MAX + 1][32]; /* of all that may be, by id */
    struct cluster_map *confs[NODE_WORLD_MAX + 1]; /* owned: the cluster.conf of
                                                     a node; NULL: `map` */
    uint64_t session;                              /* see node_world_create() */
    uint64_t sequence;
    uint64_t next_ino;
};

/* Found a cluster of `n_nodes` with `n_shards` and start all of them. `more` is
 * put into the section [cluster]. */
void node_world_begin(struct node_world *world,
                      unsigned n_nodes,
                      unsigned n_shards,
                      const char *more);

/* node_world_begin(), and wait for the changes that follow the first start:
 * every node has saved a map with the weights and the highest feature level,
 * every shard has migrated and settled, and the preferred replicas lead. */
void node_world_init(struct node_world *world,
                     unsigned n_nodes,
                     unsigned n_shards,
                     const char *more);
void node_world_close(struct node_world *world);

void node_world_start(struct node_world *world, uint32_t node);
void node_world_stop(struct node_world *world, uint32_t node);

/* Empty the data directory of a node that is down. */
void node_world_wipe(struct node_world *world, uint32_t node);

/* The cluster.conf of a node that is not in that of the others. */
void node_world_add_conf(struct node_world *world, uint32_t node);

/* A path below `dir`; valid until the next call. */
const char *node_world_path(const struct node_world *world,
                            const char *format,
                            uint32_t node,
                            uint32_t shard);

/* The newest map that a node that is up knows; the caller's reference. */
struct cluster_map *node_world_get_map(struct node_world *world);

/* Create a file in the root directory, by a session of the world's, over and
 * over until it is answered. The op's result. */
int node_world_create(struct node_world *world, const char *name);

/* Submit an op to shard 0, after node_world_create() has opened the session.
 * Returns its result. */
int node_world_submit(struct node_world *world, Gabion__Op *op);

/* Wait until the replicas that the newest map lists are exactly the members of
 * each shard, as its leader says, and all of them have applied as much. */
void node_world_settle(struct node_world *world);
