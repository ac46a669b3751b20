/* Clocks. The suffix of each name is its unit. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* Monotonic time in milliseconds or nanoseconds (CLOCK_MONOTONIC). Deadlines
 * use this clock. */
int64_t clock_mono_ms(void);
int64_t clock_mono_ns(void);

/* Monotonic time in milliseconds that also advances while the machine is
 * suspended (CLOCK_BOOTTIME). It is for timeouts that other machines rely on,
 * such as leases. */
int64_t clock_boot_ms(void);

/* Initialise a condition variable for use with clock_cond_wait(). */
void clock_cond_init(pthread_cond_t *cond);

/* Wait on a condition variable from clock_cond_init() until `until_ms`
 * (clock_mono_ms()); INT64_MAX: no deadline. Returns false on timeout. */
bool clock_cond_wait(pthread_cond_t *cond,
                     pthread_mutex_t *lock,
                     int64_t until_ms);

/* Lock the mutex. Returns false if it cannot be acquired by `until_ms`. */
bool clock_mutex_lock(pthread_mutex_t *lock, int64_t until_ms);

/* Nanoseconds since the epoch (CLOCK_REALTIME): for inode times. */
int64_t clock_real_ns(void);
