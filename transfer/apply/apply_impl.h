/* What the files that implement apply.h share. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "client/client.h"
#include "transfer/apply/apply.h"
#include "transfer/apply/op_queue.h"

struct apply {
    const struct apply_config *config; /* borrowed */
    const struct tree *goal;           /* borrowed */
    _Atomic uint64_t cloned_size;
    _Atomic uint64_t copied_size;
    pthread_mutex_t lock; /* guards the output, and what follows */
    uint64_t n_problems;
    size_t n_done; /* steps */
};

/* In the order of execution. */
enum apply_phase {
    PHASE_RECALL,      /* end the mounts' ownership of kept files */
    PHASE_DETACH,      /* remove files, and rename what is in the way */
    PHASE_DIRECTORIES, /* create and move them, from the top down */
    PHASE_FILES,       /* create and move other inodes */
    PHASE_LINKS,
    PHASE_RMDIR,  /* from the bottom up */
    PHASE_INODES, /* data, xattrs, attributes and annotations */
};

/* Steps of one phase and rank are independent of each other. */
struct apply_step {
    enum apply_phase phase;
    uint32_t rank;
    struct diff_inode *inode; /* borrowed */
    const struct diff_name
        *name; /* borrowed; NULL in the first and last phase */
};

/* The live inode for an inode of the goal. */
uint64_t apply_target(const struct apply *apply, uint64_t ino);

/* An op_queue_failed_cb for a `struct apply`, whose subject is a tree_name. */
MUST_CHECK int apply_failed(void *context, const void *subject, int rc);

/* ----------------------------------------------------------- apply_names.c */

MUST_CHECK int apply_name(struct apply *apply,
                          struct op_queue *queue,
                          const struct apply_step *step);

/* Create the root under a temporary name, and give it its final one. */
MUST_CHECK int apply_create_root(struct apply *apply, struct diff_inode *root);
MUST_CHECK int apply_publish_root(const struct apply *apply);

/* ----------------------------------------------------------- apply_reuse.c */

/* Whether a name that `side` has is that of a volume's root. */
bool apply_is_volume(const struct diff_name *name, enum diff_side side);

/* Set `is_reused` in the names, and `copy` in their new inodes. That of the
 * root must be set. Errors: -ENOMEM */
MUST_CHECK int apply_reuse_directories(const struct apply *apply);

/* ---------------------------------------------------------- apply_inodes.c */

/* A mount owns the files that it has created in a leased directory, and the
 * shard does not know that. A snapshot reveals their numbers, so look up their
 * live names, as any other client must. That recalls those leases. */
MUST_CHECK int apply_recall(const struct apply *apply,
                            const struct apply_step *steps,
                            size_t n);

MUST_CHECK int apply_inodes(struct apply *apply,
                            struct op_queue *queue,
                            const struct apply_step *steps,
                            size_t n);

/* ------------------------------------------------------------ apply_data.c */

/* Replace the bytes of the live file `target`, which has the right policy, up
 * to the size of `goal`. If that has a layout, which is consumed, the work may
 * only be queued: after -ETIME from the queue, repeat it without one. */
MUST_CHECK int apply_data(struct apply *apply,
                          struct op_queue *queue,
                          Gabion__InodeInfo *goal,
                          uint64_t target);
