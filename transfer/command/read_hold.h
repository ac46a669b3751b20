/* Keeps the snapshots that a command reads from being deleted. A thread renews
 * the hold, so that of a killed command ends soon. */
#pragma once

#include "common/thread/worker.h"

#include "transfer/command/command.h"

/* The caller zeroes it and sets the first three members. */
struct read_hold {
    const struct command_run *run; /* borrowed */
    const char *command;           /* borrowed: its name, for messages */
    /* Borrowed, or NULL: the path that the command changes. Schedules then keep
     * the snapshots for a week, or until a command on that path has finished.
     */
    const char *path;

    uint64_t id;      /* 0: nothing is held */
    int64_t renew_ms; /* used by the worker once it runs */
    struct worker worker;
};

/* Hold one more snapshot. Does nothing without an administrator's identity.
 * Errors, described in `run->msg`: those of snapshot_client_change(); -EAGAIN
 */
MUST_CHECK int read_hold_add(struct read_hold *hold, uint64_t number);

/* Release all snapshots. If the cluster is unreachable, the hold expires. */
void read_hold_close(struct read_hold *hold, bool is_finished);
