#include "ctl/server/subprocess.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

int subprocess_watch_signals(void)
{
    sigset_t set;
    int fd;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGHUP);
    (void)signal(SIGCHLD, SIG_DFL);
    (void)signal(SIGPIPE, SIG_IGN);
    (void)pthread_sigmask(SIG_BLOCK, &set, nullptr);
    fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    return fd >= 0 ? fd : -errno;
}

int subprocess_next_signal(int signals)
{
    struct signalfd_siginfo info;

    return read(signals, &info, sizeof info) > 0 ? (int)info.ssi_signo : 0;
}

/* The child leaves the terminal's session, so that ^C reaches only the parent,
 * which stops the children in order. */
[[noreturn]] static void enter(const struct child *child,
                               pid_t parent,
                               int output)
{
    sigset_t none;
    int status = EXIT_FAILURE;

    (void)setsid();
    (void)sigemptyset(&none);
    (void)pthread_sigmask(SIG_SETMASK, &none, nullptr);
    if (output >= 0) {
        (void)dup2(output, STDOUT_FILENO);
        (void)dup2(output, STDERR_FILENO);
    }
    closefrom(STDERR_FILENO + 1);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent) {
        status = child->main(child);
    }
    (void)fflush(stdout);
    _exit(status);
}

pid_t subprocess_start(const struct child *child, int *ret_output)
{
    pid_t parent = getpid();
    int ends[2] = { -1, -1 };
    pid_t pid;

    (void)fflush(stdout);
    pid = child->name == nullptr || pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (pid == 0) {
        enter(child, parent, ends[1]);
    }
    if (pid < 0) {
        perror("gabion: cannot start a process");
    }
    *ret_output = ends[0];
    if (ends[0] >= 0) {
        (void)fcntl(ends[0], F_SETFL, O_NONBLOCK);
        (void)close(ends[1]);
    }
    return pid;
}

void subprocess_poll(struct pollfd *fds, size_t n, int ms)
{
    (void)poll(fds, n, ms);
}

ssize_t subprocess_read(int output, char *ret_bytes, size_t size)
{
    return read(output, ret_bytes, size);
}

void subprocess_signal(pid_t pid, int signo)
{
    assert(pid > 0); /* others mean a whole group, or all processes */
    (void)kill(pid, signo);
}

pid_t subprocess_reap(int *ret_status)
{
    return waitpid(-1, ret_status, WNOHANG);
}
