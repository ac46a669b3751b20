/* The size of a mount's caches. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Only a control group's limit makes the default smaller. */
constexpr uint64_t CACHE_SIZE_AUTO_MIN = (uint64_t)256 << 20;

/* What the mount may use. */
struct cache_size_limits {
    uint64_t machine; /* bytes of memory */
    uint64_t group;   /* the control group's limit, or UINT64_MAX */
    size_t n_clients; /* that have mounts here, including this one */
};

/* The cache_size for the option's value, of which 0 means 'auto'. */
uint64_t cache_size_choose(uint64_t wanted, struct cache_size_limits limits);
