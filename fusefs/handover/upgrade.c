/* The old process's part of an upgrade, on the thread that serves the request.
 * It can go on serving after any failure before its last message.
 *
 *     old                                   new (takeover.c)
 *     starts the program             ───►   connects to the cluster
 *     flushes, pauses, saves         ◄───
 *                                    ───►   loads
 *     announces it to the parent     ◄───
 *                                    ───►   replies and serves
 *     exits                          ◄───
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/upgrade_request.h"
#include "fusefs/options/changes.h"
#include "fusefs/process/guard.h"
#include "fusefs/process/respawn.h"

#include "client/api/fs_journal.h"

/* A request in progress may need one that the pause holds back. So a pause that
 * does not become quiet ends, and the next one lasts twice as long. */
constexpr int QUIET_MS_MIN = 100;
constexpr int QUIET_MS_MAX = 1600;
constexpr int SERVE_MS = 20;

/* The limit of each later step of the pause, and the inodes that extend it by a
 * millisecond. */
constexpr int STEP_MS = 5000;
constexpr int INODES_PER_MS = 100;

constexpr int POLL_MS = 100;

struct upgrade {
    struct mount *mount;    /* borrowed */
    struct succession next; /* owns the descriptors that differ */
    int socket;             /* to the new process; -1: none */
    pid_t pid;              /* of that process; 0: none */
    int64_t paused_ms;      /* when the last pause began; clock_boot_ms() */
    size_t n_inodes;
    struct errmsg why; /* of a failure */
};

static bool is_cancelled(const struct upgrade *upgrade)
{
    return upgrade->mount->is_stopping || ops_is_interrupted();
}

/* A report is as in fusefs/process/daemon.h. */
static int await_report(struct upgrade *upgrade, int64_t limit_ms)
{
    struct pollfd polled = { .fd = upgrade->socket, .events = POLLIN };
    int64_t deadline_ms = clock_mono_ms() + limit_ms;
    char report[sizeof upgrade->why.text] = "";

    while (poll(&polled, 1, POLL_MS) <= 0) {
        if (is_cancelled(upgrade)) {
            errmsg_set(&upgrade->why, "interrupted");
            return -EINTR;
        }
        if (clock_mono_ms() >= deadline_ms) {
            errmsg_set(&upgrade->why,
                       "the new program did not respond within %.0f s",
                       ops_seconds(limit_ms));
            return -ETIMEDOUT;
        }
    }
    if (recv(upgrade->socket, report, sizeof report - 1, 0) <= 0) {
        errmsg_set(&upgrade->why, "the new program has exited; see the log");
        return -ECHILD;
    }
    errmsg_set(&upgrade->why, "%s", report + 1);
    return report[0] == 0 ? 0 : -ECHILD;
}

static int run_next_step(struct upgrade *upgrade)
{
    (void)send(upgrade->socket, "", 1, MSG_NOSIGNAL); /* or no report comes */
    return await_report(upgrade,
                        STEP_MS + (int64_t)upgrade->n_inodes / INODES_PER_MS);
}

/* Write what the new process needs in order to connect. */
static int begin_state(struct upgrade *upgrade)
{
    const struct ops_context *ops = &upgrade->mount->ops;
    Gabion__SavedMount saved = GABION__SAVED_MOUNT__INIT;
    struct arena arena = { 0 };
    int rc = succession_new_file(&upgrade->next, SUCCESSION_STATE);

    saved.nodes = fs_list_nodes(ops->client, &arena);
    saved.identity = fs_save_identity(ops->client, &arena);
    saved.damage = ops_save_damage(ops, &arena);
    if (rc == 0) {
        rc = succession_write(upgrade->next.fds[SUCCESSION_STATE], &saved.base);
    }
    arena_close(&arena);
    return rc;
}

/* Give the successor an origin with the changes of options too. The parent
 * keeps that for those after a crash. */
