/* The healer ensures that every block of the shard's objects is on its *home*,
 * the node that the placement assigns to it, after nodes have died, returned,
 * been added or lost blocks. Repair and rebalancing are the same operation.
 *
 * One thread, which works only while this replica is the leader. Pending work
 * is recorded in the shard's database (apply_repair.c), so the next leader
 * resumes it. Two replicas that both act as leader do not interfere with each
 * other.
 *
 *   pass    Query the nodes for the blocks of all objects, and mark the objects
 *           with missing or misplaced blocks. Runs when the layout of the
 *           cluster map differs from the shard's target layout, and once a day.
 *           A node that has restarted may have lost unsynced blocks, so a pass
 *           over the recent objects runs at once (heal_verify.h), and another
 *           one a minute later.
 *   round   Process the marked objects, the most endangered first: request that
 *           the homes of missing blocks restore them (heal_work.h), and unmark
 *           ("settle") the objects that are complete. Objects that cannot be
 *           repaired wait for the next round, which starts after a backoff of
 *           up to HEAL_BACK_OFF_MAX_MS or when a node returns.
 *
 * Both cover only the objects that they find at their start, and let newly
 * damaged objects go first (heal_reports.h). */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/meta/shard/shard_job.h"

struct healer; /* the state of the job */

extern const struct shard_job_type healer_job;

/* Have `listener` (borrowed) woken whenever the map has changed, or a node has
 * returned or restarted. Call it before the jobs start. */
void healer_connect(struct healer *healer, struct worker *listener);

/* Signal that objects may have been marked or the map may have changed. Cheap;
 * any thread. */
void healer_wake(struct healer *healer);

/* This replica has applied `op`, as leader or follower. Any thread. */
void healer_apply_marks(struct healer *healer, const Gabion__MarkObjects *op);

/* As heal_verify_list(). The marks that a listed instance has caused are
 * visible to every read that begins after this call. Any thread. */
uint64_t *healer_list_verified(struct healer *healer, size_t *ret_n);

/* Whether the recorded margins may omit reported damage (heal_inbox.h). If not,
 * every read that begins after this call accounts for it. Any thread. */
bool healer_is_assessing(struct healer *healer);

/* Add `margin_group` to the reply; see heal_margins_report(). Any thread. */
void healer_report_margins(struct healer *healer,
                           struct meta_reader *reader,
                           Gabion__ShardStatsReply *reply);

/* Start a pass now, regardless of the schedule, followed by a round. Returns
 * the value that healer_n_passes() will have once that pass has finished. Any
 * thread. */
uint64_t healer_request_pass(struct healer *healer);

/* The recent repair rate; both values are 0 when idle. Any thread. */
void healer_get_rate(struct healer *healer,
                     uint64_t *ret_bytes_per_s,       /* restored */
                     uint64_t *ret_objects_per_hour); /* repaired */

/* The total number of completed passes over all objects. Any thread. */
uint64_t healer_n_passes(struct healer *healer);
