#include "common/thread/backoff.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>
#include <time.h>

#include "common/clock.h"

/* How often a pause checks for an interruption. */
#define STEP_MS 50

struct backoff backoff_until(int64_t deadline_ms, int64_t pause_ms)
{
    return (struct backoff){ deadline_ms, pause_ms, pause_ms, NULL };
}

int backoff_wait(struct backoff *backoff)
{
    int64_t left_ms = backoff->pause_ms;

    assert(left_ms > 0 && left_ms <= backoff->pause_ms_max);
    if (clock_mono_ms() >= backoff->deadline_ms) {
        return -ETIMEDOUT;
    }
    backoff->pause_ms = MIN(2 * left_ms, backoff->pause_ms_max);
    for (; left_ms > 0; left_ms -= STEP_MS) {
        const struct timespec step = { 0, MIN(left_ms, STEP_MS) * 1000000 };

        if (backoff->is_interrupted != NULL && backoff->is_interrupted()) {
            return -EINTR;
        }
        (void)nanosleep(&step, NULL);
    }
    return 0;
}
