#include "fusefs/unit/cover.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/signal_set.h"
#include "common/thread/spawn.h"
#include "fusefs/process/daemon.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/manager_unit.h"
#include "fusefs/system/mountpoint.h"
#include "fusefs/unit/cover_server.h"

/* The period of the checks while the machine boots, and afterwards. */
constexpr int BOOTING_MS = 100;
constexpr int RUNNING_MS = 1000;

/* A call that has passed the mount point just before the real mount appeared
 * has this long to arrive. */
constexpr int LINGER_MS = 1000;

/* How long before systemd's time limit the unit counts as started. A machine
 * that boots may be overloaded. */
constexpr int MARGIN_MS = 15000;

#define DEFAULTS "GABION_MOUNT_DEFAULTS"

struct cover {
    const struct succession *succession; /* borrowed */
    const char *mountpoint;              /* borrowed */
    struct mountpoint_line own;
    struct cover_server server;
    struct daemon daemon;
    sigset_t signals;    /* that are blocked */
    int64_t begin_ms;    /* when this process began */
    int64_t limit_ms;    /* see manager_unit_timeout_ms() */
    int64_t patience_ms; /* when the boot has waited long enough */
    pid_t command;       /* the one that connects; 0: not started yet */
    bool is_stopping;    /* by a signal, its unit or an unmount */
};

/* systemd's own limit would kill the processes that are still trying. */
static bool is_near_limit(struct cover *cover)
{
    if (cover->limit_ms == 0) {
        cover->limit_ms = manager_unit_timeout_ms(cover->mountpoint);
    }
    return cover->limit_ms > 0 &&
           clock_mono_ms() - cover->begin_ms >=
               cover->limit_ms - MIN(cover->limit_ms / 2, MARGIN_MS);
}

/* Returns 0, or the exit code after a failure. */
static int start_command(struct cover *cover)
{
    const struct spawn command = { (const char *const *)cover->succession->argv,
                                   cover->succession->origin->program,
                                   .flags = POSIX_SPAWN_SETSIGMASK };
    int rc;

    assert(cover->command == 0);
    rc = spawn_start(&command, &cover->command);
    if (rc != 0) {
        log_error("cannot start the client error=\"%s\"", err_exec_text(rc));
        return DAEMON_EXIT_MOUNT;
    }
    cover->patience_ms = clock_mono_ms() + COVER_WAIT_MS;
    return 0;
}

/* The network waits for the early boot, so that must not wait for the mount.
 * The rest of the boot shares one allowance. */
static int64_t find_deadline(const struct cover *cover,
                             enum manager_state state)
{
    switch (state) {
    case MANAGER_INITIALIZING:
    case MANAGER_STOPPING:
        return 0;
    case MANAGER_STARTING:
        return cover->patience_ms;
    case MANAGER_RUNNING:
        return INT64_MAX;
    case MANAGER_UNKNOWN:
        break;
    }
    return cover->server.deadline_ms;
}

/* Returns whether a signal has come that ends the mount. */
static bool await_signal(const struct cover *cover, int64_t timeout_ms)
{
    const struct timespec timeout = { timeout_ms / 1000,
                                      timeout_ms % 1000 * 1000000 };
    int signal = sigtimedwait(&cover->signals, nullptr, &timeout);

    return signal > 0 && signal != SIGCHLD;
}

/* Returns the exit code of the command. */
static int await_command(struct cover *cover)
{
    int status = 0;
    int code = 0;

    while (code == 0 && (cover->command == 0 ||
                         waitpid(cover->command, &status, WNOHANG) == 0)) {
        enum manager_state state = manager_get_state();
        bool is_early = cover->command == 0;

        cover->server.deadline_ms = find_deadline(cover, state);
        cover->is_stopping |= mountpoint_update(&cover->own) == -ENOENT ||
                              (cover->daemon.report_fd >= 0 &&
                               manager_unit_is_stopping(cover->mountpoint));
        if (cover->is_stopping && is_early) {
            return DAEMON_EXIT_INTERRUPTED;
        }
        if (cover->is_stopping) {
            (void)kill(cover->command, SIGTERM);
        } else if (is_early && !manager_unit_waits(cover->mountpoint)) {
            code = start_command(cover);
        }
        if (cover->daemon.report_fd >= 0 &&
            (is_near_limit(cover) || clock_mono_ms() >= cover->patience_ms)) {
            log_warn("the unit counts as started, but calls fail until it has "
                     "connected mountpoint=%s",
                     cover->mountpoint);
            daemon_report(&cover->daemon, 0);
        }
        cover->is_stopping |=
            await_signal(cover, state == MANAGER_RUNNING && !is_early &&
                                        cover->daemon.report_fd < 0
                                    ? RUNNING_MS
                                    : BOOTING_MS);
    }
    return code != 0           ? code
           : WIFEXITED(status) ? WEXITSTATUS(status)
                               : DAEMON_EXIT_MOUNT;
}

