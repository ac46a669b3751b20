/* A process takes over a mount: from a live one (upgrade.c), or after a crash.
 */
#include <errno.h>
#include <linux/fuse.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster/map/level_floor.h"
#include "common/clock.h"
#include "common/log.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/upgrade_request.h"
#include "fusefs/process/respawn.h"
#include "fusefs/system/fuseblk.h"

/* How long the whole mount waits for the recovered changes to be committed. */
constexpr int SEND_MS = 3000;

static bool has_changes(const Gabion__SavedMount *saved)
{
    return saved->n_op + saved->n_file > 0;
}

/* An upgrade passes an empty ledger, and the parent that of a crashed client.
 */
int takeover_prepare(struct mount *mount)
{
    struct succession *succession = mount->succession;
    int rc = 0;

    if (mount_follows_crash(mount)) {
        rc = crash_open_ledger(mount);
        mount->inherits_nothing = rc == 0 && !has_changes(mount->saved);
        crash_stop_if_unmounted(mount);
    } else if (succession->is_successor) {
        mount->saved = succession_read(succession->fds[SUCCESSION_STATE],
                                       &gabion__saved_mount__descriptor,
                                       &mount->inherited);
    }
    if (rc == 0 && succession->fds[SUCCESSION_LEDGER] < 0) {
        rc = succession_new_file(succession, SUCCESSION_LEDGER);
    }
    if (rc == 0 && mount->ledger == nullptr) {
        rc = ledger_create(succession->fds[SUCCESSION_LEDGER], &mount->ledger);
    }
    if (rc == 0) {
        mount_journal_require(mount);
    }
    crash_count_faults(mount->ledger);
    return rc;
}

/* The configured addresses come last, because another cluster may have them by
 * now. */
static void add_seeds(const Gabion__SavedNodes *nodes,
                      struct arena *arena,
                      struct client_config *config)
{
    char **seeds = ARENA_NEW(arena, char *, nodes->n_address + config->n_seeds);

    for (size_t i = 0; i < nodes->n_address; i++) {
        seeds[i] = arena_strdup(arena, nodes->address[i]);
    }
    memcpy(seeds + nodes->n_address, config->seeds,
           config->n_seeds * sizeof *seeds);
    config->seeds = seeds;
    config->n_seeds += nodes->n_address;
}

void takeover_configure(struct mount *mount, struct client_config *config)
{
    const Gabion__MountOrigin *origin = mount->succession->origin;
    const Gabion__SavedMount *saved = mount->saved;

    config->cluster = origin->cluster;
    config->root = origin->root;
    config->legacy_inode_numbers = origin->legacy_inode_numbers;
    if (saved == nullptr) {
        return;
    }
    if (saved->nodes != nullptr) {
        add_seeds(saved->nodes, &mount->succession->arena, config);
    }
    config->predecessor = saved;
    config->session = saved->session != nullptr ? saved->session->number : 0;
    config->read_only = config->read_only || saved->damage != nullptr;
    /* client.conf may have gained `sync`, with which leases could not even be
     * returned. That then acts as `dirsync` until the next handover. */
    if (config->sync_data && saved->n_lease + saved->n_op > 0) {
        config->leases = false;
        config->sync_data = false;
    }
}

/* The kernel sends INIT only once, but libfuse needs it in each process. */
static int open_session(struct mount *mount, struct errmsg *msg)
{
    const Gabion__MountOrigin *origin = mount->succession->origin;
    struct channel *channel = &mount->ops.channel;
    int rc = mount_open_channel(mount);

    if (rc == 0) {
        channel_repeat_init(channel, origin->init.data, origin->init.len);
        fuse_session_process_buf(
            mount->ops.session,
            &(struct fuse_buf){ .mem = channel->init,
                                .size = channel->init_size });
        rc = channel->max_write >= origin->max_write ? 0 : -EPROTO;
    }
    if (rc == 0 && origin->device_major != 0) {
        rc = fuseblk_pin_namespace();
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot continue the FUSE connection: %s",
                   err_text(rc));
    }
    mount->own.id = origin->mount_id;
    mount->own.device_major = origin->device_major;
    mount->own.device_minor = origin->device_minor;
    return rc;
}

/* No other process has the state any more, so a failure is a crash. */
static void resume(struct mount *mount, const Gabion__SavedMount *saved)
{
    int rc = ops_attach_cache(&mount->ops, mount_device(mount));

    rc = rc != 0 ? rc : fs_resume(mount->ops.client, saved);
    if (rc != 0) {
        log_error("cannot resume the mount error=\"%s\"", err_text(rc));
        abort();
    }
    mount->is_attached = true;
    /* Once the filesystem is gone, another may have its numbers. */
    if (succession_is_connected(mount->succession)) {
        mount_start_guard(mount);
    }
}

/* ------------------------------------------------------------------ upgrade */

static void report(const struct mount *mount)
{
    (void)send(mount->daemon->report_fd, "", 1, MSG_NOSIGNAL);
}

/* If the old process has died, it may have announced this one to the parent,
 * which must then see a crash. */
static void await_next_step(const struct mount *mount)
{
    char unused;

    report(mount);
    /* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection) */
    if (TEMP_FAILURE_RETRY(recv(mount->daemon->report_fd, &unused, 1, 0)) !=
        1) {
        (void)raise(SIGKILL);
    }
}

[[noreturn]] static void give_up(struct mount *mount, const struct errmsg *msg)
{
    daemon_failed(mount->daemon, DAEMON_EXIT_MOUNT, msg->text);
    _exit(DAEMON_EXIT_MOUNT);
}

