/* One limit for the page caches of all SQLite connections of the process.
 *
 * SQLite's own caches are separate, so their sum grows with the number of
 * connections, and a limit on that sum would leave the memory with whichever
 * connection was busy first. Here a connection that needs a page at the limit
 * takes the least recently used page of any connection. PRAGMA cache_size
 * remains the limit of one connection.
 *
 * Pages that SQLite is using, which includes those that a transaction has
 * changed, cannot be taken and may exceed the limit. A transaction that has
 * changed a quarter of the limit writes its pages to the log early.
 *
 * Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Make SQLite use this cache, of at most `limit` bytes. Call it before SQLite
 * is used for anything else.
 *
 * Errors: -EBUSY  SQLite has already been initialised. */
MUST_CHECK int page_cache_install(uint64_t limit);

/* Change the limit, and free the pages above it. */
void page_cache_set_limit(uint64_t limit);

/* Bytes in all cached pages. */
uint64_t page_cache_size(void);

/* Bytes in the pages of database files that SQLite is using. Most of them have
 * been changed by open transactions. */
uint64_t page_cache_pinned_size(void);
