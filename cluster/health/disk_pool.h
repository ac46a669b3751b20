/* What a set of disks offers to stripes of each width, by the rules of the
 * placement (docs/failure-domains.md). This needs no placement table, so it
 * also serves for policies and disks that the cluster does not have. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/placement.h"

/* The disk of one node. */
struct pool_disk {
    uint64_t domain;     /* equal within a zone; without a zone, `host` */
    uint64_t host;       /* equal on a host */
    uint64_t filesystem; /* equal for nodes that share one; 0: not known */
    uint64_t bytes;
};

/* How the blocks of a stripe, or the replicas of a shard, are spread. */
struct pool_spread {
    uint32_t on_host, in_domain; /* the most that one has */
    double bytes;                /* that fit, for each block position */
};

struct disk_pool {
    uint32_t n_disks, n_hosts, n_domains, n_filesystems;
    uint32_t on_host, on_filesystem; /* the most nodes that one has */
    uint32_t in_domain_min; /* the fewest nodes, of the domains with several */
    uint64_t largest_bytes;
    /* by the number of blocks, from 1 to `n_disks` */
    struct pool_spread spread[PLACEMENT_WIDTH_MAX + 1];
};

/* This sorts `disks` by domain and host. */
struct disk_pool disk_pool_describe(struct pool_disk *disks, size_t n);
