/* Ends the holds of backups (meta_hold.h) when their time is up, and releases
 * the objects of those that have ended. The garbage collector runs it.
 *
 * A hold stores the time that it has left, from which the leader deducts what
 * has passed on its monotonic clock. Neither a wrong date nor the time for
 * which the cluster was switched off can therefore end a hold early. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/shard/shard.h"

/* The time between deductions, and so the most that a change of leader adds. */
constexpr int HOLD_EXPIRY_PERIOD_MS = 600000;

/* Initialize with zeros. */
struct hold_expiry {
    uint64_t stamp;  /* of the holds at `seen_ms`; 0: there were none */
    int64_t seen_ms; /* in clock_mono_ms() */
    int64_t
        wait_ms; /* from the last run to the next; -1: until a hold changes */
};

/* Do what is due, for at most about a second. Errors: those of
 * shard_reader_take() and shard_run_op() */
MUST_CHECK int hold_expiry_run(struct hold_expiry *expiry, struct shard *shard);
