#include "fusefs/process/syslog_forwarder.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>
#include <systemd/sd-journal.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/text/unit_name.h"

#include "client/ledger/handover_marks.h"

#define IDENTIFIER "gabion-fusefs"

/* No message of the log has a control character. */
#define DRAIN_MARK "\004\n"
constexpr int DRAIN_MS = 2000;

static char unit[UNIT_NAME_SIZE] REBUILT; /* empty: use syslog(3) */
static _Atomic bool is_started REBUILT;
static _Atomic unsigned n_marks TRANSIENT; /* that have been read */

/* Return the syslog priority of a "time level message" line, and advance
 * `*line` to the message. A line in another format is left unchanged. */
static int take_priority(const char **line)
{
    static const struct {
        const char *level;
        int priority;
    } levels[] = {
        { " error ", LOG_ERR },
        { " warn ", LOG_WARNING },
        { " info ", LOG_INFO },
        { " debug ", LOG_DEBUG },
    };
    const char *level = strchr(*line, ' ');

    for (size_t i = 0; level != nullptr && i < sizeof levels / sizeof *levels;
         i++) {
        size_t length = strlen(levels[i].level);

        if (strncmp(level, levels[i].level, length) == 0) {
            *line = level + length;
            return levels[i].priority;
        }
    }
    return LOG_NOTICE;
}

/* `systemctl status` shows root's messages whose object is the unit. */
static void forward(int priority, const char *message)
{
    if (unit[0] == '\0' ||
        sd_journal_send("MESSAGE=%s", message, "PRIORITY=%d", priority,
                        "SYSLOG_FACILITY=%d", LOG_FAC(LOG_DAEMON),
                        "SYSLOG_IDENTIFIER=" IDENTIFIER,
                        "OBJECT_SYSTEMD_UNIT=%s", unit, nullptr) < 0) {
        syslog(priority, "%s", message);
    }
}

static void *carry(void *context)
{
    FILE *lines = context;
    char line[1024];

    openlog(IDENTIFIER, LOG_PID, LOG_DAEMON);
    /* Newer versions of glibc lock every stream in exit(3), which would wait
     * forever for a blocked fgets(3). */
    while (fgets_unlocked(line, sizeof line, lines) != nullptr) {
        const char *message = line;
        int priority;

        if (strcmp(line, DRAIN_MARK) == 0) {
            n_marks++;
            continue;
        }
        line[strcspn(line, "\n")] = '\0';
        priority = take_priority(&message);
        forward(priority, message);
    }
    (void)fclose(lines);
    return nullptr;
}

int syslog_forwarder_start(int *ret_fd)
{
    pthread_t thread;
    int fds[2];
    FILE *lines;

    if (pipe2(fds, O_CLOEXEC) != 0) {
        return -errno;
    }
    lines = fdopen(fds[0], "r");
    if (lines == nullptr) {
        (void)close(fds[0]);
        (void)close(fds[1]);
        return -ENOMEM;
    }
    if (pthread_create(&thread, nullptr, carry, lines) != 0) {
        (void)fclose(lines);
        (void)close(fds[1]);
        return -EAGAIN;
    }
    /* NOLINTNEXTLINE(clang-analyzer-unix.Stream): the thread owns it */
    (void)pthread_detach(thread);
    is_started = true;
    *ret_fd = fds[1];
    return 0;
}

void syslog_forwarder_set_mountpoint(const char *mountpoint)
{
    if (mountpoint[0] != '/' ||
        unit_name_of_path(mountpoint, "mount", unit) != 0) {
        unit[0] = '\0';
    }
}

void syslog_forwarder_drain(void)
{
    int64_t deadline_ms = clock_mono_ms() + DRAIN_MS;
    unsigned n_before = n_marks;

    if (!is_started ||
        write(STDERR_FILENO, DRAIN_MARK, strlen(DRAIN_MARK)) < 0) {
        return;
    }
    while (n_marks == n_before && clock_mono_ms() < deadline_ms) {
        (void)poll(nullptr, 0, 1);
    }
}
