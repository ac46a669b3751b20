/* Putting a fetched copy in the place of a shard's database. */
#pragma once

#include "common/err.h"

/* Put the database `copy`, which is whole, durable and closed (copy_taker.h),
 * in the place of `path`, in the same directory; nothing in this process has
 * that open. With nothing at `path` it is just put there. Durable on return.
 *
 * Whoever is killed in between, by loss of power too, finds at `path` either
 * the old database, whole, with all it has ever committed, or the new one; and
 * `copy` perhaps still there, to be removed.
 *
 * `before`, NULL but in tests, is called before each step: 0, 1, ...
 *
 * Errors, told in `msg`; the old database is still there then, unless the sync
 * at the very end has failed: -EBUSY somebody has it open; -ENOENT there is no
 * `copy`; -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int meta_replace(const char *path,
                            const char *copy,
                            void (*before)(unsigned step),
                            struct errmsg *msg);
