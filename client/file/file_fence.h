/* Prevents changes made under a file lock from taking effect after it ends.
 *
 * A lock can expire between the check that admits a request and the moment at
 * which the request takes effect. Requests that change a file are therefore
 * bracketed by file_begin_change() and file_end_change(), and file_fence()
 * fails all that are in progress. What has already been sent belongs to the
 * expired session, and the shard refuses it. Thread-safe; no call blocks. */
#pragma once

#include <stdbool.h>

#include "client/file/file.h"

/* Register a request that changes the file. Call before checking its locks.
 * Errors: -EIO  Fenced requests are still in progress, or the file does not
 * exist; nothing is registered.
 */
MUST_CHECK int file_begin_change(struct file *file);
void file_end_change(struct file *file);

/* A lock on the file has expired. Discard the file's uncommitted writes, which
 * the next write, close or fsync reports as -EIO, and fence the registered
 * requests. Must be called before the mount adopts a new session. */
void file_fence(struct file *file);

/* Whether requests that are in progress must not change the file. */
bool file_is_fenced(struct file *file);

/* A lock on the file ends because a descriptor is closed. If the last flush has
 * failed, its data may be committed only while no other mount has written. */
void file_unlocked(struct file *file);
