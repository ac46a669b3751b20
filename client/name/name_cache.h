/* The cache of names: a partial copy of each directory, with the attributes
 * that came with its entries. docs/design/names.md has the design and the
 * invariants N1 to N5.
 *
 * A copy is *current* while a lease of either kind covers it. It outlives the
 * lease, and one RPC for the changed names makes it current again.
 *
 * Thread-safe. The lock is taken before that of the inode table. Only the
 * functions under "fetching" wait for the network. */
#pragma once

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"

/* Entries of a directory's first page, and of any later page. */
constexpr unsigned NAME_PAGE_FIRST = 512;
constexpr unsigned NAME_PAGE_MAX = 2048;

struct name_cache;

struct name_cache_config {
    struct inode_table *inodes; /* borrowed */
    struct meta_client *meta;   /* borrowed */
    size_t size_max;            /* bytes, without the pinned names */
    /* Send the deferred changes of the inode to its shard. */
    int (*flush)(void *context, uint64_t ino);
    void *context;
};

/* Errors: -ENOMEM */
MUST_CHECK int name_cache_new(const struct name_cache_config *config,
                              struct name_cache **ret_cache);
void name_cache_free(struct name_cache *cache); /* NULL is allowed */

/* What a name refers to. */
struct name_target {
    uint64_t ino CACHED;  /* 0: the name does not exist */
    uint32_t type CACHED; /* S_IFMT bits */
};

#define NAME_REMOVED ((struct name_target){ 0 })

/* One lookup. A reply to a request after `began` is valid for it even without a
 * lease. */
struct name_query {
    uint64_t parent;
    const char *name; /* borrowed */
    inode_stamp began;
    bool is_listing; /* a program lists the name, and may not use it */

    struct name_target target;
    inode_stamp stamp;      /* taken before the name was resolved */
    bool is_shared;         /* under a shared lease of the directory */
    inode_stamp attr_stamp; /* of the request for `attr`; 0: there is none */
    Gabion__Attr attr;
    uint64_t n_lookups; /* of existing names in the directory, so far */
    bool is_copied; /* a program reads the listed files, one after another */
};

/* Errors: -ENOENT no such name; -ERR_NEEDS_SHARD not known */
MUST_CHECK int name_cache_find(struct name_cache *cache,
                               struct name_query *query);

/* The inode that the name last referred to, however long ago; 0 if unknown. */
uint64_t name_cache_hint(struct name_cache *cache,
                         uint64_t parent,
                         const char *name);

/* Store a shard's reply: the query's target, stamp and is_shared. */
void name_cache_learn(struct name_cache *cache, const struct name_query *query);

/* Record that a shard has made the name refer to `target`, in a change of the
 * directory by this client that has ended. If the change has no further name in
 * this directory (`is_last`), the copy stays current. If `change` is NULL, the
 * outcome is unknown and the copy starts afresh. The names of a leased
 * directory are left to name_cache_put(). */
void name_cache_note(struct name_cache *cache,
                     uint64_t parent,
                     const char *name,
                     struct name_target target,
                     const struct inode_change *change,
                     bool is_last);

/* The inodes that a program which has reached one inode probably needs next. */
enum name_near {
    NAME_NEAR_SIBLINGS,    /* the non-directories beside it */
    NAME_NEAR_FILES,       /* also those below ancestors that are in use */
    NAME_NEAR_DATA,        /* the non-empty files of the tree being read */
    NAME_NEAR_DIRECTORIES, /* below it, and in ancestors that are in use */
};

/* List up to `max` of them in the shard of `ino`, from names that may be stale.
 * Returns their number. */
size_t name_cache_near(struct name_cache *cache,
                       uint64_t ino,
                       enum name_near kind,
                       size_t max,
                       uint64_t *ret_inos);

/* A program begins to read the file. NAME_NEAR_DATA lists files in the order
 * that such calls have had. Returns whether that order has changed. */
