#include "common/thread/spin.h"

#include <sched.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/cpu_load.h"

/* At worst, one wait in 2^MISSES_MAX spins. */
constexpr unsigned MISSES_MAX = 10;

/* A wait that begins this soon after a spin was queued behind it. */
constexpr int QUEUED_NS = 30000;

static bool record(struct spin *spin, bool is_hit)
{
    unsigned n = spin->n_misses;

    if (is_hit) {
        spin->n_misses = n - MIN(n, 1);
    } else {
        spin->n_misses = MIN(n + 2, MISSES_MAX);
        spin->n_to_skip = (1 << n) - 1;
    }
    return is_hit;
}

bool spin_until(struct spin *spin,
                int64_t limit_ns,
                bool (*has_happened)(void *context),
                void *context)
{
    int64_t begin_ns = clock_mono_ns();
    int64_t now_ns = begin_ns;
    bool is_hit = false;

    if (spin->n_to_skip > 0) {
        spin->n_to_skip--;
        return false;
    }
    if (cpu_load_is_saturated()) {
        return false;
    }
    if (begin_ns < spin->end_ns + QUEUED_NS) {
        return record(spin, false);
    }
    while (!is_hit && now_ns < begin_ns + limit_ns) {
        (void)sched_yield();
        is_hit = has_happened(context);
        now_ns = clock_mono_ns();
    }
    spin->end_ns = now_ns;
    return record(spin, is_hit);
}
