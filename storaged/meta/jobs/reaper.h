/* The reaper expires sessions whose heartbeats have stopped, and frees unlinked
 * inodes (orphans) that no session needs any more. It also prunes the history
 * of deleted snapshots.
 *
 * One thread, which works only while this replica is the leader. It scans the
 * orphans when woken, at most once per REAPER_PERIOD_MS, and checks the
 * sessions when one may have expired.
 *
 * If the reaper wakes up late, the process was stalled and could not receive
 * heartbeats either. All sessions then get a full expiry period again.
 *
 * sessions.h defines which orphans the sessions still need. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"

#define REAPER_PERIOD_MS 1000

struct reaper;

struct reaper_config {
    struct shard *shard;       /* borrowed */
    struct sessions *sessions; /* borrowed */
    int64_t (*real_ns)(void);  /* timestamps the reaper's ops */

    /* Returns whether this replica is the leader and has loaded the
     * sessions. */
    bool (*serves)(void *context);
    void *context; /* borrowed, for serves */
};

/* Errors: -ENOMEM */
MUST_CHECK int reaper_new(const struct reaper_config *config,
                          struct reaper **ret_reaper);

/* Start the thread. Errors: -EAGAIN, -ENOMEM it cannot be created */
MUST_CHECK int reaper_start(struct reaper *reaper);

/* Stop the thread. Call it before shard_stop(). Does nothing if the reaper was
 * not started. */
void reaper_stop(struct reaper *reaper);
void reaper_free(struct reaper *reaper); /* NULL is allowed */

/* Signal that there may be something to reap. Cheap; any thread. */
void reaper_wake(struct reaper *reaper);
