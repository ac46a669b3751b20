/* Connecting, mounting and serving. libfuse's workers serve requests, and the
 * main thread waits for them. */
#include "fusefs/mount/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/clock_pause.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/metrics_http.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/alias.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/writebacks.h"
#include "fusefs/options/idmap.h"
#include "fusefs/process/auto_unmount.h"
#include "fusefs/process/guard.h"
#include "fusefs/process/respawn.h"
#include "fusefs/system/fuseblk.h"
#include "fusefs/system/netdev.h"

#include "client/api/fs_outage.h"
#include "client/api/mount_overlap.h"

/* A worker serves one request and may wait for the cluster. There must always
 * be one more to read INTERRUPT and other programs' requests, so the maximum is
 * the highest that libfuse accepts. Each has a buffer of 1 MiB. */
#define WORKERS_MAX      100000u
#define WORKERS_IDLE_MAX 64u

/* See struct inflight_config. The second is longer than a leader election. */
#define KILLED_CALLER_MS  1000
#define UNKNOWN_CALLER_MS 10000

/* INIT is read with a buffer of this size. If another client has replied to it,
 * the kernel requires room for a whole WRITE, so the read fails with EINVAL and
 * takes no request. */
#define INIT_BUFFER_SIZE 16384u

#define READAHEAD_KIB 1024u

/* The mount does not wait longer for the attributes of its root. */
#define LEARN_MS 1000

/* ------------------------------------------------------------------ libfuse */

/* The last error message from libfuse while mounting, for the user. */
static struct errmsg complaint TRANSIENT;

static void log_fuse(enum fuse_log_level level,
                     const char *format,
                     va_list args)
{
    char line[256];

    /* The format is libfuse's own. */
    (void)vsnprintf(line, sizeof line, format, args); /* NOLINT */
    line[strcspn(line, "\n")] = '\0';
    if (level <= FUSE_LOG_ERR) {
        errmsg_set(&complaint, "%s", line);
    }
    log_debug("libfuse: %s", line);
}

static bool is_read_only(const struct mount *mount)
{
    return mount->options->client.read_only ||
           fs_is_read_only(mount->ops.client);
}

static bool has_inotify(const struct mount *mount)
{
    return mount->options->inotify &&
           !mount->succession->origin->is_by_descriptor &&
           !fs_is_snapshot(fs_root(mount->ops.client));
}

/* `blk` is NULL for a plain mount. */
static int add_options(const struct mount *mount,
                       const struct fuseblk *blk,
                       char **list)
{
    const struct options *options = mount->options;
    bool is_root = geteuid() == 0;
    bool ok = fuse_opt_add_opt(list, "subtype=gabion") == 0 &&
              fuse_opt_add_opt(list, "default_permissions") == 0;
    char *name = NULL;

    if (ok && asprintf(&name, "fsname=%s",
                       blk != NULL ? blk->source : options->source) >= 0) {
        ok = fuse_opt_add_opt_escaped(list, name) == 0;
        free(name);
    }
    if (ok && blk != NULL) {
        ok = fuse_opt_add_opt(list, "blkdev,blksize=4096") == 0;
    }
    if (ok && is_root) {
        ok = fuse_opt_add_opt(list, "dev") == 0 &&
             fuse_opt_add_opt(list, "suid") == 0;
    }
    if (ok && options->allow_other) {
        ok = fuse_opt_add_opt(list, "allow_other") == 0;
    }
    if (ok && is_read_only(mount) && !has_inotify(mount)) {
        ok = fuse_opt_add_opt(list, "ro") == 0;
    }
    if (ok && options->mount_flags[0] != '\0') {
        ok = fuse_opt_add_opt(list, options->mount_flags) == 0;
    }
    return ok ? 0 : -ENOMEM;
}

