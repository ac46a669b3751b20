#include "fusefs/process/daemon.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "common/log_file.h"
#include "common/thread/signal_set.h"
#include "fusefs/process/syslog_forwarder.h"
#include "fusefs/system/mountpoint.h"

constexpr unsigned REPORT_MAX = 1024;

/* --------------------------------------------------------------- the parent */

/* Forward termination signals to the child until it has reported. */
static void forward_signals(int report_fd, pid_t child)
{
    struct signalfd_siginfo info;
    struct pollfd polled[2] = { { .fd = report_fd, .events = POLLIN },
                                { .events = POLLIN } };
    const sigset_t set = SIGNAL_SET(SIGINT, SIGTERM, SIGHUP);

    polled[1].fd = signalfd(-1, &set, SFD_CLOEXEC); /* -1 is never ready */
    while (poll(polled, 2, -1) >= 0 && polled[0].revents == 0) {
        if (read(polled[1].fd, &info, sizeof info) > 0) {
            (void)kill(child, SIGTERM);
        }
    }
}

[[noreturn]] static void wait_for_report(int fd, pid_t child)
{
    char report[REPORT_MAX];
    ssize_t length;

    forward_signals(fd, child);
    length = fd_read_all(fd, report, sizeof report - 1);
    if (length <= 0) {
        int status = 0;

        (void)waitpid(child, &status, 0);
        (void)fprintf(stderr,
                      "gabion-fusefs: the client process died while mounting "
                      "(wait status %#x)\n",
                      (unsigned)status);
        _exit(DAEMON_EXIT_MOUNT);
    }
    report[length] = '\0';
    if (report[0] != 0 && report[1] != '\0') {
        (void)fprintf(stderr, "gabion-fusefs: %s\n", report + 1);
    }
    _exit(report[0]);
}

/* Close the caller's descriptors. Otherwise its pipes would stay open, and its
 * locks held, for the life of the mount. */
static void close_inherited(int report_fd, int device_fd)
{
    const int kept[] = { MIN(report_fd, device_fd), MAX(report_fd, device_fd) };
    int first = STDERR_FILENO + 1;

    for (size_t i = 0; i < 2; i++) {
        if (kept[i] > first) {
            (void)close_range((unsigned)first, (unsigned)kept[i] - 1, 0);
        }
        first = MAX(first, kept[i] + 1);
    }
    (void)close_range((unsigned)first, UINT_MAX, 0);
}

int daemon_start(struct daemon *daemon,
                 bool foreground,
                 int device_fd,
                 struct errmsg *msg)
{
    int fds[2];
    pid_t pid;

    *daemon = (struct daemon){ .report_fd = -1, .foreground = foreground };
    if (foreground) {
        return 0;
    }
    if (pipe2(fds, O_CLOEXEC) != 0) {
        errmsg_set(msg, "cannot create a pipe: %s", err_text(errno));
        return -errno;
    }
    pid = fork();
    if (pid < 0) {
        errmsg_set(msg, "cannot fork: %s", err_text(errno));
        return -errno;
    }
    if (pid > 0) {
        (void)close(fds[1]);
        wait_for_report(fds[0], pid);
    }
    close_inherited(fds[1], device_fd);
    if (!mountpoint_is_automounter()) { /* or it would wait for itself */
        (void)setsid();
    }
    daemon->report_fd = fds[1];
    return 0;
}

/* ---------------------------------------------------------------- the child */

int daemon_open_log(const char *path, struct errmsg *msg)
{
    int rc = path != nullptr ? log_file_open(path) : 0;

    if (rc != 0) {
        errmsg_set(msg, "cannot open log file %s: %s", path, err_text(rc));
    }
    return rc;
}

/* Truncating a file waits for a busy disk, and a successor that waits loses the
 * session. The old pid is therefore overwritten unless it is longer. */
