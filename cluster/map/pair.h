/* A *pair* is a cluster whose metadata has two replicas. See
 * docs/design/server.md. */
#pragma once

#include "cluster/map/cluster_map.h"

/* `gabion server` keeps this empty file beside the cluster.conf of its nodes.
 * It tells `gabion recover` that takeovers are the server's job. */
#define PAIR_SERVER_MARK "of-server"

/* Whether a pair has only one node left, which then stores file data alone. One
 * of two replicas cannot declare the other dead, so this follows only from an
 * administrator's command. */
bool pair_is_detached(const struct cluster_map *map);
