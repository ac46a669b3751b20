/* A loop whose iterations wait for the cluster, and so run concurrently. */
#pragma once

#include <stddef.h>

#include "common/err.h"

typedef int parallel_cb(void *context, size_t index);

/* Call `run` for each index below `n`, on several threads, and wait for the
 * calls. None begins after one has failed.
 * Errors: the first of `run`; those of thread_pool_new() */
MUST_CHECK int parallel_for(size_t n, parallel_cb *run, void *context);
