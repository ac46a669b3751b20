/* Tells a writer that is short of room whether the shard is about to free space
 * without copying, and has the jobs do so at once. Deleted data passes through
 * these stages:
 *
 *   a new entry of the trash, or an ended hold     garbage.h
 *   an orphan, a cut, or history to be pruned      reaper.h
 *   garbage, a loan, or a released reservation     garbage.h, reservations.h
 *
 * An orphan counts while the mounts have yet to report on it, but not if one of
 * them has it open, or does not reply. For one thread of the leader. */
#pragma once

#include "storaged/meta/jobs/garbage.h"

struct freeing {
    struct shard_job *reaper;       /* borrowed */
    struct shard_job *reservations; /* borrowed */
    struct garbage *garbage;        /* borrowed */
    int64_t until_ms;               /* private; zero it */
};

/* Note that space is about to be freed by way of another shard. */
void freeing_hand_over(struct freeing *freeing);

/* Returns whether the writer should wait. Reads the database. */
bool freeing_urge(struct freeing *freeing);
