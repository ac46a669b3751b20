/* The estimated durability of a cluster: loss_model.h, applied to its disks,
 * its settings and its measured rebuild rate. The estimate is for full disks,
 * and ignores any repair that is in progress. Pure functions. */
#pragma once

#include "cluster/health/cluster_status.h"
#include "cluster/health/disk_pool.h"
#include "cluster/health/loss_model.h"
#include "common/memory/arena.h"

/* All that an estimate needs besides the policy. */
struct durability_basis {
    struct pool_disk *disks; /* borrowed: those of `pool`, by domain and host */
    struct disk_pool pool;
    struct loss_assumptions assumed;
    uint64_t measured_bytes; /* of past rebuilds; 0: too few for a rate */
    uint32_t n_lists;       /* of the placement; 0: as many as a policy needs */
    uint32_t n_other_nodes; /* that can have replicas, but no such blocks */
    uint32_t n_shards;
    uint32_t n_replicas;        /* the fewest that a shard has */
    uint32_t n_shared_replicas; /* the most that add no filesystem to a shard */
    uint32_t n_replicas_on_disk; /* the most of one shard on one filesystem */
    uint32_t n_down;  /* disks of `pool` that are inferred from the others */
    bool is_measured; /* assumed.bytes_per_s is not a guess */
    bool has_metadata_disks; /* some replica is not on its node's data disk */
    double shard_bytes;
};

/* For a cluster with these disks and default settings, and no replicas yet. */
struct durability_basis durability_plan(struct pool_disk *disks, size_t n);

/* For the nodes that receive blocks of the class. One that is down is taken to
 * be like the others. */
struct durability_basis durability_survey(const struct cluster_status *status,
                                          uint32_t disk_class,
                                          struct arena *arena);

/* Each figure includes the loss of all replicas of a shard, and that of its
 * last changes with a majority. */
struct durability {
    uint32_t policy;
    double nines;     /* of a given object */
    double any_nines; /* of all objects together */
    /* `nines` if no two nodes shared a filesystem */
    double separate_nines;
};

/* `policy` is not 0. With too few disks, stripes count as lacking blocks. */
struct durability durability_estimate(const struct durability_basis *basis,
                                      uint32_t policy);

/* The fewest disks that may be the only ones with a committed change. */
uint32_t durability_majority_disks(const struct durability_basis *basis);

/* The nines of a given shard against the loss of its majority. */
double durability_of_quorum(const struct durability_basis *basis);

struct durability_row {
    struct durability estimate;
    const struct durability_basis *basis;
};

/* The default policy first, and then the other codings of stored objects. All
 * memory is in an arena. */
struct durability_list {
    struct durability_row *rows;
    size_t n; /* 0: no node has reported its size */
    const struct durability_row *weakest;
};

/* `given` may be NULL. Its members that are not negative replace what is
 * assumed or measured. */
struct durability_list durability_list(const struct cluster_status *status,
                                       const struct loss_assumptions *given,
                                       struct arena *arena);

/* Replace the assumptions as durability_list() does. */
void durability_override(struct durability_basis *basis,
                         const struct loss_assumptions *given);
