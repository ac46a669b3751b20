#include "fusefs/syslog_forwarder.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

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

    for (size_t i = 0; level != NULL && i < sizeof levels / sizeof *levels;
         i++) {
        size_t length = strlen(levels[i].level);

        if (strncmp(level, levels[i].level, length) == 0) {
            *line = level + length;
            return levels[i].priority;
        }
    }
    return LOG_NOTICE;
}

static void *carry(void *context)
{
    FILE *lines = context;
    char line[1024];

    openlog("gabion-fusefs", LOG_PID, LOG_DAEMON);
    /* Newer versions of glibc lock every stream in exit(3), which would wait
     * forever for a blocked fgets(3). */
    while (fgets_unlocked(line, sizeof line, lines) != NULL) {
        const char *message = line;
        int priority;

        line[strcspn(line, "\n")] = '\0';
        priority = take_priority(&message);
        syslog(priority, "%s", message);
    }
    (void)fclose(lines);
    return NULL;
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
    if (lines == NULL) {
        (void)close(fds[0]);
        (void)close(fds[1]);
        return -ENOMEM;
    }
    if (pthread_create(&thread, NULL, carry, lines) != 0) {
        (void)fclose(lines);
        (void)close(fds[1]);
        return -EAGAIN;
    }
    (void)pthread_detach(thread);
    *ret_fd = fds[1];
    return 0;
}
