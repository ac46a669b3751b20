/* Clocks. The suffix of each name is its unit. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

/* Monotonic time in milliseconds or nanoseconds (CLOCK_MONOTONIC). Deadlines
 * use this clock. */
int64_t clock_mono_ms(void);
int64_t clock_mono_ns(void);

/* Monotonic time that also advances while the machine is
 * suspended (CLOCK_BOOTTIME). It is for timeouts that other machines rely on,
 * such as leases. */
int64_t clock_boot_ms(void);
int64_t clock_boot_ns(void);

/* Initialise a condition variable for use with clock_cond_wait(). */
void clock_cond_init(pthread_cond_t *cond);

/* Wait on a condition variable from clock_cond_init() until `until_ms`
 * (clock_mono_ms()); INT64_MAX: no deadline. Returns false on timeout. */
bool clock_cond_wait(pthread_cond_t *cond,
                     pthread_mutex_t *lock,
                     int64_t until_ms);

/* Lock the mutex. Returns false if it cannot be acquired by `until_ms`. */
bool clock_mutex_lock(pthread_mutex_t *lock, int64_t until_ms);

/* A wall clock is wrong if it is further than this from the agreed time. */
constexpr int CLOCK_WRONG_MS = 2000;

/* Nanoseconds since the epoch, for timestamps. This is the wall clock or, while
 * that is known to be wrong, the last agreed time, carried forward. It must not
 * decide a wait or a deletion: see docs/design/clocks.md.
 * scripts/wall-clock-readers lists all callers. */
int64_t clock_real_ns(void);

/* The same in seconds. */
int64_t clock_real_s(void);

/* This machine's wall clock (CLOCK_REALTIME), right or wrong. */
int64_t clock_local_ns(void);

/* Set the agreed time for clock_real_ns(): it was `boot_ns` when
 * clock_boot_ns() was zero. 0: it is unknown. */
void clock_correct(int64_t boot_ns);
