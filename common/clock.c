#include "common/clock.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock_pause.h"

constexpr int64_t NS_PER_MS = 1000000;

/* How often the thread of clock_skip_pauses() runs. */
constexpr int TICK_MS = 250;

/* The monotonic clock is CLOCK_MONOTONIC less `skipped_ns`, but never beyond
 * `limit_ns`, which each tick moves ahead. After a pause the clock thus stands
 * at the limit, whichever thread resumes first, until the next tick adds the
 * rest of the pause to `skipped_ns`. Both atomic. */
static int64_t skipped_ns;
static int64_t limit_ns = INT64_MAX;

static int64_t agreed_boot_ns; /* atomic: see clock_correct() */
static bool is_wall_wrong;     /* atomic: at the last clock_real_ns() */

static int64_t read_ns(clockid_t id)
{
    struct timespec now;

    (void)clock_gettime(id, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

int64_t clock_mono_ms(void)
{
    return clock_mono_ns() / NS_PER_MS;
}

/* Reads in the opposite order of the writes in tick(), so it never goes back.
 */
int64_t clock_mono_ns(void)
{
    int64_t limit = __atomic_load_n(&limit_ns, __ATOMIC_ACQUIRE);
    int64_t skipped = __atomic_load_n(&skipped_ns, __ATOMIC_ACQUIRE);
    int64_t now = read_ns(CLOCK_MONOTONIC) - skipped;

    return now < limit ? now : limit;
}

int64_t clock_skipped_ms(void)
{
    int64_t limit = __atomic_load_n(&limit_ns, __ATOMIC_ACQUIRE);
    int64_t skipped = __atomic_load_n(&skipped_ns, __ATOMIC_ACQUIRE);
    int64_t beyond = read_ns(CLOCK_MONOTONIC) - limit;

    return (beyond > skipped ? beyond : skipped) / NS_PER_MS;
}

static void tick(void)
{
    int64_t now = read_ns(CLOCK_MONOTONIC) - skipped_ns;

    if (now > limit_ns) {
        __atomic_store_n(&skipped_ns, skipped_ns + now - limit_ns,
                         __ATOMIC_RELEASE);
        now = limit_ns;
    }
    __atomic_store_n(&limit_ns, now + CLOCK_PAUSE_COUNTED_MS * NS_PER_MS,
                     __ATOMIC_RELEASE);
}

static void *keep_ticking(void *context)
{
    const struct timespec period = { .tv_nsec = TICK_MS * NS_PER_MS };

    for (;;) {
        (void)nanosleep(&period, nullptr);
        tick();
    }
    return context;
}

int clock_skip_pauses(void)
{
    pthread_t thread;
    int rc;

    tick();
    rc = -pthread_create(&thread, nullptr, keep_ticking, nullptr);
    if (rc != 0) {
        __atomic_store_n(&limit_ns, INT64_MAX, __ATOMIC_RELEASE);
        return rc;
    }
    (void)pthread_detach(thread);
    return 0;
}

int64_t clock_system_ms(int64_t mono_ms)
{
    int64_t skipped = __atomic_load_n(&skipped_ns, __ATOMIC_ACQUIRE);
    int64_t skipped_ms = (skipped + NS_PER_MS - 1) / NS_PER_MS;

    return mono_ms < INT64_MAX - skipped_ms ? mono_ms + skipped_ms : INT64_MAX;
}

struct timespec clock_system_timespec(int64_t mono_ms)
{
    int64_t ms = clock_system_ms(mono_ms);

    return (struct timespec){ .tv_sec = ms / 1000,
                              .tv_nsec = ms % 1000 * NS_PER_MS };
}

int64_t clock_boot_ms(void)
{
    return read_ns(CLOCK_BOOTTIME) / 1000000;
}

int64_t clock_boot_ns(void)
{
    return read_ns(CLOCK_BOOTTIME);
}

int64_t clock_real_s(void)
{
    return clock_real_ns() / 1000000000;
}

int64_t clock_local_ns(void)
{
    return read_ns(CLOCK_REALTIME);
}

void clock_correct(int64_t boot_ns)
{
    __atomic_store_n(&agreed_boot_ns, boot_ns, __ATOMIC_RELAXED);
}

/* A wrong clock must come within half of the limit to be used again. Otherwise
 * one that is just at the limit would make the result jump back and forth. */
int64_t clock_real_ns(void)
{
    int64_t boot_ns = __atomic_load_n(&agreed_boot_ns, __ATOMIC_RELAXED);
    bool was_wrong = __atomic_load_n(&is_wall_wrong, __ATOMIC_RELAXED);
    int64_t wall_ns = clock_local_ns();
    int64_t agreed_ns = boot_ns != 0 ? boot_ns + clock_boot_ns() : wall_ns;
    bool is_wrong = llabs(wall_ns - agreed_ns) >
                    CLOCK_WRONG_MS * NS_PER_MS / (was_wrong ? 2 : 1);

    if (is_wrong != was_wrong) {
        __atomic_store_n(&is_wall_wrong, is_wrong, __ATOMIC_RELAXED);
    }
    return is_wrong ? agreed_ns : wall_ns;
}

void clock_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attr;

    (void)pthread_condattr_init(&attr);
    (void)pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    (void)pthread_cond_init(cond, &attr);
    (void)pthread_condattr_destroy(&attr);
}

/* Whether a wait has timed out only because the process was paused. */
static bool is_early(int64_t until_ms)
{
    return __atomic_load_n(&limit_ns, __ATOMIC_RELAXED) != INT64_MAX &&
           clock_mono_ms() < until_ms;
}

bool clock_cond_wait(pthread_cond_t *cond,
                     pthread_mutex_t *lock,
                     int64_t until_ms)
{
    const struct timespec until = clock_system_timespec(until_ms);

    if (until_ms == INT64_MAX) {
        (void)pthread_cond_wait(cond, lock);
        return true;
    }
    return pthread_cond_timedwait(cond, lock, &until) != ETIMEDOUT ||
           is_early(until_ms);
}

bool clock_mutex_lock(pthread_mutex_t *lock, int64_t until_ms)
{
    int rc;

    do {
        const struct timespec until = clock_system_timespec(until_ms);

        rc = pthread_mutex_clocklock(lock, CLOCK_MONOTONIC, &until);
    } while (rc == ETIMEDOUT && is_early(until_ms));
    return rc == 0;
}
