/* What the commands of `gabion mirror` share. All errors are described in the
 * run's `msg`. */
#pragma once

#include "transfer/command/command.h"
#include "transfer/mirror/mirror_plan.h"

/* A directory that is, or is to become, a mirror. */
struct mirror_work {
    const struct command_run *run; /* borrowed */
    struct tree_path directory;
    struct site target;
    struct site source;                    /* closed at first */
    Gabion__ListSnapshotsReply *schedules; /* owned */
    Gabion__SnapshotSchedule *existing;    /* its mirror among them, or NULL */
};

/* Call `body` for a directory of the run's cluster. `operand` may be NULL. */
MUST_CHECK int mirror_work_run(const struct command_run *run,
                               const char *operand,
                               int (*body)(struct mirror_work *work));

/* Open `target`, given `run` and `directory`, and list its catalog. The caller
 * closes the work also after an error. */
MUST_CHECK int mirror_work_open(struct mirror_work *work,
                                const struct site_address *address);
void mirror_work_close(struct mirror_work *work);

/* The directory's schedule, which may be a mirror's, or NULL. */
const Gabion__SnapshotSchedule *mirror_work_schedule(
    const struct mirror_work *work);

/* Whether any count of the schedule is set. */
bool mirror_work_has_retention(const Gabion__SnapshotSchedule *schedule);

/* Complete a mirror's row from the schedule that it replaces. Without a
 * retention of its own, it keeps at least what that schedule has kept. */
void mirror_work_inherit(const struct mirror_work *work,
                         Gabion__SnapshotSchedule *schedule);

/* Errors: -EEXIST another mirror is above or below the directory */
MUST_CHECK int mirror_work_check_overlap(const struct mirror_work *work);

/* Returns -ENOENT. */
MUST_CHECK int mirror_work_refuse_missing(const struct mirror_work *work);

/* -------------------------------------------------------- mirror_promote.c */

struct mirror_ending {
    bool keeps_hold; /* on the recovery point */
    bool is_forced;  /* go on if an unfinished transfer cannot be undone */
    /* Borrowed, or NULL: as for SNAPSHOT_END_MIRROR. */
    Gabion__SnapshotSchedule *successor;
    bool was_unfinished; /* the result: there was such a transfer */
    bool lacks_rollback; /* the result: it has not been undone */
};

/* Make the existing mirror a writable directory. Can be repeated. */
MUST_CHECK int mirror_promote_end(struct mirror_work *work,
                                  struct mirror_ending *ending);
