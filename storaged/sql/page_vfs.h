/* A SQLite VFS that checksums every page of a database
 * (docs/design/integrity.md).
 *
 * It writes the trailer of page_format.h and verifies each page that SQLite
 * reads from the main file or from the write-ahead log. A failed check is
 * SQLITE_CORRUPT. A database without trailers passes through unchecked until
 * page_convert() has converted it.
 *
 * All connections to a database must use this VFS, so it becomes the default
 * VFS of the process at the first call of any function here. Thread-safe. */
#pragma once

#include <limits.h>

#include "common/err.h"

struct sqlite3;

/* How a connection writes the log. */
enum page_vfs_kind {
    PAGE_VFS_PLAIN,   /* unbatched, like SQLite's default VFS */
    PAGE_VFS_BATCHED, /* as wal_vfs_name() does */
    PAGE_VFS_DURABLE, /* as wal_vfs_durable_name() does; synchronous=FULL */
    PAGE_VFS_KINDS
};

/* The name for sqlite3_open_v2(), which fails if registration has failed. */
const char *page_vfs_name(enum page_vfs_kind kind);

/* The name of the underlying VFS, which neither writes nor checks trailers. */
const char *page_vfs_unchecked_name(void);

/* Give a new database trailers, before anything is written to it. Does nothing
 * to a database that is not empty. Returns an SQLite result code. */
MUST_CHECK int page_vfs_format(struct sqlite3 *handle);

/* Whether the database of an open connection is watched and has been found
 * damaged (page_watch.h). */
bool page_vfs_is_damaged(struct sqlite3 *handle);

/* The name by which SQLite knows `path`. Errors: -ENAMETOOLONG, -ENOMEM */
MUST_CHECK int page_vfs_full_path(const char *path, char ret_full[PATH_MAX]);
