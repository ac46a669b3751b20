/* The actions of Meta.ChangeSnapshot. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/snapshot/backup_job.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "cluster/snapshot/snapshot_series.h"
#include "common/clock.h"
#include "common/log.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

static int check_directory(uint64_t directory,
                           const char *path,
                           struct errmsg *msg)
{
    if (directory == 0 || directory > INT64_MAX || path[0] != '/' ||
        strlen(path) >= PATH_MAX) {
        errmsg_set(msg, "the request specifies no valid directory");
        return -EINVAL;
    }
    return 0;
}

/* The directory's schedule if that is a mirror's, or NULL. */
static const Gabion__SnapshotSchedule *find_mirror(
    const struct catalog *catalog,
    uint64_t directory)
{
    const Gabion__SnapshotSchedule *schedule =
        snapshot_find_schedule(catalog->list, directory);

    return schedule != nullptr && schedule->mirror != nullptr ? schedule
                                                              : nullptr;
}

static int create(struct snapshotter *snapshotter,
                  const Gabion__ChangeSnapshotRequest *request,
                  struct errmsg *msg)
{
    Gabion__Snapshot wanted;
    int rc = check_directory(request->directory, request->path, msg);

    if (rc == 0 && request->name[0] != '\0') {
        rc = snapshot_check_name("snapshot", request->name, msg);
    }
    if (rc != 0 || request->id == 0 || request->lock_s > SNAPSHOT_LOCK_S_MAX) {
        return -EINVAL;
    }
    gabion__snapshot__init(&wanted);
    wanted.id = request->id;
    wanted.name = request->name;
    wanted.directory = request->directory;
    wanted.path = request->path;
    wanted.origin = request->origin;
    wanted.origin_ms = request->origin_ms;
    wanted.has_locks = request->has_locks;
    wanted.is_scheduled =
        request->origin != 0 &&
        find_mirror(&snapshotter->catalog, request->directory) != nullptr;
    return snapshot_take(snapshotter, &wanted, request->lock_s,
                         request->is_undo, msg);
}

int snapshot_delete(struct snapshotter *snapshotter,
                    const Gabion__Snapshot *snapshot)
{
    log_info("deleting snapshot number=%" PRIu64 " name=\"%s\"",
             snapshot->number, snapshot->name);
    atomic_store(&snapshotter->may_differ, true);
    return catalog_remove(&snapshotter->catalog, false, snapshot->number);
}

const char *snapshot_open_hold_prefix(const char *name)
{
    static const char *const prefixes[] = { MIRROR_HOLD_PREFIX,
                                            BACKUP_CLIENT_HOLD_PREFIX };

    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0) {
            return prefixes[i];
        }
    }
    return nullptr;
}

/* How many other snapshots of its directory have a hold with this prefix. */
static size_t count_held(const Gabion__ListSnapshotsReply *list,
                         const Gabion__Snapshot *snapshot,
                         const char *prefix)
{
    size_t n = 0;

    for (size_t i = 0; i < list->n_snapshot; i++) {
        n += list->snapshot[i]->directory == snapshot->directory &&
             list->snapshot[i]->id != snapshot->id &&
             snapshot_has_hold(list->snapshot[i], prefix);
    }
    return n;
}

static int set_hold(struct snapshotter *snapshotter,
                    Gabion__Snapshot snapshot,
                    char *name,
                    bool holds,
                    struct errmsg *msg)
{
    const char *prefix = snapshot_open_hold_prefix(name);
    char *names[SNAPSHOT_HOLDS_MAX + 1];
    size_t n = 0;
    int rc = snapshot_check_name("hold", name, msg);

    for (size_t i = 0; i < MIN(snapshot.n_hold, SNAPSHOT_HOLDS_MAX); i++) {
        if (strcmp(snapshot.hold[i], name) != 0) {
            names[n++] = snapshot.hold[i];
        }
    }
    if (holds) {
        names[n++] = name;
    }
    if (n > SNAPSHOT_HOLDS_MAX) {
        errmsg_set(msg, "the limit of %u holds on a snapshot is reached",
                   SNAPSHOT_HOLDS_MAX);
        rc = -EDQUOT;
    }
    snapshot.hold = names;
    snapshot.n_hold = n;
    if (holds && prefix != nullptr &&
        count_held(snapshotter->catalog.list, &snapshot, prefix) >=
            MIRROR_HELD_MAX) {
        errmsg_set(msg, "%s already hold %u snapshots of this directory",
                   strcmp(prefix, MIRROR_HOLD_PREFIX) == 0 ? "mirrors"
                                                           : "backups",
                   MIRROR_HELD_MAX);
        rc = -EDQUOT;
    }
    return rc != 0 ? rc : catalog_put(&snapshotter->catalog, &snapshot);
}