/* The parent drops the old ledger before the command has its reply. */
static void record_command(const struct mount *mount, uint64_t unique)
{
    const struct fuse_in_header header = { .len = sizeof header,
                                           .unique = unique };

    intake_record(mount->ledger, &header);
}

static void reply_to_command(const struct mount *mount,
                             const Gabion__SavedMount *saved)
{
    struct {
        struct fuse_out_header header;
        struct errmsg value;
    } reply = { .header.unique = saved->upgrade->unique };

    errmsg_set(&reply.value,
               UPGRADE_REPLY_SUCCESS
               " from %s to %s with %zu inodes, paused for %lld ms",
               saved->upgrade->version, mount->version, saved->n_inode,
               (long long)(clock_boot_ms() - saved->upgrade->paused_ms));
    reply.header.len =
        (uint32_t)(sizeof reply.header + strlen(reply.value.text));
    if (write(mount->succession->fds[SUCCESSION_DEVICE], &reply,
              reply.header.len) < 0) {
        log_debug("the request for the upgrade has ended already");
    }
}

static void take_from_peer(struct mount *mount, struct errmsg *msg)
{
    struct succession *succession = mount->succession;
    const Gabion__SavedMount *saved;

    fs_find_leaders(mount->ops.client);
    fs_stand_by(mount->ops.client);
    await_next_step(mount);
    saved =
        succession_read(succession->fds[SUCCESSION_STATE],
                        &gabion__saved_mount__descriptor, &mount->inherited);
    if (saved != nullptr && saved->upgrade != nullptr &&
        strverscmp(saved->upgrade->version, LEVEL_FLOOR_RELEASE) < 0) {
        errmsg_set(msg,
                   "a mount of release %s cannot be upgraded in place: unmount "
                   "it, and mount it again",
                   saved->upgrade->version);
        give_up(mount, msg);
    }
    errmsg_set(msg, "the new program cannot read the state of the old one");
    if (saved == nullptr || saved->session == nullptr ||
        saved->upgrade == nullptr ||
        ops_load(&mount->ops, saved, &mount->inherited, msg) != 0) {
        give_up(mount, msg);
    }
    echo_load(mount->echo, saved->echo);
    record_command(mount, saved->upgrade->unique);
    (void)pthread_mutex_lock(&mount->lock); /* a signal must now unmount */
    await_next_step(mount);
    /* The old process does not know a parent that this one has started. */
    if (respawn_announce(succession, getpid()) != 0) {
        log_warn("cannot notify the parent process");
    }
    resume(mount, saved);
    (void)pthread_mutex_unlock(&mount->lock);
    if (daemon_write_pid(mount->daemon, mount->options->pid_file, msg) != 0) {
        log_warn("%s", msg->text);
    }
    log_info(
        "took over the mount mountpoint=%s version=%s inodes=%zu handles=%zu",
        mount->mountpoint, mount->version, saved->n_inode, saved->n_handle);
    reply_to_command(mount, saved);
    intake_erase(mount->ledger, saved->upgrade->unique);
    succession_close_fd(succession, SUCCESSION_STATE);
    report(mount);
    succession_close_fd(succession, SUCCESSION_PEER);
    mount->daemon->report_fd = -1;
}

/* -------------------------------------------------------------------- crash */

static void send_recovered(struct saver *saver)
{
    struct errmsg unused;
    uint64_t ticket;
    int rc = saver_request(saver, SAVE_DUE, &ticket);

    if (rc == 0) {
        rc = saver_await(saver, SAVE_DUE, ticket, clock_mono_ms() + SEND_MS,
                         &unused);
    }
    if (rc != 0) {
        log_warn(
            "some changes from before the crash are still pending error=\"%s\"",
            err_text(rc));
    }
}

static void take_from_crashed(struct mount *mount, struct errmsg *msg)
{
    struct client *client = mount->ops.client;
    const Gabion__SavedMount *saved = mount->saved;
    int rc;

    if (!succession_is_connected(mount->succession)) {
        fuse_session_exit(
            mount->ops.session); /* or it logs each failed write */
    }
    crash_prepare_load(mount);
    echo_load(mount->echo, saved->echo);
    if (saved->session != nullptr) {
        fs_stand_by(client);
    }
    errmsg_set(msg, "cannot notify the parent process");
    rc = ops_load(&mount->ops, saved, &mount->inherited, msg);
    if (rc == 0) {
        rc = respawn_announce(mount->succession, getpid());
    }
    if (rc != 0) {
        crash_leave_to_next(rc, msg);
    }
    (void)pthread_mutex_lock(&mount->lock);
    resume(mount, saved);
    (void)pthread_mutex_unlock(&mount->lock);
    send_recovered(&mount->ops.saver);
    crash_note_recovered(mount);
    log_warn("serving again after a crash mountpoint=%s unsaved_files=%zu "
             "deferred_ops=%zu handles=%zu repeated_calls=%zu",
             mount->mountpoint, saved->n_file, saved->n_op, saved->n_handle,
             saved->n_request);
}

int takeover_run(struct mount *mount, struct errmsg *msg)
{
    int rc = open_session(mount, msg);

    if (rc != 0) {
        return rc;
    }
    (mount_follows_crash(mount) ? take_from_crashed : take_from_peer)(mount,
                                                                      msg);
    if (ops_has_damage(&mount->ops)) {
        log_error("the mount is read-only, because a crash of its client has "
                  "lost changes; unmount it and mount it again mountpoint=%s "
                  "reason=\"%s\"",
                  mount->mountpoint, mount->ops.damage.text);
    }
    mount->saved = nullptr;
    arena_close(&mount->inherited);
    return 0;
}
