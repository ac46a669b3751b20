#include "common/object/placement_share.h"

#include <assert.h>

constexpr uint64_t WHOLE = (uint64_t)1 << PLACEMENT_SHARE_BITS;

void placement_share_divide(const uint64_t *weights,
                            uint32_t n,
                            uint32_t n_picks,
                            uint64_t *ret_shares)
{
    uint64_t weight_left = 0;
    uint32_t picks_left = n_picks;
    bool again = true;

    for (uint32_t i = 0; i < n; i++) {
        weight_left += weights[i];
        ret_shares[i] = 0;
    }
    while (again && picks_left > 0) {
        again = false;
        for (uint32_t i = 0; i < n && picks_left > 0; i++) {
            if (ret_shares[i] == 0 && weights[i] > 0 &&
                weights[i] * picks_left >= weight_left) {
                ret_shares[i] = WHOLE;
                weight_left -= weights[i];
                picks_left--;
                again = true;
            }
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        if (ret_shares[i] == 0 && weights[i] > 0) {
            ret_shares[i] = weights[i] * picks_left * WHOLE / weight_left;
            assert(ret_shares[i] < WHOLE);
        }
    }
}
