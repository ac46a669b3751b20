/* What the files that implement apply.h share. */
#pragma once

#include <pthread.h>

#include "client/bulk/op_queue.h"
#include "transfer/apply/apply.h"
#include "transfer/apply/protections.h"

/* Files with at most this many extents are cloned together. */
constexpr unsigned FEW_EXTENTS = 64;

/* A larger file that is kept gets back only the ranges that have changed, since
 * the next incremental stream contains all that is cloned. */
constexpr uint64_t WHOLE_SIZE_MAX = UINT64_C(1) << 20;

struct apply {
    const struct apply_config *config; /* borrowed */
    const struct tree *goal;           /* borrowed */
    bool has_temporary_root;
    int64_t series;       /* for the trash, each run is a program of its own */
    pthread_mutex_t turn; /* as in struct op_queue; taken before `lock` */
    pthread_mutex_t lock; /* guards the output, and what follows */
    struct apply_totals totals;
    size_t n_done; /* steps */
};

/* In the order of execution. */
enum apply_phase {
    PHASE_RECALL, /* end the mounts' ownership of files */
    PHASE_DETACH, /* remove or park what is in the way: see apply_detach_rank */
    PHASE_DIRECTORIES, /* create and move them, from the top down */
    PHASE_DRAFTS,      /* create regular files, with all their contents */
    PHASE_FILES,       /* create and move other inodes */
    PHASE_LINKS,
    PHASE_REVERT,  /* the data of kept files */
    PHASE_REBUILD, /* replace those for which one step is not enough */
    PHASE_REMOVE,  /* files, then directories from the bottom up */
    PHASE_INODES,  /* policies, xattrs, attributes and annotations */
};

/* No directory loses an entry before it is marked as replaced. */
enum apply_detach_rank {
    RANK_PARK, /* the directories that the goal lacks */
    RANK_MARK,
    RANK_OTHERS,
};

/* Steps of one phase and rank are independent of each other. */
struct apply_step {
    enum apply_phase phase;
    uint32_t rank;
    struct diff_inode *inode;     /* borrowed */
    const struct diff_name *name; /* borrowed; NULL for a step on an inode */
};

/* The live inode for an inode of the goal. */
uint64_t apply_target(const struct apply *apply, uint64_t ino);

/* Report that the tree_name `subject` cannot be changed. Returns 0 if the run
 * continues. */
MUST_CHECK int apply_report(struct apply *apply,
                            const void *subject,
                            const char *why);

/* An op_queue_failed_cb for a `struct apply`, whose subject is a tree_name. */
MUST_CHECK int apply_failed(void *context, const void *subject, int rc);

/* The policy of `live`, but encrypted if `wanted` is. */
uint32_t apply_keep_coding(const struct apply *apply,
                           const Gabion__Attr *live,
                           uint32_t wanted);

/* Whether the flags of chattr(1) forbid this run to change a live inode. */
bool apply_is_protected(const struct apply *apply, const Gabion__Attr *live);

/* Queue the op that gives the inode its flags, if it `needs_flags`. They may
 * forbid all other steps, so this comes last. */
MUST_CHECK int apply_add_flags(const struct apply *apply,
                               struct op_queue *queue,
                               const struct diff_inode *inode);

/* The merge for an inode of the goal. `present` is as in struct protections. */
struct protections apply_protections(const struct apply *apply,
                                     uint64_t ino,
                                     const Gabion__InodeInfo *present);

/* Add the outcome of a merge to the totals. */
void apply_count_kept(struct apply *apply, const struct protections *merge);

/* Add the data that the live file `target` has got to the totals. */
void apply_count_data(struct apply *apply,
                      const Gabion__Attr *goal,
                      uint64_t target);

/* ----------------------------------------------------------- apply_names.c */

/* Queue `body`, which lacks its place and condition, for a name of the goal. It
 * replaces `occupant`, which may be NULL. */
MUST_CHECK int apply_install(const struct apply *apply,
                             struct op_queue *queue,
                             struct bulk_publication body,
                             const struct tree_name *name,
                             const struct diff_inode *occupant);

