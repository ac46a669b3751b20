#include "storaged/access/allowance.h"

#define BURST_NS    INT64_C(1000000000)
#define COST_NS_MAX (4 * BURST_NS)

static int64_t later(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

int64_t allowance_wait_ns(const struct allowance *allowance,
                          const struct call_price *price,
                          int64_t now_ns)
{
    int64_t full_ns = allowance->ops_full_ns;

    if (price->bytes > 0) {
        full_ns = later(full_ns, allowance->bytes_full_ns);
    }
    return later(full_ns - BURST_NS - now_ns, 0);
}

/* Return when the bucket will be full again after `amount` is taken. A `per_s`
 * of 0 means unlimited. */
static int64_t take(int64_t full_ns,
                    uint64_t amount,
                    uint64_t per_s,
                    int64_t now_ns)
{
    double cost_ns = per_s != 0 ? (double)amount / (double)per_s * 1e9 : 0;

    return later(full_ns, now_ns) +
           (cost_ns < (double)COST_NS_MAX ? (int64_t)cost_ns : COST_NS_MAX);
}

void allowance_take(struct allowance *allowance,
                    const struct cluster_limits *limits,
                    const struct call_price *price,
                    int64_t now_ns)
{
    allowance->ops_full_ns =
        take(allowance->ops_full_ns, price->ops, limits->ops, now_ns);
    allowance->bytes_full_ns =
        take(allowance->bytes_full_ns, price->bytes, limits->bytes, now_ns);
}
