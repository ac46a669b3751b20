/* Connects libfuse's session to the device through fusefs/ops/channel.h, and
 * completes the mount once the kernel has got the reply to INIT. */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "common/log.h"
#include "common/memory/group_limit.h"
#include "common/thread/lock_guard.h"
#include "fusefs/mount/mount_survey.h"
#include "fusefs/ops/alias.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/sync_gate.h"
#include "fusefs/options/idmap.h"
#include "fusefs/process/respawn.h"
#include "fusefs/system/bdi.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/path_walk.h"

/* See struct inflight_config. The second is longer than a leader election. */
constexpr int KILLED_CALLER_MS = 1000;
constexpr int UNKNOWN_CALLER_MS = 10000;

/* INIT is read with a buffer of this size. If another client has replied to it,
 * the kernel requires room for a whole WRITE, so the read fails with EINVAL and
 * takes no request. */
constexpr unsigned INIT_BUFFER_SIZE = 16384;

constexpr unsigned READAHEAD_KIB = 1024;

/* Requests in progress may take this fraction of the memory (docs/sizing.md).
 */
constexpr unsigned REQUESTS_PART = 16;
constexpr unsigned REQUESTS_SIZE_MIN = 8u << 20;

#define SPILL_DIRECTORY "/var/tmp"

static ssize_t read_device(int fd, void *buf, size_t size, void *userdata)
{
    struct ops_context *ops = userdata;
    struct mount *mount = ops->channel.context;
    bool is_first = ops->channel.init_size == 0;
    ssize_t n = channel_read(&ops->channel, fd, buf,
                             is_first ? INIT_BUFFER_SIZE : size);

    if (is_first && n < 0 && errno == EINVAL) {
        mount->has_missed_init = true;
        errno = ENODEV; /* libfuse ends its loop without a message */
    } else if (n < 0 && errno == ENODEV) {
        /* libfuse waits for its workers, which may still be closing files. */
        fs_expect_disconnect(ops->client);
        errno = ENODEV;
    }
    return n;
}

static ssize_t write_device(int fd, struct iovec *iov, int n, void *userdata)
{
    struct ops_context *ops = userdata;

    saver_note_reply(&ops->saver);
    return channel_writev(&ops->channel, fd, iov, n);
}

static const struct fuse_custom_io device_io = {
    .read = read_device,
    .writev = write_device,
};

/* Complete the origin, and leave the device with the parent. */
static int allow_successors(struct mount *mount)
{
    struct succession *succession = mount->succession;
    Gabion__MountOrigin *origin = succession->origin;
    struct channel *channel = &mount->ops.channel;
    int rc = succession_new_file(succession, SUCCESSION_ORIGIN);

    origin->mount_id = mount->own.id;
    origin->device_major = mount->own.device_major;
    origin->device_minor = mount->own.device_minor;
    origin->init =
        (ProtobufCBinaryData){ channel->init_size, (uint8_t *)channel->init };
    origin->max_write = channel->max_write;
    fs_describe_origin(mount->ops.client, origin);
    rc = rc != 0 ? rc
                 : succession_write(succession->fds[SUCCESSION_ORIGIN],
                                    &origin->base);
    return rc != 0 ? rc : respawn_announce(succession, getpid());
}

/* An upgrade holds the lock from its own announcement on. */
void mount_announce_again(struct mount *mount)
{
    LOCK_GUARD(&mount->lock);
    if (mount->succession->fds[SUCCESSION_ORIGIN] >= 0 &&
        respawn_announce(mount->succession, getpid()) != 0) {
        log_warn("cannot notify the parent process");
    }
}

static void end_command(void *context)
{
    struct mount *mount = context;

    mount_share_unlock(mount);
    /* Detach stderr before logging: mount(8) prints nothing on success. */
    daemon_ready(mount->daemon, mount->options->log_file != nullptr);
    log_set_level(mount->options->log_level);
    log_info("mounted source=%s mountpoint=%s", mount->options->source,
             mount->mountpoint);
    mount_monitor_attach(mount);
}

void mount_report_ready(struct mount *mount)
{
    int rc = allow_successors(mount);

    if (rc != 0) {
        log_warn("this mount cannot outlive its process error=\"%s\"",
                 err_text(rc));
    }
    if (mount->options->allow_idmap == OPTION_YES &&
        !mount->ops.channel.allows_idmap) {
        log_warn("allow_idmap has no effect, it needs Linux 6.12 or later");
    }
    mount->bdi_fd = bdi_open(mount_device(mount));
    bdi_set_readahead(mount->bdi_fd, READAHEAD_KIB);
    mount_sync_start(mount, end_command);
}

