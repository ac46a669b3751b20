/* Prefetched directory listings, cached under shared leases.
 *
 * An application that examines every file of a directory (find, rsync, git
 * status, make) would need one RPC per file. Instead, the directory's first
 * entries are fetched with their attributes. This happens when several names
 * are looked up in it or, while prefetching pays off, on the first request for
 * it. These entries, and the pages that applications have read, serve lookups
 * and listings until any mount changes the directory. After changes by this
 * mount alone, a complete listing still shows which names do not exist, so that
 * a series of synchronous creates needs no lookups. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#include "client/inode/dir_page.h"
#include "client/inode/inode.h"

/* Number of entries to prefetch per directory; more are not worth the cost. */
#define DIR_CACHE_PREFETCH_ENTRIES 512u

/* Number of pages cached per directory; the latest are kept. */
#define DIR_CACHE_PAGES 16u

struct dir_cache;

/* `inodes` is borrowed, and is used to detect changes. Above about `size_max`
 * bytes, the least recently used directories are evicted. Errors: -ENOMEM */
MUST_CHECK int dir_cache_new(struct inode_table *inodes,
                             size_t size_max,
                             struct dir_cache **ret_ahead);
void dir_cache_free(struct dir_cache *cache); /* NULL is allowed */

/* Get a reference to the page that contains the name. If `ino` is not 0, the
 * name is known to refer to that inode, and changes of the directory are
 * ignored. Use dir_page_has_attr() to check whether the entry's attributes are
 * still valid.
 * Errors: -ENOENT no such name; -EREMOTE not cached */
MUST_CHECK int dir_cache_find(struct dir_cache *cache,
                              uint64_t parent,
                              const char *name,
                              uint64_t ino,
                              struct dir_page **ret_page);

/* Get a reference to the page that continues a listing after the cookie
 * `after`, if its names are still valid; otherwise return NULL. */
struct dir_page *dir_cache_read(struct dir_cache *cache,
                                uint64_t directory,
                                uint64_t after);

/* List the non-empty regular files that were listed together with `ino`,
 * starting with those after it. Returns their number, at most `max`. */
size_t dir_cache_neighbours(struct dir_cache *cache,
                            uint64_t directory,
                            uint64_t ino,
                            size_t max,
                            uint64_t *ret_inos);

/* As dir_cache_neighbours(), for all entries but directories. */
size_t dir_cache_siblings(struct dir_cache *cache,
                          uint64_t directory,
                          uint64_t ino,
                          size_t max,
                          uint64_t *ret_inos);

/* List the subdirectories in the cached pages, which may be stale. If `after`
 * is not 0, list only those after that inode. Returns their number, at most
 * `max`. */
size_t dir_cache_directories(struct dir_cache *cache,
                             uint64_t directory,
                             uint64_t after,
                             size_t max,
                             uint64_t *ret_inos);

/* The kind of request that is about to be sent to a shard. */
enum dir_cache_request {
    DIR_CACHE_NAME, /* lookup of a name in the directory */
    DIR_CACHE_ATTR, /* attributes of the directory itself */
};

/* Whether to replace the request with a fetch of the directory's first
 * DIR_CACHE_PREFETCH_ENTRIES entries and their attributes. */
bool dir_cache_should_prefetch(struct dir_cache *cache,
                               uint64_t directory,
                               enum dir_cache_request request);

/* Record a lookup that the cached pages could not serve. After many of them,
 * returns the cookie after which the next page is worth fetching; otherwise 0.
 * `is_name_known`: only attributes are needed, so changes of the directory do
 * not matter. */
uint64_t dir_cache_should_continue(struct dir_cache *cache,
                                   uint64_t directory,
                                   bool is_name_known);

/* Cache the page, taking a reference, if it came with a shared lease. */
void dir_cache_put(struct dir_cache *cache,
                   uint64_t directory,
                   struct dir_page *page);

/* Record a change of the directory that has just succeeded and ended. It has
 * added no name but `added`, which may be NULL. A change that is not recorded
 * makes the cached listing useless. */
void dir_cache_note_change(struct dir_cache *cache,
                           uint64_t directory,
                           const struct inode_change *change,
                           const char *added);
