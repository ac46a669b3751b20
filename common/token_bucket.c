#include "common/token_bucket.h"

#include <sys/param.h>

constexpr int64_t BURST_NS = 1000000000;
constexpr int64_t COST_NS_MAX = 4 * BURST_NS;

int64_t token_bucket_wait_ns(const struct token_bucket *token_bucket,
                             const struct token_count *cost,
                             int64_t now_ns)
{
    int64_t full_ns = token_bucket->ops_full_ns;

    if (cost->bytes > 0) {
        full_ns = MAX(full_ns, token_bucket->bytes_full_ns);
    }
    return MAX(full_ns - BURST_NS - now_ns, 0);
}

/* Return when the bucket will be full again after `amount` is taken. A `per_s`
 * of 0 means unlimited. */
static int64_t take(int64_t full_ns,
                    uint64_t amount,
                    uint64_t per_s,
                    int64_t now_ns)
{
    double cost_ns = per_s != 0 ? (double)amount / (double)per_s * 1e9 : 0;

    return MAX(full_ns, now_ns) +
           (cost_ns < (double)COST_NS_MAX ? (int64_t)cost_ns : COST_NS_MAX);
}

void token_bucket_take(struct token_bucket *token_bucket,
                       const struct token_count *limits,
                       const struct token_count *cost,
                       int64_t now_ns)
{
    token_bucket->ops_full_ns =
        take(token_bucket->ops_full_ns, cost->ops, limits->ops, now_ns);
    token_bucket->bytes_full_ns =
        take(token_bucket->bytes_full_ns, cost->bytes, limits->bytes, now_ns);
}
