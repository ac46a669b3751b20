/* The garbage collector: deletes the blocks of objects without live bytes from
 * their nodes, then has the shard forget the objects.
 *
 * An object that could still be referenced is never deleted. The applied state
 * has been committed by a majority and shows that no extent refers to the
 * object (meta_read_garbage()). An extent gains a reference to an object only
 * in the op that adds the object, or from another extent. An op that names a
 * garbage or forgotten object again does not add it (meta_object.h). Garbage
 * therefore never becomes live again. The leader's database may be damaged, so
 * a majority of the replicas must confirm each object first (verdict_quorum.h).
 *
 * One thread, which works only while this replica is the leader. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

constexpr unsigned GARBAGE_BATCH = 1024; /* objects per DeleteObjects */
constexpr int GARBAGE_PERIOD_MS = 1000;  /* between passes, unless urged */
constexpr int GARBAGE_FRESH_MS = 1000;   /* see garbage_urge() */
constexpr int GARBAGE_BACK_OFF_MIN_MS = 1000;
constexpr int GARBAGE_BACK_OFF_MAX_MS = 60000;

struct garbage; /* the state of the job */

extern const struct shard_job_type garbage_job;

/* A writer waits for space, so begin a pass now, unless one has been urged
 * within GARBAGE_FRESH_MS and nothing has changed since. Returns whether it may
 * free space, or the nodes may still be erasing objects. Garbage that waits for
 * a node does not count. Reads the database; any thread. */
bool garbage_urge(struct garbage *garbage);

/* Begin a pass if there is garbage, and wait for its end, but not for long. */
void garbage_collect(struct garbage *garbage);

/* Signal that there may be new garbage. Cheap; any thread. */
void garbage_wake(struct garbage *garbage);
