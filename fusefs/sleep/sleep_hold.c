#include "fusefs/sleep/sleep_hold.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/ptrace.h>
#include <unistd.h>

#include "fusefs/system/manager.h"

static bool is_needed_for_sleep(uint32_t tid)
{
    return tid == 1 || manager_is_in_unit(tid, "systemd-suspend") ||
           manager_is_in_unit(tid, "systemd-hibernate") ||
           manager_is_in_unit(tid, "systemd-hybrid-sleep");
}

/* Seizing a thread fails if this one has done so already. */
static void *trace(void *context)
{
    const struct sleep_hold *hold = context;
    uint32_t tid;

    while (TEMP_FAILURE_RETRY(read(hold->pipe_fds[0], &tid, sizeof tid)) ==
           sizeof tid) {
        if (!is_needed_for_sleep(tid) &&
            ptrace(PTRACE_SEIZE, (pid_t)tid, nullptr, nullptr) == 0) {
            (void)ptrace(PTRACE_INTERRUPT, (pid_t)tid, nullptr, nullptr);
        }
    }
    return nullptr;
}

int sleep_hold_begin(struct sleep_hold *hold, struct inflight *inflight)
{
    int rc;

    hold->inflight = inflight;
    if (pipe2(hold->pipe_fds, O_CLOEXEC) != 0) {
        return -errno;
    }
    rc = -pthread_create(&hold->tracer, nullptr, trace, hold);
    if (rc != 0) {
        (void)close(hold->pipe_fds[0]);
        (void)close(hold->pipe_fds[1]);
        return rc;
    }
    (void)fcntl(hold->pipe_fds[1], F_SETFL, O_NONBLOCK);
    inflight_report_callers(inflight, hold->pipe_fds[1]);
    return 0;
}

void sleep_hold_end(struct sleep_hold *hold)
{
    inflight_report_callers(hold->inflight, -1);
    (void)close(hold->pipe_fds[1]);
    (void)pthread_join(hold->tracer, nullptr);
    (void)close(hold->pipe_fds[0]);
}
