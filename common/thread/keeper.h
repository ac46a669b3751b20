/* A "keeper" is a background worker thread. It runs its step function when it
 * is woken or its timer expires, and pauses for `period_ms` between steps. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

struct keeper;

/* Do one step of work. Returns the delay in milliseconds after which to run
 * again without a wake-up, or -1 for no timer. A long step polls
 * keeper_is_stopping(). */
typedef int64_t keeper_step(void *context);

/* `context` is borrowed. Errors: -ENOMEM */
MUST_CHECK int keeper_new(keeper_step *step,
                          void *context,
                          int64_t period_ms,
                          struct keeper **ret_keeper);

/* Free a keeper that is stopped or was never started. NULL is allowed. */
void keeper_free(struct keeper *keeper);

/* Start the thread; the first step runs immediately. Call this at most once.
 *
 * Errors: -EAGAIN  The thread cannot be created. */
MUST_CHECK int keeper_start(struct keeper *keeper);

/* Wait for the running step to finish and stop the thread. Does nothing if the
 * keeper was never started or is already stopped. */
void keeper_stop(struct keeper *keeper);

/* Request a step. Cheap and thread-safe. */
void keeper_wake(struct keeper *keeper);

bool keeper_is_stopping(const struct keeper *keeper);
