/* What a mirror pulls next, given the snapshots of both sites. Pure. All
 * results are borrowed from the lists, or NULL. */
#pragma once

#include "transfer/mirror/site.h"

/* With more snapshots to pull, a mirror skips to the newest. */
#define MIRROR_BACKLOG_MAX 8u

struct mirror_plan {
    const Gabion__Snapshot *base; /* the source's newest that both have */
    const Gabion__Snapshot *copy; /* the same one at the target */
    const Gabion__Snapshot *next; /* of the source */
};

/* A snapshot after the base that has `hold` is that of an interrupted transfer,
 * and comes first. */
struct mirror_plan mirror_plan_make(const struct site *source,
                                    const struct site *target,
                                    const char *hold);

/* The directory's newest snapshot that was received or that a mirror holds. */
const Gabion__Snapshot *mirror_plan_recovery_point(
    const Gabion__ListSnapshotsReply *list,
    uint64_t root);

/* When the source took it. A source whose clock is ahead cannot hide its age.
 */
int64_t mirror_plan_taken_ms(const Gabion__Snapshot *snapshot);

/* The directory's mirror in a list of schedules. */
Gabion__SnapshotSchedule *mirror_plan_find(
    const Gabion__ListSnapshotsReply *list,
    uint64_t root);
