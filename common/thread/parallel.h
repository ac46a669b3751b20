/* A loop whose iterations wait for the cluster, and so run concurrently. */
#pragma once

#include <stddef.h>

#include "common/err.h"

constexpr unsigned PARALLEL_THREADS = 16;

typedef int parallel_cb(void *context, size_t index);

/* Call `run` for each index below `n`, on PARALLEL_THREADS, and wait for the
 * calls. None begins after one has failed.
 * Errors: the first of `run`; those of thread_pool_new() */
MUST_CHECK int parallel_for(size_t n, parallel_cb *run, void *context);

/* Enough small reads at a time to hide the latency of a distant cluster. */
constexpr unsigned PARALLEL_READS = 128;

/* As parallel_for(), on `n_threads` threads, 1..PARALLEL_READS. */
MUST_CHECK int parallel_for_on(unsigned n_threads,
                               size_t n,
                               parallel_cb *run,
                               void *context);

/* As parallel_for_on(), with 1..PARALLEL_CHUNK_MAX indexes per call. Chunks are
 * smaller if that gives more threads work. */
constexpr unsigned PARALLEL_CHUNK_MAX = 64;
typedef int parallel_chunk_cb(void *context, size_t first, size_t n);
MUST_CHECK int parallel_for_chunks(unsigned n_threads,
                                   size_t n,
                                   parallel_chunk_cb *run,
                                   void *context);
