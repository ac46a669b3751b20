/* Polling for an event that is expected sooner than a thread could sleep and
 * wake again. Thread-safe. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

/* The recent results of one kind of wait. Zero-initialize. */
struct spin {
    atomic_uint n_misses;   /* rises with each miss, and falls with each hit */
    atomic_int n_to_skip;   /* waits until the next attempt */
    _Atomic int64_t end_ns; /* of the last spin */
};

/* Call `has_happened` until it returns true, for at most `limit_ns`. If this
 * returns false, the caller waits as usual. It does so at once while the
 * processors are busy, and for ever more waits after spins that were in vain or
 * have kept other work waiting. */
bool spin_until(struct spin *spin,
                int64_t limit_ns,
                bool (*has_happened)(void *context),
                void *context);
