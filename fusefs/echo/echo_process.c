#include "fusefs/echo/echo_process.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/process.h"
#include "fusefs/ops/companion.h"

constexpr int POLL_MS = 50;

int echo_process_start(struct echo_process *process)
{
    int pair[2];
    pid_t pid;
    int rc;

    if (!echo_process_end(process)) {
        return -EBUSY;
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return -errno;
    }
    rc = companion_spawn(ECHO_NAME, &pair[1], 1, &pid);
    (void)close(pair[1]);
    if (rc != 0) {
        (void)close(pair[0]);
        return rc;
    }
    process->pid = pid;
    process->socket = pair[0];
    process->is_child = process->is_usable = true;
    echo_reply_set_caller(pid, 0);
    rc = process_start_time(pid, &process->started);
    if (rc != 0) {
        (void)echo_process_end(process);
    }
    return rc;
}

static bool has_ended(const struct echo_process *process)
{
    siginfo_t info = { .si_signo = 0 };

    if (!process->is_child) {
        return !echo_reply_has_caller();
    }
    return waitid(P_PID, (id_t)process->pid, &info,
                  WEXITED | WNOHANG | WNOWAIT) != 0 ||
           info.si_signo != 0;
}

/* The child is reaped last, because its id can then be used again. */
bool echo_process_end(struct echo_process *process)
{
    if (process->is_usable) {
        process->is_usable = false;
        (void)kill(process->pid, SIGKILL);
        (void)close(process->socket);
    }
    if (!has_ended(process)) {
        return false;
    }
    echo_reply_set_caller(0, 0);
    if (process->is_child) {
        (void)waitpid(process->pid, nullptr, 0);
    }
    process->is_child = false;
    process->pid = 0;
    return true;
}

static int exchange(struct echo_process *process, const struct echo_call *call)
{
    struct pollfd polled = { .fd = process->socket, .events = POLLIN };
    size_t size = offsetof(struct echo_call, path) + strlen(call->path) + 1;
    int result;

    if (send(process->socket, call, size, MSG_NOSIGNAL) < 0 ||
        (call->verb == ECHO_ATTACH && call->path[0] == '\0' &&
         companion_send(process->socket,
                        &(struct companion_message){ .fds = { call->top },
                                                     .n_fds = 1 }) != 0)) {
        return -EPIPE;
    }
    while (poll(&polled, 1, POLL_MS) <= 0) {
        if (process->deadline_ms != 0 &&
            clock_mono_ms() >= process->deadline_ms) {
            return -EPIPE;
        }
    }
    return recv(process->socket, &result, sizeof result, 0) > 0 ? result
                                                                : -EPIPE;
}

int echo_process_call(struct echo_process *process,
                      struct echo_call *call,
                      const struct echo_script *script)
{
    int rc;

    assert(call->slots[0] >= 0 && call->slots[1] >= 0);
    if (!process->is_usable) {
        return -EPIPE;
    }
    for (size_t i = 0; i < 2 && script->names[i].name != nullptr; i++) {
        (void)snprintf(call->names[i], sizeof call->names[i], "%s",
                       script->names[i].name);
    }
    echo_reply_begin(script);
    rc = exchange(process, call);
    if (!echo_reply_end() && call->verb == ECHO_ATTACH && rc >= 0) {
        rc = -EXDEV; /* E2 */
    }
    if (rc == -EPIPE) {
        (void)echo_process_end(process);
    }
    return rc;
}
