/* A flush of one or more files as a batch. Used only by file_flush.c.
 *
 * All files of a batch go through the same steps: take each file's pending
 * generation, pack small writes into one shared object, store, sync, commit in
 * one call, and apply the outcome. Packing copies the data, and each file keeps
 * its own until the commit, so a failed batch leaves no dependencies between
 * the files.
 *
 * Data that replaces durable data is committed only after its blocks have been
 * synced, so that a power failure leaves the old data or the new. The mount's
 * view of the file may be out of date. A commit of unsynced blocks is therefore
 * conditional on the data version, and the shard refuses it if the file has
 * changed. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "client/file/file_impl.h"

/* One file of the batch. All files must belong to the same shard. */
struct flush_item {
    /* Set by the caller, which zeroes the other members. */
    struct file *file; /* borrowed; its flush_lock is held */
    bool must_sync;    /* sync the blocks even if they replace nothing */
    bool was_refused; /* also a result: the shard has refused objects, which are
                         then copied */

    /* Results. */
    bool is_taken;    /* the file had pending data */
    bool is_promised; /* that data had been promised */
    bool is_pinned;   /* promised or guarded: it can go inline */
    bool is_dropped;  /* the file is removed, and its data was not stored */
    /* 0, or
     * -ENOENT, -ESTALE, -EUCLEAN, -ECANCELED
     *                   The data can never be committed. It has been discarded
     *                   if the file was alone; else it is pending.
     * FLUSH_STALLED     The data is pending, and waits for nodes.
     * -ERESTART         The file or the session has changed. Flush again, with
     *                   must_sync.
     * -EBUSY            The shard does not accept the data's objects yet. Flush
     *                   again after a pause.
     * other errors      The data is pending or in doubt. */
    int rc;

    /* Private. */
    bool is_inline; /* the bytes travel in the commit */
    bool destroys;  /* it removes or overwrites committed data */
    struct file_basis basis;
    size_t first_extent;
    size_t n_extents;
    const char *loss; /* why rc is -ESTALE, unless the shard has refused */
};

/* Flush the files. The outcomes are in the items. Promised data always waits
 * briefly. */
void flush_batch_run(struct file_store *store,
                     struct flush_item *items,
                     size_t n,
                     enum flush_how how,
                     enum log_wait wait);

/* Whether an item's data can never be committed: the file or its blocks are
 * gone, or the commit would destroy newer data or the source of lost data. */
bool flush_error_is_permanent(int rc);
