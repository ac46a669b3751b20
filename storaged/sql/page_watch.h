/* Watches notify the owner of a database when it is found damaged.
 *
 * A watched database gets a seal (page_seal.h) when it is next opened. Once it
 * is found damaged, all I/O on it fails with SQLITE_CORRUPT, also after a
 * restart, until the owner removes its files. A watch is tied to a path, so it
 * outlives the replacement of the database. Thread-safe. */
#pragma once

#include <limits.h>

#include "common/err.h"

struct page_watch;

/* Called on any thread, possibly from inside SQLite and more than once. It must
 * not block and must not use a database or a watch. */
typedef void page_watch_cb(void *context, const char *why);

/* Watch the database `path`, which need not exist. `context` is borrowed.
 * Errors: -ENOMEM, -ENAMETOOLONG */
MUST_CHECK int page_watch_new(const char *path,
                              page_watch_cb *damaged,
                              void *context,
                              struct page_watch **ret_watch);

/* The callback is not running when this returns. NULL is allowed. */
void page_watch_free(struct page_watch *watch);

/* Replace `path` by the next watched path below `directory`, in the order of
 * strcmp(). Start with "". Returns false after the last one. */
bool page_watch_next(const char *directory, char path[PATH_MAX]);

/* For page_file.c, whose paths are SQLite's full path names. */
bool page_watch_exists(const char *full_path);
void page_watch_notify(const char *full_path, const char *why);
