/* Which nodes hold the blocks of an object.
 *
 * Consistent hashing as a ring of partitions: object id -> partition
 * -> an ordered list of nodes. Block i belongs on the i-th node of the list,
 * its assigned node ("home"). The nodes after the (k+m)-th are spares, which a
 * write uses when an assigned node is down. The functions are pure: no clock,
 * no randomness, no I/O. A placement is immutable and reference-counted, so
 * threads may share it.
 *
 * A placement can contain a further one for each class of disks. The functions
 * that take an object use that of its class. The others describe one table. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/disk_class.h"
#include "common/object_id.h"

/* The number of partitions is a power of two in this range. */
constexpr unsigned PLACEMENT_PARTITIONS = 4096;
constexpr unsigned PLACEMENT_PARTITIONS_MAX = 32768;

/* Up to this many nodes, a first table with the lowest number of partitions is
 * computed as in release 0.6.0, so that all nodes agree on it. */
constexpr unsigned PLACEMENT_SMALL_NODES_MAX = 1024;

/* In a cluster, including dead ones. */
constexpr unsigned PLACEMENT_NODES_MAX = 4608;

constexpr unsigned PLACEMENT_WIDTH_MAX = 32; /* nodes listed per partition */

struct placement_node {
    uint32_t id;     /* 1..65535, distinct */
    uint32_t zone;   /* failure domain; 0: the node is its own */
    uint32_t weight; /* share relative to the others, 1..1000000; 0, in
                        placement_edit() only: it may hold no new blocks */
    uint32_t host; /* failure domain within the zone; 0: the node is its own */
};

struct placement;

/* The size of a table. */
struct placement_shape {
    uint32_t n_partitions;
    uint32_t width; /* nodes listed per partition */
};

/* The shape with which `n_nodes` fill evenly with stripes of `n_blocks`. */
struct placement_shape placement_shape_for(size_t n_nodes, uint32_t n_blocks);

/* Whether a table can have `n_ids` ids in lists of `width`. */
bool placement_is_size_valid(size_t n_ids, uint32_t width);

/* Compute a placement from scratch. Each list has min(width, n_nodes) distinct
 * nodes, and begins with nodes from distinct zones as far as possible. The
 * nodes of one zone begin with distinct hosts in the same way. Over all
 * partitions, each list position is spread by weight.
 *
 * Errors: -EINVAL  No nodes or too many, an id or weight out of range, a
 *                  duplicate id, or `width` 0 or above PLACEMENT_WIDTH_MAX.
 *         -ENOMEM  Out of memory. */
MUST_CHECK int placement_new(const struct placement_node *nodes,
                             size_t n_nodes,
                             uint32_t width,
                             struct placement **ret_placement);

/* As placement_new(), with any valid number of partitions. */
MUST_CHECK int placement_new_shaped(const struct placement_node *nodes,
                                    size_t n_nodes,
                                    struct placement_shape shape,
                                    struct placement **ret_placement);

/* Compute the placement after a change of nodes or weights. The first
 * `n_assigned` entries of each list are its assigned nodes, and they change as
 * little as possible. Adding the N-th node moves 1/N of the blocks, all to the
 * new node. Removing a node, or setting its weight to 0, moves only that node's
 * blocks.
 *
 * A node that is displaced from the assigned nodes of a list stays near the end
 * of that list. It remains there while it is in `nodes` and the nodes displaced
 * after it fill no more than half of the list's spare positions. The nodes that
 * one change displaces may fill all of them. Lists contain all nodes, up to
 * PLACEMENT_WIDTH_MAX, or up to a lower limit in a table with more than
 * PLACEMENT_PARTITIONS.
 *
 * Errors: those of placement_new(); -ENOSPC fewer than `n_assigned` nodes have
 * a nonzero weight */
MUST_CHECK int placement_edit(const struct placement *old,
                              uint32_t n_assigned,
                              const struct placement_node *nodes,
                              size_t n_nodes,
                              struct placement **ret_placement);

/* A placement from its table: PLACEMENT_PARTITIONS lists of `width` node ids.
 * Errors: -EINVAL width out of range, an id of 0, an id twice in one list.
 *         -ENOMEM */
MUST_CHECK int placement_decode(const uint32_t *table,
                                uint32_t width,
                                struct placement **ret_placement);

/* As placement_decode(), for a table of `n_ids`. If it has fewer than
 * `n_partitions_min`, its partitions are split, which moves no block. */
MUST_CHECK int placement_decode_sized(const uint32_t *table,
                                      size_t n_ids,
                                      uint32_t width,
                                      uint32_t n_partitions_min,
                                      struct placement **ret_placement);

/* Take over the newly decoded placement of a class. Call it before other
 * threads can see `placement`. */
void placement_set_class(struct placement *placement,
                         uint32_t disk_class,
                         struct placement *of_class);

/* The table for objects of the class, borrowed: `placement` itself if the class
 * has none. */
const struct placement *placement_of_class(const struct placement *placement,
                                           uint32_t disk_class);

/* Record all nodes of the cluster, for placement_search_order(), with their
 * zones and hosts, for writers that choose a spare. Call it at most once,
 * before other threads can see the placement. `nodes` are valid. Errors:
 * -ENOMEM */
MUST_CHECK int placement_set_zones(struct placement *placement,
                                   const struct placement_node *nodes,
                                   size_t n_nodes);

/* How much of a failure domain two distinct nodes share. */
enum placement_overlap {
    PLACEMENT_APART,     /* also if no zones were recorded */
    PLACEMENT_SAME_ZONE, /* but not the same host */
    PLACEMENT_SAME_HOST
};

/* Compare the zones and hosts that were recorded for the nodes `a` and `b`. */
enum placement_overlap placement_overlap(const struct placement *placement,
                                         uint32_t a,
                                         uint32_t b);

struct placement *placement_ref(struct placement *placement);
void placement_unref(struct placement *placement); /* NULL is allowed */

/* Node ids listed per partition. */
uint32_t placement_width(const struct placement *placement);

uint32_t placement_n_partitions(const struct placement *placement);

/* The whole table, as placement_decode() takes it. Borrowed. */
const uint32_t *placement_table(const struct placement *placement);

/* The partition of an object in a table that has `n_partitions`. */
uint32_t placement_partition(const struct object_id *object,
                             uint32_t n_partitions);

/* The length of the object's list. */
uint32_t placement_n_listed(const struct placement *placement,
                            const struct object_id *object);

/* The list of the object's partition. Borrowed. */
const uint32_t *placement_nodes(const struct placement *placement,
                                const struct object_id *object);

/* All nodes that may have a block of the object: its list, and then the other
 * recorded nodes. A list has no room for every node of a large cluster, so
 * changes in quick succession can push a node off it before its blocks have
 * moved. Returns their number. */
uint32_t placement_search_order(const struct placement *placement,
                                const struct object_id *object,
                                uint32_t ret_nodes[PLACEMENT_NODES_MAX]);