static bool store_pid(int fd)
{
    char text[16];
    int length = snprintf(text, sizeof text, "%d\n", (int)getpid());
    struct stat old;

    return fstat(fd, &old) == 0 &&
           (old.st_size <= length || ftruncate(fd, 0) == 0) &&
           dprintf(fd, "%s", text) == length;
}

int daemon_write_pid(struct daemon *daemon,
                     const char *path,
                     struct errmsg *msg)
{
    int rc = 0;
    int fd;

    if (path == nullptr) {
        return 0;
    }
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0 || !store_pid(fd)) {
        rc = -errno;
        errmsg_set(msg, "cannot write pid file %s: %s", path, err_text(rc));
    }
    if (fd >= 0) {
        char *absolute =
            realpath(path, nullptr); /* the directory will change */

        (void)close(fd);
        free(daemon->pid_file);
        daemon->pid_file = absolute;
    }
    return rc;
}

static void remove_pid(struct daemon *daemon)
{
    if (daemon->pid_file != nullptr) {
        (void)unlink(daemon->pid_file);
        free(daemon->pid_file);
        daemon->pid_file = nullptr;
    }
}

void daemon_end(struct daemon *daemon)
{
    remove_pid(daemon);
    syslog_forwarder_drain();
}

static void send_report(struct daemon *daemon, int code, const char *text)
{
    char report[REPORT_MAX];
    size_t length = strnlen(text, sizeof report - 2);

    assert(code >= 0 && code <= SCHAR_MAX); /* it is sent as one byte */
    report[0] = (char)code;
    memcpy(report + 1, text, length);
    if (daemon->report_fd >= 0) {
        ssize_t n = write(daemon->report_fd, report, length + 1);

        (void)n; /* fails only if the parent has exited */
        (void)close(daemon->report_fd);
        daemon->report_fd = -1;
    }
}

void daemon_report(struct daemon *daemon, int code)
{
    send_report(daemon, code, "");
}

static void leave_terminal(bool keeps_stderr)
{
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);

    if (chdir("/") != 0) {
        log_debug("cannot change directory to /");
    }
    if (null < 0) {
        return;
    }
    (void)dup2(null, STDIN_FILENO);
    (void)dup2(null, STDOUT_FILENO);
    if (!keeps_stderr) {
        (void)dup2(null, STDERR_FILENO);
    }
    (void)close(null);
}

void daemon_detach(struct daemon *daemon, bool has_log_file)
{
    if (!daemon->foreground && !daemon->is_successor) {
        leave_terminal(has_log_file);
    }
    if (!daemon->foreground) {
        (void)close(daemon->report_fd);
        daemon->report_fd = -1;
    }
}

/* Returns whether stderr now leads to syslog(3). */
static bool use_syslog(void)
{
    int fd;

    if (syslog_forwarder_start(&fd) != 0) {
        return false;
    }
    (void)dup2(fd, STDERR_FILENO);
    (void)close(fd);
    return true;
}

void daemon_ready(struct daemon *daemon, bool has_log_file)
{
    assert(!daemon->is_successor);
    if (!daemon->foreground) {
        leave_terminal(has_log_file || use_syslog());
        send_report(daemon, 0, "");
    }
}

void daemon_resume(struct daemon *daemon, int report_fd, bool uses_syslog)
{
    *daemon = (struct daemon){ .report_fd = report_fd, .is_successor = true };
    if (uses_syslog) {
        (void)use_syslog();
    }
}

void daemon_failed(struct daemon *daemon, int code, const char *text)
{
    assert(code != 0);
    /* Remove it first, because the caller may retry as soon as it has the
     * report. */
    remove_pid(daemon);
    if (daemon->is_successor && daemon->report_fd < 0) {
        log_error("cannot mount again error=\"%s\"", text);
        syslog_forwarder_drain();
    } else if (daemon->foreground) {
        (void)fprintf(stderr, "gabion-fusefs: %s\n", text);
    } else {
        send_report(daemon, code, text);
    }
}
