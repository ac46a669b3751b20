/* Connects common/rpc/path/path_watch.h to the cluster map and to messages. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster.pb-c.h"

/* How many faults a node reports, and a mount or a gateway. */
constexpr unsigned LINK_FAULTS_MAX = 32;
constexpr unsigned LINK_FAULTS_MOUNT_MAX = 8;

/* Watch the paths to the nodes of `map`, unless a newer map has been passed.
 * `self` is the id of the calling node, or 0. When out of memory, some paths
 * stay unwatched until the next call.
 *
 * In a large cluster, this also has idle connections closed, and raises the
 * process's soft limit of descriptors to the hard one. */
void link_faults_watch(struct rpc_client *rpc,
                       struct cluster_map *map,
                       uint32_t self);

/* The memory of a field `repeated LinkFault`. It must not be moved. */
struct link_faults {
    Gabion__LinkFault *list[LINK_FAULTS_MAX]; /* borrowed from `messages` */
    size_t n;
    Gabion__LinkFault messages[LINK_FAULTS_MAX];
};

/* List at most `n_max` of the client's faulty paths. */
void link_faults_get(struct rpc_client *rpc,
                     size_t n_max,
                     struct link_faults *ret_faults);
