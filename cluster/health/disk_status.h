/* The disks of the nodes: their errors, and the shards that wait for them.
 * Pure. */
#pragma once

#include "cluster/health/cluster_status.h"

/* A path that a node has reported, without control characters. */
struct errmsg status_disks_path(ProtobufCBinaryData bytes);

/* A node's disk, as the `gabion server` of this machine knows it. */
struct served_disk {
    bool is_served;     /* by that server */
    struct errmsg path; /* "": not known */
    struct errmsg name; /* for `gabion disk`: the path, or else the node's id */
    struct errmsg reason; /* why it is out; "": it is missing, or not known */
};

/* The shards that have no quorum. */
size_t status_disks_count_stopped_shards(const struct cluster_status *status);

/* Which commands can succeed now for a disk that is down. */
struct disk_remedies {
    bool can_replace;
    const char *replace_option; /* static: what to append to that command */
    bool can_detach;
};

/* Whether the metadata has two replicas, so that it needs both nodes. */
bool status_disks_is_pair(const struct cluster_map *map);

/* Whether `node` runs without some of its replicas, which the other node of a
 * pair cannot replace for lack of a quorum. */
bool status_disks_blocks_pair(const struct cluster_status *status,
                              const struct node_status *node);

/* Why a shard of a pair waits for the replica of `node`, or NULL. Borrowed. */
const char *status_disks_find_awaited(const struct cluster_status *status,
                                      uint32_t node);

/* A node has one disk, and possibly another for its metadata. */
constexpr unsigned NODE_DISKS = 2;

struct disk_figures {
    const struct node_status *node; /* borrowed */
    bool is_metadata;
    bool is_failing;
    uint64_t n_errors;
    uint64_t n_recent;
    uint64_t n_outages; /* recent */
};

/* `index` is less than NODE_DISKS times the number of nodes. */
struct disk_figures status_disks_get(const struct cluster_status *status,
                                     size_t index);
