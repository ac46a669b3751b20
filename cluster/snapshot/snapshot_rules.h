/* The limits of snapshots, and what a schedule takes and keeps. Pure functions.
 *
 * A schedule divides time into *periods*: of `every_s`, and the hours, days,
 * weeks and months of UTC. It takes a snapshot when a period of a kind that it
 * uses begins. It counts only periods that have a snapshot, so neither an
 * outage nor a step of the clock makes it delete more than one for each kind of
 * period. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/snapshot.pb-c.h"

constexpr unsigned SNAPSHOTS_MAX = 16384; /* but see enum snapshot_rank */
constexpr unsigned SNAPSHOTS_PER_SCHEDULE_MAX = 1023;
constexpr unsigned SNAPSHOT_SCHEDULES_MAX = 1024;
constexpr unsigned SNAPSHOT_CHANGES_MAX = 64; /* in a ChangeHistoryRequest */
constexpr unsigned SNAPSHOT_HOLDS_MAX = 16;
constexpr unsigned SNAPSHOT_SUCCESSIONS_MAX = 512;
constexpr unsigned SNAPSHOT_LOCK_S_MAX = 3653u * 86400u;
constexpr unsigned SNAPSHOT_EVERY_S_MAX = 365u * 86400u;

/* Check the name of a snapshot or hold, which `what` specifies.
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int snapshot_check_name(const char *what,
                                   const char *name,
                                   struct errmsg *msg);

/* The directory to which the snapshot belongs now. It may have been removed. */
static inline uint64_t snapshot_owner(const Gabion__Snapshot *snapshot)
{
    return snapshot->successor != 0 ? snapshot->successor : snapshot->directory;
}

bool snapshot_covers(const Gabion__Snapshot *snapshot, uint32_t realm);

/* Each rank may exceed the limits by another quarter, so that no snapshots of a
 * lower one can stop it. */
enum snapshot_rank {
    SNAPSHOT_MANUAL,
    SNAPSHOT_GROWING,   /* its schedule keeps one more afterwards */
    SNAPSHOT_REPLACING, /* its schedule expires another one for it */
    SNAPSHOT_UNDOING,   /* a diff, rollback or promotion needs it */
};

/* Check that the list has room for another snapshot.
 * Errors: -EDQUOT, described in `msg` */
MUST_CHECK int snapshot_check_limits(const Gabion__ListSnapshotsReply *list,
                                     enum snapshot_rank rank,
                                     struct errmsg *msg);

/* Check that the snapshot may be deleted. `agreed_ms` is 0 if the nodes agree
 * on no time. Errors: -EPERM, described in `msg` */
MUST_CHECK int snapshot_check_delete(const Gabion__Snapshot *snapshot,
                                     int64_t agreed_ms,
                                     struct errmsg *msg);

/* Whether the reader still prevents the deletion by a schedule or by a command.
 * A time of renewal that a wrong clock has put far ahead prevents nothing. */
bool snapshot_reader_holds(const Gabion__SnapshotReader *reader,
                           int64_t now_ms,
                           bool is_by_schedule);

struct snapshot_text {
    char text[64];
};

/* Such as "2027-01-31 23:59:00 UTC". */
struct snapshot_text snapshot_time_text(int64_t time_ms);

/* Such as "auto-2027-01-31-235900". */
struct snapshot_text snapshot_time_name(const char *prefix, int64_t time_ms);

/* The directory's row in a list of schedules, which may be a mirror's, or NULL.
 */
Gabion__SnapshotSchedule *snapshot_find_schedule(
    const Gabion__ListSnapshotsReply *list,
    uint64_t directory);

/* Errors: -EINVAL, described in `msg` */
MUST_CHECK int snapshot_schedule_check(const Gabion__SnapshotSchedule *schedule,
                                       struct errmsg *msg);

/* How many snapshots the schedule keeps or locks at most. */
uint64_t snapshot_schedule_capacity(const Gabion__SnapshotSchedule *schedule);

/* Whether `schedule` may delete a snapshot earlier than `old` would. NULL
 * stands for no schedule, which deletes none. */
bool snapshot_schedule_shortens(const Gabion__SnapshotSchedule *old,
                                const Gabion__SnapshotSchedule *schedule);

/* The first time after `time_ms` at which a valid schedule takes a snapshot. */
int64_t snapshot_schedule_next(const Gabion__SnapshotSchedule *schedule,
                               int64_t time_ms);

/* The time from which the schedule counts as missed; 0 after a failure. */
int64_t snapshot_schedule_deadline(const Gabion__SnapshotSchedule *schedule);

/* Decide which snapshots the schedule keeps, given their times in the order in
 * which they were taken: the `last` newest, at least one, and the first of each
 * of the newest `hourly` hours, `daily` days and so on. */
void snapshot_schedule_keep(const Gabion__SnapshotSchedule *schedule,
                            const int64_t *times_ms,
                            size_t n,
                            bool *ret_keeps);

/* ------------------------------------------------------------------ mirrors */

#define MIRROR_HOLD_PREFIX "mirror-"

/* Snapshots of a directory with such holds. */
constexpr unsigned MIRROR_HELD_MAX = 16;

/* snapshot_schedule_deadline() of a mirror, which is never missed. */
constexpr int64_t MIRROR_DEADLINE = INT64_MAX;

/* Whether the name of one of the snapshot's holds begins with `prefix`. */
bool snapshot_has_hold(const Gabion__Snapshot *snapshot, const char *prefix);

/* The age of a mirror's recovery point or, if it has none, of the mirror. */
int64_t snapshot_mirror_age_ms(const Gabion__SnapshotSchedule *schedule,
                               int64_t now_ms);
bool snapshot_mirror_is_late(const Gabion__SnapshotSchedule *schedule,
                             int64_t now_ms);