static int new_session(struct mount *mount, const struct fuseblk *blk)
{
    struct fuse_args args = FUSE_ARGS_INIT(0, NULL);
    char *list = NULL;
    int rc = add_options(mount, blk, &list);

    if (rc == 0 && (fuse_opt_add_arg(&args, "gabion-fusefs") != 0 ||
                    fuse_opt_add_arg(&args, "-o") != 0 ||
                    fuse_opt_add_arg(&args, list) != 0)) {
        rc = -ENOMEM;
    }
    if (rc == 0) {
        mount->ops.session =
            fuse_session_new(&args, &ops_table, sizeof ops_table, &mount->ops);
        rc = mount->ops.session != NULL ? 0 : -EINVAL;
    }
    free(list);
    fuse_opt_free_args(&args);
    return rc;
}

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

/* The kernel has got the reply to INIT. */
static void ready(void *context)
{
    struct mount *mount = context;
    int rc = allow_successors(mount);

    if (rc != 0) {
        log_warn("this mount cannot outlive its process error=\"%s\"",
                 err_text(rc));
    }
    if (mount->options->allow_idmap == OPTION_YES &&
        !mount->ops.channel.allows_idmap) {
        log_warn("allow_idmap has no effect, it needs Linux 6.12 or later");
    }
    mountpoint_set_readahead(mount->mountpoint, READAHEAD_KIB);
    /* Detach stderr before logging: mount(8) prints nothing on success. */
    daemon_ready(mount->daemon, mount->options->log_file != NULL);
    log_set_level(mount->options->log_level);
    log_info("mounted source=%s mountpoint=%s", mount->options->source,
             mount->mountpoint);
    if (mount->late_warning != NULL) {
        log_warn("%s", mount->late_warning);
    }
    mount_monitor_attach(mount);
}

/* Use the last line of the file as the error message. */
static void read_complaint(int fd)
{
    char said[sizeof complaint.text];
    ssize_t n = pread(fd, said, sizeof said - 1, 0);
    char *line;

    said[n > 0 ? n : 0] = '\0';
    while (n > 0 && said[n - 1] == '\n') {
        said[--n] = '\0';
    }
    line = strrchr(said, '\n');
    line = line != NULL ? line + 1 : said;
    if (*line != '\0') {
        errmsg_set(&complaint, "%s", line);
    }
}

/* For unprivileged users libfuse runs fusermount3, which prints its errors to
 * stderr. Capture them. */
static int mount_session(struct mount *mount)
{
    int heard = memfd_create("complaint", MFD_CLOEXEC);
    int saved = heard >= 0 ? fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3) : -1;
    int rc;

    if (saved >= 0) {
        (void)dup2(heard, STDERR_FILENO);
    }
    rc = fuse_session_mount(mount->ops.session, mount->mountpoint);
    if (saved >= 0) {
        (void)dup2(saved, STDERR_FILENO);
        (void)close(saved);
    }
    if (rc != 0 && complaint.text[0] == '\0' && heard >= 0) {
        read_complaint(heard);
    }
    if (heard >= 0) {
        (void)close(heard);
    }
    return rc == 0 ? 0 : -EIO;
}

