/* Compares the replicas of a shard in the background.
 *
 * The leader commits a TakeDigest op. Each replica ends its apply transaction
 * at that entry, captures its database (meta_digest.h), and computes the digest
 * on a thread of its own while it goes on applying. Then it fetches the digests
 * of the other replicas:
 *
 *     NONE -> DIGESTING -> WAITING -> EQUAL      a majority has this digest
 *                                  -> DIFFERENT  a majority has another one
 *                                  -> UNDECIDED  neither
 *
 * Each replica decides only about itself, so a damaged leader has no more say
 * than a follower. A replica that is DIFFERENT reports itself as damaged.
 *
 * A comparison begins on request, after each replica's start, and then once per
 * `scrub_period`, but at least daily; with a period of 0 only on request. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

struct replica_compare; /* the state of the job */

extern const struct shard_job_type replica_compare_job;

/* Capture the database for a comparison, which replaces any earlier one. Call
 * it on the apply thread, right after the commit of a TakeDigest op. */
void replica_compare_capture(struct replica_compare *compare,
                             uint64_t comparison);

/* Serve and consume a CompareReplicas request. Any thread. */
void replica_compare_serve(struct replica_compare *compare,
                           struct rpc_request *rpc);
