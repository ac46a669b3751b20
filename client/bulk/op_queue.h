/* Collects the ops of bulk_change.h, and submits them in order, many per
 * message. Not thread-safe. The client must not have cached the inodes that
 * they change.
 *
 * Errors: those of bulk.h, and of `failed` */
#pragma once

#include <pthread.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

struct client;

constexpr unsigned OP_QUEUE_MAX = 192;

/* Called for an op that has failed with `rc`. Returns 0 to continue. */
typedef int op_queue_failed_cb(void *context, const void *subject, int rc);

struct op_queue {
    struct client *client;      /* borrowed */
    op_queue_failed_cb *failed; /* NULL: an op's error is returned */
    void *context;              /* borrowed */
    const void *subject;        /* borrowed: of the ops that are added next */
    int64_t series;             /* of its removals (trash_series.h), or 0 */
    /* A *group* only collects ops on one inode, for op_queue_add_group().
     * Adding more than a message takes fails with -E2BIG. */
    bool is_group;
    /* Borrowed, or NULL: held while ops are submitted. A session splits a
     * message only if others are in flight, so queues that take groups share a
     * turn. */
    pthread_mutex_t *turn;

    /* Private, and 0 at first. */
    uint64_t ino; /* in the slot of the ops */
    size_t size;
    size_t n;
    Gabion__Op *ops[OP_QUEUE_MAX]; /* owned */
    const void *subjects[OP_QUEUE_MAX];
};

/* Move the ops of a group to the queue. They are sent in one message, and thus
 * one log entry; see also Op.group_size. The group is then empty, also after an
 * error. */
MUST_CHECK int op_queue_add_group(struct op_queue *queue,
                                  struct op_queue *group);

/* Submit the ops if `rc` is 0, and otherwise drop them and return `rc`. The
 * queue is then empty, and can be used again. */
MUST_CHECK int op_queue_finish(struct op_queue *queue, int rc);
