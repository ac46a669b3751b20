#include "transfer/mirror/mirror_work.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/snapshot_consent.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/text/path.h"

/* A mirror whose directory has been removed is found by its last path. */
static void find_existing(struct mirror_work *work)
{
    const Gabion__ListSnapshotsReply *list = work->schedules;
    char unused[PATH_MAX];

    work->existing = mirror_plan_find(list, work->directory.ino);
    for (size_t i = 0; work->existing == nullptr && i < list->n_schedule; i++) {
        Gabion__SnapshotSchedule *schedule = list->schedule[i];

        if (schedule->mirror != nullptr &&
            strcmp(schedule->path, work->directory.path) == 0 &&
            tree_path_of(work->target.cluster.rpc, work->target.map,
                         schedule->directory, nullptr, unused,
                         nullptr) == -ENOENT) {
            work->existing = schedule;
        }
    }
}

int mirror_work_open(struct mirror_work *work,
                     const struct site_address *address)
{
    struct errmsg *msg = work->run->msg;
    int rc = site_open(&work->target, address, work->directory.ino, msg);

    if (rc == 0) {
        rc = site_list(&work->target, msg);
    }
    if (rc == 0) {
        rc = snapshot_client_list(&work->target.cluster, true, &work->schedules,
                                  msg);
    }
    if (rc == 0) {
        find_existing(work);
    }
    return rc;
}

void mirror_work_close(struct mirror_work *work)
{
    site_close(&work->source);
    site_close(&work->target);
    snapshot_list_free(work->schedules);
}

int mirror_work_run(const struct command_run *run,
                    const char *operand,
                    int (*body)(struct mirror_work *work))
{
    const struct site_address address = { run->call->seeds, run->call->n_seeds,
                                          run->call->identity,
                                          run->is_interrupted };
    struct mirror_work work = { .run = run };
    int rc = operand != nullptr
                 ? tree_path_find(run->cluster.rpc, run->cluster.map, operand,
                                  &work.directory, run->msg)
                 : 0;

    if (rc == 0) {
        rc = mirror_work_open(&work, &address);
    }
    if (rc == 0) {
        rc = body(&work);
    }
    mirror_work_close(&work);
    return rc;
}

const Gabion__SnapshotSchedule *mirror_work_schedule(
    const struct mirror_work *work)
{
    return snapshot_find_schedule(work->schedules, work->directory.ino);
}

bool mirror_work_has_retention(const Gabion__SnapshotSchedule *schedule)
{
    return (schedule->last | schedule->hourly | schedule->daily |
            schedule->weekly | schedule->monthly) != 0;
}

/* The interval and the lock take effect again after a switch. */
void mirror_work_inherit(const struct mirror_work *work,
                         Gabion__SnapshotSchedule *schedule)
{
    const Gabion__SnapshotSchedule *found = mirror_work_schedule(work);
    const Gabion__SnapshotSchedule old =
        found != nullptr ? *found : (Gabion__SnapshotSchedule){ .last = 0 };

    if (!mirror_work_has_retention(schedule)) {
        schedule->last = MAX(old.last, 12);
        schedule->hourly = MAX(old.hourly, 24);
        schedule->daily = MAX(old.daily, 30);
        schedule->weekly = old.weekly;
        schedule->monthly = old.monthly;
    }
    schedule->every_s = old.every_s;
    schedule->lock_s = old.lock_s;
    if (snapshot_schedule_check(schedule, nullptr) != 0) {
        schedule->lock_s = 0; /* it would lock too many snapshots */
    }
}

int mirror_work_check_overlap(const struct mirror_work *work)
{
    const char *path = work->directory.path;

    for (size_t i = 0; i < work->schedules->n_schedule; i++) {
        const Gabion__SnapshotSchedule *other = work->schedules->schedule[i];

        if (other->mirror != nullptr &&
            other->directory != work->directory.ino &&
            (path_is_within(path, other->path) ||
             path_is_within(other->path, path))) {
            errmsg_set(work->run->msg,
                       "%s overlaps the mirror %s: remove that first", path,
                       other->path);
            return -EEXIST;
        }
    }
    return 0;
}

int mirror_work_refuse_missing(const struct mirror_work *work)
{
    errmsg_set(work->run->msg, "%s is not a mirror: see gabion mirror status",
               work->directory.path);
    return -ENOENT;
}
