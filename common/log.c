#include "common/log.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config.h"
#include "common/log_file.h"

static const char *const level_names[] = { "error", "warn", "info", "debug" };

/* The syslog(3) priorities of the levels, for journald. */
static const int journal_priorities[] = { 3, 4, 6, 7 };

/* Process-wide settings: the log level, and the sender for journald. */
static int level_max = LOG_INFO;
static log_sender *journal; /* NULL: not logging to journald */

int log_level_parse(const char *name, enum log_level *ret_level)
{
    static const char *const aliases[] = { "err", "warning", "information",
                                           "debug" };

    for (unsigned i = 0; i < sizeof level_names / sizeof *level_names; i++) {
        if (config_is_word(name, level_names[i]) ||
            config_is_word(name, aliases[i])) {
            *ret_level = (enum log_level)i;
            return 0;
        }
    }
    return -EINVAL;
}

void log_set_level(enum log_level level)
{
    __atomic_store_n(&level_max, (int)level, __ATOMIC_RELAXED);
}

void log_use_journal(log_sender *sender)
{
    const char *stream = getenv("JOURNAL_STREAM"); /* NOLINT: one thread */
    struct stat own = { 0 };
    char name[64];

    (void)fstat(STDERR_FILENO, &own);
    (void)snprintf(name, sizeof name, "%ju:%ju", (uintmax_t)own.st_dev,
                   (uintmax_t)own.st_ino);
    journal = stream != nullptr && strcmp(stream, name) == 0 ? sender : nullptr;
}

/* Write the prefix of a line. Returns its length. */
static size_t write_head(char *line, size_t size, enum log_level level)
{
    struct timespec now;
    struct tm utc;
    size_t n;

    if (journal != nullptr) {
        return (size_t)snprintf(line, size, "<%d>", journal_priorities[level]);
    }
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)gmtime_r(&now.tv_sec, &utc);
    n = strftime(line, size, "%Y-%m-%dT%H:%M:%S", &utc);
    return n + (size_t)snprintf(line + n, size - n, ".%03ldZ %s ",
                                now.tv_nsec / 1000000, level_names[level]);
}

/* One write(2) per line, so that lines of several threads do not mix. */
PRINTF_LIKE(2, 0)
static void write_line(enum log_level level, const char *format, va_list args)
{
    char line[1024];
    size_t n = write_head(line, sizeof line, level);
    int length;

    length = vsnprintf(line + n, sizeof line - n - 1, format, args);
    if (length > 0) {
        err_sanitize(line + n);
        if (journal != nullptr &&
            journal(journal_priorities[level], line + n) == 0) {
            return;
        }
        n += (size_t)length;
    }
    if (n > sizeof line - 2) {
        n = sizeof line - 2;
    }
    line[n++] = '\n';
    log_file_follow();
    if (write(STDERR_FILENO, line, n) < 0) {
        return; /* nowhere left to complain */
    }
}

#define LOG_AT(level, format)                                             \
    do {                                                                  \
        va_list args;                                                     \
        if ((int)(level) > __atomic_load_n(&level_max, __ATOMIC_RELAXED)) \
            return;                                                       \
        va_start(args, format);                                           \
        write_line(level, format, args);                                  \
        va_end(args);                                                     \
    } while (false)

void log_error(const char *format, ...)
{
    LOG_AT(LOG_ERROR, format);
}

void log_warn(const char *format, ...)
{
    LOG_AT(LOG_WARN, format);
}

void log_info(const char *format, ...)
{
    LOG_AT(LOG_INFO, format);
}

void log_debug(const char *format, ...)
{
    LOG_AT(LOG_DEBUG, format);
}

int log_limit_allow(struct log_limit *limit,
                    int64_t period_ms,
                    uint64_t *ret_dropped)
{
    int64_t now = clock_mono_ms();
    int64_t last = __atomic_load_n(&limit->last_ms, __ATOMIC_RELAXED);

    if ((last != 0 && now - last < period_ms) ||
        !__atomic_compare_exchange_n(&limit->last_ms, &last, now, false,
                                     __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {
        (void)__atomic_add_fetch(&limit->dropped, 1, __ATOMIC_RELAXED);
        return 0;
    }
    *ret_dropped = __atomic_exchange_n(&limit->dropped, 0, __ATOMIC_RELAXED);
    return 1;
}
