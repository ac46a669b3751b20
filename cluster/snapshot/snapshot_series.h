/* A *series* is the snapshots that the schedule of one directory may delete.
 * All functions that return an int can fail with -ENOMEM. */
#pragma once

#include "cluster/snapshot/snapshot_rules.h"

struct snapshot_series {
    const Gabion__Snapshot **snapshots; /* owned array, from the oldest */
    bool *keeps;                        /* owned: for each of them */
    size_t n;
};

/* Find the series in `list`, and what the schedule will keep of it once it has
 * taken the snapshots that are due after `now_ms`, up to `end_ms`. The caller
 * closes the series also after an error. */
MUST_CHECK int snapshot_series_init(struct snapshot_series *series,
                                    const Gabion__ListSnapshotsReply *list,
                                    const Gabion__SnapshotSchedule *schedule,
                                    int64_t now_ms,
                                    int64_t end_ms);
void snapshot_series_close(struct snapshot_series *series);

/* Also keep what the schedule would keep without the snapshots that are dated
 * after `time_ms`, so that a wrong date displaces no other snapshot. */
MUST_CHECK int snapshot_series_distrust(
    struct snapshot_series *series,
    const Gabion__SnapshotSchedule *schedule,
    int64_t time_ms);

/* The newest snapshot of a directory's series, or NULL. */
const Gabion__Snapshot *snapshot_series_newest(
    const Gabion__ListSnapshotsReply *list,
    uint64_t directory);

/* The rank of a snapshot that the schedule takes now. */
MUST_CHECK int snapshot_series_rank(const Gabion__ListSnapshotsReply *list,
                                    const Gabion__SnapshotSchedule *schedule,
                                    int64_t now_ms,
                                    enum snapshot_rank *ret_rank);

/* Set what `schedule` spares as it replaces `old`, which may be NULL. If it
 * shortens the retention, that is the whole series, for RETENTION_GRACE_MS. */
void snapshot_series_spare(const Gabion__ListSnapshotsReply *list,
                           const Gabion__SnapshotSchedule *old,
                           Gabion__SnapshotSchedule *schedule,
                           int64_t now_ms);

/* `agreed_ms` is 0 if the nodes agree on no time, and then no grace ends. */
bool snapshot_series_is_spared(const Gabion__SnapshotSchedule *schedule,
                               const Gabion__Snapshot *snapshot,
                               int64_t agreed_ms);
