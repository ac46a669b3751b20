/* Runs the schedules, by the rules of proto/snapshot/snapshot_rules.h. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "proto/snapshot/snapshot_client.h"
#include "proto/snapshot/snapshot_rules.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

#define WAIT_MS_MAX   10000 /* the clock may step, and locks end */
#define RETRY_MS_MIN  2000
#define RETRY_MS_MAX  60000
#define DELETIONS_MAX 32u /* before requests get their turn */

/* The snapshots that one schedule has taken, from the oldest. */
struct series {
    const Gabion__Snapshot *snapshots[SNAPSHOTS_PER_REALM_MAX]; /* borrowed */
    int64_t times_ms[SNAPSHOTS_PER_REALM_MAX];
    size_t n;
};

static int64_t now_ms(void)
{
    return clock_real_ns() / 1000000;
}

static void find_series(const struct catalog *catalog,
                        uint64_t directory,
                        struct series *ret_series)
{
    size_t n = 0;

    for (size_t i = 0;
         i < catalog->list->n_snapshot && n < SNAPSHOTS_PER_REALM_MAX; i++) {
        const Gabion__Snapshot *snapshot = catalog->list->snapshot[i];

        if (snapshot->is_scheduled && snapshot_owner(snapshot) == directory) {
            ret_series->snapshots[n] = snapshot;
            ret_series->times_ms[n++] = snapshot->created_ms;
        }
    }
    ret_series->n = n;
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
    const Gabion__SnapshotSchedule *next = NULL;

    for (size_t i = 0; i < catalog->list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = catalog->list->schedule[i];

        if (schedule->mirror == NULL &&
            (next == NULL || attempt_ms(schedule) < attempt_ms(next))) {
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
    struct series series;

    find_series(catalog, schedule->directory, &series);
    return series.n > 0 && series.times_ms[series.n - 1] >= schedule->due_ms &&
           snapshot_schedule_next(schedule, series.times_ms[series.n - 1]) ==
               snapshot_schedule_next(schedule, now_ms());
}

/* Take the snapshot, and record the outcome. */
static int take(struct snapshotter *snapshotter,
                Gabion__SnapshotSchedule schedule)
{
    struct errmsg msg = { "" };
    Gabion__Snapshot wanted;
    int rc = 0;

    gabion__snapshot__init(&wanted);
    wanted.id = snapshot_new_id();
    wanted.directory = schedule.directory;
    wanted.path = schedule.path;
    wanted.is_scheduled = true;
    if (!is_taken(&snapshotter->catalog, &schedule)) {
        rc = snapshot_take(snapshotter, &wanted, schedule.lock_s, false, &msg);
    }
    if (rc == -EREMCHG || rc == -ECANCELED) {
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
    Gabion__SnapshotSchedule *copy;
    int rc;

    if (next == NULL || attempt_ms(next) > now_ms()) {
        return 0;
    }
    copy = meta_reply_copy(&next->base); /* each change replaces the catalog */
    rc = copy != NULL ? take(snapshotter, *copy) : -ENOMEM;
    gabion__snapshot_schedule__free_unpacked(copy, NULL);
    return rc;
}

/* ----------------------------------------------------------------- deleting */

/* A snapshot that its schedule does not keep and that may be deleted, or NULL.
 */
static const Gabion__Snapshot *find_expired(
    const struct snapshotter *snapshotter)
{
    const struct catalog *catalog = &snapshotter->catalog;
    int64_t agreed_ms = snapshotter_agreed_ms(snapshotter);
    bool keeps[SNAPSHOTS_PER_REALM_MAX];
    struct series series;

    for (size_t i = 0; i < catalog->list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = catalog->list->schedule[i];

        find_series(catalog, schedule->directory, &series);
        snapshot_schedule_keep(schedule, series.times_ms, series.n, keeps);
        for (size_t j = 0; j < series.n; j++) {
            if (!keeps[j] &&
                snapshot_check_delete(series.snapshots[j], agreed_ms, NULL) ==
                    0 &&
                snapshot_readers_check(snapshotter, series.snapshots[j], true,
                                       NULL) == 0) {
                return series.snapshots[j];
            }
        }
    }
    return NULL;
}

int schedule_run(struct snapshotter *snapshotter, int64_t *ret_wait_ms)
{
    int rc = take_if_due(snapshotter);

    *ret_wait_ms = 0;
    for (size_t i = 0; rc == 0 && i < DELETIONS_MAX; i++) {
        const Gabion__Snapshot *expired = find_expired(snapshotter);

        if (expired == NULL) {
            const Gabion__SnapshotSchedule *next =
                find_next(&snapshotter->catalog);

            *ret_wait_ms =
                next != NULL ? MIN(attempt_ms(next) - now_ms() + 1, WAIT_MS_MAX)
                             : INT32_MAX;
            break;
        }
        rc = snapshot_delete(snapshotter, expired);
    }
    return rc;
}
