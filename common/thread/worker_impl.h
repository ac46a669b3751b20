/* What the two ways of running a worker have in common. */
#pragma once

#include "common/thread/worker.h"

/* When the next step is due, as clock_mono_ms(); INT64_MAX: never. The worker's
 * lock is held. */
int64_t worker_due_ms_locked(const struct worker *worker);

/* Run one step. The worker's lock is held, and is released meanwhile. */
void worker_step_locked(struct worker *worker);

/* A shared worker has been woken. Its lock is held. */
void shared_worker_notify_locked(struct worker *worker);

/* Wait for the running step of a shared worker that is stopping, and remove the
 * worker from the shared threads. */
void shared_worker_remove(struct worker *worker);
