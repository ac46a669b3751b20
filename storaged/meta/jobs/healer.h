/* The healer: sees to it that every block of the shard's objects is at home, on
 * the node that the placement names for it, whether nodes died, came back, were
 * added or lost blocks. Repair and rebalance are one thing to it.
 *
 * One thread, which works only while this replica leads. What is to be done is
 * in the shard's database (apply_repair.c), so that the next leader goes on;
 * two that believe to lead do no harm to one another.
 *
 *   pass    when the layout of the cluster map is not the one that the shard
 *           works for: ask nodes for all objects which blocks they have, mark
 *           those that are astray. Once a day, and after a node has come back,
 *           too: it may have lost what it had not synced. A node that has
 *           restarted is searched at once (heal_verify.h).
 *   round   go through the marked objects, the most endangered first: tell the
 *           homes of missing blocks to restore them (heal_work.h), settle the
 *           objects that are complete. What cannot be repaired waits for the
 *           next round, with pauses up to HEAL_BACK_OFF_MAX_MS, or until a node
 *           comes back. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

struct healer;

struct healer_config {
    struct shard *shard;             /* borrowed */
    struct rpc_client *rpc;          /* borrowed */
    struct cluster_map *map;         /* counted: the first one */
    const struct cluster_view *view; /* borrowed: the newest; NULL: `map` is */
    int64_t (*real_ns)(void);        /* clock of the ops made here */

    /* Whether this replica leads. */
    bool (*serves)(void *context);
    void *context; /* borrowed, for serves */
};

/* Errors: -ENOMEM */
MUST_CHECK int healer_new(const struct healer_config *config,
                          struct healer **ret_healer);

/* Errors: -EAGAIN, -ENOMEM no thread */
MUST_CHECK int healer_start(struct healer *healer);

/* Before shard_stop(). Gives up calls under way; nodes finish what they have
 * been told. Does nothing when not started. */
void healer_stop(struct healer *healer);
void healer_free(struct healer *healer); /* NULL is allowed */

/* Objects may have been marked, or the map have changed. Cheap; any thread. */
void healer_wake(struct healer *healer);

/* This replica has applied `op`, as leader or follower. Any thread. */
void healer_apply_marks(struct healer *healer, const Gabion__MarkObjects *op);

/* As heal_verify_list(). The marks that a listed instance has caused are
 * visible to every read that begins after this call. Any thread. */
uint64_t *healer_list_verified(struct healer *healer, size_t *ret_n);

/* Begin a pass now, then a round, whatever the time. The answer is how many
 * passes will have ended when this one has (healer_n_passes()). Any thread.
 */
uint64_t healer_look(struct healer *healer);

/* How fast it has been lately, all 0 when idle. Any thread. */
void healer_get_speed(struct healer *healer,
                      uint64_t *ret_bytes_per_s,       /* restored */
                      uint64_t *ret_objects_per_hour); /* settled */

/* Passes over all objects that have ended, ever. Any thread. */
uint64_t healer_n_passes(struct healer *healer);
