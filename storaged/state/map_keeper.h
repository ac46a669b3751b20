/* Holds the newest cluster map that a node knows, for all of its components.
 *
 * The initial map comes from cluster.conf, or from the file `map` that an
 * earlier run saved in the data directory. Newer maps come from the bootstrap
 * and from a local replica of shard 0 (map_keeper_offer()), and from the other
 * nodes, which a thread polls continuously. The version only increases.
 * A listener is notified of each new map, and long-poll requests from other
 * nodes and mounts wait here for one. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

#define MAP_WAITS_MAX 4096u

struct map_keeper;

struct map_keeper_config {
    const char *dir; /* borrowed by map_keeper_new(): the data directory */
    uint32_t node;   /* this node's id */
    struct cluster_map *map; /* counted reference: built from cluster.conf */
    struct rpc_client *rpc;  /* borrowed */
};

/* Create the tracker. A damaged saved map is logged and ignored, because it
 * only serves to locate the other nodes. Errors, described in `msg`: -EBADMSG
 * the saved map is of another cluster; -EINVAL it has a newer format; -EIO and
 * others of open(2); -ENOMEM */
MUST_CHECK int map_keeper_new(const struct map_keeper_config *config,
                              struct map_keeper **ret_keeper,
                              struct errmsg *msg);

/* The tracker must be stopped or never started. NULL is allowed. */
void map_keeper_free(struct map_keeper *keeper);

/* Register the listener for new maps. It receives them in order but may miss
 * intermediate versions. It runs on the tracker's thread and may block for a
 * while. Call this at most once, before map_keeper_start().
 * `context` and the map are borrowed. */
typedef void map_listener(void *context, struct cluster_map *map);
void map_keeper_listen(struct map_keeper *keeper,
                       map_listener *listener,
                       void *context);

/* Start the threads. Errors: -EAGAIN no thread could be created */
MUST_CHECK int map_keeper_start(struct map_keeper *keeper);

/* Stop the threads and complete all waits. Later waits complete immediately.
 * Does nothing if already stopped. */
void map_keeper_stop(struct map_keeper *keeper);

/* Return a new reference to the newest map. Callable from any thread. */
struct cluster_map *map_keeper_get(struct map_keeper *keeper);

/* Offer a map of this cluster. If it is newer, the tracker takes a reference
 * and adopts it. Does not block on the disk. Callable from any thread. */
void map_keeper_offer(struct map_keeper *keeper, struct cluster_map *map);

/* A wait for a map with a version above `known`. The caller provides the memory
 * and keeps it valid until `done` has run.
 *
 * `done` runs exactly once, with the newest map (borrowed): when a newer map
 * exists, at `deadline_ms` (clock_mono_ms()), when the tracker stops, or
 * immediately if there are too many waits. It runs on the tracker's thread or
 * before map_keeper_wait() returns, and must be short. */
struct map_wait {
    uint64_t known;
    int64_t deadline_ms;
    void (*done)(struct map_wait *wait, struct cluster_map *map);
    struct map_wait *next; /* private */
};
void map_keeper_wait(struct map_keeper *keeper, struct map_wait *wait);
