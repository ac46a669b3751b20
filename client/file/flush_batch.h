/* One flush of one or several files together: only file_flush.c runs it.
 *
 * A batch goes through the same steps together: take the pending generation of
 * each file, pack those that have written little into one shared object, store,
 * sync, commit all in one call, settle. Packing copies bytes: until the commit
 * the files keep their own, so a failed batch leaves nothing behind that ties
 * the files to each other.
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

/* One file of the batch; all are of one shard. */
struct flush_item {
    /* Set by the caller, who zeroes the rest. */
    struct file *file; /* borrowed; its flush_lock is held */
    bool must_sync;    /* sync the blocks even if they replace nothing */

    /* Results. */
    bool is_clean;   /* nothing is pending any more; the caller puts a reference
                        of the file once flush_lock is released */
    bool is_taken;   /* the file had pending data */
    bool is_dropped; /* the file is removed, and its data was not stored */
    /* 0, or
     * -ENOENT, -ESTALE  The data can never be committed. It has been discarded
     *                   if the file was alone; else it is pending.
     * -ERESTART         The file or the session has changed. Flush again, with
     *                   must_sync.
     * -EBUSY            The shard does not accept the data's objects yet. Flush
     *                   again after a pause.
     * other errors      The data is pending or in doubt. */
    int rc;

    /* Private. */
    struct file_basis basis;
    size_t first_extent;
    size_t n_extents;
    const uint8_t *inline_data;
    const char *loss; /* why rc is -ESTALE, unless the shard has refused */
};

/* Flush the files. The outcomes are in the items. */
void flush_batch_run(struct file_store *store,
                     struct flush_item *items,
                     size_t n,
                     enum flush_how how);
