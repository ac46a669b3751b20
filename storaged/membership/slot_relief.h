/* Decides whether a shard is overloaded, and which slots relieve it. Pure.
 *
 * Unlike a rebalance, a relief involves only two shards, so its cost does not
 * grow with the cluster. The lowest or the highest slots of the overloaded
 * shard go to a *receiver*. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"

struct slot_load {
    uint64_t n_inodes;
    uint64_t requests_per_min;
};

struct slot_relief_limits {
    /* A shard is overloaded if it has this much more than twice the mean of
     * the shards other than the highest. Both numbers are above 0. */
    struct slot_load excess;
    int64_t sample_ms;  /* between measurements */
    unsigned n_samples; /* in a row that must show the overload */
    int64_t retry_ms;   /* until a shard that no move helps is counted again */
};

struct slot_relief_limits slot_relief_limits(void);

/* What is known of the cluster. */
struct slot_relief {
    size_t n_shards; /* at least 2 */
    struct slot_load excess;
    struct slot_load shards[SHARDS_MAX];
    struct slot_load
        slots[METADATA_SLOTS]; /* only those of the source matter */
    bool is_lasting; /* the source's overload is longer than a daily job's */
    bool is_excluded[SHARDS_MAX]; /* must not be the receiver */
};

/* The shard's load as a multiple of its limit: above 1, it is overloaded. */
double slot_relief_pressure(const struct slot_relief *relief, uint32_t shard);

/* Change `shards`, the shard of each slot, to relieve `source`. Each shard that
 * is involved then has at most four fifths of the pressure that the source had.
 * Returns false and changes nothing if that is not possible. Loads that take
 * turns cause only a finite number of moves, unless they are lasting or move
 * few inodes. */
bool slot_relief_plan(const struct slot_relief *relief,
                      uint32_t source,
                      uint8_t shards[METADATA_SLOTS]);
