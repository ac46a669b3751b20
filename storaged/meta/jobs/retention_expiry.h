/* Ends the retention periods of a shard's files (meta_retention.h) by the
 * expiry clock. The garbage collector runs it. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct agreed_time;
struct shard;

/* The time for an op that may end a period, in milliseconds since the epoch; 0,
 * which ends none, while the nodes do not agree. `time` may be NULL. */
int64_t retention_expiry_now_ms(struct agreed_time *time);

/* End the periods that are over, for at most about a second. `*ret_wait_ms` is
 * the time until the next run, or -1: until a period begins.
 * Errors: those of shard_reader_take() and shard_run_op() */
MUST_CHECK int retention_expiry_run(struct shard *shard,
                                    struct agreed_time *time,
                                    int64_t *ret_wait_ms);
