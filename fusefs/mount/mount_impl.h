/* What the files that implement fusefs/mount/mount.h share. */
#pragma once

#include <pthread.h>
#include <sys/sysmacros.h>

#include "common/metrics_http.h"
#include "common/thread/worker.h"
#include "fusefs/echo/echo.h"
#include "fusefs/mount/mount.h"
#include "fusefs/ops/ops.h"
#include "fusefs/sleep/sleep_notice.h"
#include "fusefs/sleep/sleep_watch.h"
#include "fusefs/system/fuseblk.h"
#include "fusefs/system/mountpoint.h"
#include "fusefs/system/subtree.h"

/* See mount_monitor.c. Only its worker uses the members after `client`. */
struct mount_monitor {
    struct worker worker;
    struct client *_Atomic client REBUILT; /* borrowed; NULL until it serves */
    int64_t checked_ms REBUILT;
    struct errmsg logged REBUILT; /* its trouble; empty: it has none */
    int64_t logged_ms REBUILT;    /* 0: never */
    int64_t charged_ms REBUILT;   /* for how long it has delayed a shutdown */
    bool has_ended TRANSIENT; /* the mount, at the last check in an outage */
};

/* See docs/design/sharing.md. */
struct mount_share {
    bool is_apart REBUILT;  /* it may overlap any mount, and joins none */
    bool is_shared REBUILT; /* it can use another client, and others its own */
    bool is_tied REBUILT; /* a program or a service expects to end its client */
    /* The rest concerns only the mount command. */
    int lock_fd TRANSIENT;     /* owned; -1: none */
    bool has_joined TRANSIENT; /* another client serves the mount */
    bool is_pending TRANSIENT; /* the filesystem began without a mount point */
    struct subtree_child child TRANSIENT;
    pthread_t thread; /* attaches a pending mount */
    bool has_thread TRANSIENT;
    int rc TRANSIENT; /* the result of that */
};

/* See mount_journal.c. Once the mount serves, only the monitor uses this. */
struct mount_journal {
    const char *folder REBUILT; /* borrowed; NULL: there is none to use */
    int rc REBUILT;             /* why the mount has no journal; or 0 */
    int logged_rc HINT;
    pid_t replay TRANSIENT; /* the child that saves another journal; or 0 */
    unsigned turn HINT;     /* which of those that wait is next */
    int64_t search_ms HINT; /* when to look for them again */
    int64_t pause_ms HINT;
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
    struct mount_journal journal REBUILT;
    struct sleep_watch *sleep REBUILT;         /* owned; may be NULL */
    struct sleep_notice *sleep_notice REBUILT; /* owned; may be NULL */
    struct mount_share share REBUILT;
    unsigned stable_number REBUILT; /* of the device, with `stable_device` */
    int bdi_fd REBUILT; /* owned: of the filesystem, once it serves; or -1 */
    pthread_t main_thread;
    pthread_t signal_thread;
    /* Guards is_attached and ops.channel.inflight; held while mounting. */
    pthread_mutex_t lock;
    bool is_attached REBUILT;                /* there is something to unmount */
    bool is_over TRANSIENT;                  /* atomic: the loop has ended */
    _Atomic bool is_stopping TRANSIENT;      /* a signal has come */
    _Atomic bool is_ending TRANSIENT;        /* and has unmounted what it can */
    _Atomic bool inherits_nothing TRANSIENT; /* a crash has left no change */
    _Atomic bool is_upgrading TRANSIENT;
    _Atomic bool has_missed_init TRANSIENT; /* another client has had it */

    struct succession *succession; /* borrowed */
    struct ledger *ledger;         /* owned */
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

/* The steps before and after a mount appears on its directory. The first tells
 * whether to warn of the local files there. Errors: -EBUSY */
bool mount_hides_files(const struct mount *mount);
MUST_CHECK int mount_remove_dead(const char *mountpoint);
void mount_note_attached(struct mount *mount, bool hides_files);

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

/* Give the parent the descriptors again, because there is a new one. */
void mount_announce_again(struct mount *mount);

/* The mount is attached and serves: let its command end. */
void mount_report_ready(struct mount *mount);

/* ------------------------------------------------------------ mount_share.c */

/* Call first. */
void mount_share_init(struct mount *mount);

/* Once connected, make the mount with the client of another one if possible,
 * and then set `share.has_joined`. Otherwise the user's other mount commands
 * wait until mount_share_unlock(). Errors: described in `msg` */
MUST_CHECK int mount_share_decide(struct mount *mount, struct errmsg *msg);
void mount_share_unlock(struct mount *mount);

/* Report the success of a mount that has joined. If something watches this
 * process, stay until the unmount, and unmount on a signal. */
void mount_share_stay(struct mount *mount);

/* A client whose first mount is read-only records access times only once it has
 * found a writable one. */
void mount_share_notice_writers(struct mount *mount);

/* ---------------------------------------------------------- mount_subtree.c */

/* The part of options.subdir that is the root of the client, once connected. */
const char *mount_subtree_top(const struct mount *mount);

/* The source that has the hosts of `options`, and the relative `top`. */
void mount_subtree_source(const struct options *options,
                          const char *top,
                          char ret_source[PATH_MAX]);

/* Whether the mount must begin as a pending one. */
bool mount_subtree_is_needed(const struct mount *mount);

/* Create such a filesystem, and set the device and the numbers of `own`. `blk`
 * is NULL for a plain one. Errors: described in `msg` */
MUST_CHECK int mount_subtree_create(struct mount *mount,
                                    const struct fuseblk *blk,
                                    struct errmsg *msg);

/* Once it serves, start the thread that attaches it. */
void mount_subtree_complete(struct mount *mount);

/* Wait for `share.child`, and attach its result.
 * Errors: those of subtree_finish() and subtree_attach() */
MUST_CHECK int mount_subtree_attach(struct mount *mount);

/* After the loop of any mount. Errors, described in `msg`: it stayed pending */
MUST_CHECK int mount_subtree_end(struct mount *mount, struct errmsg *msg);

/* ----------------------------------------------------------- mount_device.c */

/* Set `stable_number`, once connected. */
void mount_device_choose(struct mount *mount);

/* The mount has joined another, and keeps that one's number from now on. */
void mount_device_adopt(const struct mount *mount);

/* ---------------------------------------------------------- mount_journal.c */

/* Call before connecting, once the mount has its ledger. */
void mount_journal_require(struct mount *mount);

/* Once connected, replay the journals that wait and begin the mount's own. */
void mount_journal_begin(struct mount *mount);

/* Try both again, if it is time. For the monitor, while the cluster is up. */
void mount_journal_check(struct mount *mount);

/* ------------------------------------------------------------- mount_sync.c */

/* Call once the mount is attached and INIT has its reply. `done` may be NULL,
 * and is called, perhaps by another thread, when the means has been tested. */
void mount_sync_start(struct mount *mount, void (*done)(void *mount));

/* No request may be read or replied to any more. */
void mount_sync_end(struct mount *mount);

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
void upgrade_serve(void *context, fuse_req_t req, int changes_fd);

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
