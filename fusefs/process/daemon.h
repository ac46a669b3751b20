/* Daemonization. The mount command returns when the mount is usable, or prints
 * the error to its stderr if mounting fails.
 *
 * daemon_start() forks early, before gRPC or any thread is started. The child
 * performs the mount and reports the result through a pipe: the exit code in
 * one byte, then a message. */
#pragma once

#include "common/err.h"

#include "client/ledger/handover_marks.h"

/* Exit codes of mount(8). */
constexpr int DAEMON_EXIT_USAGE = 1;
constexpr int DAEMON_EXIT_INTERRUPTED = 8;
constexpr int DAEMON_EXIT_MOUNT = 32;

struct daemon {
    int report_fd REBUILT;   /* pipe to the parent; -1: none */
    bool foreground REBUILT; /* the process has not forked */
    char *pid_file REBUILT;  /* owned: absolute; NULL: none has been written */
    bool is_successor REBUILT; /* see daemon_resume() */
};

/* Fork, unless `foreground`. The parent waits in this function for the child's
 * report, prints any error, and exits. Only the child returns; it has its own
 * session, unless an automounter has started it, but still shares the parent's
 * stderr. SIGINT, SIGTERM and SIGHUP must be blocked; the waiting parent
 * forwards them as SIGTERM. The child keeps `device_fd`, unless it is -1.
 * Errors: described in `msg` */
MUST_CHECK int daemon_start(struct daemon *daemon,
                            bool foreground,
                            int device_fd,
                            struct errmsg *msg);

/* In place of daemon_start() and daemon_ready(), for a process that takes over
 * a mount. daemon_failed() reports to `report_fd`, unless it is -1. */
void daemon_resume(struct daemon *daemon, int report_fd, bool uses_syslog);

/* Open the log file for appending and make it stderr. Call before logging
 * anything that the user does not see. Does nothing if `path` is NULL.
 * Errors: those of open(2), described in `msg` */
MUST_CHECK int daemon_open_log(const char *path, struct errmsg *msg);

/* Write the caller's process id to a file. Does nothing if `path` is NULL.
 * Errors: those of open(2) and write(2), described in `msg` */
MUST_CHECK int daemon_write_pid(struct daemon *daemon,
                                const char *path,
                                struct errmsg *msg);

/* Remove the pid file and drain the log, before the process exits. */
void daemon_end(struct daemon *daemon);

/* Release the working directory and the descriptors of the mount command, and
 * leave the report to a child process. Starts no thread. */
void daemon_detach(struct daemon *daemon, bool has_log_file);

/* Report that the mount is usable, so that the parent exits with 0. Detaches
 * stdin and stdout. Without a log file, redirects stderr to syslog(3). */
void daemon_ready(struct daemon *daemon, bool has_log_file);

/* Report that mounting has failed, so that the parent prints `text` and exits
 * with `code`. In the foreground, this process prints `text`; after a respawn,
 * it logs it. */
void daemon_failed(struct daemon *daemon, int code, const char *text);

/* Only let the parent exit with `code`, unless it has had a report. */
void daemon_report(struct daemon *daemon, int code);
