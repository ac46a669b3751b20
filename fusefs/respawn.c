#include "fusefs/respawn.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "fusefs/mountpoint.h"

/* The pause before a new client doubles while clients live for less than the
 * longest pause. */
#define PAUSE_MS_MIN 100
#define PAUSE_MS_MAX 5000

struct parent {
    struct daemon *daemon;  /* borrowed */
    const char *mountpoint; /* borrowed */
    sigset_t stop_signals;
    bool is_stopping;
    int status; /* of the last child, from waitpid(2) */
    int64_t pause_ms;
};

static _Noreturn void exit_like_child(const struct parent *parent)
{
    _exit(WIFEXITED(parent->status) ? WEXITSTATUS(parent->status)
                                    : DAEMON_EXIT_MOUNT);
}

static void wait_for_child(struct parent *parent, pid_t child)
{
    sigset_t set = parent->stop_signals;
    sigset_t saved;

    (void)sigaddset(&set, SIGCHLD);
    (void)pthread_sigmask(SIG_BLOCK, &set, &saved);
    while (waitpid(child, &parent->status, WNOHANG) == 0) {
        int signal = sigwaitinfo(&set, NULL);

        if (signal > 0 && signal != SIGCHLD) {
            parent->is_stopping = true;
            (void)kill(child, signal);
        }
    }
    (void)pthread_sigmask(SIG_SETMASK, &saved, NULL);
}

/* Exits if the mount is no longer wanted after the pause. */
static void pause_or_exit(struct parent *parent)
{
    const struct timespec pause = { .tv_sec = parent->pause_ms / 1000,
                                    .tv_nsec =
                                        parent->pause_ms % 1000 * 1000000 };

    if (sigtimedwait(&parent->stop_signals, NULL, &pause) > 0 ||
        !mountpoint_is_dead(parent->mountpoint)) {
        exit_like_child(parent);
    }
    parent->pause_ms = MIN(parent->pause_ms * 2, PAUSE_MS_MAX);
}

/* Returns only in a new child. A fork may fail for the lack of memory that has
 * killed the last one. */
static void supervise(struct parent *parent, pid_t child)
{
    while (child != 0) {
        int64_t started_ms = clock_mono_ms();

        if (child > 0) {
            wait_for_child(parent, child);
        }
        if (parent->is_stopping || !WIFSIGNALED(parent->status) ||
            !*parent->daemon->was_ready) {
            exit_like_child(parent);
        }
        if (clock_mono_ms() - started_ms >= PAUSE_MS_MAX) {
            parent->pause_ms = PAUSE_MS_MIN;
        }
        pause_or_exit(parent);
        child = fork();
    }
}

/* Returns as fork(2) does. An inherited SIG_IGN would discard its status. */
static pid_t fork_first(struct daemon *daemon)
{
    const struct sigaction action = { .sa_handler = SIG_DFL };
    void *shared = mmap(NULL, sizeof *daemon->was_ready, PROT_READ | PROT_WRITE,
                        /* cppcheck-suppress invalidFunctionArg */
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (shared == MAP_FAILED) {
        return -1;
    }
    daemon->was_ready = shared;
    (void)sigaction(SIGCHLD, &action, NULL);
    return fork();
}

int respawn_start(struct daemon *daemon,
                  const char *mountpoint,
                  bool has_log_file,
                  struct errmsg *msg)
{
    struct parent parent = { .daemon = daemon,
                             .mountpoint = mountpoint,
                             .pause_ms = PAUSE_MS_MIN };
    pid_t child = fork_first(daemon);

    if (child < 0) {
        int rc = -errno;

        errmsg_set(msg, "cannot fork: %s", err_text(rc));
        return rc;
    }
    if (child > 0) {
        (void)sigemptyset(&parent.stop_signals);
        (void)sigaddset(&parent.stop_signals, SIGINT);
        (void)sigaddset(&parent.stop_signals, SIGTERM);
        (void)sigaddset(&parent.stop_signals, SIGHUP);
        (void)pthread_setname_np(pthread_self(), "gabion-respawn");
        daemon_detach(daemon, has_log_file);
        supervise(&parent, child);
        (void)pthread_setname_np(pthread_self(), "gabion-fusefs");
        daemon_ready(daemon, has_log_file);
        daemon->is_respawned = true;
        log_error("the client has died, mounting again mountpoint=%s signal=%d",
                  mountpoint, WTERMSIG(parent.status));
    }
    return daemon_write_pid(daemon, daemon->pid_file, msg);
}
