/* Replacement of a shard's database with a fetched copy. */
#pragma once

#include "common/err.h"

/* Replace the database `path` with `copy`, which is in the same directory and
 * is complete, durable and closed (copy_fetch.h). This process must not have
 * `path` open. If `path` does not exist, `copy` is simply renamed. The result
 * is durable on return.
 *
 * After a crash or power loss during the call, `path` is either the complete
 * old database, with all its commits, or the new one. `copy` may still exist
 * then and must be removed.
 *
 * `before` is a test hook, otherwise NULL. It is called before each step with
 * the step's number: 0, 1, ...
 *
 * Errors, described in `msg`: -EBUSY the database is open elsewhere; -ENOENT
 * `copy` does not exist; -EIO, -ENOSPC, -ENOMEM. The old database is then still
 * in place, unless the final sync failed. */
MUST_CHECK int meta_replace(const char *path,
                            const char *copy,
                            void (*before)(unsigned step),
                            struct errmsg *msg);
