/* Changes the locks and pins of a transfer's target.
 *
 * A *copy* (Retention.is_copy) follows its original, and is lifted where it is
 * in the way. A lock that was set in this cluster is *native*: it is never
 * shortened, and its hold ends only if a user of the sender has ended it.
 *
 * Errors: those of op_queue.h and bulk.h */
#pragma once

#include "client/bulk/op_queue.h"
#include "transfer/diff/diff.h"

/* Whether a copy retains the live inode. */
bool carry_locks_is_copy(const Gabion__InodeInfo *live);

/* Queue the ops that give the sender's lock to a live regular file. */
MUST_CHECK int carry_locks_put(struct op_queue *queue,
                               const Gabion__InodeInfo *live,
                               Gabion__Retention lock);

/* Queue the op that lifts a copy, or that pins a directory. */
MUST_CHECK int carry_locks_lift(struct op_queue *queue, uint64_t file);
MUST_CHECK int carry_locks_pin(struct op_queue *queue, uint64_t directory);

/* Lift the copies, and end the pins, that would refuse the changes of a diff
 * whose source is the live tree. The sender could make those changes, so its
 * own locks had ended. All others stay, and thus survive an interruption. With
 * `keeps_anchored`, so do all that have an anchor. */
MUST_CHECK int carry_locks_make_way(struct client *client,
                                    const struct diff *diff,
                                    bool keeps_anchored);

/* Make the copies in compliance mode native, for the files that the snapshot
 * has below `root`. */
MUST_CHECK int carry_locks_adopt(struct client *client,
                                 uint64_t snapshot,
                                 uint64_t root);

/* A tree that follows the site to which it has sent a snapshot with its locks.
 */
struct carry_yield {
    uint64_t root;
    uint64_t snapshot;
    uint64_t present; /* a new snapshot; 0: no lock has changed since */
    int64_t now_ms;
    bool numbers_locks;     /* as in `snapshot` */
    bool has_whole_periods; /* the other site has not shortened its copies */
};

/* Turn the native locks that the other site has got into copies, so that they
 * end when its users end them. A running compliance period stays native. */
MUST_CHECK int carry_locks_yield(struct client *client,
                                 const struct carry_yield *yield);
