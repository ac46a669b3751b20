/* Runs the schedules, by the rules of cluster/snapshot/snapshot_rules.h. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_series.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/random.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

constexpr int WAIT_MS_MAX = 10000; /* the clock may step, and locks end */
constexpr int RETRY_MS_MIN = 2000;
constexpr int RETRY_MS_MAX = 60000;
constexpr int DIRECTORY_MS = 2000;
constexpr unsigned DELETIONS_MAX = 32; /* before requests get their turn */

static int64_t now_ms(void)
{
    return clock_real_ns() / 1000000;
}

/* ------------------------------------------------------------------- taking */

/* Each retry waits as long as the snapshot has been overdue, within limits. */
static int64_t attempt_ms(const Gabion__SnapshotSchedule *schedule)
{
    int64_t overdue_ms = schedule->tried_ms - schedule->due_ms;

    if (schedule->tried_ms == 0 ||
        schedule->tried_ms > now_ms() + RETRY_MS_MAX) {
        return 0; /* it is new, or the clock has been set back */
    }
    return schedule->failure[0] == '\0'
               ? schedule->due_ms
               : schedule->tried_ms +
                     MIN(MAX(overdue_ms, RETRY_MS_MIN), RETRY_MS_MAX);
}

/* The schedule whose attempt comes first, or NULL. */
static const Gabion__SnapshotSchedule *find_next(const struct catalog *catalog)
{
    const Gabion__SnapshotSchedule *next = nullptr;

    for (size_t i = 0; i < catalog->list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = catalog->list->schedule[i];

        if (schedule->mirror == nullptr &&
            (next == nullptr || attempt_ms(schedule) < attempt_ms(next))) {
            next = schedule;
        }
    }
    return next;
}

/* An earlier leader may have taken the snapshot, but not updated the schedule.
 */
static bool is_taken(const struct catalog *catalog,
                     const Gabion__SnapshotSchedule *schedule)
{
    const Gabion__Snapshot *newest =
        snapshot_series_newest(catalog->list, schedule->directory);

    return newest != nullptr && newest->created_ms >= schedule->due_ms &&
           snapshot_schedule_next(schedule, newest->created_ms) ==
               snapshot_schedule_next(schedule, now_ms());
}

static bool was_removed(const Gabion__SnapshotSchedule *schedule)
{
    return schedule->mirror == nullptr &&
           strcmp(schedule->failure, SNAPSHOT_DIRECTORY_REMOVED) == 0;
}

/* The directory may have returned from the trash since the last attempt. */
static bool is_still_removed(struct snapshotter *snapshotter,
                             const Gabion__SnapshotSchedule *schedule,
                             bool counts_trash)
{
    uint64_t parent = UINT64_MAX;

    return was_removed(schedule) && snapshotter_load_map(snapshotter) == 0 &&
           snapshot_read_parent(snapshotter, schedule->directory, 0,
                                clock_mono_ms() + DIRECTORY_MS,
                                &parent) == -ENOENT &&
           (counts_trash || parent != 0);
}

/* Take the snapshot, and record the outcome. */
static int take(struct snapshotter *snapshotter,
                Gabion__SnapshotSchedule schedule)
{
    struct errmsg msg = { "" };
    Gabion__Snapshot wanted;
    int rc = 0;

    gabion__snapshot__init(&wanted);
    wanted.id = random_id();
    wanted.directory = schedule.directory;
    wanted.path = schedule.path;
    wanted.is_scheduled = true;
    if (is_still_removed(snapshotter, &schedule, true)) {
        /* An attempt would pause all shards in vain. */
        schedule.tried_ms = now_ms();
        return catalog_put_schedule(&snapshotter->catalog, &schedule);
    }
    if (!is_taken(&snapshotter->catalog, &schedule)) {
        rc = snapshot_take(snapshotter, &wanted, schedule.lock_s, false, &msg);
    }
    if (shard_has_stepped_down(rc)) {
        return rc;
    }
    schedule.tried_ms = now_ms();
    schedule.failure = msg.text;
    if (rc == 0) {
        msg.text[0] = '\0';
        schedule.due_ms = snapshot_schedule_next(&schedule, schedule.tried_ms);
    } else {
        if (msg.text[0] == '\0') {
            errmsg_set(&msg, "%s", err_text(rc));
        }
        log_warn("scheduled snapshot failed directory=%" PRIu64 " error=\"%s\"",
                 schedule.directory, msg.text);
    }
    return catalog_put_schedule(&snapshotter->catalog, &schedule);
}

static int take_if_due(struct snapshotter *snapshotter)
{
    const Gabion__SnapshotSchedule *next = find_next(&snapshotter->catalog);

    return next != nullptr && attempt_ms(next) <= now_ms()
               ? take(snapshotter, *next)
               : 0;
}

/* ----------------------------------------------------------------- deleting */

/* Delete the snapshots that a schedule no longer keeps, while `*budget` lasts.
 */
static int expire(struct snapshotter *snapshotter,
                  const Gabion__SnapshotSchedule *schedule,
                  size_t *budget)
{
    int64_t expiry_ms = snapshotter_expiry_ms(snapshotter);
    struct snapshot_series series;
    int rc = snapshot_series_init(&series, snapshotter->catalog.list, schedule,
                                  0, 0);

    /* The expiry clock also runs while there is no agreed time. */
    if (rc == 0) {
        rc = snapshot_series_distrust(
            &series, schedule,
            agreed_time_get_clock(snapshotter->job.host->time).time_ms +
                EXPIRY_CLOCK_TOLERANCE_MS);
    }
    for (size_t i = 0; rc == 0 && *budget > 0 && i < series.n; i++) {
        const Gabion__Snapshot *snapshot = series.snapshots[i];

        if (!series.keeps[i] &&
            !snapshot_series_is_spared(schedule, snapshot, expiry_ms) &&
            snapshot_check_delete(snapshot, expiry_ms, nullptr) == 0 &&
            snapshot_readers_check(snapshotter, snapshot, true, nullptr) == 0) {
            rc = snapshot_delete(snapshotter, snapshot);
            --*budget;
        }
    }
    snapshot_series_close(&series);
    return rc;
}

int schedule_make_room(struct snapshotter *snapshotter)
{
    const Gabion__ListSnapshotsReply *list = snapshotter->catalog.list;
    const Gabion__SnapshotSchedule *first = nullptr;

    for (size_t i = 0; i < list->n_schedule; i++) {
        if (was_removed(list->schedule[i]) &&
            (first == nullptr || list->schedule[i]->due_ms < first->due_ms)) {
            first = list->schedule[i];
        }
    }
    if (first == nullptr || !is_still_removed(snapshotter, first, false)) {
        return -EDQUOT;
    }
    log_info("ending the schedule of a removed directory directory=%" PRIu64,
             first->directory);
    return catalog_remove(&snapshotter->catalog, true, first->directory);
}

int schedule_run(struct snapshotter *snapshotter, int64_t *ret_wait_ms)
{
    const Gabion__ListSnapshotsReply *list = snapshotter->catalog.list;
    const Gabion__SnapshotSchedule *next;
    size_t budget = DELETIONS_MAX;
    int rc = take_if_due(snapshotter);

    for (size_t i = 0; rc == 0 && budget > 0 && i < list->n_schedule; i++) {
        rc = expire(snapshotter, list->schedule[i], &budget);
    }
    next = find_next(&snapshotter->catalog);
    *ret_wait_ms = budget == 0 ? 0
                   : next != nullptr
                       ? MIN(attempt_ms(next) - now_ms() + 1, WAIT_MS_MAX)
                       : INT32_MAX;
    return rc;
}
