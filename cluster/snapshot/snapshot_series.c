#include "cluster/snapshot/snapshot_series.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/grace.h"
#include "common/array.h"

/* The times of a series, followed by those of future snapshots. */
struct times {
    int64_t *ms; /* owned */
    size_t n;
};

static bool is_member(const Gabion__Snapshot *snapshot, uint64_t directory)
{
    return snapshot->is_scheduled && snapshot_owner(snapshot) == directory;
}

static int add_time(struct times *times, int64_t time_ms)
{
    int rc = ARRAY_GROW(&times->ms, times->n);

    if (rc == 0) {
        times->ms[times->n++] = time_ms;
    }
    return rc;
}

/* Future snapshots are taken at `next_ms`, and then as due up to `end_ms`. */
static int forecast(struct snapshot_series *series,
                    const Gabion__ListSnapshotsReply *list,
                    const Gabion__SnapshotSchedule *schedule,
                    int64_t next_ms,
                    int64_t end_ms)
{
    struct times times = { nullptr, 0 };
    int rc = 0;

    *series = (struct snapshot_series){ 0 };
    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        if (is_member(list->snapshot[i], schedule->directory) &&
            (rc = ARRAY_GROW(&series->snapshots, series->n)) == 0) {
            series->snapshots[series->n++] = list->snapshot[i];
            rc = add_time(&times, list->snapshot[i]->created_ms);
        }
    }
    while (rc == 0 && series->n > 0 && next_ms <= end_ms) {
        rc = add_time(&times, next_ms);
        next_ms = snapshot_schedule_next(schedule, next_ms);
    }
    series->keeps = rc == 0 ? calloc(times.n + 1, sizeof(bool)) : nullptr;
    if (series->keeps != nullptr) {
        snapshot_schedule_keep(schedule, times.ms, times.n, series->keeps);
    }
    free(times.ms);
    return series->keeps != nullptr ? 0 : -ENOMEM;
}

int snapshot_series_init(struct snapshot_series *series,
                         const Gabion__ListSnapshotsReply *list,
                         const Gabion__SnapshotSchedule *schedule,
                         int64_t now_ms,
                         int64_t end_ms)
{
    return forecast(series, list, schedule,
                    snapshot_schedule_next(schedule, now_ms), end_ms);
}

void snapshot_series_close(struct snapshot_series *series)
{
    free(series->snapshots);
    free(series->keeps);
}

int snapshot_series_distrust(struct snapshot_series *series,
                             const Gabion__SnapshotSchedule *schedule,
                             int64_t time_ms)
{
    struct times times = { nullptr, 0 };
    bool *keeps = calloc(series->n + 1, sizeof *keeps);
    int rc = keeps != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; rc == 0 && i < series->n; i++) {
        if (series->snapshots[i]->created_ms <= time_ms) {
            rc = add_time(&times, series->snapshots[i]->created_ms);
        }
    }
    if (rc == 0) {
        snapshot_schedule_keep(schedule, times.ms, times.n, keeps);
    }
    for (size_t i = 0, j = 0; rc == 0 && i < series->n; i++) {
        if (series->snapshots[i]->created_ms <= time_ms) {
            series->keeps[i] |= keeps[j++];
        }
    }
    free(times.ms);
    free(keeps);
    return rc;
}

const Gabion__Snapshot *snapshot_series_newest(
    const Gabion__ListSnapshotsReply *list,
    uint64_t directory)
{
    for (size_t i = list->n_snapshot; i-- > 0;) {
        if (is_member(list->snapshot[i], directory)) {
            return list->snapshot[i];
        }
    }
    return nullptr;
}

int snapshot_series_rank(const Gabion__ListSnapshotsReply *list,
                         const Gabion__SnapshotSchedule *schedule,
                         int64_t now_ms,
                         enum snapshot_rank *ret_rank)
{
    struct snapshot_series series;
    int rc = forecast(&series, list, schedule, now_ms, now_ms);

    *ret_rank = SNAPSHOT_GROWING;
    for (size_t i = 0; rc == 0 && i < series.n; i++) {
        if (!series.keeps[i]) {
            *ret_rank = SNAPSHOT_REPLACING;
        }
    }
    snapshot_series_close(&series);
    return rc;
}

void snapshot_series_spare(const Gabion__ListSnapshotsReply *list,
                           const Gabion__SnapshotSchedule *old,
                           Gabion__SnapshotSchedule *schedule,
                           int64_t now_ms)
{
    const Gabion__Snapshot *newest =
        snapshot_series_newest(list, schedule->directory);

    schedule->spared_number = old != nullptr ? old->spared_number : 0;
    schedule->spared_until_ms = old != nullptr ? old->spared_until_ms : 0;
    if (newest != nullptr && snapshot_schedule_shortens(old, schedule)) {
        schedule->spared_number = newest->number;
        schedule->spared_until_ms = now_ms + RETENTION_GRACE_MS;
    }
}

bool snapshot_series_is_spared(const Gabion__SnapshotSchedule *schedule,
                               const Gabion__Snapshot *snapshot,
                               int64_t agreed_ms)
{
    return snapshot->number <= schedule->spared_number &&
           agreed_ms < schedule->spared_until_ms;
}
