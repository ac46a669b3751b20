/* The thread that watches the connection to the cluster. It logs whether the
 * mount is connected, waiting or dead, because `systemctl status` shows the end
 * of a mount unit's log, and has no other place for a state.
 *
 * It also bounds a shutdown of the machine. A program, the unmount and the last
 * flush would each wait for a missing cluster in turn, and with `hard` without
 * end. They therefore share one allowance. When that is used up, the process
 * leaves its unsaved changes in the journal, and exits. The mount then fails
 * all calls at once, and still covers the local directory.
 *
 * A mount that has ended during an outage does not wait at all, if its journal
 * has all its changes. */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/scope.h"

#include "client/api/fs_journal.h"
#include "client/api/fs_outage.h"
#include "client/api/mount_overlap.h"

constexpr int CONNECTED_MS = 2000; /* the periods of the checks */
constexpr int WAITING_MS = 1000;

/* The state is logged again, or other messages would displace it. */
constexpr int REPEAT_MS = 60000;

/* A request that is this old counts as waiting for the cluster. */
constexpr int STALLED_MS = 2000;

/* The allowance, unless timeout= is less. systemd gives a unit 90 s to stop. */
constexpr int SHUTDOWN_MS = 30000;

/* `client` is NULL if it has not taken over the changes of a crashed one. With
 * this exit code, the parent starts no successor. */
[[noreturn]] static void abandon(struct mount *mount, struct client *client)
{
    (void)pthread_mutex_lock(&mount->lock); /* against a second caller */
    if (client != nullptr) {
        if (!fs_outage_leave_unsaved(client)) {
            fs_outage_log_unsaved(client);
        }
    } else if (!mount->inherits_nothing && !ledger_end_journal(mount->ledger)) {
        log_error("the unsaved changes from before the crash are lost");
    }
    log_error("disconnecting the mount, because the machine is shutting down "
              "and the cluster is unreachable mountpoint=%s",
              mount->mountpoint);
    daemon_end(mount->daemon);
    _exit(DAEMON_EXIT_INTERRUPTED);
}

/* Requests that wait for the cluster may keep the loop from ending. */
static bool has_ended_locked(struct mount *mount)
{
    return __atomic_load_n(&mount->is_over, __ATOMIC_ACQUIRE) ||
           mount->is_ending || !succession_is_connected(mount->succession);
}

/* The last flush gets one period, because the outage may concern only shards
 * and nodes that it does not need. */
static void leave_if_ended(struct mount *mount, struct client *client)
{
    bool had_ended = mount->monitor.has_ended;

    LOCK_GUARD(&mount->lock);
    mount->monitor.has_ended = has_ended_locked(mount);
    if (had_ended && ledger_journal_has_changes(mount->ledger) &&
        fs_outage_leave_unsaved(client)) {
        log_info("unmounted mountpoint=%s", mount->mountpoint);
        daemon_end(mount->daemon);
        _exit(0);
    }
}

/* Whether a program or the end of this process is being delayed. */
static bool is_stalled(struct mount *mount)
{
    LOCK_GUARD(&mount->lock);
    return __atomic_load_n(&mount->is_over, __ATOMIC_ACQUIRE) ||
           inflight_oldest_ms(mount->ops.channel.inflight) >= STALLED_MS;
}

/* The mount has been delaying something since the last check. */
static void charge_shutdown(struct mount *mount,
                            struct client *client,
                            int64_t elapsed_ms)
{
    struct mount_monitor *monitor = &mount->monitor;

    assert(elapsed_ms >= 0);
    if (monitor->charged_ms > 0 || manager_is_stopping()) {
        monitor->charged_ms += elapsed_ms;
    }
    if (monitor->charged_ms >=
        MIN(mount->options->client.timeout_ms, SHUTDOWN_MS)) {
        abandon(mount, client);
    }
}

