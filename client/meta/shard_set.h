/* A set of shards. A zeroed one is empty. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/validate.h"

struct shard_set {
    uint64_t words[SHARDS_MAX / 64];
};

static inline bool shard_set_has(const struct shard_set *set, uint32_t shard)
{
    return (set->words[shard / 64] >> shard % 64 & 1) != 0;
}

static inline void shard_set_add(struct shard_set *set, uint32_t shard)
{
    set->words[shard / 64] |= UINT64_C(1) << shard % 64;
}
