/* The pauses of a retry loop that blocks its thread:
 *
 *     struct backoff backoff = backoff_until(deadline_ms, PAUSE_MS);
 *
 *     do {
 *         rc = attempt();
 *     } while (rc == -EAGAIN && backoff_wait(&backoff) == 0);
 */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct backoff {
    int64_t deadline_ms;          /* clock_mono_ms(); INT64_MAX: none */
    int64_t pause_ms;             /* the next one; > 0 */
    int64_t pause_ms_max;         /* the pauses double until they reach this */
    bool (*is_interrupted)(void); /* polled during a pause; NULL: never */
};

/* Pauses of one length, which cannot be interrupted. */
struct backoff backoff_until(int64_t deadline_ms, int64_t pause_ms);

/* Pause before the next attempt, which may thus begin after the deadline.
 * Errors: -ETIMEDOUT the deadline had passed before the call; -EINTR */
MUST_CHECK int backoff_wait(struct backoff *backoff);

/* The pause that follows `pause_ms`, which is 0 before the first: twice as
 * long, within the bounds. For retries that a timer schedules. */
int64_t backoff_next(int64_t pause_ms, int64_t min_ms, int64_t max_ms);
