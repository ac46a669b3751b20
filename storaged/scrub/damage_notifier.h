/* Notifies the shards of a node's damaged blocks (block_store_mark_damaged()).
 *
 * A new one is reported at once, and again until its shard replies. The shard
 * marks the object for repair, or renews the mark if it has one. A damaged
 * block that no file needs is never repaired. It is marked as unreferenced,
 * which hides it from scrub, until it is deleted or its object is committed.
 *
 * Except for those of the life cycle, the functions are thread-safe. */
#pragma once

#include "storaged/scrub/deletion_guard.h"
#include "storaged/scrub/inventory.h"

struct damage_notifier;

/* `guard` is borrowed. Errors: -ENOMEM */
MUST_CHECK int damage_notifier_new(const struct inventory_config *config,
                                   const struct deletion_guard *guard,
                                   struct damage_notifier **ret_notifier);

/* The notifier must be stopped or never started. */
void damage_notifier_free(struct damage_notifier *notifier);

/* Errors: -EAGAIN no thread could be created */
MUST_CHECK int damage_notifier_start(struct damage_notifier *notifier);

/* Does nothing when not started. */
void damage_notifier_stop(struct damage_notifier *notifier);

/* Have the new damaged blocks reported. */
void damage_notifier_wake(struct damage_notifier *notifier);

/* Have the older damaged blocks checked too, and reported if their shards
 * consider the objects healthy. */
void damage_notifier_review(struct damage_notifier *notifier);

/* The blocks of healthy objects that have been reported since the start. */
uint64_t damage_notifier_n_reported(const struct damage_notifier *notifier);

/* An upper bound of the damaged blocks that no shard has acknowledged yet. */
uint64_t damage_notifier_n_unreported(const struct damage_notifier *notifier);