/* A mount by hand may have come first, which fails the command. After another
 * failure, systemd must find no mount, or it takes the unit for started. */
static int finish(struct cover *cover, int code)
{
    struct mountpoint_line top;
    bool has_top = mountpoint_find(cover->mountpoint, &top) == 0;

    if (has_top && mountpoint_is_gabion(&top)) {
        bool is_late = cover->daemon.report_fd < 0;

        cover->server.is_covered = true;
        daemon_report(&cover->daemon, 0);
        (void)poll(nullptr, 0, LINGER_MS);
        if (is_late && !cover->is_stopping) {
            manager_unit_revive_dependents(cover->mountpoint);
        }
        return 0;
    }
    if (!cover->is_stopping && cover->daemon.report_fd < 0) {
        log_error("the mount has failed, and its calls fail with ENOTCONN; "
                  "remove the cause, and run 'systemctl restart %s'",
                  cover->mountpoint);
    } else if (has_top && top.id == cover->own.id &&
               mountpoint_is_same_filesystem(&top, &cover->own) &&
               cover->daemon.report_fd >= 0) {
        (void)mountpoint_detach(cover->mountpoint);
    }
    daemon_report(&cover->daemon, cover->is_stopping ? 0
                                  : code != 0        ? code
                                                     : DAEMON_EXIT_MOUNT);
    return code;
}

/* Call before the server's thread starts. */
static int prepare(struct cover *cover)
{
    const char *others = getenv(DEFAULTS); /* NOLINT: one thread */
    char *defaults;
    int rc;

    cover->signals = SIGNAL_SET_BLOCKED(SIGINT, SIGTERM, SIGHUP, SIGCHLD);
    if (asprintf(&defaults, "retry=infinity,%s",
                 others != nullptr ? others : "") < 0) {
        return -ENOMEM;
    }
    rc = setenv(DEFAULTS, defaults, 1) == 0 ? 0 : -errno; /* NOLINT: likewise */
    free(defaults);
    return rc;
}

/* An automount covers the directory already. */
static bool is_needed(const struct succession *succession)
{
    struct mountpoint_line top;

    return !succession->origin->is_by_descriptor && manager_is_available() &&
           mountpoint_is_helper() && manager_is_in_mount_unit() &&
           mountpoint_find(succession->origin->mountpoint, &top) == -ENOENT;
}

void cover_run_if_needed(const struct succession *succession,
                         const char *source)
{
    struct cover cover = { .succession = succession,
                           .mountpoint = succession->origin->mountpoint,
                           .begin_ms = clock_mono_ms(),
                           .patience_ms = INT64_MAX };
    struct errmsg msg = { "" };
    int rc;

    if (!is_needed(succession)) {
        return;
    }
    cover.server.deadline_ms = find_deadline(&cover, manager_get_state());
    cover.server.device = cover_server_mount(source, cover.mountpoint);
    if (cover.server.device < 0) {
        log_warn("cannot cover the mount point error=\"%s\"",
                 err_text(cover.server.device));
        return;
    }
    rc = mountpoint_find(cover.mountpoint, &cover.own);
    rc = rc != 0
             ? rc
             : daemon_start(&cover.daemon, false, cover.server.device, &msg);
    rc = rc != 0 ? rc : prepare(&cover);
    rc = rc != 0 ? rc : cover_server_start(&cover.server);
    if (rc != 0) {
        log_error("cannot start " COVER_NAME " error=\"%s\"", err_text(rc));
        (void)mountpoint_detach(cover.mountpoint);
        _exit(DAEMON_EXIT_MOUNT);
    }
    (void)pthread_setname_np(pthread_self(), COVER_NAME);
    _exit(finish(&cover, await_command(&cover)));
}
