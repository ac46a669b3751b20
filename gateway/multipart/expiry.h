/* A background thread that removes abandoned multipart uploads, and what a
 * killed gateway has left of finished ones.
 *
 * It reads only the list of buckets and their uploads, never their objects.
 * Every gateway may run one. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "gateway/store/store.h"

struct upload_expiry;

/* Start to remove uploads that have received no part for `idle_ms_max`, which
 * must be positive. `store` is borrowed until upload_expiry_stop().
 * Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int upload_expiry_start(const struct store *store,
                                   int64_t idle_ms_max,
                                   struct upload_expiry **ret_expiry);

/* Wait for the thread and free it. NULL is allowed. */
void upload_expiry_stop(struct upload_expiry *expiry);