static int change_origin(struct upgrade *upgrade, pid_t caller, int changes_fd)
{
    struct succession *next = &upgrade->next;
    Gabion__MountOrigin origin = *next->origin;
    struct arena arena = { 0 };
    const char *changes = changes_read(caller, changes_fd, &arena);
    int rc = changes != nullptr ? succession_new_file(next, SUCCESSION_ORIGIN)
                                : -EPERM;

    if (rc == 0) {
        origin.changed_options =
            arena_printf(&arena, "%s%s", origin.changed_options, changes);
        rc = succession_write(next->fds[SUCCESSION_ORIGIN], &origin.base);
    }
    arena_close(&arena);
    errmsg_set(&upgrade->why, "cannot take the new options: %s",
               rc == -EPERM ? "the client is in another mount namespace"
                            : err_text(rc));
    return rc;
}

static int start_program(struct upgrade *upgrade)
{
    struct mount *mount = upgrade->mount;
    struct succession *next = &upgrade->next;
    int rc = succession_new_file(next, SUCCESSION_LEDGER);

    rc = rc != 0 ? rc : begin_state(upgrade);
    rc = rc != 0
             ? rc
             : succession_new_socket(next, SUCCESSION_PEER, &upgrade->socket);
    rc = rc != 0 ? rc
                 : succession_spawn(next, next->origin->program, &upgrade->pid);
    succession_close_fd(next, SUCCESSION_PEER);
    if (rc != 0) {
        errmsg_set(&upgrade->why, "cannot start %s: %s", next->origin->program,
                   err_exec_text(rc));
        return rc;
    }
    return await_report(upgrade, mount->options->client.timeout_ms);
}

/* Errors: those of ops_save() and succession_write() */
static int save(struct upgrade *upgrade)
{
    Gabion__SavedMount saved = GABION__SAVED_MOUNT__INIT;
    struct arena arena = { 0 };
    int rc;

    ops_set_deadline(clock_mono_ms() + STEP_MS);
    rc = ops_save(&upgrade->mount->ops, &arena, &saved);
    ops_set_deadline(0);
    if (rc == 0) {
        upgrade->n_inodes = saved.n_inode;
        saved.echo = echo_save(upgrade->mount->echo, &arena);
        saved.upgrade = SAVED_NEW(&arena, saved_upgrade);
        saved.upgrade->unique = channel_unique();
        saved.upgrade->version = arena_strdup(&arena, upgrade->mount->version);
        saved.upgrade->paused_ms = upgrade->paused_ms;
        rc = succession_write(upgrade->next.fds[SUCCESSION_STATE], &saved.base);
    }
    arena_close(&arena);
    return rc;
}

/* Errors: -EAGAIN the mount has not become quiet; those of save() */
static int try_pause(struct upgrade *upgrade, int64_t quiet_ms)
{
    struct channel *channel = &upgrade->mount->ops.channel;

    upgrade->paused_ms = clock_boot_ms();
    while (clock_boot_ms() - upgrade->paused_ms < quiet_ms) {
        int rc = channel_pause(channel) ? save(upgrade) : -EAGAIN;

        if (rc != -EAGAIN) {
            return rc;
        }
        (void)poll(nullptr, 0, 1);
    }
    intake_resume(channel->intake);
    (void)poll(nullptr, 0, quiet_ms < QUIET_MS_MAX ? SERVE_MS : QUIET_MS_MAX);
    return -EAGAIN;
}

static int pause_and_save(struct upgrade *upgrade)
{
    struct mount *mount = upgrade->mount;
    int64_t deadline_ms = clock_mono_ms() + mount->options->client.timeout_ms;
    int64_t quiet_ms = QUIET_MS_MIN;
    int rc = echo_stop(mount->echo);

    if (rc != 0) {
        errmsg_set(&upgrade->why,
                   "the process for inotify is waiting for another call on the "
                   "mount; see 'gabion status'");
        return rc;
    }
    do {
        ops_set_deadline(deadline_ms);
        rc = fs_prepare_save(mount->ops.client);
        ops_set_deadline(0);
        if (rc == 0) {
            rc = try_pause(upgrade, quiet_ms);
            quiet_ms = backoff_next(quiet_ms, 0, QUIET_MS_MAX);
        } else {
            (void)poll(nullptr, 0, POLL_MS);
        }
    } while (rc == -EAGAIN && clock_mono_ms() < deadline_ms &&
             !is_cancelled(upgrade));
    if (rc == -EAGAIN || rc == -EINTR) {
        errmsg_set(&upgrade->why, "calls on the mount are waiting for the "
                                  "cluster; see 'gabion status'");
    } else if (rc != 0) {
        errmsg_set(&upgrade->why, "cannot save the changes of the mount: %s",
                   err_text(rc));
    }
    return rc;
}

