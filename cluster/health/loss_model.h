/* The probability that failing disks lose data. Pure functions.
 *
 * Nodes lose all their data independently of each other, at a constant rate.
 * docs/design/durability-model.md describes the model. Rates are per second. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"

constexpr double LOSS_YEAR_S = 365.25 * 86400;

/* The most nines that are reported or can be requested. */
constexpr unsigned LOSS_NINES_MAX = 30;

/* A committed change reaches all remaining replicas within this time. */
constexpr unsigned LOSS_LAG_S = 600;

struct loss_assumptions {
    double loss_percent; /* of the nodes, each year: above 0, below 100 */
    double rot;          /* undetected corruptions per TB and year */
    double bytes_per_s;  /* that a disk reads and writes in a rebuild */
    double repair_limit; /* bytes per second that a node receives; 0: any */
    double replace_s;    /* until an administrator has replaced a disk */
    double dead_after_s; /* 0: never */
    double scrub_s;      /* the period; 0: never */
};

/* The usual assumptions, with the settings of `map`, or with the default
 * settings if that is NULL. */
struct loss_assumptions loss_model_assume(const struct cluster_map *map);

struct loss_model {
    struct loss_assumptions assumed;
    uint32_t n_nodes; /* at least k + m */
    uint32_t k, m;
    uint32_t n_lists;     /* of the placement */
    uint32_t n_receivers; /* that can share a lost node's blocks; 0: all */
    double node_bytes;
};

/* The rate at which a given object is lost. */
double loss_model_object_rate(const struct loss_model *model);

/* The rate at which any object is lost. */
double loss_model_any_rate(const struct loss_model *model);

/* The rate at which a shard of `bytes`, with replicas on `n_replicas` of
 * `n_nodes` disks, comes to lack `n_lost` of them: 1..`n_replicas`. */
double loss_model_shard_rate(const struct loss_assumptions *assumed,
                             uint32_t n_nodes,
                             uint32_t n_replicas,
                             uint32_t n_lost,
                             double bytes);

/* The rate at which `n_lost` of a shard's `n_disks` fail within LOSS_LAG_S of
 * each other. If they have a majority, committed changes can be lost. */
double loss_model_burst_rate(const struct loss_assumptions *assumed,
                             uint32_t n_disks,
                             uint32_t n_lost);

/* The probability of a loss within a year. */
double loss_model_probability(double rate);

/* That probability is 10^-nines. The result is 0..LOSS_NINES_MAX. */
double loss_model_nines(double rate);
