/* The newest cluster map that a node knows: one for all of the node's parts.
 *
 * It comes from cluster.conf or, saved in the data directory (file `map`), from
 * an earlier life; then from the formation and from shard 0's replica, if one
 * is here (map_keeper_offer()), and from the other nodes, which a thread asks
 * all the time. Versions only grow. Listeners hear of each new map, and
 * questions of other nodes and mounts wait here for one. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

#define MAP_LISTENERS_MAX 8u
#define MAP_WAITS_MAX     4096u

struct map_keeper;

struct map_keeper_config {
    const char *dir; /* borrowed by map_keeper_new(): the data directory */
    uint32_t node;   /* this one's id */
    struct cluster_map *map; /* counted: as cluster.conf has it */
    struct rpc_client *rpc;  /* borrowed */
};

/* A saved map that is damaged is told in the log and left out: it is only there
 * to find the others. Errors, told in `msg`: -EBADMSG it is of another cluster;
 * -EINVAL a newer format; -EIO and others of open(2); -ENOMEM */
MUST_CHECK int map_keeper_new(const struct map_keeper_config *config,
                              struct map_keeper **ret_keeper,
                              struct errmsg *msg);

/* Stopped or never started. NULL is allowed. */
void map_keeper_free(struct map_keeper *keeper);

/* Be told of each new map, in order, maybe without some in between. On the
 * keeper's thread; may block for a while. Before map_keeper_start(), at most
 * MAP_LISTENERS_MAX. `context` is borrowed, the map too. */
typedef void map_listener(void *context, struct cluster_map *map);
void map_keeper_listen(struct map_keeper *keeper,
                       map_listener *listener,
                       void *context);

/* Start the threads. Errors: -EAGAIN no more threads */
MUST_CHECK int map_keeper_start(struct map_keeper *keeper);

/* End the threads and all waits; later ones end at once. Does nothing when
 * stopped already. */
void map_keeper_stop(struct map_keeper *keeper);

/* The newest map: a reference for the caller. Any thread. */
struct cluster_map *map_keeper_get(struct map_keeper *keeper);

/* Here is a map, maybe a newer one (of this cluster; counted). Any thread; does
 * not block for the disk. */
void map_keeper_offer(struct map_keeper *keeper, struct cluster_map *map);

/* A wait for a map newer than `known`. The caller's memory, kept until `done`
 * has run: exactly once, when there is one, at `deadline_ms` (clock_mono_ms()),
 * at the end, or at once when too many wait, with the newest map (borrowed). On
 * the keeper's thread, or before map_keeper_wait() returns; must be short. */
struct map_wait {
    uint64_t known;
    int64_t deadline_ms;
    void (*done)(struct map_wait *wait, struct cluster_map *map);
    struct map_wait *next; /* private */
};
void map_keeper_wait(struct map_keeper *keeper, struct map_wait *wait);
