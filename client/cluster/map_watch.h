/* A background thread that keeps the mount's cluster map and identity current.
 * It polls for newer maps (cluster/calls/map_follow.h) and passes them to a
 * callback, and presents a newer identity to the cluster when there is one
 * (client/cluster/mount_identity.h). */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

#include "client/cluster/mount_identity.h"

struct agreed_time;
struct expiry;
struct map_watch;

/* Called on the watch's thread with a newer map. After a failure it is called
 * again later, with the same map or a newer one. */
typedef int (*map_watch_follow)(void *context, struct cluster_map *newer);

/* Start watching from `map`, and take a reference to it. All other arguments
 * are borrowed for the life of the watch. `identity` is that of `rpc`.
 * Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int map_watch_new(struct rpc_client *rpc,
                             struct cluster_map *map,
                             struct identity_origin identity,
                             map_watch_follow follow,
                             void *context,
                             struct map_watch **ret_watch);

/* See mount_identity.has_bad_file. */
bool map_watch_has_bad_identity(const struct map_watch *watch);

/* Whether the nodes refuse the identity. If so, `msg` has the reason of one of
 * them. Thread-safe. */
bool map_watch_is_refused(struct map_watch *watch, struct errmsg *msg);

/* See mount_identity_save(). */
Gabion__SavedIdentity *map_watch_save_identity(struct map_watch *watch,
                                               struct arena *arena);

/* Also query these addresses while no node replies, because all nodes may have
 * moved at once, as those of one machine do. They are copied. Thread-safe. */
void map_watch_set_seeds(struct map_watch *watch, char *const *seeds, size_t n);

/* Wait, for a few seconds at most, until a map request sent after the start of
 * this call has completed and its result has been passed to the callback.
 * Returns immediately within ten seconds of a previous call. Thread-safe. */
void map_watch_sync(struct map_watch *watch);

/* Report the version of the map that some node has. While such reports keep
 * coming, the watch lets nodes hold its requests for a long time, and cancels
 * one if a newer map exists. Thread-safe. */
void map_watch_announce(struct map_watch *watch, uint64_t version);

/* The newest map seen so far, with a reference for the caller. Thread-safe. */
struct cluster_map *map_watch_newest(struct map_watch *watch);

/* Request the map from each replica of the shard that stores it, and keep the
 * newest for map_watch_newest(). Nodes that do not reply are skipped.
 * Thread-safe. */
void map_watch_refresh(struct map_watch *watch);

/* The expiry of the mount's identity. Borrowed. Thread-safe. */
const struct expiry *map_watch_expiry(const struct map_watch *watch);

/* The agreed time, which the watch keeps current too. Borrowed. Thread-safe. */
struct agreed_time *map_watch_time(const struct map_watch *watch);

/* Ends the threads within two seconds. NULL is allowed. */
void map_watch_free(struct map_watch *watch);
