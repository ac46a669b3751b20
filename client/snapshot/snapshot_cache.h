/* The directory entries that were last read from snapshots. They never become
 * invalid. What a program needs of one inode is fetched for its neighbors in
 * the directory too. Thread-safe. Errors: those of snapshot_find.h */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "common/hash_table.h"

#include "client/api/snapshot_find.h"
#include "client/ledger/handover_marks.h"
#include "client/meta/meta_client.h"

/* All members are private. */
struct snapshot_cache {
    struct meta_client *meta CACHED; /* borrowed */
    size_t size_max CACHED;
    pthread_mutex_t lock; /* guards what follows */
    size_t size CACHED;
    /* Owned; oldest first. */
    TAILQ_HEAD(cached_entries, cached_entry) entries CACHED;
    struct hash_table by_name CACHED;
    struct hash_table by_ino CACHED;
};

void snapshot_cache_init(struct snapshot_cache *cache,
                         struct meta_client *meta,
                         size_t size_max);
void snapshot_cache_close(struct snapshot_cache *cache);

/* Fetch and cache the entries after a cookie. The caller frees the page. */
MUST_CHECK int snapshot_cache_list(struct snapshot_cache *cache,
                                   const struct snapshot_inode *directory,
                                   uint64_t after,
                                   Gabion__ReadDirReply **ret_page);

/* As snapshot_find_child(), without an RPC. Returns false on a miss. */
bool snapshot_cache_child(struct snapshot_cache *cache,
                          ProtobufCBinaryData name,
                          struct snapshot_inode *inode);

bool snapshot_cache_has(struct snapshot_cache *cache,
                        const struct snapshot_inode *inode);

/* Complete partial attributes. A volume that the snapshot does not cover gets
 * those of an empty directory. */
MUST_CHECK int snapshot_cache_attr(struct snapshot_cache *cache,
                                   struct snapshot_inode *inode);

/* Get a page of a layout, which the caller frees. Data may move, so a
 * prefetched layout is returned only once. */
MUST_CHECK int snapshot_cache_layout(struct snapshot_cache *cache,
                                     const struct snapshot_inode *inode,
                                     uint64_t offset,
                                     uint32_t limit,
                                     Gabion__GetLayoutReply **ret_page);

/* Get all xattrs, which the caller frees, or NULL if they cannot be cached. */
MUST_CHECK int snapshot_cache_xattrs(struct snapshot_cache *cache,
                                     const struct snapshot_inode *inode,
                                     Gabion__InodeXattrs **ret_xattrs);
