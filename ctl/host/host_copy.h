/* Copies the data directory of a node to the disk that replaces its own.
 *
 * Live passes run beside the node, and each copies only the files that have
 * changed since the one before. The node then stops for the final pass. The old
 * disk thus serves until the copy is complete, and keeps all its content. A
 * copy that was interrupted, also by a power cut, can be continued.
 *
 * All functions describe their errors in `msg`. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Whether the directory has a copy that has not been released. */
bool host_copy_exists(const char *to);

/* Whether the filesystem of `to` has room for a node that uses `size` bytes. */
bool host_copy_fits(const char *to, uint64_t size);

/* Whether the directory has a node that is not running. */
bool host_copy_is_stopped(const char *from);

/* Run live passes until little is left. `to` is created if it is missing.
 * Errors: -EREMOTEIO `from` cannot be read; those of the filesystem */
MUST_CHECK int host_copy_prepare(const char *from,
                                 const char *to,
                                 struct errmsg *msg);

/* Run the final pass, after which the copy is complete and durable.
 * Errors: -EBUSY the node is running; those of host_copy_prepare() */
MUST_CHECK int host_copy_finish(const char *from,
                                const char *to,
                                struct errmsg *msg);

/* Make a finished copy an ordinary data directory, which is never discarded.
 * Errors: those of the filesystem */
MUST_CHECK int host_copy_release(const char *to, struct errmsg *msg);

/* Remove a file or a tree, if it exists. Errors: those of the filesystem */
MUST_CHECK int host_copy_remove(const char *path, struct errmsg *msg);

/* Empty the directory if it has a copy. Errors: those of the filesystem */
MUST_CHECK int host_copy_discard(const char *to, struct errmsg *msg);
