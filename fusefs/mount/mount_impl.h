/* What the files that implement fusefs/mount/mount.h share. */
#pragma once

#include <pthread.h>
#include <sys/sysmacros.h>

#include "common/metrics_http.h"
#include "common/thread/worker.h"
#include "fusefs/echo/echo.h"
#include "fusefs/mount/mount.h"
#include "fusefs/ops/ops.h"
#include "fusefs/sleep/sleep_watch.h"
#include "fusefs/system/fuseblk.h"
#include "fusefs/system/mountpoint.h"

/* See mount_monitor.c. Only its worker uses the members after `client`. */
struct mount_monitor {
    struct worker worker;
    struct client *_Atomic client REBUILT; /* borrowed; NULL until it serves */
    int64_t checked_ms REBUILT;
    struct errmsg logged REBUILT; /* what the mount waits for; empty: nothing */
    int64_t logged_ms REBUILT;    /* 0: never */
    int64_t charged_ms REBUILT;   /* for how long it has delayed a shutdown */
};

struct mount {
    const struct options *options REBUILT; /* borrowed */
    const char *mountpoint REBUILT;        /* borrowed: absolute */
    const char *version REBUILT;           /* borrowed */
    struct daemon *daemon REBUILT;         /* borrowed */
    struct ops_context ops;
    struct echo *echo;                  /* owned; NULL until it is connected */
    struct mountpoint_line own REBUILT; /* this mount in the mount table */
    struct metrics_http *metrics REBUILT; /* owned; NULL if disabled */
    pid_t guard REBUILT;                  /* 0: none */
    struct mount_monitor monitor REBUILT;
    struct sleep_watch *sleep REBUILT;  /* owned; may be NULL */
    const char *late_warning TRANSIENT; /* for the log alone; may be NULL */
    pthread_t main_thread;
    pthread_t signal_thread;
    /* Guards is_attached and ops.channel.inflight; held while mounting. */
    pthread_mutex_t lock;
    bool is_attached REBUILT;                /* there is something to unmount */
    bool is_over TRANSIENT;                  /* atomic: the loop has ended */
    _Atomic bool is_stopping TRANSIENT;      /* a signal has come */
    _Atomic bool inherits_nothing TRANSIENT; /* a crash has left no change */
    _Atomic bool is_upgrading TRANSIENT;
    _Atomic bool has_missed_init TRANSIENT; /* another client has had it */

    struct succession *succession; /* borrowed */
    int waiter_socket REBUILT;     /* for respawn_become_waiter(); -1: none */
    struct ledger *ledger;         /* owned; NULL without `respawn` */
    /* While this process takes over. */
    struct arena inherited;
    Gabion__SavedMount *saved;  /* in `inherited`; may be NULL */
    bool has_refused TRANSIENT; /* see crash_refuse_requests() */
};

/* The st_dev of the mount's files; 0 if it is not known. */
static inline dev_t mount_device(const struct mount *mount)
{
    return mount->own.id != 0
               ? makedev(mount->own.device_major, mount->own.device_minor)
               : 0;
}

static inline bool mount_follows_crash(const struct mount *mount)
{
    return mount->succession->is_successor &&
           mount->succession->fds[SUCCESSION_PEER] < 0;
}

/* ----------------------------------------------------------- mount_attach.c */

/* Log libfuse's messages, and keep its last error for mount_attach(). */
void mount_capture_fuse_log(void);

bool mount_is_read_only(const struct mount *mount);
bool mount_has_inotify(const struct mount *mount);

/* The number of the device, with the option `stable_device`. */
unsigned mount_stable_number(const struct mount *mount);

/* Set `ops.session`. `blk` is NULL for a plain mount.
 * Errors: -ENOMEM; -EINVAL libfuse refuses the options */
MUST_CHECK int mount_new_session(struct mount *mount,
                                 const struct fuseblk *blk);

/* Mount the filesystem, once connected. Errors: described in `msg` */
MUST_CHECK int mount_attach(struct mount *mount, struct errmsg *msg);

/* Release the session, and remove the mount if it is still there. This may
 * follow an error of any earlier step. */
void mount_detach(struct mount *mount);

void mount_start_guard(struct mount *mount);

/* ---------------------------------------------------------- mount_channel.c */

/* Prepare to serve the device. Errors: -ENOMEM, -EAGAIN, -EINVAL */
MUST_CHECK int mount_open_channel(struct mount *mount);

/* ---------------------------------------------------------- mount_signals.c */

/* Call both from the main thread. Errors: -EAGAIN no thread */
MUST_CHECK int mount_signals_start(struct mount *mount);
void mount_signals_stop(struct mount *mount);

/* As mountpoint_locate(), for this process's own mount. */
MUST_CHECK int mount_locate(struct mount *mount);

/* ---------------------------------------------------------- mount_monitor.c */

/* Start before connecting, and stop before fs_free(). Errors: -EAGAIN */
MUST_CHECK int mount_monitor_start(struct mount *mount);
void mount_monitor_stop(struct mount *mount);

/* The client now serves the mount, and its log is in place. */
void mount_monitor_attach(struct mount *mount);

/* ops_context.refuse_unmount, for a struct mount. May exit. */
void mount_monitor_refuse_unmount(void *context, int rc);

/* ---------------------------------------------------------- mount_connect.c */

/* Set `ops.client`, with as many attempts as the options allow.
 * Errors: described in `msg` */
MUST_CHECK int mount_connect(struct mount *mount, struct errmsg *msg);

/* ---------------------------------------------------------------- upgrade.c */

/* ops_context.upgrade, for a struct mount. Returns only after a failure. */
void upgrade_serve(void *context, fuse_req_t req);

/* --------------------------------------------------------------- takeover.c */

/* Set `saved` to what a successor knows before it connects, and `ledger`.
 * Errors: those of ledger_create() and memfd_create(2) */
MUST_CHECK int takeover_prepare(struct mount *mount);

/* Adapt a successor's configuration to the mount that it continues. */
void takeover_configure(struct mount *mount, struct client_config *config);

/* Take over the mount, once connected. Exits after an error that
 * fs_disconnect() may not follow. Errors: described in `msg` */
MUST_CHECK int takeover_run(struct mount *mount, struct errmsg *msg);

/* ------------------------------------------------------------------ crash.c */

/* Count this process's own faults in the ledger; NULL: no longer. */
void crash_count_faults(struct ledger *ledger);

/* Set `saved`. Also set `ledger`, or else replace its file by an empty one, if
 * the changes in it must be given up. Errors: as takeover_prepare() */
MUST_CHECK int crash_open_ledger(struct mount *mount);

/* If the filesystem is gone, have the process save its changes and exit. */
void crash_stop_if_unmounted(const struct mount *mount);

/* Fail all requests with ENOTCONN for a while, between attempts to connect.
 * Only for a mount that has given up its changes, and so accepts no data. */
void crash_refuse_requests(struct mount *mount, int64_t duration_ms);

/* Crash too, because the mount and its changes would end with an exit. */
[[noreturn]] void crash_leave_to_next(int rc, const struct errmsg *msg);

/* Complete `saved` for ops_load(). */
void crash_prepare_load(struct mount *mount);

/* The records have been loaded and sent without a fault. */
void crash_note_recovered(struct mount *mount);
