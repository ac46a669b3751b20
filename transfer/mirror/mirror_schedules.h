/* Passes snapshot schedules, which no stream carries, to the other site. */
#pragma once

#include "transfer/mirror/site.h"

/* Raise the counts of a schedule to those of `other`. Returns false, and
 * changes nothing, if it would keep too many snapshots then. */
bool mirror_schedules_extend(Gabion__SnapshotSchedule *schedule,
                             const Gabion__SnapshotSchedule *other);

/* Like mirror_schedules_extend(), and also take the shorter interval and the
 * longer lock. */
bool mirror_schedules_merge(Gabion__SnapshotSchedule *schedule,
                            const Gabion__SnapshotSchedule *other);

/* Merge the schedules of the source's subdirectories into those below `path` at
 * the target. One that does not fit is skipped.
 * Errors, described in `msg`: those of site.h and tree_path.h */
MUST_CHECK int mirror_schedules_copy(const struct site *source,
                                     const struct site *target,
                                     const char *path,
                                     struct errmsg *msg);