/* The kernel has got the reply to INIT. */
static void ready(void *context)
{
    struct mount *mount = context;

    if (mount->share.is_pending) {
        mount_subtree_complete(mount);
    } else {
        mount_report_ready(mount);
    }
}

/* inflight_config.reply */
static void reply_early(void *context, uint64_t unique, int rc)
{
    struct mount *mount = context;

    channel_reply(fuse_session_fd(mount->ops.session), unique, rc);
}

/* inflight_config.note_stall */
static void note_stall(void *context)
{
    const struct mount *mount = context;

    fs_cache_note_stall(mount->ops.client);
}

/* inflight_config.must_not_wait. While systemd waits, it can neither start a
 * node nor shut down. */
static bool must_not_wait(void *context, uint32_t tid)
{
    const struct mount *mount = context;

    return mount->ops.is_cut_off && manager_has_thread(tid);
}

static int watch_callers(struct mount *mount)
{
    const struct inflight_config config = {
        .killed_ms = KILLED_CALLER_MS,
        .unknown_ms = UNKNOWN_CALLER_MS,
        .exiting_ms = mount->options->client.timeout_ms,
        .caller_state = caller_state,
        .must_not_wait = must_not_wait,
        .reply = reply_early,
        .note_stall = note_stall,
        .context = mount,
    };

    return inflight_new(&config, &mount->ops.channel.inflight);
}

/* A spill_opener. The limit on the size of files would end the process. */
static int open_spill_file(void *context)
{
    struct rlimit limit;
    struct statfs disk;
    int fd;

    if (getrlimit(RLIMIT_FSIZE, &limit) == 0 &&
        limit.rlim_cur != RLIM_INFINITY) {
        return -EFBIG;
    }
    if (path_walk_enters(SPILL_DIRECTORY, mount_device(context))) {
        return -EDEADLK;
    }
    fd = open(SPILL_DIRECTORY, O_TMPFILE | O_EXCL | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    if (fstatfs(fd, &disk) != 0 || disk.f_type == TMPFS_MAGIC ||
        disk.f_type == RAMFS_MAGIC) {
        (void)close(fd);
        return -EMEDIUMTYPE;
    }
    return fd;
}

static int limit_requests(struct mount *mount)
{
    uint64_t machine =
        (uint64_t)sysconf(_SC_PHYS_PAGES) * (unsigned)getpagesize();
    uint64_t group = group_memory_limit("");

    return intake_limit(
        mount->ops.channel.intake,
        MAX(MIN(machine, group) / REQUESTS_PART, REQUESTS_SIZE_MIN),
        open_spill_file, mount);
}

/* ops_context.expect_unmount */
static void expect_unmount(void *context)
{
    const struct mount *mount = context;

    echo_yield(mount->echo);
}

/* ops_context.is_bound */
static bool is_bound(void *context, const char *path)
{
    const struct mount *mount = context;

    return mountpoint_is_bound(&mount->own, path);
}

int mount_open_channel(struct mount *mount)
{
    struct channel *channel = &mount->ops.channel;
    int device = mount->succession->fds[SUCCESSION_DEVICE];
    int rc =
        mount->ops.session != nullptr ? 0 : mount_new_session(mount, nullptr);

    mount->ops.upgrade = upgrade_serve;
    mount->ops.expect_unmount = expect_unmount;
    mount->ops.refuse_unmount = mount_monitor_refuse_unmount;
    mount->ops.is_bound = is_bound;
    mount->ops.describe = survey_describe;
    mount->ops.timeout_ms = mount->options->client.timeout_ms;
    mount->ops.ledger = mount->ledger;
    alias_set_ledger(mount->ledger);
    channel->wants_syncfs = mount->options->syncfs != OPTION_NO;
    channel->allows_idmap = !mount->succession->origin->is_by_descriptor &&
                            idmap_is_wanted(mount->options);
    channel->serves_statx = mount->options->btime;
    channel->refuses_changes = mount->succession->origin->refuses_changes ||
                               (mount->succession->origin->is_by_descriptor &&
                                mount_is_read_only(mount));
    channel->ready = ready;
    channel->context = mount;
    (void)fcntl(device, F_SETFL, 0); /* blocking */
    rc = rc != 0 ? rc : watch_callers(mount);
    rc = rc != 0 ? rc : intake_new(mount->ledger, &channel->intake);
    rc = rc != 0 ? rc : limit_requests(mount);
    rc = rc != 0 ? rc : sync_gate_new(&mount->ops, &channel->gate);
    rc = rc != 0 ? rc : ops_order_writebacks(&mount->ops, device);
    return rc != 0
               ? rc
               : fuse_session_custom_io(mount->ops.session, &device_io, device);
}
