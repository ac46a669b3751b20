/* The rate limits of users at one gateway. Each user has one token bucket for
 * requests, one for uploaded bytes and one for downloaded bytes.
 *
 * Requests beyond the limit are refused, and clients retry them. Bytes are
 * delayed instead, because a transfer that is cut short was in vain.
 *
 * Thread-safe. Nothing blocks: the caller passes the time, from a monotonic
 * clock, and does the waiting. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"

#include "gateway/auth/users.h"

/* A request is also refused if its user's transfers are so many that each piece
 * waits longer than this. */
constexpr int64_t RATE_LIMITER_BACKLOG_NS_MAX = 8000000000;

struct rate_limiter;

/* Errors: -ENOMEM */
MUST_CHECK int rate_limiter_new(struct rate_limiter **ret_limiter);

/* NULL is allowed. */
void rate_limiter_free(struct rate_limiter *limiter);

/* Count a request and return true, or return false if it must be refused. */
bool rate_limiter_admit(struct rate_limiter *limiter,
                        const struct cluster_client_entry *client,
                        enum users_direction direction,
                        int64_t now_ns);

/* Count `size` bytes, and return how long the transfer must pause. */
int64_t rate_limiter_charge(struct rate_limiter *limiter,
                            const struct cluster_client_entry *client,
                            enum users_direction direction,
                            uint64_t size,
                            int64_t now_ns);