MUST_CHECK int apply_name(struct apply *apply,
                          struct op_queue *queue,
                          const struct apply_step *step);

/* Create the root under a temporary name, and give it its final one. A
 * revived volume gets that at once, so that a repeated rollback continues in
 * it. */
MUST_CHECK int apply_create_root(struct apply *apply, struct diff_inode *root);
MUST_CHECK int apply_publish_root(const struct apply *apply);

/* ------------------------------------------------------ apply_encryption.c */

/* Call before apply_name() for these steps. It finishes the queue. */
MUST_CHECK int apply_encrypt_entering(const struct apply *apply,
                                      struct op_queue *queue,
                                      const struct apply_step *steps,
                                      size_t n);

/* --------------------------------------------------------- apply_volumes.c */

/* Finish a queue that creates `root` in `parent`, in the realm of a removed
 * volume. Errors: -EBUSY that realm cannot be used, and nothing was created */
MUST_CHECK int apply_revive_volume(struct op_queue *creation,
                                   uint64_t root,
                                   uint64_t parent);

/* ----------------------------------------------------------- apply_reuse.c */

/* Whether a name that `side` has is that of a volume's root. */
bool apply_is_volume(const struct diff_name *name, enum diff_side side);

/* Set `is_reused` for directories, and `copy` in their new inodes. That of the
 * root must be set. In a rollback, set `occupant` for other names. Errors:
 * -ENOMEM */
MUST_CHECK int apply_reuse_places(const struct apply *apply);

/* -------------------------------------------------------- apply_replaced.c */

/* Set diff_inode.replaced. With `is_refilled`, also park further directories.
 */
MUST_CHECK int apply_find_replaced(const struct apply *apply);

/* Run steps of RANK_PARK, or of RANK_MARK. */
MUST_CHECK int apply_park(struct apply *apply,
                          const struct apply_step *steps,
                          size_t n);
MUST_CHECK int apply_mark_replaced(const struct apply *apply,
                                   const struct apply_step *steps,
                                   size_t n);

/* ------------------------------------------------------- apply_leftovers.c */

/* Note which files are retained, and reuse the leftovers that a plan adopts. */
MUST_CHECK int apply_prepare_leftovers(struct apply *apply);

/* As apply_failed(), for the removal of a name. */
MUST_CHECK int apply_leave(void *context, const void *subject, int rc);

/* ------------------------------------------------------- apply_identical.c */

/* Reuse each occupant that is identical to the new file that would replace it.
 * Keep the data of each file that already has that of the goal. */
MUST_CHECK int apply_reuse_files(const struct apply *apply);

/* ------------------------------------------ apply_drafts.c, apply_revert.c */

/* Run steps of PHASE_DRAFTS or PHASE_REBUILD. */
MUST_CHECK int apply_drafts(struct apply *apply,
                            struct op_queue *queue,
                            const struct apply_step *steps,
                            size_t n);

/* Run steps of PHASE_REVERT. */
MUST_CHECK int apply_revert(struct apply *apply,
                            const struct apply_step *steps,
                            size_t n);

/* ---------------------------------------------------------- apply_inodes.c */

/* A mount owns the files that it has created in a leased directory, and the
 * shard does not know that. A snapshot reveals their numbers, so look up their
 * live names, as any other client must. That recalls those leases. This also
 * notes which files are retained. */
MUST_CHECK int apply_recall(const struct apply *apply,
                            const struct apply_step *steps,
                            size_t n);

MUST_CHECK int apply_inodes(struct apply *apply,
                            struct op_queue *queue,
                            const struct apply_step *steps,
                            size_t n);

/* ------------------------------------------------------------ apply_data.c */

/* A live file, and the policy that it has when the queued ops have run. */
struct apply_file {
    uint64_t ino;
    uint32_t policy;
};

/* Replace the bytes of `target` up to the size of `goal`. If that has a layout,
 * which is consumed, the work may only be queued: after -ERR_MUST_COPY from the
 * queue, repeat it without one. For a group, all work is only queued. */
MUST_CHECK int apply_data(const struct apply *apply,
                          struct op_queue *queue,
                          Gabion__InodeInfo *goal,
                          struct apply_file target);
