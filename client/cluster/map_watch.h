/* Keeps what a mount and its cluster know of each other fresh: a thread that
 * asks for newer cluster maps (proto/map_follow.h) and hands them to who needs
 * them, and that shows the cluster a newer identity when there is one
 * (client/cluster/own_identity.h). */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct map_watch;

/* Hands on a newer map, from the watch's thread. One that fails is handed on
 * again after a while, or a newer one instead. */
typedef int (*map_watch_follow)(void *context, struct cluster_map *newer);

/* Start from `map`, of which a reference is taken; all else is borrowed for the
 * life of the watch. `identity` is the file with that of `rpc`, or NULL.
 * Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int map_watch_new(struct rpc_client *rpc,
                             struct cluster_map *map,
                             const char *identity,
                             map_watch_follow follow,
                             void *context,
                             struct map_watch **ret_watch);

/* Wait until a node has been asked after this call had begun, and what it told
 * has been handed on; at most some seconds. Returns at once within ten seconds
 * after another call. Thread-safe. */
void map_watch_confirm(struct map_watch *watch);

/* Ends the thread within a fraction of a second. NULL is allowed. */
void map_watch_free(struct map_watch *watch);
