/* Flushing files. Private to this folder. flush_list.c groups files into
 * batches, flush_batch.c makes one attempt for a batch, and file_flush.c
 * repeats attempts for one file. */
#pragma once

#include "client/file/file_list.h"
#include "client/file/file_order.h"
#include "client/file/file_state.h"
#include "client/file/file_view.h"

constexpr unsigned FLUSH_FILES_MAX = 256;

/* A synced or deferred commit of at most this many bytes has them inline. */
constexpr unsigned FILE_INLINE_WRITE_MAX = 64u << 10;

/* One file of a batch. All files must belong to the same shard. */
struct flush_item {
    struct file *file;        /* borrowed; its flush_lock is held */
    struct file_view *view;   /* borrowed: the file's */
    struct file_order *order; /* borrowed: the file's */
    /* When the shard refused its objects, which are copied; clock_boot_ms().
     * 0: it has not. */
    int64_t refused_ms;

    /* Set by file_take(), except for is_dropped. */
    bool is_taken;    /* the file had pending data, which is `flushing` now */
    bool is_promised; /* that data had been promised */
    bool is_pinned;   /* it is in memory, so it can go inline */
    bool is_inline;   /* the bytes travel in the commit */
    bool destroys;    /* it removes or overwrites committed data */
    bool is_open;     /* see file_add_writer() */
    bool is_dropped;  /* the file is removed, and its data was not stored */
    struct file_basis basis;
    uint64_t base_version; /* of the file before any of this data */

    /* Set by the later steps. */
    uint64_t op_position;  /* of its commit */
    bool has_lost_blocks;  /* an object cannot be copied any more */
    bool is_awaited;       /* see session_awaiting() */
    bool is_small_packed;  /* the pack has a copy of its small buffer */
    uint64_t small_offset; /* of that copy */
    size_t first_extent;
    size_t n_extents;
    struct commit_ticket *ticket; /* borrowed, if its commit is in doubt */
    struct flush_result result;
};

static inline struct flush_item flush_item_of(struct file *file)
{
    return (struct flush_item){ .file = file,
                                .view = file_view(file),
                                .order = file_order(file) };
}

static inline bool flush_item_is_ok(const struct flush_item *item)
{
    return item->result.outcome == FLUSH_OK;
}

/* Set the item's result, unless an earlier step has failed. */
void flush_fail_item(struct flush_item *item, struct flush_result result);

/* Make one attempt to flush the files. The results are in the items. Pinned
 * data always waits briefly. */
void flush_batch_run(struct file_store *store,
                     struct flush_item *items,
                     size_t n,
                     enum flush_how how,
                     enum log_wait wait);

/* Flush the files, oldest first, and release the list. No lock may be held.
 * Each file's error is recorded for its next caller. */
struct flush_result flush_list(struct file_store *store,
                               struct file_list list,
                               enum flush_how how,
                               enum log_wait wait);

/* Flush one file whose flush_lock is held, as often as flush_rule.retry
 * requires. */
struct flush_result file_flush_held(struct file *file,
                                    enum flush_how how,
                                    enum log_wait wait);

/* Lock and flush one file, waiting for the nodes, and record its error for its
 * next caller. `last`: for file_order_freeze(). */
struct flush_result file_flush_waiting(struct file *file,
                                       uint64_t last,
                                       enum flush_how how);

/* Commit what this file's commit must follow: earlier promises, data that was
 * written before the namespace changes that it will carry, and all older data
 * if it destroys any. That may commit the file too. Call before flushing the
 * file on its own, with no lock held. `*ret_last`: for file_order_freeze().
 * Errors: those that file_error_is_transient() matches; other errors are
 * reported to the callers of the affected files. */
MUST_CHECK int file_store_commit_older(struct file *file, uint64_t *ret_last);

/* Take the file's flush_lock. Returns false, and leaves the file behind, if its
 * holder waits for nodes. */
MUST_CHECK bool file_lock_unless_stalled(struct file *file);

/* What files add to a commit. */
struct flush_load {
    size_t n_extents;
    size_t inline_size;
};

struct flush_load file_add_load(struct file *file, struct flush_load sum);
