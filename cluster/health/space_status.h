/* Which disks are full or nearly full, and whether writes succeed. Pure. */
#pragma once

#include "cluster/health/cluster_status.h"
#include "cluster/health/node_set.h"

constexpr unsigned SPACE_LOW_PERCENT = 20;
constexpr unsigned SPACE_VERY_LOW_PERCENT = 10;

enum writes_state {
    WRITES_OK,
    WRITES_SOME_FAIL, /* in some partitions or shards */
    WRITES_FAIL,
};

/* The disks for file data, or those for metadata. The sets omit nodes that are
 * down, and nodes to which nothing of this kind is written. */
struct disks_status {
    struct node_set full;
    struct node_set very_low; /* less than 10 % free */
    struct node_set low;      /* less than 20 % free */
    /* of file data: under the default policy, and those that name a class */
    enum writes_state writes;
    bool lacks_space; /* full disks are a cause of failing writes */
    bool is_narrow;   /* some writes succeed only with a narrower code */
};

struct space_status {
    struct disks_status data, metadata;
    bool has_kept_data; /* that only a backup needs */
    size_t n_full;      /* nodes with a full disk of either kind */
    /* Degraded if a disk is full; at risk if writes fail for that reason. */
    enum status_health health;
};

/* The nodes and shards in `status` must already be classified. */
struct space_status status_space_get(const struct cluster_status *status);

/* Whether less than `percent` of some disks is free. While they have ample
 * space, only the `used` bytes of Gabion count, and no other program's. */
bool status_space_is_below(unsigned percent,
                           uint64_t total,
                           uint64_t used,
                           uint64_t available);
