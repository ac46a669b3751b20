/* A node announces itself to the cluster when the cluster map does not yet list
 * its data directory. That includes a directory that another has replaced in
 * the meantime: it keeps its blocks, and its replicas get new ids. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct announce {
    uint32_t node;                  /* this node's id */
    uint64_t incarnation;           /* of its data directory */
    const char *address;            /* borrowed: where other nodes reach it */
    struct rpc_client *rpc;         /* borrowed */
    const struct cluster_map *conf; /* borrowed: made from cluster.conf */
    bool (*should_abort)(void *context); /* as in struct leader_call */
    void *context;                       /* borrowed, for should_abort */
    /* Receives a newer map, borrowed, that another node has. May be NULL. */
    void (*offer_map)(void *context, struct cluster_map *map);
    /* Called before the node announces another address than the map has. A copy
     * of the node may have received its blocks there. May be NULL. */
    void (*displaced)(void *context);
    void *offer_context;    /* borrowed, for these two */
    size_t n_searched;      /* private: nodes queried for a newer map */
    size_t n_searched_conf; /* private: those of `conf` that were considered */
    bool is_displaced;      /* private: `displaced` has been called */
    bool was_accepted;      /* the last announcement */
    int last_error;         /* private: the last error logged; 0: none */
};

/* Announce the node unless the map lists it as alive, with its current
 * incarnation and address. Errors are logged. Returns
 * whether the caller should retry. May block for a few seconds.
 *
 * If shard 0 has no reachable leader, `map` may list the wrong replicas, as it
 * does after a restore. The other nodes are then searched for a newer map. So
 * are those that only `conf` lists: a new node begins with the cluster's first
 * map, all of whose nodes may have been removed. */
bool announce_run(struct announce *announce, const struct cluster_map *map);
