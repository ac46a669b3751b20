#include "storaged/health/restart.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/local_dir.h"
#include "common/thread/backoff.h"

#define VARIABLE "GABION_RESTART"

constexpr int DELAY_MIN_MS = 1000;
constexpr int64_t DELAY_MAX_MS = (int64_t)24 * 3600 * 1000;

/* A run that has lasted so long resets the delay. */
constexpr int64_t STABLE_MS = (int64_t)600 * 1000;

struct restart restart_inherit(void)
{
    const char *text = getenv(VARIABLE); /* NOLINT: there is one thread */
    struct restart restart = { 0 };
    char *end;

    if (text == nullptr) {
        return restart;
    }
    restart.delay_ms = strtoll(text, &end, 10);
    restart.not_before_ms = strtoll(end, &end, 10);
    restart.is_outage = strtol(end, nullptr, 10) != 0;
    (void)unsetenv(VARIABLE); /* NOLINT: there is one thread */
    /* The kernel has named the process after /proc/self/exe. */
    (void)prctl(PR_SET_NAME, program_invocation_short_name);
    return restart;
}

struct restart restart_plan(const struct restart *last,
                            enum data_fault fault,
                            int64_t now_ms)
{
    int64_t delay_ms = DELAY_MIN_MS;

    if (fault == DATA_FAULT_SPORADIC && last->delay_ms > 0 &&
        now_ms - last->not_before_ms < STABLE_MS) {
        delay_ms = backoff_next(last->delay_ms, 0, DELAY_MAX_MS);
    }
    return (struct restart){ delay_ms, now_ms + delay_ms,
                             fault == DATA_FAULT_DISK ||
                                 fault == DATA_FAULT_SPORADIC };
}

/* Call `visit` for each descriptor but the standard ones. */
static void visit_descriptors(void (*visit)(int fd))
{
    LOCAL_DIR(dir, AT_FDCWD, "/proc/self/fd");

    while (local_dir_next(&dir)) {
        long fd = strtol(dir.name, nullptr, 10);

        if (fd > STDERR_FILENO) {
            visit((int)fd);
        }
    }
}

/* On Linux, shutdown(2) also makes a listening socket refuse connections. */
static void shut_down(int fd)
{
    int domain = AF_UNSPEC;
    socklen_t size = sizeof domain;

    if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &size) == 0 &&
        (domain == AF_INET || domain == AF_INET6)) {
        (void)shutdown(fd, SHUT_RDWR);
    }
}

static void close_on_exec(int fd)
{
    (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
}

void restart_disconnect(void)
{
    visit_descriptors(shut_down);
}

int restart_exec(const struct restart *restart, char *const *argv)
{
    char setting[sizeof VARIABLE + 48];
    char **variables;
    size_t n = 0;
    int rc;

    while (environ[n] != nullptr) {
        n++;
    }
    variables = calloc(n + 2, sizeof *variables);
    if (variables == nullptr) {
        return -ENOMEM;
    }
    memcpy(variables, environ, n * sizeof *variables);
    (void)snprintf(setting, sizeof setting,
                   VARIABLE "=%" PRId64 " %" PRId64 " %d", restart->delay_ms,
                   restart->not_before_ms, restart->is_outage);
    variables[n] = setting;
    visit_descriptors(close_on_exec);
    (void)execve("/proc/self/exe", argv, variables);
    rc = -errno;
    free(variables);
    return rc;
}
