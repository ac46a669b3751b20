/* The results of Inspect for files that are read repeatedly by name, and for
 * listed directories, for a client with `whole_files_only`.
 *
 * A result is valid while the client has the shared leases on the file and on
 * its directory that came with it. A lease delays the next change by another
 * client, so the cache requests few:
 *
 * - The first query for a name only records the name. Reading each file of a
 *   tree once therefore takes no lease.
 * - After a lease has ended, none is requested in that directory for a second.
 *
 * A shard recalls nothing for the client's own ops. The inode table knows of
 * those that specify the file's number. The caller must report those that
 * specify only its name. A file with several names is never cached.
 *
 * A directory is queried by its number, with the name INSPECT_CACHE_SELF. It
 * too gets a lease only with its second query. The caller reports a change
 * of that name for each op on the directory's entries, unless the op can only
 * add or replace a file. A cached size may therefore be too low. An empty
 * directory is not cached, so the size always shows whether there are entries.
 *
 * Thread-safe. The lock is taken before that of the inode table. */
#pragma once

#include "client/inode/inode.h"

#define INSPECT_CACHE_SELF ""

struct inspect_cache;

/* `inodes` is borrowed. Errors: -ENOMEM */
MUST_CHECK int inspect_cache_new(struct inode_table *inodes,
                                 size_t size_max,
                                 struct inspect_cache **ret_cache);
void inspect_cache_free(struct inspect_cache *cache); /* NULL is allowed */

/* Get the result of a query, which the caller frees. If the result has a
 * layout, that describes the whole file. On a miss, return NULL and set
 * `query->wants_lease` if the shard's result is worth caching. */
Gabion__InodeInfo *inspect_cache_find(struct inspect_cache *cache,
                                      Gabion__InodeQuery *query);

/* Copy the shard's result for a query with `wants_lease` that was sent after
 * `stamp`, if it can be cached. */
void inspect_cache_put(struct inspect_cache *cache,
                       const Gabion__InodeQuery *query,
                       const Gabion__InodeInfo *info,
                       inode_stamp stamp);

/* Call these before and after an op that may replace or remove the name,
 * whatever its outcome. They do nothing if `cache` or `name` is NULL. */
void inspect_cache_begin_change(struct inspect_cache *cache,
                                uint64_t parent,
                                const char *name);
void inspect_cache_end_change(struct inspect_cache *cache,
                              uint64_t parent,
                              const char *name);

/* Report that the client has stopped waiting for an op, before that change
 * ends. The op may still be applied, so no result is stored for a minute. NULL
 * is allowed. */
void inspect_cache_op_abandoned(struct inspect_cache *cache);
