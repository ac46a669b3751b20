/* systemd takes any mount on the path for that of the unit, so nothing can be
 * mounted there during a restart, or after the unit has stopped at shutdown.
 * The directory is therefore immutable, and fanotify(7) refuses to open it and
 * what it contains. If it is empty, it also loses its search permission.
 *
 * systemd can be slow to reply, and itself opens the directory. One thread
 * therefore follows the mount table, one answers fanotify, and one helps the
 * unit to start. */
#include "fusefs/unit/barrier.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fanotify.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/local_dir.h"
#include "common/log.h"
#include "common/text/path.h"
#include "common/thread/process.h"
#include "common/thread/signal_set.h"
#include "fusefs/process/daemon.h"
#include "fusefs/process/siblings.h"
#include "fusefs/process/syslog_forwarder.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/manager_unit.h"
#include "fusefs/system/mountpoint.h"

/* The period of the checks while the unit waits for its start, and at the end
 * of a shutdown. */
constexpr int CHECK_MS = 50;

/* How long it then waits for the other processes, or for a reply of systemd. */
constexpr int END_MS = 20000;

/* How long the boot waits for the cover to appear. */
constexpr int COVER_MS = 30000;

/* A mount that has been without a process for this long is not in the middle of
 * an unmount. */
constexpr int EXPOSED_MS = 3000;

/* How many local directories are watched, and how deep. The boot waits for the
 * search. */
constexpr unsigned WATCHED_MAX = 1000;
constexpr unsigned DEPTH_MAX = 16;

constexpr int SEARCH_BITS = S_IXUSR | S_IXGRP | S_IXOTH;

/* The generator sets this variable if the mount point may be a file. */
#define IS_BIND "GABION_BARRIER_IS_BIND"

struct barrier {
    const char *mountpoint; /* borrowed */
    int group;              /* owned: of fanotify; -1: there is none */
    bool may_create;        /* the directory */
    /* Of the mount that has the directory; 0: none. For the main thread. */
    unsigned parent_id;
    mode_t search_bits; /* that the directory has lost; likewise */
};

/* ------------------------------------------------------------ the directory */

static int set_immutable(int dir, bool is_immutable)
{
    int flags;

    if (ioctl(dir, FS_IOC_GETFLAGS, &flags) != 0) {
        return -errno;
    }
    if (((flags & FS_IMMUTABLE_FL) != 0) == is_immutable) {
        return 0;
    }
    flags ^= FS_IMMUTABLE_FL;
    return ioctl(dir, FS_IOC_SETFLAGS, &flags) == 0 ? 0 : -errno;
}

/* Mark the directory and those below it, as many as `*n_left` allows. Its own
 * mark comes last, because that concerns its entries too. Returns whether it is
 * empty. NOLINTNEXTLINE(misc-no-recursion) */
