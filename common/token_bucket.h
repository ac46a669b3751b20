/* A rate limit: two token buckets, for calls and for bytes, each holding one
 * second's worth of the limit. A call may overdraw the buckets; the next call
 * then waits until the deficit is refilled. Pure: the caller passes the time,
 * from any monotonic clock. */
#pragma once

#include <stdint.h>

/* The cost of a call, or a limit per second. A limit of 0 means unlimited. */
struct token_count {
    uint64_t ops;
    uint64_t bytes;
};

/* When zero-initialized, both buckets are full. */
struct token_bucket {
    int64_t ops_full_ns; /* when the bucket will be full again */
    int64_t bytes_full_ns;
};

/* Return how long a call with this cost must wait; 0: no wait. A call without
 * bytes does not wait for the byte bucket. */
int64_t token_bucket_wait_ns(const struct token_bucket *token_bucket,
                             const struct token_count *cost,
                             int64_t now_ns);

/* Charge the cost of a call, whether or not the call must wait. The charge is
 * capped at four seconds' worth of the limit, because mounts time out after 30
 * seconds. */
void token_bucket_take(struct token_bucket *token_bucket,
                       const struct token_count *limits,
                       const struct token_count *cost,
                       int64_t now_ns);
