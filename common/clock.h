/* Clocks. Units end the names. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* Milliseconds and nanoseconds since some point in the past; never go back
 * (CLOCK_MONOTONIC). Deadlines are in this clock. */
int64_t clock_mono_ms(void);
int64_t clock_mono_ns(void);

/* The same, but this clock goes on while the machine sleeps (CLOCK_BOOTTIME):
 * for what others believe meanwhile. */
int64_t clock_boot_ms(void);

/* A condition that is waited for by clock_mono_ms(). */
void clock_cond_init(pthread_cond_t *cond);

/* Wait for such a condition until `until_ms`; INT64_MAX: for ever. Returns
 * false when that time is there. */
bool clock_cond_wait(pthread_cond_t *cond,
                     pthread_mutex_t *lock,
                     int64_t until_ms);

/* Take the lock, unless others have it until `until_ms`: then false. */
bool clock_mutex_lock(pthread_mutex_t *lock, int64_t until_ms);

/* Nanoseconds since the epoch (CLOCK_REALTIME): for inode times. */
int64_t clock_real_ns(void);
