#include "common/thread/cpu_load.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/fd_io.h"

constexpr int PERIOD_MS = 100;

/* In processors. */
constexpr double IDLE_MIN = 0.5;

/* The two numbers of /proc/uptime, in seconds. The idle time is the sum over
 * all processors. /proc/stat is more detailed, but slow on large machines. */
struct uptime {
    double total;
    double idle;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct uptime previous; /* guarded by `lock` */
static _Atomic int64_t next_ms;
static atomic_bool is_saturated;

static bool read_uptime(struct uptime *ret_uptime)
{
    char text[64];
    char *rest;
    ssize_t n = fd_read_file("/proc/uptime", text, sizeof text);

    ret_uptime->total = strtod(text, &rest);
    ret_uptime->idle = strtod(rest, nullptr);
    return n > 0;
}

static void measure_locked(void)
{
    struct uptime now;

    is_saturated =
        read_uptime(&now) &&
        now.idle - previous.idle < (now.total - previous.total) * IDLE_MIN;
    previous = now;
}

bool cpu_load_is_saturated(void)
{
    int64_t now_ms = clock_mono_ms();

    if (now_ms >= next_ms && pthread_mutex_trylock(&lock) == 0) {
        if (now_ms >= next_ms) {
            next_ms = now_ms + PERIOD_MS;
            measure_locked();
        }
        (void)pthread_mutex_unlock(&lock);
    }
    return is_saturated;
}
