/* The life cycle of a mount: connecting, serving and disconnecting. libfuse's
 * workers serve requests, and the main thread waits for them. */
#include "fusefs/mount/mount.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>

#include "common/clock_pause.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/metrics_http.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/system/bdi.h"
#include "fusefs/system/fuseblk.h"

/* A worker serves one request and may wait for the cluster. There must always
 * be one more to read INTERRUPT and other programs' requests, so the maximum is
 * the highest that libfuse accepts. Each has a buffer of 1 MiB. */
constexpr unsigned WORKERS_MAX = 100000;
constexpr unsigned WORKERS_IDLE_MAX = 64;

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

    if (config.address == nullptr) {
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
    mount->ops.channel.requests = nullptr;
}

/* --------------------------------------------------------------------- life */

static void watch_sleep(struct mount *mount)
{
    int rc = mount->options->delay_suspend
                 ? sleep_watch_new(mount->ops.channel.inflight, &mount->sleep)
                 : 0;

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

    if (config == nullptr) {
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
        errmsg_set(msg, "cannot create the shared memory of the mount: %s",
                   rc == -EFBIG ? "it counts as a file, so 'ulimit -f' must "
                                  "allow 1 GiB"
                                : err_text(rc));
        return rc;
    }
    mount_capture_fuse_log();
    mount_share_init(mount);
    rc = mount_connect(mount, msg);
    if (rc == 0) {
        mount_journal_begin(mount);
    }
    if (rc != 0 || mount->share.has_joined) {
        return rc;
    }
    saver_init(&mount->ops.saver, mount->ops.client, mount->ledger);
    rc = echo_new(&mount->ops, mount_has_inotify(mount), &mount->echo);
    if (rc != 0) {
        errmsg_set(msg, "out of memory");
        return rc;
    }
    if (mount->options->stable_device) {
        mount_device_choose(mount);
        fs_snapshot_keep_ids(mount->ops.client, mount->stable_number);
    }
    return mount->succession->is_successor ? takeover_run(mount, msg)
                                           : mount_attach(mount, msg);
}

static int start(struct mount *mount, struct errmsg *msg)
{
    int rc = mount_signals_start(mount);

    if (rc != 0) {
        errmsg_set(msg, "cannot start a thread: %s", err_text(rc));
        return rc;
    }
    rc = begin(mount, msg);
    if (rc != 0 || mount->share.has_joined) {
        mount_signals_stop(mount);
    }
    return rc;
}

/* After an error, threads of the client may still use the ledger. */
static int disconnect(struct mount *mount)
{
    int rc;

    saver_stop(&mount->ops.saver);
    rc = fs_finish(mount->ops.client);
    mount_monitor_stop(mount);
    if (rc == 0) {
        fs_free(mount->ops.client);
    }
    crash_count_faults(nullptr);
    ledger_close(rc == 0 ? mount->ledger : nullptr);
    arena_close(&mount->inherited);
    return rc;
}

static int fail(struct mount *mount, const struct errmsg *msg)
{
    mount_detach(mount);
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
                           .share.lock_fd = -1,
                           .bdi_fd = -1,
                           .version = version,
                           .daemon = daemon,
                           .lock = PTHREAD_MUTEX_INITIALIZER };
    struct errmsg msg = { "" };
    int rc = start(&mount, &msg);

    if (rc != 0 && mount_follows_crash(&mount) &&
        (mount.saved == nullptr || mount.saved->damage == nullptr)) {
        crash_leave_to_next(rc, &msg);
    }
    if (rc != 0) {
        return fail(&mount, &msg);
    }
    if (mount.share.has_joined) {
        (void)disconnect(&mount);
        mount_share_stay(&mount);
        return 0;
    }
    if (succession->is_successor) {
        mount.bdi_fd = bdi_open(mount_device(&mount));
        mount_share_notice_writers(&mount);
        mount_monitor_attach(&mount);
        mount_sync_start(&mount, nullptr);
    }
    watch_sleep(&mount);
    start_metrics(&mount);
    if (!mount.share.is_pending) {
        echo_start(mount.echo, &mount.own);
    }
    rc = serve(&mount);
    mount_signals_stop(&mount);
    stop_metrics(&mount);
    if (mount_subtree_end(&mount, &msg) != 0) {
        return fail(&mount, &msg);
    }
    if (mount.has_missed_init) {
        mountpoint_explain_used(mount.mountpoint, &msg);
        return fail(&mount, &msg);
    }
    fs_cancel_waits(mount.ops.client); /* they are requests of the session */
    mount_detach(&mount);
    if (rc != 0) {
        log_error("FUSE request loop failed error=%s", err_text(rc));
    }
    rc = disconnect(&mount) != 0 || rc != 0;
    if (options->stable_device) {
        fuseblk_remove(mount.stable_number);
    }
    log_info("unmounted mountpoint=%s", mount.mountpoint);
    return rc;
}
