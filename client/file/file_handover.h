/* Continuing the file data of a process that has crashed. */
#pragma once

#include "client/file/file.h"
#include "client/ledger/saved.h"

/* Make the saved data pending again, and list the objects that may not be
 * durable. The session and its deferred ops must have been loaded, and no other
 * thread may flush. The background writeback stops.
 * Errors: -ENOMEM; those of fetching a key */
MUST_CHECK int file_store_load(struct file_store *store,
                               const Gabion__SavedMount *saved);

/* Start the background writeback. Errors: -EAGAIN no thread */
MUST_CHECK int file_store_start(struct file_store *store);

/* The most that its pending data will add to a file's usage. */
uint64_t file_growth(struct file *file);

struct growing_file {
    uint64_t ino TRANSIENT;
    uint64_t growth TRANSIENT;
    /* See file_origin; 0: unknown, like the next two. */
    uint64_t parent TRANSIENT;
    uint32_t uid TRANSIENT;
    uint32_t gid TRANSIENT;
};

/* List the files that have such growth, oldest first. The caller frees the
 * array. Errors: -ENOMEM */
MUST_CHECK int file_store_list_growing(struct file_store *store,
                                       struct growing_file **ret_files,
                                       size_t *ret_n);
