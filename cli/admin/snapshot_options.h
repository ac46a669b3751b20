/* The options of commands that set the schedules and periods of snapshots. */
#pragma once

#include "cli/output/json.h"
#include "cli/tree_command.h"
#include "cluster/snapshot/snapshot_client.h"

/* Parse the time in an option, if it was given. Errors: -EINVAL, described in
 * `msg` */
MUST_CHECK int snapshot_option_seconds(const struct tree_call *call,
                                       const char *name,
                                       uint32_t max_s,
                                       uint32_t *seconds,
                                       struct errmsg *msg);

/* Read the options of a schedule, without checking their combination.
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int snapshot_parse_schedule(const struct tree_call *call,
                                       Gabion__SnapshotSchedule *ret_schedule,
                                       struct errmsg *msg);

struct snapshot_options {
    char text[256];
};

/* The options that give this schedule, such as "--daily 7 --lock 1d". */
struct snapshot_options snapshot_schedule_options(
    Gabion__SnapshotSchedule schedule);

/* Add the counts to an object, under the names of their options. */
void snapshot_schedule_put_counts(Gabion__SnapshotSchedule schedule,
                                  json_t **object);