static int lock(struct snapshotter *snapshotter,
                Gabion__Snapshot snapshot,
                const Gabion__ChangeSnapshotRequest *request,
                struct errmsg *msg)
{
    int64_t now_ms = 0;
    int rc = snapshotter_lock_end(snapshotter, 0, &now_ms, msg);
    int64_t until_ms = request->lock_s != 0
                           ? now_ms + (int64_t)request->lock_s * 1000
                           : request->until_ms;

    if (rc != 0) {
        return rc;
    }
    if (until_ms <= now_ms ||
        until_ms - now_ms > (int64_t)SNAPSHOT_LOCK_S_MAX * 1000) {
        errmsg_set(msg, "a lock must end within the next ten years, not at %s",
                   snapshot_time_text(until_ms).text);
        return -EINVAL;
    }
    if (until_ms < snapshot.locked_until_ms) {
        errmsg_set(
            msg,
            "snapshot '%s' is locked until %s, and a lock can only be extended",
            snapshot.name, snapshot_time_text(snapshot.locked_until_ms).text);
        return -EPERM;
    }
    snapshot.locked_until_ms = until_ms;
    atomic_store(&snapshotter->may_differ, true);
    return catalog_put(&snapshotter->catalog, &snapshot);
}

static int refuse_mirror(struct errmsg *msg)
{
    errmsg_set(msg, "the directory is a mirror: see gabion mirror --help");
    return -EPERM;
}

/* The schedule that follows a mirror keeps the same snapshots. */
static int end_mirror(struct catalog *catalog,
                      const Gabion__ChangeSnapshotRequest *request,
                      struct errmsg *msg)
{
    const Gabion__SnapshotSchedule *old =
        find_mirror(catalog, request->directory);
    Gabion__SnapshotSchedule schedule;
    char none[] = "";

    if (old == nullptr) {
        return catalog_fence(catalog); /* a repetition */
    }
    if (request->schedule == nullptr || request->schedule->mirror != nullptr) {
        return catalog_remove(catalog, true, request->directory);
    }
    schedule = *old;
    schedule.mirror = nullptr;
    schedule.every_s = request->schedule->every_s;
    schedule.lock_s = request->schedule->lock_s;
    schedule.due_ms = clock_real_ns() / 1000000;
    schedule.tried_ms = 0;
    schedule.failure = none;
    return snapshot_schedule_check(&schedule, msg) != 0
               ? -EINVAL
               : catalog_put_schedule(catalog, &schedule);
}

static int report_mirror(struct catalog *catalog,
                         const Gabion__SnapshotSchedule *news)
{
    const Gabion__SnapshotSchedule *old;
    Gabion__SnapshotSchedule schedule;
    Gabion__Mirror mirror;

    if (news == nullptr || news->mirror == nullptr) {
        return -EINVAL;
    }
    old = find_mirror(catalog, news->directory);
    if (old == nullptr) {
        return -ENOENT;
    }
    mirror = *old->mirror;
    mirror.report = news->mirror->report;
    schedule = *old;
    schedule.mirror = &mirror;
    schedule.failure = news->failure;
    schedule.tried_ms = clock_real_ns() / 1000000;
    return catalog_put_schedule(catalog, &schedule);
}

/* A new schedule takes its first snapshot at once. */
static int set_schedule(struct snapshotter *snapshotter,
                        Gabion__SnapshotSchedule schedule,
                        struct errmsg *msg)
{
    struct catalog *catalog = &snapshotter->catalog;
    const Gabion__SnapshotSchedule *old =
        snapshot_find_schedule(catalog->list, schedule.directory);
    char none[] = "";

    if (check_directory(schedule.directory, schedule.path, msg) != 0 ||
        snapshot_schedule_check(&schedule, msg) != 0) {
        return -EINVAL;
    }
    if (old != nullptr && old->mirror != nullptr &&
        schedule.mirror == nullptr) {
        return refuse_mirror(msg);
    }
    if (old == nullptr && catalog->list->n_schedule >= SNAPSHOT_SCHEDULES_MAX) {
        int rc = schedule_make_room(snapshotter);

        if (rc == -EDQUOT) {
            errmsg_set(msg, "the limit of %u schedules is reached",
                       SNAPSHOT_SCHEDULES_MAX);
        }
        if (rc != 0) {
            return rc;
        }
    }
    snapshot_series_spare(catalog->list, old, &schedule,
                          snapshotter_now_ms(snapshotter));
    schedule.base.n_unknown_fields = 0;
    schedule.due_ms = clock_real_ns() / 1000000;
    schedule.tried_ms = 0;
    schedule.failure = none;
    if (schedule.mirror == nullptr && old != nullptr &&
        old->failure[0] == '\0') {
        schedule.tried_ms = old->tried_ms;
        schedule.due_ms = MAX(schedule.due_ms,
                              snapshot_schedule_next(&schedule, old->tried_ms));
    }
    return catalog_put_schedule(catalog, &schedule);
}

