#include "common/thread/backoff.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>
#include <time.h>

#include "common/clock.h"

/* How often a pause checks for an interruption. */
constexpr int STEP_MS = 50;

struct backoff backoff_until(int64_t deadline_ms, int64_t pause_ms)
{
    return (struct backoff){ deadline_ms, pause_ms, pause_ms, nullptr };
}

int backoff_wait(struct backoff *backoff)
{
    int64_t left_ms = backoff->pause_ms;

    assert(left_ms > 0 && left_ms <= backoff->pause_ms_max);
    if (clock_mono_ms() >= backoff->deadline_ms) {
        return -ETIMEDOUT;
    }
    backoff->pause_ms = backoff_next(left_ms, 0, backoff->pause_ms_max);
    for (; left_ms > 0; left_ms -= STEP_MS) {
        const struct timespec step = { 0, MIN(left_ms, STEP_MS) * 1000000 };

        if (backoff->is_interrupted != nullptr && backoff->is_interrupted()) {
            return -EINTR;
        }
        (void)nanosleep(&step, nullptr);
    }
    return 0;
}

int64_t backoff_next(int64_t pause_ms, int64_t min_ms, int64_t max_ms)
{
    assert(pause_ms >= 0 && min_ms <= max_ms);
    return pause_ms > max_ms / 2 ? max_ms : MAX(2 * pause_ms, min_ms);
}
