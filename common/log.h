/* Logging to stderr, one line `time level message key=value ...` each.
 * Thread-safe.
 *
 * error: data or service lost; warn: degraded but served; info: life cycle;
 * debug: everything else. `common/` and `cluster/` log only at debug. */
#pragma once

#include <stdint.h>

#include "common/err.h"

enum log_level {
    LOG_ERROR,
    LOG_WARN,
    LOG_INFO,
    LOG_DEBUG
};

/* The level from its name ("error", "warn", "info", "debug").
 * Errors: -EINVAL no such level. */
MUST_CHECK int log_level_parse(const char *name, enum log_level *ret_level);

/* Messages above `level` are dropped. Default LOG_INFO. Atomic. */
void log_set_level(enum log_level level);

/* A callback that sends a message to the journal with a syslog(3) priority.
 * Returns 0 or a negative errno. It runs on any thread and must not log. */
typedef int log_sender(int priority, const char *message);

/* If stderr is connected to journald, send messages through `sender`. A message
 * that it fails to send is written to stderr in journald's format: no time, and
 * a numeric level (sd-daemon(3)). Call this before starting threads. */
void log_use_journal(log_sender *sender);

/* Log a message: words first, then key=value pairs, all by `format`. */
void log_error(const char *format, ...) PRINTF_LIKE(1, 2);
void log_warn(const char *format, ...) PRINTF_LIKE(1, 2);
void log_info(const char *format, ...) PRINTF_LIKE(1, 2);
void log_debug(const char *format, ...) PRINTF_LIKE(1, 2);

/* A rate limiter that allows one message per period, so that a flood of similar
 * events is logged once. Zero-initialise it. Thread-safe. */
struct log_limit {
    int64_t last_ms;  /* atomic: time of the last allowed message */
    uint64_t dropped; /* atomic: messages suppressed since then */
};

/* Whether the caller may log now. If so, `*ret_dropped` is the number of
 * messages suppressed since the previous one. */
int log_limit_allow(struct log_limit *limit,
                    int64_t period_ms,
                    uint64_t *ret_dropped);
