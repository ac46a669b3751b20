/* A process takes over a mount: from a live one (upgrade.c), or after a crash.
 */
#include <errno.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "fusefs/fuseblk.h"
#include "fusefs/mount_impl.h"
#include "fusefs/ops/upgrade_request.h"
#include "fusefs/respawn.h"

/* How long the whole mount waits for the shards of open files after a crash. */
#define SALVAGE_MS 3000

/* A record of LEDGER_REQUESTS. */
struct request_start {
    struct fuse_in_header header;
    uint64_t handle; /* of a RELEASE */
};

_Static_assert(sizeof(struct request_start) == LEDGER_REQUEST_SIZE,
               "the ledger has the handle of a RELEASE");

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
    int rc = ops_attach_cache(&mount->ops);

    rc = rc != 0 ? rc : fs_resume(mount->ops.client, saved);
    if (rc != 0) {
        log_error("cannot resume the mount error=\"%s\"", err_text(rc));
        abort();
    }
    mount->is_attached = true;
    mount_start_guard(mount);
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
    if (TEMP_FAILURE_RETRY(recv(mount->daemon->report_fd, &unused, 1, 0)) !=
        1) {
        (void)raise(SIGKILL);
    }
}

static _Noreturn void give_up(struct mount *mount, const struct errmsg *msg)
{
    daemon_failed(mount->daemon, DAEMON_EXIT_MOUNT, msg->text);
    _exit(DAEMON_EXIT_MOUNT);
}

/* The parent drops the old ledger before the command has its reply. Returns the
 * record, or NULL. */
static void *record_command(const struct mount *mount, uint64_t unique)
{
    struct request_start *start =
        mount->ledger != NULL ? ledger_take(mount->ledger, LEDGER_REQUESTS)
                              : NULL;

    if (start != NULL) {
        start->header.unique = unique;
    }
    return start;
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
    void *command;

    fs_stand_by(mount->ops.client);
    await_next_step(mount);
    saved =
        succession_read(succession->fds[SUCCESSION_STATE],
                        &gabion__saved_mount__descriptor, &mount->inherited);
    errmsg_set(msg, "the new program cannot read the state of the old one");
    if (saved == NULL || saved->session == NULL || saved->upgrade == NULL ||
        ops_load(&mount->ops, saved, &mount->inherited, msg) != 0) {
        give_up(mount, msg);
    }
    command = record_command(mount, saved->upgrade->unique);
    (void)pthread_mutex_lock(&mount->lock); /* a signal must now unmount */
    await_next_step(mount);
    resume(mount, saved);
    (void)pthread_mutex_unlock(&mount->lock);
    if (daemon_write_pid(mount->daemon, mount->options->pid_file, msg) != 0) {
        log_warn("%s", msg->text);
    }
    log_info(
        "took over the mount mountpoint=%s version=%s inodes=%zu handles=%zu",
        mount->mountpoint, mount->version, saved->n_inode, saved->n_handle);
    reply_to_command(mount, saved);
    ledger_give(mount->ledger, LEDGER_REQUESTS, command);
    arena_close(&mount->inherited);
    succession_close_fd(succession, SUCCESSION_STATE);
    report(mount);
    succession_close_fd(succession, SUCCESSION_PEER);
    mount->daemon->report_fd = -1;
}

/* -------------------------------------------------------------------- crash */

static void erase_handle(struct ledger *ledger, uint64_t number)
{
    size_t n;
    struct ledger_handle *handles = ledger_records(ledger, LEDGER_HANDLES, &n);

    for (size_t i = 0; i < n; i++) {
        if (handles[i].number == number) {
            handles[i].number = 0;
        }
    }
}

/* The kernel ignores the reply if the request needs none, or has one. */
static void fail_request(const struct mount *mount,
                         const struct request_start *request,
                         int rc)
{
    if (request->header.opcode == FUSE_RELEASE ||
        request->header.opcode == FUSE_RELEASEDIR) {
        erase_handle(mount->crashed, request->handle);
    }
    if (request->header.unique != 0) {
        channel_reply(mount->succession->fds[SUCCESSION_DEVICE],
                      request->header.unique, rc);
    }
}

int takeover_open_crashed(struct mount *mount)
{
    int rc =
        ledger_open(mount->succession->fds[SUCCESSION_LEDGER], &mount->crashed);
    const struct request_start *requests;
    size_t n;

    log_error("the client has died, taking over its mount mountpoint=%s",
              mount->mountpoint);
    if (rc != 0) {
        return rc;
    }
    succession_close_fd(mount->succession, SUCCESSION_LEDGER);
    requests = ledger_records(mount->crashed, LEDGER_REQUESTS, &n);
    for (size_t i = 0; i < n; i++) {
        fail_request(mount, &requests[i], -EIO);
    }
    return 0;
}

/* The device does not block meanwhile, because a killed caller withdraws its
 * request. */
void takeover_refuse(struct mount *mount, int64_t duration_ms)
{
    struct pollfd device = { mount->succession->fds[SUCCESSION_DEVICE], POLLIN,
                             0 };
    size_t size = mount->succession->origin->max_write + FUSE_MIN_READ_BUFFER;
    struct request_start *start = ledger_take(mount->crashed, LEDGER_REQUESTS);
    const struct iovec parts[] = { { start, sizeof *start },
                                   { malloc(size), size } };
    int64_t end_ms = clock_mono_ms() + duration_ms;

    (void)fcntl(device.fd, F_SETFL, O_NONBLOCK);
    while (start != NULL && parts[1].iov_base != NULL && duration_ms > 0 &&
           poll(&device, 1, (int)duration_ms) > 0 && device.revents == POLLIN) {
        if (readv(device.fd, parts, 2) > 0) {
            fail_request(mount, start, -ENOTCONN);
        }
        duration_ms = end_ms - clock_mono_ms();
    }
    free(parts[1].iov_base);
    ledger_give(mount->crashed, LEDGER_REQUESTS, start);
}

static void take_from_crashed(struct mount *mount, struct errmsg *msg)
{
    Gabion__SavedMount *saved = SAVED_NEW(&mount->inherited, saved_mount);
    size_t n_broken = 0;

    ops_set_deadline(clock_mono_ms() + SALVAGE_MS);
    fs_salvage(mount->ops.client, mount->crashed, &mount->inherited, saved);
    ops_set_deadline(0);
    saved->has_unknown_inodes = true;
    saved->has_unreported_loss = saved->n_lost_ino > 0;
    errmsg_set(msg, "cannot notify the parent process");
    if (ops_load(&mount->ops, saved, &mount->inherited, msg) != 0 ||
        respawn_announce(mount->succession, getpid()) != 0) {
        give_up(mount, msg);
    }
    (void)pthread_mutex_lock(&mount->lock);
    resume(mount, saved);
    (void)pthread_mutex_unlock(&mount->lock);
    for (size_t i = 0; i < saved->n_handle; i++) {
        n_broken += saved->handle[i]->is_broken;
    }
    log_warn("serving again after a crash mountpoint=%s unsaved_inodes=%zu "
             "handles=%zu broken_handles=%zu",
             mount->mountpoint, saved->n_lost_ino, saved->n_handle, n_broken);
    arena_close(&mount->inherited);
    ledger_close(mount->crashed);
    mount->crashed = NULL;
}

int takeover_run(struct mount *mount, struct errmsg *msg)
{
    int rc = open_session(mount, msg);

    if (rc == 0) {
        (mount->crashed != NULL ? take_from_crashed : take_from_peer)(mount,
                                                                      msg);
    }
    return rc;
}
