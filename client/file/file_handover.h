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