/* After success the lock stays held, so that no signal unmounts. */
static int commit(struct upgrade *upgrade)
{
    struct mount *mount = upgrade->mount;
    int rc;

    (void)pthread_mutex_lock(&mount->lock);
    rc = is_cancelled(upgrade) ? -EINTR
                               : respawn_announce(&upgrade->next, upgrade->pid);
    if (rc != 0) {
        (void)pthread_mutex_unlock(&mount->lock);
        errmsg_set(&upgrade->why, "cannot hand over: %s", err_text(rc));
    }
    return rc;
}

[[noreturn]] static void hand_over(struct upgrade *upgrade, fuse_req_t req)
{
    struct mount *mount = upgrade->mount;
    struct errmsg text;

    fs_abandon(mount->ops.client);
    (void)ledger_end_journal(mount->ledger); /* it has no change (H3) */
    guard_stop(mount->guard);
    metrics_http_stop(mount->metrics);
    if (run_next_step(upgrade) != 0) {
        errmsg_set(&text, "handed over, but not confirmed: %s",
                   upgrade->why.text);
        (void)fuse_reply_buf(ops_end(req), text.text, strlen(text.text));
    }
    if (mount->is_stopping) {
        (void)kill(upgrade->pid, SIGTERM);
    }
    _exit(0);
}

/* The program may be waiting for this mount, so it is reaped last. */
static void roll_back(struct upgrade *upgrade)
{
    struct ops_context *ops = &upgrade->mount->ops;

    fs_thaw(ops->client);
    intake_resume(ops->channel.intake);
    echo_start(upgrade->mount->echo, &upgrade->mount->own);
    if (upgrade->pid > 0) {
        (void)kill(-upgrade->pid, SIGKILL);
        (void)kill(upgrade->pid, SIGKILL);
        while (waitpid(upgrade->pid, nullptr, 0) < 0 && errno == EINTR) {
        }
    }
    if (upgrade->socket >= 0) {
        (void)close(upgrade->socket);
    }
    for (enum succession_fd i = 0; i < SUCCESSION_N_FDS; i++) {
        if (upgrade->next.fds[i] != upgrade->mount->succession->fds[i]) {
            succession_close_fd(&upgrade->next, i);
        }
    }
}

void upgrade_serve(void *context, fuse_req_t req, int changes_fd)
{
    struct mount *mount = context;
    struct upgrade upgrade = { .mount = mount,
                               .socket = -1,
                               .why = { UPGRADE_REPLY_BUSY } };
    struct errmsg text;

    if (!atomic_exchange(&mount->is_upgrading, true)) {
        upgrade.next = *mount->succession;
        upgrade.next.journal_lock = -1;
        if ((changes_fd < 0 || change_origin(&upgrade, fuse_req_ctx(req)->pid,
                                             changes_fd) == 0) &&
            start_program(&upgrade) == 0 && pause_and_save(&upgrade) == 0 &&
            run_next_step(&upgrade) == 0 && commit(&upgrade) == 0) {
            hand_over(&upgrade, req);
        }
        roll_back(&upgrade);
        mount->is_upgrading = false;
    }
    log_warn("cannot upgrade, this process goes on mountpoint=%s error=\"%s\"",
             mount->mountpoint, upgrade.why.text);
    errmsg_set(&text, "not upgraded, and still in service: %s",
               upgrade.why.text);
    (void)fuse_reply_buf(ops_end(req), text.text, strlen(text.text));
}