/* Create the session and mount it. After an error there is no session. */
static int mount_as(struct mount *mount, const struct fuseblk *blk)
{
    int rc;

    complaint.text[0] = '\0';
    rc = new_session(mount, blk);
    rc = rc != 0 ? rc : mount_session(mount);
    if (rc != 0 && mount->ops.session != NULL) {
        fuse_session_destroy(mount->ops.session);
        mount->ops.session = NULL;
    }
    return rc;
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

static int watch_callers(struct mount *mount)
{
    const struct inflight_config config = {
        .killed_ms = KILLED_CALLER_MS,
        .unknown_ms = UNKNOWN_CALLER_MS,
        .exiting_ms = mount->options->client.timeout_ms,
        .caller_state = caller_state,
        .reply = reply_early,
        .note_stall = note_stall,
        .context = mount,
    };

    return inflight_new(&config, &mount->ops.channel.inflight);
}

/* Detach a mount whose client has died. This is left to the last moment,
 * because programs can then write to the directory below it. */
static int remove_dead(const char *mountpoint)
{
    if (!mountpoint_is_dead(mountpoint)) {
        return 0;
    }
    log_info("replacing a dead mount mountpoint=%s", mountpoint);
    if (mountpoint_detach(mountpoint) || !mountpoint_is_dead(mountpoint)) {
        return 0;
    }
    errmsg_set(&complaint, "it has a dead mount; remove that with 'umount -l'");
    return -EBUSY;
}

static void warn_no_sync(const struct mount *mount, const struct errmsg *why)
{
    log_warn("sync and syncfs will not save this mount, use fsync or umount "
             "mountpoint=%s reason=\"%s\"",
             mount->mountpoint, why->text);
}

/* Returns whether to mount with the type fuseblk, and then initializes `blk`.
 */
static bool prepare_fuseblk(const struct mount *mount, struct fuseblk *blk)
{
    const struct options *options = mount->options;
    struct errmsg why = { "" };
    bool is_needed = false;
    int rc =
        options->syncfs == OPTION_YES ? fuseblk_is_needed(&is_needed, &why) : 0;

    if (rc == 0 && is_needed) {
        rc = fuseblk_init(blk, 0, options->source, options->subdir, &why);
    }
    if (rc != 0) {
        warn_no_sync(mount, &why);
    }
    return rc == 0 && is_needed;
}

/* A plain mount is the fallback, so that one fstab line suits all machines. */
static int replace_mount(struct mount *mount)
{
    struct fuseblk blk;
    bool is_blk = prepare_fuseblk(mount, &blk);
    int rc = remove_dead(mount->mountpoint);

    if (is_blk) {
        if (rc == 0 && mount_as(mount, &blk) != 0) {
            warn_no_sync(mount, &complaint);
        }
        fuseblk_close(&blk);
    }
    return rc != 0 || mount->ops.session != NULL ? rc : mount_as(mount, NULL);
}

static unsigned stable_number(const struct mount *mount)
{
    return fuseblk_stable_number(mount->succession->origin->cluster,
                                 mount->mountpoint);
}

/* There is no fallback, because another device would invalidate the handles of
 * all NFS clients. A dead mount must go first, since it has the device. */
static int replace_on_stable_device(struct mount *mount)
{
    const struct options *options = mount->options;
    struct fuseblk blk;
    int rc = remove_dead(mount->mountpoint);

    if (rc == 0) {
        rc = fuseblk_init(&blk, stable_number(mount), options->source,
                          options->subdir, &complaint);
    }
    if (rc == 0) {
        rc = mount_as(mount, &blk);
        fuseblk_close(&blk);
    }
    if (rc == 0 && options->syncfs == OPTION_YES) {
        struct errmsg why;
        bool is_needed;

        if (fuseblk_is_needed(&is_needed, &why) != 0) {
            warn_no_sync(mount, &why);
        }
    }
    return rc;
}

void mount_start_guard(struct mount *mount)
{
    int parent_fd =
        mount->ledger != NULL ? mount->succession->fds[SUCCESSION_PARENT] : -1;
    int rc =
        guard_start(&mount->own, mount->succession->fds[SUCCESSION_DEVICE],
                    parent_fd, fs_session_fd(mount->ops.client), &mount->guard);

    if (rc != 0) {
        log_warn("cannot start " GUARD_NAME " error=\"%s\"", err_text(rc));
    }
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
    int rc = mount->ops.session != NULL ? 0 : new_session(mount, NULL);

    mount->ops.upgrade = upgrade_serve;
    mount->ops.expect_unmount = expect_unmount;
    mount->ops.refuse_unmount = mount_monitor_refuse_unmount;
    mount->ops.is_bound = is_bound;
    mount->ops.options = mount->options->description;
    mount->ops.ledger = mount->ledger;
    alias_set_ledger(mount->ledger);
    channel->wants_syncfs = mount->options->syncfs != OPTION_NO;
    channel->allows_idmap = !mount->succession->origin->is_by_descriptor &&
                            idmap_is_wanted(mount->options);
    channel->serves_statx = mount->options->btime;
    channel->refuses_changes =
        mount->succession->origin->refuses_changes ||
        (mount->succession->origin->is_by_descriptor && is_read_only(mount));
    channel->ready = ready;
    channel->context = mount;
    (void)fcntl(device, F_SETFL, 0); /* blocking */
    rc = rc != 0 ? rc : watch_callers(mount);
    rc = rc != 0 ? rc : intake_new(mount->ledger, &channel->intake);
    rc = rc != 0 ? rc : ops_order_writebacks(&mount->ops, device);
    return rc != 0
               ? rc
               : fuse_session_custom_io(mount->ops.session, &device_io, device);
}

/* Each mount has a device number of its own. A script that mounts one directory
 * twice does so on purpose, and may take any output for an error. */
static void warn_of_overlap(struct mount *mount)
{
    struct mount_overlap other;

    if (!fs_find_overlap(mount->ops.client, mount->mountpoint, &other)) {
        return;
    }
    mount->late_warning = arena_printf(
        &mount->succession->arena,
        "%s shows the same files, and cp or mv between the two mounts can "
        "destroy a file; replace the mount on %s by 'mount -o _netdev --bind "
        "%s%s %s'",
        other.path, other.is_outer ? mount->mountpoint : other.path,
        other.is_outer ? other.path : mount->mountpoint, other.rest,
        other.is_outer ? mount->mountpoint : other.path);
    if (other.rest[0] != '\0' || isatty(STDERR_FILENO)) {
        log_warn("%s", mount->late_warning);
        mount->late_warning = NULL;
    }
}

static int mount_on_directory(struct mount *mount)
{
    bool hides_files =
        !mount->options->nonempty && mountpoint_has_entries(mount->mountpoint);
    int rc = mount->options->stable_device ? replace_on_stable_device(mount)
                                           : replace_mount(mount);

    if (rc != 0) {
        return rc;
    }
    if (hides_files) {
        log_warn("the mount point is not empty, and its local files are hidden "
                 "until the unmount mountpoint=%s",
                 mount->mountpoint);
    }
    mount->succession->fds[SUCCESSION_DEVICE] =
        fuse_session_fd(mount->ops.session);
    if (mountpoint_find(mount->mountpoint, &mount->own) != 0 ||
        !mountpoint_is_gabion(&mount->own)) {
        mount->own.id = 0;
        log_warn("mount not found in /proc/self/mountinfo, it will not be "
                 "unmounted on a signal mountpoint=%s",
                 mount->mountpoint);
    }
    /* The kernel would refuse the echo on a read-only filesystem. */
    mount->succession->origin->refuses_changes =
        is_read_only(mount) && has_inotify(mount);
    if (mount->succession->origin->refuses_changes && mount->own.id != 0) {
        mountpoint_set_read_only(mount->mountpoint);
    }
    rc = netdev_mark(mount->mountpoint);
    if (rc != 0) {
        log_warn("cannot add the option _netdev, so a shutdown may stop the "
                 "network before this mount error=\"%s\"",
                 err_text(rc));
    }
    auto_unmount_watch(&mount->own);
    warn_of_overlap(mount);
    return 0;
}

static int attach(struct mount *mount, struct errmsg *msg)
{
    int rc = echo_listen(mount->echo, msg);

    if (rc != 0) {
        return rc;
    }
    fs_record_session(mount->ops.client);
    ops_set_deadline(clock_mono_ms() + LEARN_MS);
    fs_outage_learn_root(mount->ops.client);
    ops_set_deadline(0);
    (void)pthread_mutex_lock(&mount->lock);
    rc = mount->succession->origin->is_by_descriptor
             ? new_session(mount, NULL)
             : mount_on_directory(mount);
    mount->is_attached = rc == 0;
    rc = rc != 0 ? rc : mount_open_channel(mount);
    rc = rc != 0 ? rc : ops_attach_cache(&mount->ops, mount_device(mount));
    (void)pthread_mutex_unlock(&mount->lock);
    if (rc == 0) {
        mount_start_guard(mount);
    } else {
        errmsg_set(msg, "cannot mount on %s: %s", mount->mountpoint,
                   complaint.text[0] != '\0' ? complaint.text : err_text(rc));
    }
    return rc;
}

/* libfuse unmounts whatever is at the path on which it has mounted. It closes
 * the device first, because unmounting a fuseblk filesystem waits for a reply.
 */
static void remove_own(struct mount *mount)
{
    if (mount->own.device_major != 0 &&
        (mount->ledger != NULL || mount->succession->is_successor)) {
        log_warn("the mount is now disconnected; remove it with 'umount' "
                 "mountpoint=%s",
                 mount->own.path);
    } else if (mount->succession->is_successor) {
        (void)mountpoint_detach(mount->own.path);
    } else if (strcmp(mount->own.path, mount->mountpoint) == 0) {
        fuse_session_unmount(mount->ops.session);
    }
}

static void detach(struct mount *mount)
{
    echo_free(mount->echo);
    mount->echo = NULL;
    if (mount->ops.session != NULL) {
        fs_cache_detach(mount->ops.client);
        guard_stop(mount->guard);
        writebacks_free(mount->ops.writebacks);
        mount->ops.channel.writebacks = mount->ops.writebacks = NULL;
        sleep_watch_free(mount->sleep);
        mount->sleep = NULL;
        (void)pthread_mutex_lock(&mount->lock);
        inflight_free(mount->ops.channel.inflight);
        mount->ops.channel.inflight = NULL;
        (void)pthread_mutex_unlock(&mount->lock);
        intake_free(mount->ops.channel.intake);
        mount->ops.channel.intake = NULL;
        if (mount->is_attached && mount_locate(mount) == 0) {
            remove_own(mount);
        }
        fuse_session_destroy(mount->ops.session);
        mount->ops.session = NULL;
    }
}

/* ------------------------------------------------------------------ metrics */

static void write_metrics(void *context, FILE *page)
{
    static const struct metric_table_names names = {
        .seconds = "gabion_fuse_request_seconds",
        .errors = "gabion_fuse_request_errors_total",
        .label = "operation",
        .help = "FUSE requests from the kernel",
    };
    struct mount *mount = context;

    metric_write_table(page, &names, mount->ops.channel.requests);
    fs_write_metrics(mount->ops.client, page);
}

/* A failure to serve metrics does not fail the mount. */
static void start_metrics(struct mount *mount)
{
    const struct metrics_http_config config = {
        .address = mount->options->metrics,
        .write = write_metrics,
        .context = mount,
    };
    struct errmsg msg = { "out of memory" };

    if (config.address == NULL) {
        return;
    }
    if (metric_table_new(&mount->ops.channel.requests) != 0 ||
        metrics_http_start(&config, &mount->metrics, &msg) != 0) {
        log_warn("cannot start the metrics endpoint error=\"%s\"", msg.text);
    }
}

static void stop_metrics(struct mount *mount)
{
    metrics_http_stop(mount->metrics);
    metric_table_free(mount->ops.channel.requests);
    mount->ops.channel.requests = NULL;
}

/* --------------------------------------------------------------------- life */

static void watch_sleep(struct mount *mount)
{
    int rc = sleep_watch_new(mount->ops.channel.inflight, &mount->sleep);

    if (rc != 0 && rc != -EOPNOTSUPP) {
        log_info("programs that use this mount may keep the machine from "
                 "sleeping error=\"%s\"",
                 err_text(rc));
    }
}

static int serve(struct mount *mount)
{
    struct fuse_loop_config *config = fuse_loop_cfg_create();
    int rc;

    if (config == NULL) {
        return -ENOMEM;
    }
    fuse_loop_cfg_set_max_threads(config, WORKERS_MAX);
    fuse_loop_cfg_set_idle_threads(config, WORKERS_IDLE_MAX);
    rc = fuse_session_loop_mt(mount->ops.session, config);
    fuse_loop_cfg_destroy(config);
    return rc < 0 ? rc : 0;
}

/* Connect to the cluster, then mount or take over. */
static int begin(struct mount *mount, struct errmsg *msg)
{
    int rc = clock_skip_pauses();

    rc = rc != 0 ? rc : mount_monitor_start(mount);
    if (rc != 0) {
        errmsg_set(msg, "cannot start a thread: %s", err_text(rc));
        return rc;
    }
    rc = takeover_prepare(mount);
    if (rc != 0) {
        errmsg_set(msg, "cannot map the shared memory for 'respawn': %s",
                   err_text(rc));
        return rc;
    }
    fuse_set_log_func(log_fuse);
    rc = mount_connect(mount, msg);
    if (rc != 0) {
        return rc;
    }
    rc = echo_new(&mount->ops, has_inotify(mount), &mount->echo);
    if (rc != 0) {
        errmsg_set(msg, "out of memory");
        return rc;
    }
    if (mount->options->stable_device) {
        fs_describe_origin(mount->ops.client, mount->succession->origin);
        fs_snapshot_keep_ids(mount->ops.client, stable_number(mount));
    }
    return mount->succession->is_successor ? takeover_run(mount, msg)
                                           : attach(mount, msg);
}

static int start(struct mount *mount, struct errmsg *msg)
{
    int rc = mount_signals_start(mount);

    if (rc != 0) {
        errmsg_set(msg, "cannot start a thread: %s", err_text(rc));
        return rc;
    }
    rc = begin(mount, msg);
    if (rc != 0) {
        mount_signals_stop(mount);
    }
    return rc;
}

/* After an error, threads of the client may still use the ledger. */
static int disconnect(struct mount *mount)
{
    int rc = fs_finish(mount->ops.client);

    mount_monitor_stop(mount);
    if (rc == 0) {
        fs_free(mount->ops.client);
    }
    crash_count_faults(NULL);
    ledger_close(rc == 0 ? mount->ledger : NULL);
    arena_close(&mount->inherited);
    return rc;
}

static int fail(struct mount *mount, const struct errmsg *msg)
{
    detach(mount);
    (void)disconnect(mount);
    daemon_failed(mount->daemon, DAEMON_EXIT_MOUNT, msg->text);
    return DAEMON_EXIT_MOUNT;
}

int mount_run(const struct options *options,
              struct succession *succession,
              const char *version,
              struct daemon *daemon)
{
    struct mount mount = { .options = options,
                           .mountpoint = succession->origin->mountpoint,
                           .succession = succession,
                           .waiter_socket = -1,
                           .version = version,
                           .daemon = daemon,
                           .lock = PTHREAD_MUTEX_INITIALIZER };
    struct errmsg msg = { "" };
    int rc = start(&mount, &msg);

    if (rc != 0 && mount_follows_crash(&mount) &&
        (mount.saved == NULL || mount.saved->damage == NULL)) {
        crash_leave_to_next(rc, &msg);
    }
    if (rc != 0) {
        return fail(&mount, &msg);
    }
    if (succession->is_successor) {
        mount_monitor_attach(&mount);
    }
    watch_sleep(&mount);
    start_metrics(&mount);
    echo_start(mount.echo, &mount.own);
    rc = serve(&mount);
    mount_signals_stop(&mount);
    stop_metrics(&mount);
    if (mount.has_missed_init) {
        mountpoint_explain_used(mount.mountpoint, &msg);
        return fail(&mount, &msg);
    }
    fs_cancel_waits(mount.ops.client); /* they are requests of the session */
    detach(&mount);
    if (rc != 0) {
        log_error("FUSE request loop failed error=%s", err_text(rc));
    }
    rc = disconnect(&mount) != 0 || rc != 0;
    if (options->stable_device) {
        fuseblk_remove(stable_number(&mount));
    }
    log_info("unmounted mountpoint=%s", mount.mountpoint);
    return rc;
}