bool name_cache_note_read(struct name_cache *cache, uint64_t ino);

/* -------------------------------------------------------- exclusive leases */

/* The directory has been leased, with `n_names`. Its copy is kept if it is
 * current, or was updated after `granted`, which is 0 for a new directory.
 * Errors: -EEXIST it is leased already; -ENOMEM */
MUST_CHECK int name_cache_lease(struct name_cache *cache,
                                uint64_t ino,
                                uint64_t n_names,
                                inode_stamp granted);

/* The lease, if any, has ended. `unpinned`, unless NULL, is called without the
 * lock for the inode of each pinned name. */
void name_cache_release(struct name_cache *cache,
                        uint64_t ino,
                        void (*unpinned)(void *context, uint64_t ino),
                        void *context);

/* Change a name of a leased directory. A name that exists is *pinned* until the
 * lease ends. Errors: -ENOMEM, unless the name is removed */
int name_cache_put(struct name_cache *cache,
                   uint64_t parent,
                   const char *name,
                   struct name_target target);

bool name_cache_is_leased(struct name_cache *cache, uint64_t ino);
size_t name_cache_n_leased(struct name_cache *cache);

/* Whether leases should be returned, because they pin too many names. */
bool name_cache_is_overpinned(struct name_cache *cache);

/* Errors: -ENOTEMPTY; -ERR_NEEDS_SHARD not known, or the directory is not
 * leased */
MUST_CHECK int name_cache_check_empty(struct name_cache *cache, uint64_t ino);

/* A deferred change of the directory, or of all, may never reach its shard.
 * This also ends the lease. */
constexpr uint64_t NAME_CACHE_ALL = UINT64_MAX;
void name_cache_discard(struct name_cache *cache, uint64_t ino);

/* ----------------------------------------------- directories of fs_whole.h */

/* Bytes that are cached with the attributes of a directory. */
enum name_blob {
    NAME_BLOB_ANNOTATION,
    /* Their replies grant no lease, so they need a valid annotation. */
    NAME_BLOB_ACCESS_ACL,
    NAME_BLOB_DEFAULT_ACL,
    NAME_BLOBS
};

/* Copy the attributes and the `annotation` of a reply to the request of
 * `stamp`. */
void name_cache_put_blob(struct name_cache *cache,
                         enum name_blob kind,
                         const Gabion__InodeInfo *info,
                         inode_stamp stamp);

/* Call `use` with them under the lock, and return its result.
 * Errors: -ENODATA they are not cached */
MUST_CHECK int name_cache_use_blob(struct name_cache *cache,
                                   enum name_blob kind,
                                   uint64_t ino,
                                   int (*use)(void *context,
                                              const Gabion__InodeInfo *info),
                                   void *context);

/* ---------------------------------------------------------------- fetching */

/* All of these can fail with the errors of meta_client.h and of `flush`. */

/* As name_cache_find(), with RPCs if necessary. Errors: -ENOENT */
MUST_CHECK int name_fetch(struct name_cache *cache, struct name_query *query);

/* Fetch the attributes of the query's target, if it pays to fetch a directory's
 * entries or the attributes of siblings with them. `name` may be NULL for a
 * directory; only its changed names are fetched then. */
MUST_CHECK int name_fetch_attr(struct name_cache *cache,
                               struct name_query *query);

/* Get up to `limit` present entries after the cookie `after`, or all if cookies
 * are predicted. The caller frees the page. `*ret_stamp` precedes the read. */
MUST_CHECK int name_fetch_page(struct name_cache *cache,
                               uint64_t ino,
                               uint64_t after,
                               uint32_t limit,
                               Gabion__ReadDirReply **ret_page,
                               inode_stamp *ret_stamp);

/* Update the copy for name_cache_lease(), with one RPC at most. */
MUST_CHECK int name_fetch_leased(struct name_cache *cache, uint64_t ino);
