/* The signal thread. It unmounts while the workers keep running, so that the
 * kernel can write back pages that were changed through mmap(2). Before the
 * filesystem is mounted, a signal ends the process immediately, unless that
 * would lose the changes of a crashed client. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/signal_set.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/sync_gate.h"
#include "fusefs/ops/writebacks.h"

#include "client/api/fs_journal.h"

/* Interval at which the main thread is signaled to leave its loop. */
constexpr int WAKE_MS = 50;

/* Once the filesystem is gone, another may have its numbers. */
static int locate(const struct mount *mount, struct mountpoint_line *line)
{
    int rc = mountpoint_locate(line);

    return succession_is_connected(mount->succession) ? rc : -ENOENT;
}

int mount_locate(struct mount *mount)
{
    return locate(mount, &mount->own);
}

/* Returns whether the mount has been removed. */
static bool unmount(const struct mount *mount,
                    struct mountpoint_line *line,
                    bool lazy)
{
    return locate(mount, line) == 0 &&
           mountpoint_run("fusermount3", lazy ? "-uz" : "-u", line->path);
}

/* The mount is busy. Write back mapped pages, then detach it lazily. */
static void unmount_busy(const struct mount *mount,
                         struct mountpoint_line *line)
{
    int rc = locate(mount, line);

    if (rc != 0 && rc != -EBUSY) {
        log_warn("not unmounting: the mount is detached or hidden by another "
                 "mountpoint=%s",
                 mount->mountpoint);
        return;
    }
    log_warn("mount is busy, detaching it mountpoint=%s", line->path);
    (void)mountpoint_run("sync", "-f", line->path);
    if (!unmount(mount, line, true)) {
        log_warn(
            "cannot detach the mount, it is now disconnected: unmount the "
            "filesystems below it, then run 'fusermount3 -u' mountpoint=%s",
            line->path);
    }
}

/* All mounts that share the client end with it. The latest goes first, because
 * it may be below another. A propagated copy goes with its original. */
static void unmount_all(struct mount *mount)
{
    struct mountpoint_line *lines = nullptr;
    size_t n = 0;

    if (!mount->share.is_shared ||
        mountpoint_list(&mount->own, &lines, &n) != 0 || n == 0) {
        n = 0;
        if (!unmount(mount, &mount->own, false)) {
            unmount_busy(mount, &mount->own);
        }
    }
    while (n-- > 0) {
        if (mountpoint_update(&lines[n]) != -ENOENT &&
            !unmount(mount, &lines[n], false)) {
            unmount_busy(mount, &lines[n]);
        }
    }
    free(lines);
}

/* Wakes the main thread, or a worker that reads the device. */
static void do_nothing(int)
{
}

static void end_loop(struct mount *mount)
{
    const struct timespec pause = { .tv_nsec = WAKE_MS * 1000000L };

    mount->is_ending = true;
    /* Both need the workers. */
    fs_cache_stop(mount->ops.client);
    writebacks_stop(mount->ops.writebacks);
    fuse_session_exit(mount->ops.session);
    while (!__atomic_load_n(&mount->is_over, __ATOMIC_ACQUIRE)) {
        /* No worker may be left to notice the end of the filesystem. */
        if (!succession_is_connected(mount->succession)) {
            fs_expect_disconnect(mount->ops.client);
        }
        (void)pthread_kill(mount->main_thread, SIGUSR1);
        (void)nanosleep(&pause, nullptr);
    }
}

/* This process sends itself SIGUSR2 when the loop has ended. */
#define EXIT_SIGNALS SIGTERM, SIGINT, SIGHUP, SIGUSR2

static bool is_recovering(struct mount *mount)
{
    LOCK_GUARD(&mount->lock);
    return !mount->is_attached && mount_follows_crash(mount) &&
           !mount->inherits_nothing &&
           !__atomic_load_n(&mount->is_over, __ATOMIC_ACQUIRE);
}

/* The inherited changes get as much time as those of any other unmount. */
static void await_recovery(struct mount *mount)
{
    const struct timespec pause = { .tv_nsec = WAKE_MS * 1000000L };
    int64_t deadline_ms = clock_mono_ms() + mount->options->client.timeout_ms;

    while (is_recovering(mount)) {
        if (clock_mono_ms() >= deadline_ms) {
            if (!ledger_end_journal(mount->ledger)) {
                log_error(
                    "the cluster is unreachable, so the unsaved changes from "
                    "before the crash are lost mountpoint=%s",
                    mount->mountpoint);
            }
            return;
        }
        (void)nanosleep(&pause, nullptr);
    }
}

/* Returns only when there is something to unmount. */
static void end_unless_attached(struct mount *mount)
{
    LOCK_GUARD(&mount->lock);
    if (!mount->is_attached) {
        daemon_failed(mount->daemon, DAEMON_EXIT_INTERRUPTED, "interrupted");
        _exit(DAEMON_EXIT_INTERRUPTED);
    }
}

static void *wait_for_signals(void *context)
{
    struct mount *mount = context;
    const sigset_t set = SIGNAL_SET(EXIT_SIGNALS);
    int signal = 0;

    if (sigwait(&set, &signal) != 0 || signal == SIGUSR2) {
        return nullptr;
    }
    mount->is_stopping = true;
    await_recovery(mount);
    end_unless_attached(mount);
    if (!succession_is_connected(mount->succession)) {
        return nullptr; /* the loop ends by itself */
    }
    log_info("unmounting on a signal signal=%s", sigabbrev_np(signal));
    echo_yield(mount->echo);
    sync_gate_stop(mount->ops.channel.gate);
    if (!mount->succession->origin->is_by_descriptor) {
        unmount_all(mount);
        if (mountpoint_is_covered(mount->mountpoint)) {
            log_error("the mount has been disconnected by a signal; restart "
                      "its unit mountpoint=%s",
                      mount->mountpoint);
        }
    }
    end_loop(mount);
    return nullptr;
}

int mount_signals_start(struct mount *mount)
{
    struct sigaction action = { .sa_handler = do_nothing };

    (void)SIGNAL_SET_BLOCKED(EXIT_SIGNALS);
    (void)sigemptyset(&action.sa_mask);
    (void)sigaction(SIGUSR1, &action, nullptr);
    (void)sigaction(SIGUSR2, &action, nullptr);
    mount->main_thread = pthread_self();
    return -pthread_create(&mount->signal_thread, nullptr, wait_for_signals,
                           mount);
}

void mount_signals_stop(struct mount *mount)
{
    __atomic_store_n(&mount->is_over, true, __ATOMIC_RELEASE);
    (void)pthread_kill(mount->signal_thread, SIGUSR2);
    (void)pthread_join(mount->signal_thread, nullptr);
}
