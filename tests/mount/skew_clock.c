/* For LD_PRELOAD: shifts the wall clock of a process by the number of seconds
 * in the file that GABION_TEST_CLOCK_SKEW names, an int64_t that may change at
 * any time.
 *
 * Libraries see the shifted clock too. A futex wait for a time of the wall
 * clock, which gRPC uses through Abseil, ends when the shifted clock reaches
 * that time, as it would after a real step. The times that the kernel gives to
 * local files are not shifted. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define REPLACES(name) __asm__(name) __attribute__((visibility("default")))

constexpr long NS_PER_S = 1000000000;

/* A wait notices a step after at most this long. */
constexpr long SLICE_NS = NS_PER_S / 5;

int skewed_clock_gettime(clockid_t id, struct timespec *ret_now)
    REPLACES("clock_gettime");
int skewed_gettimeofday(struct timeval *ret_now, void *zone)
    REPLACES("gettimeofday");
time_t skewed_time(time_t *ret_now) REPLACES("time");
long skewed_syscall(long number,
                    long word,
                    long op,
                    long value,
                    const struct timespec *until,
                    long other,
                    long bits) REPLACES("syscall");

static const volatile int64_t *skew_s;
static int (*true_clock_gettime)(clockid_t, struct timespec *);
static long (*true_syscall)(long, ...);

static void find_next(const char *name, void *ret_function)
{
    void *symbol = dlsym(RTLD_NEXT, name);

    if (symbol == nullptr) {
        abort();
    }
    memcpy(ret_function, &symbol, sizeof symbol);
}

/* The constructor of another library may need this first. */
__attribute__((constructor)) static void initialize(void)
{
    const char *path;
    int fd;

    if (skew_s != nullptr) {
        return;
    }
    find_next("clock_gettime", &true_clock_gettime);
    find_next("syscall", &true_syscall);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread exists yet */
    path = getenv("GABION_TEST_CLOCK_SKEW");
    fd = path != nullptr ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        abort();
    }
    skew_s = mmap(nullptr, sizeof *skew_s, PROT_READ, MAP_SHARED, fd, 0);
    if (skew_s == MAP_FAILED) {
        abort();
    }
    (void)close(fd);
}

int skewed_clock_gettime(clockid_t id, struct timespec *ret_now)
{
    int rc;

    initialize();
    rc = true_clock_gettime(id, ret_now);
    if (rc == 0 && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) {
        ret_now->tv_sec += *skew_s;
    }
    return rc;
}

int skewed_gettimeofday(struct timeval *ret_now, void *)
{
    struct timespec now;

    (void)skewed_clock_gettime(CLOCK_REALTIME, &now);
    *ret_now = (struct timeval){ now.tv_sec, now.tv_nsec / 1000 };
    return 0;
}

time_t skewed_time(time_t *ret_now)
{
    struct timespec now;

    (void)skewed_clock_gettime(CLOCK_REALTIME, &now);
    if (ret_now != nullptr) {
        *ret_now = now.tv_sec;
    }
    return now.tv_sec;
}

/* Set `*ret_end` to the true time at which the next part of a wait ends.
 * Returns whether that is the end of the whole wait. */
static bool plan_slice(const struct timespec *until, struct timespec *ret_end)
{
    double left_ns;

    (void)true_clock_gettime(CLOCK_REALTIME, ret_end);
    left_ns = ((double)until->tv_sec - (double)(ret_end->tv_sec + *skew_s)) *
                  NS_PER_S +
              (double)(until->tv_nsec - ret_end->tv_nsec);
    if (left_ns <= 0) {
        return true;
    }
    ret_end->tv_nsec += left_ns < NS_PER_S && (long)left_ns < SLICE_NS
                            ? (long)left_ns
                            : SLICE_NS;
    ret_end->tv_sec += ret_end->tv_nsec / NS_PER_S;
    ret_end->tv_nsec %= NS_PER_S;
    return false;
}

/* NOLINTNEXTLINE(readability-function-size): a system call has six arguments */
long skewed_syscall(long number,
                    long word,
                    long op,
                    long value,
                    const struct timespec *until,
                    long other,
                    long bits)
{
    initialize();
    if (number != SYS_futex || (op & FUTEX_CLOCK_REALTIME) == 0 ||
        until == nullptr) {
        return true_syscall(number, word, op, value, until, other, bits);
    }
    for (;;) {
        struct timespec end;
        bool is_last = plan_slice(until, &end);
        long rc = true_syscall(number, word, op, value, &end, other, bits);

        if (is_last || rc == 0 || errno != ETIMEDOUT) {
            return rc;
        }
    }
}