static bool watch(int group, int dir, unsigned depth, unsigned *n_left)
{
    LOCAL_DIR(stream, dir, nullptr);
    bool is_empty = stream.rc == 0;

    assert(depth <= DEPTH_MAX);
    while (*n_left > 0 && local_dir_next(&stream)) {
        int child = -1;

        is_empty = false;
        if (depth < DEPTH_MAX &&
            (stream.type == DT_DIR || stream.type == DT_UNKNOWN)) {
            child = openat(dir, stream.name,
                           O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        }
        if (child >= 0) {
            (*n_left)--;
            (void)watch(group, child, depth + 1, n_left);
            (void)close(child);
        }
    }
    if (group >= 0 &&
        fanotify_mark(group, FAN_MARK_ADD,
                      FAN_OPEN_PERM | FAN_ONDIR | FAN_EVENT_ON_CHILD, dir,
                      nullptr) != 0 &&
        depth == 0) {
        log_warn("cannot watch the directory error=\"%s\"", err_text(errno));
    }
    return is_empty;
}

/* Names in it then give EACCES instead of ENOENT. After a power failure, only
 * the read permission shows what it had. */
static void forbid_search(struct barrier *barrier, int dir)
{
    struct stat status;

    if (fstat(dir, &status) == 0) {
        mode_t mode = status.st_mode & ALLPERMS;

        barrier->search_bits = (mode & SEARCH_BITS) != 0
                                   ? mode & SEARCH_BITS
                                   : mode >> 2 & SEARCH_BITS;
        (void)fchmod(dir, mode & ~(mode_t)SEARCH_BITS);
    }
}

/* The mark goes first, because it would make this process wait for itself. */
static int open_unmarked(const struct barrier *barrier)
{
    if (barrier->group >= 0) {
        (void)fanotify_mark(barrier->group, FAN_MARK_FLUSH, 0, AT_FDCWD,
                            nullptr);
    }
    return mountpoint_open_bare(barrier->mountpoint);
}

/* The directory may be on a filesystem that is mounted later. If systemd were
 * left to create it, it would be writable until the cover appears. */
static void protect(struct barrier *barrier)
{
    unsigned parent_id = mountpoint_find_local_parent(barrier->mountpoint);
    unsigned n_left = WATCHED_MAX;
    int dir;
    int rc;

    if (parent_id == 0 || parent_id == barrier->parent_id) {
        return;
    }
    dir = open_unmarked(barrier);
    if (dir == -ENOENT && barrier->may_create) {
        (void)mkdir(barrier->mountpoint, 0755);
        dir = open_unmarked(barrier);
    }
    barrier->parent_id = dir != -ENOENT ? parent_id : 0;
    barrier->search_bits = 0;
    if (dir >= 0 && watch(barrier->group, dir, 0, &n_left)) {
        forbid_search(barrier, dir);
    }
    rc = dir >= 0 ? set_immutable(dir, true) : dir;
    if (rc != 0 && rc != -ENOENT) {
        log_warn("cannot make the directory immutable error=\"%s\"",
                 err_text(rc));
    }
    if (dir >= 0) {
        (void)close(dir);
    }
}

static void unprotect(const struct barrier *barrier)
{
    int dir = barrier->parent_id != 0 ? open_unmarked(barrier) : -1;
    struct stat status;

    if (dir >= 0) {
        (void)set_immutable(dir, false);
        if (barrier->search_bits != 0 && fstat(dir, &status) == 0) {
            (void)fchmod(dir,
                         (status.st_mode & ALLPERMS) | barrier->search_bits);
        }
        (void)close(dir);
    }
}

/* ------------------------------------------------------------------ opening */

/* A backup of the outer filesystem may reach the directory by another path. A
 * bind mount of the directory itself was meant to show Gabion. */
static bool is_taken_for_mount(const struct barrier *barrier, int dir)
{
    struct statx status = { 0 };
    char path[PATH_MAX] = "";
    char link[32];

    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", dir);
    (void)statx(dir, "", AT_EMPTY_PATH, 0, &status);
    return (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 ||
           readlink(link, path, sizeof path - 1) < 0 ||
           path_is_within(path, barrier->mountpoint);
}

/* systemd does not reply while it begins the last phase of a shutdown. */
static bool may_be_shutting_down(void)
{
    enum manager_state state = manager_get_state();

    return state == MANAGER_STOPPING || state == MANAGER_UNKNOWN;
}

/* systemd looks for local files before it mounts. */
static bool may_open(const struct barrier *barrier,
                     const struct fanotify_event_metadata *event)
{
    return event->pid == 1 || !is_taken_for_mount(barrier, event->fd) ||
           (manager_unit_is_stopped(barrier->mountpoint) &&
            !may_be_shutting_down());
}

static void answer(const struct barrier *barrier)
{
    struct fanotify_event_metadata event;
    struct fanotify_response response;

    if (read(barrier->group, &event, sizeof event) != sizeof event ||
        event.fd < 0) {
        return;
    }
    assert(event.vers == FANOTIFY_METADATA_VERSION);
    response = (struct fanotify_response){
        .fd = event.fd,
        .response = may_open(barrier, &event) ? FAN_ALLOW : FAN_DENY,
    };
    (void)!write(barrier->group, &response, sizeof response);
    (void)close(event.fd);
}

static void *answer_all(void *context)
{
    for (;;) {
        answer(context);
    }
    return nullptr;
}

/* ----------------------------------------------------------------- the boot */

/* Hold the boot back until the cover is there. That needs only the mounts that
 * the unit is ordered after, and then waits for all the rest. */
static void *hasten(void *context)
{
    const struct barrier *barrier = context;
    int64_t ready_ms = clock_mono_ms() + COVER_MS;

    for (;;) {
        struct mountpoint_line top;
        int rc = mountpoint_find(barrier->mountpoint, &top) == 0
                     ? -EALREADY
                     : manager_unit_hasten(barrier->mountpoint);
        bool is_near = rc == 0 || rc == -EINPROGRESS || rc == -ETIMEDOUT;

        if (ready_ms < INT64_MAX && (!is_near || clock_mono_ms() >= ready_ms)) {
            manager_notify_ready();
            ready_ms = INT64_MAX;
        }
        if (!is_near && rc != -EAGAIN) {
            return nullptr;
        }
        (void)poll(nullptr, 0, CHECK_MS);
    }
}

static void start_thread(void *(*run)(void *), struct barrier *barrier)
{
    pthread_t thread;
    int rc = -pthread_create(&thread, nullptr, run, barrier);

    if (rc != 0) {
        log_error("cannot start a thread error=\"%s\"", err_text(rc));
        _exit(EXIT_FAILURE);
    }
    (void)pthread_detach(thread);
}

/* ------------------------------------------------------------- a dead mount */

struct orphan {
    struct mountpoint_line mount;
    bool is_served;
};

static void note_server(void *context, struct sibling *sibling)
{
    struct orphan *orphan = context;

    orphan->is_served |=
        sibling->mount.device_major == orphan->mount.device_major &&
        sibling->mount.device_minor == orphan->mount.device_minor;
}

/* A request would keep a live mount busy, and delay its expiry. */
static bool lacks_client(const char *mountpoint)
{
    struct orphan orphan = { .is_served = false };

    if (mountpoint_find(mountpoint, &orphan.mount) != 0) {
        return false;
    }
    siblings_visit(SIBLINGS_ANY_CLUSTER, note_server, &orphan);
    return !orphan.is_served;
}

/* All processes of the mount may have been killed. Or systemd takes the cover
 * for the mount, which a signal or fusermount3 has removed. */
static void report_dead_mount(const char *mountpoint)
{
    if (lacks_client(mountpoint) && !manager_unit_is_stopping(mountpoint) &&
        mountpoint_is_dead(mountpoint)) {
        log_error("the mount has been disconnected; restart its unit "
                  "mountpoint=%s",
                  mountpoint);
    }
}

static void log_under_mount_unit(const char *mountpoint)
{
    int fd;

    syslog_forwarder_set_mountpoint(mountpoint);
    if (syslog_forwarder_start(&fd) == 0) {
        (void)dup2(fd, STDERR_FILENO);
        (void)close(fd);
    }
}

/* ------------------------------------------------------------------ the end */

static int open_signals(void)
{
    const sigset_t set = SIGNAL_SET_BLOCKED(SIGINT, SIGTERM);

    return signalfd(-1, &set, SFD_CLOEXEC);
}

/* systemd leaves a process running if its command line begins with "@". */
static bool could_write(pid_t pid)
{
    char line[64];
    size_t n = process_read(pid, "cmdline", line, sizeof line);

    return pid != 1 && n > 0 && line[0] != '@' &&
           memmem(line, n, BARRIER_OPTION, sizeof BARRIER_OPTION) == nullptr;
}

static bool has_outlived_others(void)
{
    struct process_set all = { .n = 0 };
    bool has = true;

    process_set_add_family(&all, 1);
    for (size_t i = 0; has && i < all.n; i++) {
        has = !could_write(all.threads[i]);
    }
    process_set_free(&all);
    return has;
}

/* Returns whether the directory needs no more protection. At the end of a
 * shutdown, all processes get the signal together. */
static bool serve(struct barrier *barrier)
{
    struct pollfd polled[] = {
        { .fd = open_signals(), .events = POLLIN },
        { .fd = open(MOUNTPOINT_TABLE, O_RDONLY | O_CLOEXEC),
          .events = POLLPRI },
        { .fd = inotify_init1(IN_CLOEXEC), .events = POLLIN },
    };
    int64_t end_ms = INT64_MAX;
    int64_t report_ms = INT64_MAX;

    log_under_mount_unit(barrier->mountpoint);
    protect(barrier);
    if (barrier->group >= 0) {
        start_thread(answer_all, barrier);
    }
    start_thread(hasten, barrier);
    while (clock_mono_ms() < end_ms) {
        char events[256];

        /* The boot may create the device later than this service. */
        (void)inotify_add_watch(polled[2].fd, "/dev/fuse", IN_CLOSE_WRITE);
        (void)poll(polled, sizeof polled / sizeof *polled,
                   end_ms == INT64_MAX && report_ms == INT64_MAX ? -1
                                                                 : CHECK_MS);
        if (polled[1].revents != 0) {
            protect(barrier);
        }
        if ((polled[2].revents != 0 &&
             read(polled[2].fd, events, sizeof events) > 0) ||
            (polled[1].revents != 0 &&
             mountpoint_is_covered(barrier->mountpoint))) {
            report_ms = MIN(report_ms, clock_mono_ms() + EXPOSED_MS);
        }
        if (clock_mono_ms() >= report_ms) {
            report_dead_mount(barrier->mountpoint);
            report_ms = INT64_MAX;
        }
        if (polled[0].revents != 0) {
            polled[0].fd = -1;
            end_ms = clock_mono_ms() + END_MS;
        }
        if (end_ms < INT64_MAX &&
            (!may_be_shutting_down() || has_outlived_others())) {
            return true;
        }
    }
    return false;
}

int barrier_run(const char *mountpoint)
{
    struct barrier barrier = { .mountpoint = mountpoint };

    if (mountpoint[0] != '/' || mountpoint[1] == '\0' || geteuid() != 0) {
        log_error(BARRIER_OPTION " needs root, and an absolute mount point");
        return DAEMON_EXIT_USAGE;
    }
    (void)pthread_setname_np(pthread_self(), "gabion-barrier");
    barrier.may_create = getenv(IS_BIND) == nullptr; /* NOLINT: one thread */
    barrier.group = fanotify_init(FAN_CLASS_CONTENT | FAN_CLOEXEC,
                                  O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (barrier.group < 0) {
        log_warn("without fanotify, the directory can be listed while its unit "
                 "restarts");
    }
    if (serve(&barrier)) {
        unprotect(&barrier);
    }
    syslog_forwarder_drain();
    _exit(EXIT_SUCCESS); /* the other threads still use `barrier` */
}
