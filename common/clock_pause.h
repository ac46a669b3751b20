/* Keeping pauses of this process out of clock_mono_ms().
 *
 * CLOCK_MONOTONIC stands still while the machine is suspended, but not while a
 * process is stopped or its container is frozen. A process that calls
 * clock_skip_pauses() treats both alike, so no deadline passes during a pause.
 * clock_boot_ms(), which measures leases, is not affected. Thread-safe. */
#pragma once

#include <stdint.h>
#include <time.h>

#include "common/err.h"

/* This much of each pause still counts. */
constexpr int CLOCK_PAUSE_COUNTED_MS = 750;

/* Start a thread that detects pauses, for the lifetime of the process. Call it
 * once, after the last fork(2) without exec.
 *
 * Errors: -EAGAIN  The thread cannot be created. */
MUST_CHECK int clock_skip_pauses(void);

/* Convert a time of clock_mono_ms() to CLOCK_MONOTONIC, for functions that take
 * an absolute deadline. INT64_MAX stays as it is. */
int64_t clock_system_ms(int64_t mono_ms);
struct timespec clock_system_timespec(int64_t mono_ms);

/* The time that clock_mono_ms() has skipped so far. The sum of both advances as
 * the kernel's timeouts do. */
int64_t clock_skipped_ms(void);
