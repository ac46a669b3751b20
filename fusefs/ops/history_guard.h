/* Keeps programs from erasing the history of a bucket in passing.
 *
 * The history is listed like any directory, so that copies of the bucket have
 * it. But a program that prunes the bucket makes the same calls as one that
 * removes it, up to the last. So only rm -r, rmdir and mv may erase the
 * history, and other programs get EPERM. To spare rsync --delete that error,
 * its receiving side does not see the gateways' directory in a listing. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct client;

/* Whether the thread's program is one of those three. */
bool history_guard_removes_trees(uint32_t thread);

/* Call before `thread` removes a name. Errors: -EPERM; those of
 * client/api/fs_versions.h */
MUST_CHECK int history_guard_check(struct client *client,
                                   uint32_t thread,
                                   uint64_t parent,
                                   const char *name);

/* Call before `thread` opens a file for writing, or truncates it by its name.
 * A repeated `cp -a` rewrites each entry, so an open with O_TRUNC is allowed
 * while the thread has a file of the entry's size and mtime open.
 * Errors: -EPERM; those of client/api/fs_versions.h */
MUST_CHECK int history_guard_check_write(struct client *client,
                                         uint32_t thread,
                                         uint64_t ino,
                                         bool is_rewritten);

/* Whether a listing for `thread` must omit the name. */
bool history_guard_hides(struct client *client,
                         uint32_t thread,
                         uint64_t parent,
                         const char *name);
