/* The write-back state of a file, and the events that a flush causes. Private
 * to this folder. docs/design/write-back.md has the table of transitions.
 *
 *           write          file_take()           no result
 *   CLEAN --------> DIRTY ------------> FLUSHING ---------> IN_DOUBT
 *     ^              | ^                   |                   |
 *     `--------------' `-------------------+-------------------'
 *     nothing pending        file_finish()   file_resolve_held()
 *
 * On the way back to DIRTY, `flushing` joins the layout if it was committed, is
 * discarded if it never can be, and otherwise goes back beneath `active`. */
#pragma once

#include "client/data/stripe_log.h"
#include "client/file/file.h"
#include "client/file/flush_outcome.h"

struct flush_item;

enum file_state {
    FILE_CLEAN,
    FILE_DIRTY,    /* all pending data is in `active` */
    FILE_FLUSHING, /* the holder of flush_lock stores and commits `flushing` */
    FILE_IN_DOUBT, /* the shard may or may not have committed `flushing` */
};

/* How a flush commits the data. In each case that makes it durable. */
enum flush_how {
    HOW_COMMIT,
    HOW_INLINE, /* small writes go inline: file_inline.c */
    HOW_DEFER,  /* inline, with file_commit.is_deferred */
};

/* These need no lock. A stuck file is flushed only by its own calls, and in
 * turn with the other stuck files by background writeback (W4). */
bool file_is_in_doubt(const struct file *file);
bool file_is_stuck(const struct file *file);
bool file_is_promised(const struct file *file);

/* As file_may_be_overtaken(), with the file's lock held. */
bool file_may_be_overtaken_locked(const struct file *file);

/* Keep the error of a flush for the file's next caller, if it is reported. */
void file_note_result(struct file *file, struct flush_result result);

/* Drop the pending data without a report. No lock may be held. */
void file_drop_pending(struct file *file);

/* -------------------------- the steps of a flush, with only flush_lock held */

/* If the file's last commit is in doubt, determine its outcome and act on it.
 * Must precede every other change at the shard.
 * Errors: those of commit_ticket_resolve() and file_meta.commit(); the commit
 *         then stays in doubt. */
MUST_CHECK int file_resolve_held(struct file *file);

/* Move the pending data, if there is any, to `flushing`, and describe it in the
 * item. Pinned data changes `*wait` to LOG_WAIT_BRIEF. */
void file_take(struct flush_item *item,
               enum flush_how how,
               enum log_wait *wait);

/* See file_store_note_removal(). */
bool file_is_removed(struct file *file);

/* Whether the taken data need not be stored: the file's removal is among the
 * ops up to `op_position`, or it is removed and data cannot be stored now. */
bool file_may_drop(struct file *file, uint64_t op_position);

/* The wait for the nodes is over. Data that has become late meanwhile needs a
 * restart. */
void file_end_storing(struct flush_item *item);

/* Enter in the ledger that `flushing` is part of the commit `id`. */
void file_record_commit(struct file *file, uint64_t id);

/* The numbers of `flushing`. */
struct file_changes file_flushing_changes(struct file *file);

/* The shard has refused `flushing` as a duplicate, so it counts as committed.
 * Errors: those of file_meta.commit() */
MUST_CHECK int file_was_replayed(struct file *file);

/* Update the file after the shard has committed `write` and returned `attr`. */
void file_committed(struct file *file,
                    const struct file_write *write,
                    const struct file_attr *attr);

/* `flushing` has conflicted with another client's change. If it is promised,
 * try to save it in a new file, which ends the promise. The caller holds only
 * flush_lock, and discards the data afterwards.
 * Errors: those that file_error_is_transient() matches */
int file_keep_conflict_held(struct file *file);

/* End the flush according to the item's result. `is_alone`: the batch has no
 * other file. */
void file_finish(const struct flush_item *item, bool is_alone);

/* Call when all files of the batch have finished. Applies flush_rule.late and
 * flush_rule.is_failing. */
void file_conclude(const struct flush_item *item);
