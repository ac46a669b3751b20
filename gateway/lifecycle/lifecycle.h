/* The background thread that applies the lifecycle rules of all buckets, and
 * ends the pins that their locks have left (unpin.h).
 *
 * Every gateway runs one. A bucket is due for a pass (pass.h) when its rules
 * are new, and after each midnight UTC by the agreed time. The gateway that
 * gets the bucket's cluster lock works on it, and stores its progress in the
 * bucket's settings, from where any gateway continues. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "gateway/store/store.h"

struct lifecycle;

/* `store` is borrowed until lifecycle_stop(). `day_ms` is the length of a day
 * in the rules, and is rounded up to seconds. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int lifecycle_start(struct store *store,
                               int64_t day_ms,
                               struct lifecycle **ret_lifecycle);

/* Wait for the thread and free it. NULL is allowed. */
void lifecycle_stop(struct lifecycle *lifecycle);

/* Check the buckets soon, because rules have changed. Thread-safe. */
void lifecycle_wake(struct lifecycle *lifecycle);
