/* The capacity of a cluster that is usable for files, excluding parity.
 *
 * The k+m blocks of a stripe go to different nodes, so the smallest or fullest
 * nodes limit the capacity when the other nodes are too few to hold a stripe.
 * Space that several nodes share on one filesystem counts once. A node that has
 * never replied is assumed to be like the others, so that df does not jump
 * while a node is unreachable: it shares the filesystem that the other nodes of
 * its host share, or else has one of the average size. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

/* A disk with fewer bytes available is reported as full. It never reaches 0,
 * because it refuses the first block or commit that does not fit. */
constexpr uint64_t CLUSTER_SPACE_FULL_BYTES = UINT64_C(1) << 20;

/* The space of a node that receives new blocks. */
struct node_space {
    uint32_t node;
    bool is_known;       /* the node has replied at least once */
    uint64_t filesystem; /* equal for nodes that share one; may be assumed */
    uint64_t total;      /* size of the filesystem, in bytes */
    uint64_t available;  /* bytes still usable on the filesystem */
    uint64_t stored;     /* bytes of the node's blocks */
    /* Of the disk with the metadata, without the reserve if it has the blocks
     * too. 0: not reported. */
    uint64_t metadata_total, metadata_available;
    uint32_t detected_class; /* the map has the class that counts */
    bool has_fast_metadata;
    uint64_t compaction_room; /* see NodeStatsReply */
};

/* Zero it; release with cluster_space_clear(). */
struct cluster_space {
    struct node_space *nodes; /* owned */
    size_t n;
};

void cluster_space_clear(struct cluster_space *space);

/* Query all nodes to which the map assigns blocks, in parallel, for at most two
 * seconds. A node that does not reply keeps its previous figures.
 *
 * Errors: -ENOMEM; -EHOSTUNREACH, -ETIMEDOUT and others if there are no figures
 * for any node */
MUST_CHECK int cluster_space_query(struct rpc_client *rpc,
                                   const struct cluster_map *map,
                                   struct cluster_space *space);

/* As cluster_space_query(), for at most `timeout_ms`. */
MUST_CHECK int cluster_space_query_within(struct rpc_client *rpc,
                                          const struct cluster_map *map,
                                          int64_t timeout_ms,
                                          struct cluster_space *space);

/* As cluster_space_query(), for those nodes of the map that `space` lists. */
MUST_CHECK int cluster_space_refresh(struct rpc_client *rpc,
                                     const struct cluster_map *map,
                                     struct cluster_space *space);

/* Remove the nodes of other classes. */
void cluster_space_keep_class(struct cluster_space *space,
                              const struct cluster_map *map,
                              uint32_t disk_class);

/* Compute the total and the available bytes for file data under `policy`. Pure
 * function. */
void cluster_space_sum(const struct cluster_space *space,
                       const struct objio_policy *policy,
                       uint64_t *ret_total,
                       uint64_t *ret_available);

/* Whether all stored blocks would fit on the nodes other than `node`. Pure
 * function. */
bool cluster_space_fits_without(const struct cluster_space *space,
                                const struct objio_policy *policy,
                                uint32_t node);

/* The weight for a disk of `bytes`: that which gives it as many bytes per unit
 * of weight as the median node has. Nodes that are yet to be weighed count only
 * if no other is known. Some node of `space` is known. Pure function. */
uint32_t cluster_space_weigh(const struct cluster_space *space,
                             const struct cluster_map *map,
                             uint64_t bytes);

/* The node that fills up first if all blocks go to their assigned nodes. */
struct cluster_bottleneck {
    uint32_t node;   /* 0: no node is known */
    uint64_t total;  /* size of its filesystem */
    uint64_t usable; /* bytes of files at which it is full */
    uint64_t ideal;  /* bytes of files at which all known nodes would be full */
};

/* Find the bottleneck under the default policy. Pure function. */
struct cluster_bottleneck cluster_space_find_bottleneck(
    const struct cluster_space *space,
    const struct cluster_map *map);
