/* The rewriter moves file data to new objects, so that it is stored as its
 * files need it. Dead bytes are left to cleaner.h. It handles:
 *
 *   noted files      Files queued by meta_rewrite.h: they have many small
 *                    extents, or their policy has a different erasure code
 *                    than their objects. Small extents are merged once the
 *                    file has been unmodified for a while, or as busy_files.h
 *                    decides.
 *   inline data      Small files that have been unmodified for a while are
 *                    packed into shared objects (packer.h), and so are small
 *                    synced writes when their mount requests it.
 *   hot tiers        Unused data moves to its cold tier (tier_scan.h).
 *   narrow objects   Data that was written while too few nodes were up gets the
 *                    code of its policy, in the same scan.
 *
 * With rewrite_after = 0, only requests, changed policies and that scan cause
 * work.
 *
 * It works only while this replica is the leader. Requests have a thread of
 * their own. After a crash, the next leader finds the same work
 * (extent_mover.h). */
#pragma once

#include "storaged/meta/jobs/extent_mover.h"
#include "storaged/meta/shard/shard_job.h"

struct rewriter; /* the state of the job */

extern const struct shard_job_type rewriter_job;

/* Signal that this replica is the leader. Cheap; any thread. */
void rewriter_wake(struct rewriter *rewriter);

/* A policy has changed, so scan for files to convert within seconds. Any
 * thread. */
void rewriter_urge(struct rewriter *rewriter);

/* Serve a PackFileRequest, and consume `rpc`. Does not block. */
void rewriter_serve_pack(struct rewriter *rewriter, struct rpc_request *rpc);

/* Serve a LendCopyRequest, and consume `rpc`. Does not block. */
void rewriter_serve_copy(struct rewriter *rewriter, struct rpc_request *rpc);

/* Its mover, borrowed. That stops with the shard's jobs, and while slots move.
 */
const struct extent_mover *rewriter_get_mover(const struct rewriter *rewriter);

/* The recent rate, in bytes moved per second. Any thread. */
uint64_t rewriter_get_rate(struct rewriter *rewriter);
