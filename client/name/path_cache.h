/* A bounded LRU cache of directories, for client/fs_whole.h: their attributes
 * and annotations, and the names that lead to them. Thread-safe.
 *
 * An entry is valid while the shared lease that came with it is, and no change
 * by this client (inode_change_begin()) has overlapped or followed its request.
 * Creating and removing files does not count as a change of their directory, so
 * that it does not invalidate this client's own cache. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/inode/inode.h"

struct path_cache;

/* Create a cache of about `limit` bytes. `inodes` is borrowed.
 * Errors: -ENOMEM */
MUST_CHECK int path_cache_new(struct inode_table *inodes,
                              size_t limit,
                              struct path_cache **ret_cache);
void path_cache_free(struct path_cache *cache); /* NULL is allowed */

/* Record that `name` refers to the directory `ino`, according to the request of
 * `request_stamp`, which granted a shared lease on `parent`. */
void path_cache_put_name(struct path_cache *cache,
                         uint64_t parent,
                         const char *name,
                         uint64_t ino,
                         inode_stamp request_stamp);

/* The directory that `name` refers to; 0 if that is not cached. */
uint64_t path_cache_get_name(struct path_cache *cache,
                             uint64_t parent,
                             const char *name);

/* Copy a directory from the reply to the request of `request_stamp`, which
 * granted a shared lease on it. */
void path_cache_put_directory(struct path_cache *cache,
                              const Gabion__InodeInfo *info,
                              inode_stamp request_stamp);

/* Call `use` with the directory, under the cache's lock, and return its result.
 * Errors: -ENODATA the directory is not cached */
MUST_CHECK int path_cache_get_directory(
    struct path_cache *cache,
    uint64_t ino,
    int (*use)(void *context, const Gabion__InodeInfo *info),
    void *context);

/* Copy a directory's default ACL, which may be empty, from the reply to the
 * request of `request_stamp`. That request grants no lease, so the ACL is
 * cached only under the lease of a directory that was cached before. */
void path_cache_put_acl(struct path_cache *cache,
                        uint64_t ino,
                        ProtobufCBinaryData acl,
                        inode_stamp request_stamp);

/* Get a copy of the default ACL, which the caller frees.
 * Errors: -ENODATA it is not cached; -ENOMEM */
MUST_CHECK int path_cache_get_acl(struct path_cache *cache,
                                  uint64_t ino,
                                  ProtobufCBinaryData *ret_acl);
