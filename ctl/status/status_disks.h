/* The disks in `gabion status`: their paths and their errors. Repaired errors
 * do not affect the health. */
#pragma once

#include "ctl/status/status.h"

/* A path that a node has reported, without control characters. */
struct errmsg status_disks_path(ProtobufCBinaryData bytes);

/* A node's disk, as the `gabion server` of this machine knows it. */
struct served_disk {
    bool is_served;     /* by that server */
    struct errmsg path; /* "": not known */
    struct errmsg name; /* for `gabion disk`: the path, or else the node's id */
    struct errmsg reason; /* why it is out; "": it is missing, or not known */
};

struct served_disk status_disks_find(const struct cluster_map *map,
                                     uint32_t node);

/* Whether that server has all nodes, but for the one with the id `without`. */
bool status_disks_are_served(const struct cluster_map *map, uint32_t without);

/* The shards that have no quorum. */
size_t status_disks_count_stopped_shards(const struct cluster_status *status);

/* Which commands can succeed now for a disk that is down. */
struct disk_remedies {
    bool can_replace;
    const char *replace_option; /* static: what to append to that command */
    bool can_detach;
    bool needs_recovery; /* by `gabion recover`, unless the disks return */
};

struct disk_remedies status_disks_find_remedies(
    const struct cluster_status *status);

/* Whether the metadata has two replicas, so that it needs both nodes. */
bool status_disks_is_pair(const struct cluster_map *map);

/* Whether `node` runs without some of its replicas, which the other node of a
 * pair cannot replace for lack of a quorum. */
bool status_disks_blocks_pair(const struct cluster_status *status,
                              const struct node_status *node);

/* Whether either node of a pair has all data and metadata. */
bool status_disks_is_mirrored(const struct cluster_status *status);

/* Call `report` for each disk of this machine's server that is down, and if
 * shards have no quorum. */
void status_disks_warn_down(const struct cluster_status *status,
                            status_warning_cb *report,
                            void *context);

/* Call `report` for each disk whose errors accumulate, and if those of this
 * machine's server have its keys. */
void status_disks_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context);

/* Add the disks that have had errors to a JSON object, as "disk_errors". */
void status_disks_put(const struct cluster_status *status, json_t **object);
