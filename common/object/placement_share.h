/* Weighted shares, for placement_plan.c. Integers only, so that every machine
 * computes the same. */
#pragma once

#include <stdint.h>

/* Shares are fixed-point numbers with this many bits behind the point. */
constexpr int PLACEMENT_SHARE_BITS = 24;

/* Divide `n_picks` among `n` candidates in proportion to their `weights`, but
 * give at most one pick to each. `ret_shares` has room for `n` shares. */
void placement_share_divide(const uint64_t *weights,
                            uint32_t n,
                            uint32_t n_picks,
                            uint64_t *ret_shares);