/* The snapshots come first, so that the schedule finds its whole series. A
 * schedule that the successor has of its own must not delete them. */
static int set_successor(struct catalog *catalog,
                         const Gabion__ChangeSnapshotRequest *request,
                         struct errmsg *msg)
{
    bool has_own =
        snapshot_find_schedule(catalog->list, request->successor) != nullptr;
    const Gabion__SnapshotSchedule *old;
    int rc = request->successor != request->directory
                 ? check_directory(request->successor, request->path, msg)
                 : -EINVAL;

    for (size_t i = 0; rc == 0 && i < catalog->list->n_snapshot; i++) {
        Gabion__Snapshot snapshot = *catalog->list->snapshot[i];

        if (snapshot_owner(&snapshot) == request->directory &&
            snapshot_list_find(catalog->list, request->successor,
                               snapshot.name) == nullptr) {
            snapshot.successor = request->successor;
            snapshot.path = request->path;
            snapshot.is_scheduled = snapshot.is_scheduled && !has_own;
            rc = catalog_put(catalog, &snapshot);
        }
    }
    old = rc == 0 ? snapshot_find_schedule(catalog->list, request->directory)
                  : nullptr;
    if (old == nullptr || old->mirror != nullptr) {
        return rc;
    }
    if (!has_own) {
        Gabion__SnapshotSchedule schedule = *old;

        schedule.directory = request->successor;
        schedule.path = request->path;
        schedule.tried_ms = old->failure[0] == '\0' ? old->tried_ms : 0;
        rc = catalog_put_schedule(catalog, &schedule);
    }
    return rc != 0 ? rc : catalog_remove(catalog, true, request->directory);
}

static int set_successions(struct catalog *catalog,
                           Gabion__Snapshot snapshot,
                           const Gabion__ChangeSnapshotRequest *request)
{
    snapshot.succession = request->succession;
    snapshot.n_succession = request->n_succession;
    return request->n_succession <= SNAPSHOT_SUCCESSIONS_MAX
               ? catalog_put(catalog, &snapshot)
               : -EINVAL;
}

static int check_delete(const struct snapshotter *snapshotter,
                        const Gabion__Snapshot *snapshot,
                        struct errmsg *msg)
{
    int rc = snapshot_check_delete(snapshot, snapshotter_expiry_ms(snapshotter),
                                   msg);

    return rc != 0 ? rc
                   : snapshot_readers_check(snapshotter, snapshot, false, msg);
}

static int change_existing(struct snapshotter *snapshotter,
                           const Gabion__Snapshot *snapshot,
                           const Gabion__ChangeSnapshotRequest *request,
                           struct errmsg *msg)
{
    int rc;

    switch (request->action) {
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE:
        return 0; /* a repetition */
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_DELETE:
        rc = check_delete(snapshotter, snapshot, msg);
        return rc != 0 ? rc : snapshot_delete(snapshotter, snapshot);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_CHECK_DELETE:
        return check_delete(snapshotter, snapshot, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_HOLD:
        return set_hold(snapshotter, *snapshot, request->name, true, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_RELEASE:
        return set_hold(snapshotter, *snapshot, request->name, false, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_LOCK:
        return lock(snapshotter, *snapshot, request, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_SET_SUCCESSIONS:
        return set_successions(&snapshotter->catalog, *snapshot, request);
    default:
        return -EINVAL;
    }
}

int snapshot_change(struct snapshotter *snapshotter,
                    const Gabion__ChangeSnapshotRequest *request,
                    struct errmsg *msg)
{
    struct catalog *catalog = &snapshotter->catalog;
    const Gabion__Snapshot *snapshot = catalog_find(catalog, request->id);

    if (snapshot != nullptr) {
        return change_existing(snapshotter, snapshot, request, msg);
    }
    switch (request->action) {
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_CREATE:
        return create(snapshotter, request, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_DELETE:
        return catalog_fence(
            catalog); /* a repetition, if the copy is current */
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE:
        return request->schedule != nullptr
                   ? set_schedule(snapshotter, *request->schedule, msg)
                   : -EINVAL;
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_UNSCHEDULE:
        return find_mirror(catalog, request->directory) != nullptr
                   ? refuse_mirror(msg)
                   : catalog_remove(catalog, true, request->directory);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_REPORT_MIRROR:
        return report_mirror(catalog, request->schedule);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_END_MIRROR:
        return end_mirror(catalog, request, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_SET_SUCCESSOR:
        return set_successor(catalog, request, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_SET_READER:
        return snapshot_readers_set(snapshotter, request, msg);
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_REPORT_BACKUP:
    case GABION__SNAPSHOT_ACTION__SNAPSHOT_FORGET_BACKUP:
        return backup_jobs_change(catalog, request, msg);
    default:
        errmsg_set(msg, "the snapshot has been deleted");
        return -ENOENT;
    }
}
