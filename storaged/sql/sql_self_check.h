/* A check that this version of SQLite calls a VFS in the order on which
 * page_vfs.h, page_shm.h and wal_vfs.h rely, but which SQLite does not promise.
 */
#pragma once

#include "common/err.h"

/* It uses no file, and takes about a millisecond. Not thread-safe.
 * Errors, described in `msg`: -ENOTSUP */
MUST_CHECK int sql_self_check(struct errmsg *msg);
