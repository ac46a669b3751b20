/* What a client may do now of one kind: two token buckets, one for calls and
 * one for bytes, which hold what its limits let it do within a second. A call
 * may overdraw them; the next one waits until that is paid for. Pure: the
 * caller has the clock, any that never goes back. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/cluster_map.h"
#include "storaged/access/call_price.h"

/* Zeros: both are full. */
struct allowance {
    int64_t ops_full_ns; /* when the bucket will be full again */
    int64_t bytes_full_ns;
};

/* How long a call of that price has to wait; 0: not at all. One without bytes
 * does not wait for those that others have taken. */
int64_t allowance_wait_ns(const struct allowance *allowance,
                          const struct call_price *price,
                          int64_t now_ns);

/* Take the price of a call, whether it has to wait or not. None costs more than
 * the client may do in four seconds: mounts give up after half a minute. */
void allowance_take(struct allowance *allowance,
                    const struct cluster_limits *limits,
                    const struct call_price *price,
                    int64_t now_ns);

/* Whether both buckets are full: there is nothing to remember. */
bool allowance_is_full(const struct allowance *allowance, int64_t now_ns);
