#include "transfer/mirror/mirror_schedules.h"

#include <errno.h>
#include <sys/param.h>

#include "cli/admin/snapshot_consent.h"
#include "cli/admin/tree_path.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/text/path.h"

/* Store `result` in `schedule` if it is valid with the counts of both. */
static bool combine(Gabion__SnapshotSchedule *schedule,
                    Gabion__SnapshotSchedule result,
                    const Gabion__SnapshotSchedule *other)
{
    result.last = MAX(result.last, other->last);
    result.hourly = MAX(result.hourly, other->hourly);
    result.daily = MAX(result.daily, other->daily);
    result.weekly = MAX(result.weekly, other->weekly);
    result.monthly = MAX(result.monthly, other->monthly);
    if (snapshot_schedule_check(&result, nullptr) != 0) {
        return false;
    }
    *schedule = result;
    return true;
}

bool mirror_schedules_extend(Gabion__SnapshotSchedule *schedule,
                             const Gabion__SnapshotSchedule *other)
{
    return combine(schedule, *schedule, other);
}

bool mirror_schedules_merge(Gabion__SnapshotSchedule *schedule,
                            const Gabion__SnapshotSchedule *other)
{
    Gabion__SnapshotSchedule result = *schedule;

    if (other->every_s != 0 &&
        (result.every_s == 0 || other->every_s < result.every_s)) {
        result.every_s = other->every_s;
    }
    result.lock_s = MAX(result.lock_s, other->lock_s);
    return combine(schedule, result, other);
}

/* `present` has the target's schedules. */
static int copy_to(const struct site *target,
                   const Gabion__ListSnapshotsReply *present,
                   const char *path,
                   const Gabion__SnapshotSchedule *original,
                   struct errmsg *msg)
{
    const Gabion__SnapshotSchedule *old;
    Gabion__SnapshotSchedule schedule;
    struct tree_path directory;
    int rc = tree_path_resolve(target->cluster.rpc, target->map, path,
                               &directory, msg);

    if (rc != 0) {
        return rc;
    }
    gabion__snapshot_schedule__init(&schedule);
    old = snapshot_find_schedule(present, directory.ino);
    if (old != nullptr) {
        schedule = *old;
    }
    schedule.directory = directory.ino;
    schedule.path = directory.path;
    return mirror_schedules_merge(&schedule, original)
               ? site_change_schedule(
                     target, GABION__SNAPSHOT_ACTION__SNAPSHOT_SCHEDULE,
                     &schedule, msg)
               : 0;
}

int mirror_schedules_copy(const struct site *source,
                          const struct site *target,
                          const char *path,
                          struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *list = nullptr, *present = nullptr;
    int rc = snapshot_client_list(&source->cluster, true, &list, msg);

    rc = rc != 0 ? rc
                 : snapshot_client_list(&target->cluster, true, &present, msg);
    for (size_t i = 0; rc == 0 && i < list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = list->schedule[i];
        char from[PATH_MAX], to[2 * PATH_MAX];

        rc = tree_path_of(source->cluster.rpc, source->map, schedule->directory,
                          schedule->path, from, msg);
        if (rc == 0 && schedule->directory != source->root &&
            path_is_within(from, source->path)) {
            site_translate(from, source->path, path, to);
            rc = copy_to(target, present, to, schedule, msg);
        }
        rc = rc == -ENOENT ? 0 : rc;
    }
    snapshot_list_free(list);
    snapshot_list_free(present);
    return rc;
}