/* `awaited` is empty if the mount is connected. */
static void log_state(struct mount *mount, const struct errmsg *awaited)
{
    struct mount_monitor *monitor = &mount->monitor;
    const char *identity = mount->options->client.identity;
    struct errmsg trouble = { "" };
    struct errmsg refusal;
    int64_t now_ms = clock_mono_ms();

    if (fs_outage_is_refused(monitor->client, &refusal)) {
        errmsg_set(
            &trouble,
            "the mount is dead, because %s; unmount it with 'umount -l', "
            "put a new identity from 'gabion client add' in %s, and "
            "start its unit or mount again",
            refusal.text, identity != nullptr ? identity : "its file");
    } else if (fs_scope(monitor->client).is_evicted) {
        errmsg_set(
            &trouble,
            "the mount is dead, because it has been evicted; "
            "unmount it with 'umount -l', and start its unit or mount again");
    } else if (awaited->text[0] != '\0') {
        errmsg_set(&trouble, "not connected, waiting for %s", awaited->text);
    } else if (fs_outage_has_bad_identity(monitor->client)) {
        errmsg_set(&trouble,
                   "the identity file %s is unusable, so the mount will not "
                   "start again; put the file back, or get a new one with "
                   "'gabion client add'",
                   identity);
    }
    if (monitor->logged_ms != 0 &&
        strcmp(trouble.text, monitor->logged.text) == 0 &&
        (trouble.text[0] == '\0' || now_ms - monitor->logged_ms < REPEAT_MS)) {
        return;
    }
    monitor->logged = trouble;
    monitor->logged_ms = now_ms;
    if (trouble.text[0] != '\0') {
        log_warn("%s", trouble.text);
    } else {
        log_info("connected to the cluster");
    }
}

/* A worker_step. */
static int64_t check(void *context)
{
    struct mount *mount = context;
    struct mount_monitor *monitor = &mount->monitor;
    struct client *client = monitor->client;
    struct errmsg awaited = { "" };
    int64_t now_ms = clock_mono_ms();
    int64_t elapsed_ms = MIN(now_ms - monitor->checked_ms, CONNECTED_MS);
    bool is_first = monitor->logged_ms == 0;
    bool is_waiting;

    monitor->checked_ms = now_ms;
    if (client == nullptr) {
        if (!mount_follows_crash(mount)) {
            return WORKER_NO_TIMER;
        }
        charge_shutdown(mount, nullptr, elapsed_ms);
        return WAITING_MS;
    }
    is_waiting = fs_outage_find(client, &awaited);
    mount->ops.is_cut_off = is_waiting;
    if (!is_waiting) {
        mount_journal_check(mount);
    }
    log_state(mount, &awaited);
    if (is_waiting) {
        leave_if_ended(mount, client);
    }
    if (is_waiting && is_stalled(mount)) {
        charge_shutdown(mount, client, elapsed_ms);
    } else if (!is_waiting && is_first) {
        fs_outage_learn_space(client);
    }
    return is_waiting ? WAITING_MS : CONNECTED_MS;
}

int mount_monitor_start(struct mount *mount)
{
    mount->monitor.checked_ms = clock_mono_ms();
    return worker_start(&mount->monitor.worker, "monitor", check, mount, 0);
}

void mount_monitor_attach(struct mount *mount)
{
    assert(mount->ops.client != nullptr);
    mount->monitor.client = mount->ops.client;
    /* `systemctl status` omits what precedes a unit's start. systemd may take a
     * second to notice a mount that it has not made itself. */
    if (scope_is_own()) {
        worker_wake_in(&mount->monitor.worker, CONNECTED_MS);
    } else {
        worker_wake(&mount->monitor.worker);
    }
}

void mount_monitor_stop(struct mount *mount)
{
    worker_stop(&mount->monitor.worker);
}

/* systemd's journal is gone by the time that it ends a mount which has stayed.
 */
void mount_monitor_refuse_unmount(void *context, int rc)
{
    struct mount *mount = context;

    assert(rc != 0);
    if (!manager_is_stopping()) {
        return;
    }
    if (rc == -ETIMEDOUT || rc == -EHOSTUNREACH) {
        abandon(mount, mount->ops.client);
    }
    fs_outage_log_unsaved(mount->ops.client);
}
