/* Holds the newest cluster map that a node knows, for all of its components.
 *
 * The initial map comes from cluster.conf, or from the file `map` that an
 * earlier run saved in the data directory. Newer maps come from the bootstrap
 * and from a local replica of shard 0 (map_tracker_offer()), and from the other
 * nodes, which a thread polls continuously. The version only increases.
 * A listener is notified of each new map, and long-poll requests from other
 * nodes and mounts wait here for one. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

constexpr unsigned MAP_WAITS_MAX = 4096;

struct map_tracker;

struct map_tracker_config {
    const char *dir; /* borrowed by map_tracker_new(): the data directory */
    uint32_t node;   /* this node's id */
    struct cluster_map *map; /* counted reference: built from cluster.conf */
    struct rpc_client *rpc;  /* borrowed */
};

/* Create the tracker. A damaged saved map is logged and ignored, because it
 * only serves to locate the other nodes. Errors, described in `msg`: -EBADMSG
 * the saved map is of another cluster; -EINVAL it has a newer format; -EIO and
 * others of open(2); -ENOMEM */
MUST_CHECK int map_tracker_new(const struct map_tracker_config *config,
                               struct map_tracker **ret_tracker,
                               struct errmsg *msg);

/* The tracker must be stopped or never started. NULL is allowed. */
void map_tracker_free(struct map_tracker *tracker);

/* Register the listener for new maps. It receives them in order but may miss
 * intermediate versions. It runs on the tracker's thread and may block for a
 * while. Call this at most once, before map_tracker_start().
 * `context` and the map are borrowed. */
typedef void map_listener(void *context, struct cluster_map *map);
void map_tracker_listen(struct map_tracker *tracker,
                        map_listener *listener,
                        void *context);

/* Start the threads. Errors: -EAGAIN no thread could be created */
MUST_CHECK int map_tracker_start(struct map_tracker *tracker);

/* Stop the threads and complete all waits. Later waits complete immediately.
 * Does nothing if already stopped. */
void map_tracker_stop(struct map_tracker *tracker);

/* Return a new reference to the newest map. Callable from any thread. */
struct cluster_map *map_tracker_get(struct map_tracker *tracker);

/* Offer a map of this cluster. If it is newer, the tracker takes a reference
 * and adopts it. Does not block on the disk. Callable from any thread. */
void map_tracker_offer(struct map_tracker *tracker, struct cluster_map *map);

/* A wait for a map with a version above `known`. The caller provides the memory
 * and keeps it valid until `done` has run.
 *
 * `done` runs exactly once, with the newest map (borrowed): when a newer map
 * exists, at `deadline_ms` (clock_mono_ms()), when the tracker stops, or
 * immediately if there are too many waits. It runs on the tracker's thread or
 * before map_tracker_wait() returns, and must be short. */
struct map_wait {
    uint64_t known;
    int64_t deadline_ms;
    void (*done)(struct map_wait *wait, struct cluster_map *map);
    struct map_wait *next; /* private */
};
void map_tracker_wait(struct map_tracker *tracker, struct map_wait *wait);
