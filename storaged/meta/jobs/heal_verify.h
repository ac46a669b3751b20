/* Tracks which nodes a shard has verified.
 *
 * A block store draws a random *instance* number each time it is opened, and it
 * is opened again whenever it loses files. An instance is *verified* once the
 * healer has queried it for all blocks that it should hold, and has marked the
 * objects that lack some. `gabion status` counts only verified instances as
 * redundancy.
 *
 * The leader publishes verified instances in the Raft log, as a MarkObjects
 * without objects, and all replicas keep the list in memory. A new leader thus
 * starts with its predecessor's list. A replica without a list verifies again.
 *
 * An instance that continues a cleanly stopped, verified one with all its files
 * is accepted even if the pass over the objects has not ended after
 * HEAL_VERIFY_CLEAN_MS. A store that was rolled back names another predecessor.
 *
 * After any other end of a verified instance, only the end of its log can be
 * lost, unless the node reports more. instance_poll.h gives a time before which
 * all blocks are intact. A block is stored before its object is committed or
 * recorded as repaired, so a pass over the objects since then
 * (recent_objects.h) verifies the next instance. A rollback only makes that
 * time earlier. Without such a time, the pass covers all objects.
 *
 * For the healer's thread, except where stated. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/jobs/heal_inbox.h"
#include "storaged/meta/jobs/heal_work.h"
#include "storaged/meta/jobs/instance_poll.h"

constexpr int HEAL_VERIFY_CLEAN_MS = 1000;

/* As a time since when to scan objects: all objects. */
constexpr int64_t HEAL_VERIFY_ALL = INT64_MIN;

struct heal_verify;

/* `poll` is borrowed. Errors: -ENOMEM */
MUST_CHECK int heal_verify_new(struct instance_poll *poll,
                               struct heal_verify **ret_verify);
void heal_verify_free(struct heal_verify *verify); /* NULL is allowed */

/* Switch to `map`. Errors: those of instance_poll_set_map() */
MUST_CHECK int heal_verify_set_map(struct heal_verify *verify,
                                   const struct cluster_map *map);

/* Update the nodes' instances; see instance_poll_refresh(). Returns whether an
 * unverified instance has appeared. */
bool heal_verify_poll(struct heal_verify *verify);

/* Whether a reachable node is unverified. */
bool heal_verify_is_due(struct heal_verify *verify);

/* The clock_mono_ms() since when objects must be scanned to verify all
 * reachable nodes. */
int64_t heal_verify_since_ms(struct heal_verify *verify);

/* The earliest start of a reachable node after `after_ms`, or else the current
 * time. HEAL_VERIFY_ALL if a node does not report its start. */
int64_t heal_verify_started_ms(struct heal_verify *verify, int64_t after_ms);

/* A pass over the objects since `since_ms` begins. It covers the instances
 * known now for which that is enough. */
void heal_verify_begin(struct heal_verify *verify, int64_t since_ms);

/* This pass does not verify the nodes that have not replied for the object. */
void heal_verify_skip(struct heal_verify *verify,
                      const struct heal_object *object);

/* Whether the pass can still verify a node that needs it. */
bool heal_verify_is_useful(struct heal_verify *verify);

/* Return the op that publishes the instances verified so far. With `has_ended`
 * it includes those that the pass has covered. Returns NULL if nothing is new.
 * Borrowed until the next call. */
Gabion__MarkObjects *heal_verify_get_update(struct heal_verify *verify,
                                            bool has_ended);

/* The replica has applied `op`. Any thread. */
void heal_verify_apply(struct heal_verify *verify,
                       const Gabion__MarkObjects *op);

/* The verified instances, except those of the inbox's silent nodes, in an array
 * that the caller releases with free(3); none when out of memory. Any thread.
 */
uint64_t *heal_verify_list(struct heal_verify *verify,
                           struct heal_inbox *inbox,
                           size_t *ret_n);
