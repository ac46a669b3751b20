/* The other nodes with which a node compares itself, and its calls to them.
 * The calls block. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/buf.h"
#include "common/rpc/rpc_client.h"
#include "proto/block.pb-c.h"
#include "storaged/health/pace_rules.h"

constexpr unsigned PACE_PEERS_MAX = 5;

/* The caller zeroes it and sets the fields up to `request`. All pointers are
 * borrowed. */
struct pace_peers {
    struct rpc_client *rpc;
    bool is_for_link; /* otherwise for disks */
    Gabion__GaugeRequest request;
    struct rpc_peer *self;
    struct rpc_peer *list[PACE_PEERS_MAX];
    size_t n;
    uint32_t distance_us; /* to the nearest of them; 0: unknown */
};

/* Choose the nodes next to `self` in the map to which the path is sound, first
 * those of its zone. They are on other hosts, because the nodes of a host
 * share its link, controller and SSD. Only disks on the sole host are compared
 * with each other. */
void pace_peers_choose(struct pace_peers *peers,
                       const struct cluster_map *map,
                       uint32_t self);

/* The median of their figures for the disk or the link, or PACE_UNKNOWN. */
double pace_peers_median(const struct pace_peers *peers);

/* Time echoes of `ballast`, until one is fast or for a few seconds. In the
 * result, `others_ms` is PACE_UNKNOWN, and so is `echo_ms` if calls fail. */
struct link_sample pace_peers_test_link(const struct pace_peers *peers,
                                        struct buf *ballast);
