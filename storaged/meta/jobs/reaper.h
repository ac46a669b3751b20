/* The reaper expires sessions whose heartbeats have stopped, and frees unlinked
 * inodes (orphans) that no session needs any more. It also prunes the history
 * of deleted snapshots.
 *
 * One thread, which works only while this replica is the leader. It scans the
 * orphans when woken, at most once per REAPER_PERIOD_MS unless urged, and
 * checks the sessions when one may have expired.
 *
 * A session that may become dormant is passed to the job of dormancy.h instead.
 *
 * If the reaper wakes up late, the process was stalled and could not receive
 * heartbeats either. All sessions then get a full expiry period again.
 *
 * sessions.h defines which orphans the sessions still need. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

constexpr int REAPER_PERIOD_MS = 1000;

extern const struct shard_job_type reaper_job;

/* A writer waits for space, so begin a step now. Cheap; any thread. */
void reaper_urge(struct shard_job *job);
