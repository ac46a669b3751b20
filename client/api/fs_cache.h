/* Keeps a front end's own cache of attributes, listings and file pages
 * coherent. The FUSE daemon uses this for the kernel's caches; a front end
 * without a cache needs it only to read and append.
 *
 * Invalidating a page may wait for a read or write of it, so no calling thread
 * waits for that without a limit (client/inode/inode_pages.h). Most functions
 * that need current pages take a callback. That runs before the function
 * returns if no page is stale, and otherwise on another thread. Thread-safe. */
#pragma once

#include "client/api/fs.h"
#include "client/api/read_view.h"
#include "client/api/system_call.h"

/* A file that has become shorter, and that `thread` is about to read or seek
 * in. */
struct fs_shrunk_file {
    uint32_t thread;
    dev_t device;    /* st_dev; 0: not known */
    uint64_t number; /* st_ino */
    uint64_t size;
};

enum fs_lowering {
    FS_LOWERING_DONE,     /* the kernel's size is no larger */
    FS_LOWERING_BY_READ,  /* it is, but the thread does not seek */
    FS_LOWERING_BY_REPLY, /* only the reply to the request can lower it */
};

/* Give the kernel the smaller size. May block. */
typedef enum fs_lowering fs_size_lowerer(const struct fs_shrunk_file *shrunk);

struct fs_cache_hooks {
    /* Drop the inode's cached attributes, without waiting for any request.
     * Errors: -ENOENT the cache does not have the inode */
    int (*invalidate_attr)(void *context, uint64_t ino);
    /* Write back and drop the pages of these bytes of a file, or the listing of
     * a directory. A `length` of 0 means all from `offset` on. Also drop the
     * attributes. May block. */
    void (*invalidate_data)(void *context,
                            uint64_t ino,
                            uint64_t offset,
                            uint64_t length);
    /* Raise the file's size, if it is smaller. Also drop the attributes. May
     * block. */
    void (*raise_size)(void *context, uint64_t ino, uint64_t size);
    fs_size_lowerer *lower_size;
    /* Drop the references to the inodes that are not in use, without waiting
     * for any request. Errors: any, if that is not supported */
    int (*prune)(void *context, const uint64_t *inos, size_t n);
    void *context; /* borrowed until fs_cache_detach() */
    dev_t device;  /* the st_dev of the cache's files; 0: not known */
};

/* Register the cache, before any inode is looked up.
 * Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int fs_cache_attach(struct client *client,
                               const struct fs_cache_hooks *hooks);

/* Start no further invalidation of pages, and wait for those in progress. The
 * cache's writes must still be served, or it must be gone. May be repeated. */
void fs_cache_stop(struct client *client);

/* fs_cache_stop(), then unregister the cache. No call may be in progress. No
 * hook is running on return. */
void fs_cache_detach(struct client *client);

/* A name that the kernel looks up. */
struct fs_cache_name {
    uint64_t parent;
    bool is_in_alias; /* the kernel has the parent as an alias */
    const char *name; /* borrowed */
    uint32_t thread;  /* that makes the call; 0: unknown */
    system_call_probe *probe;
    /* Called with the inode that has the name, or 0, before anything is
     * recorded. Its error becomes that of the lookup. May be NULL. */
    int (*check)(void *context, uint64_t ino);
    void *context; /* for `check` */
};

/* fs_lookup() for the kernel. If `*ret_is_alias` is set, it must take the entry
 * for a different inode than any other entry, and cache nothing of that inode
 * (client/name/rename_guard.h). */
MUST_CHECK int fs_cache_lookup(struct client *client,
                               const struct fs_cache_name *name,
                               struct fs_entry *ret_entry,
                               bool *ret_is_alias);

/* fs_fsync() for the kernel. It does nothing for a nameless file that was
 * created without O_TMPFILE, as overlayfs does to copy a file up: fs_link()
 * never gives that a name without its data, and can be deferred unless it was
 * synced. */
MUST_CHECK int fs_cache_fsync(struct fs_file *file);

/* fs_create() for the kernel. Additional errors, in place of -EEXIST without
 * O_EXCL: -EISDIR; -ESTALE repeat the call (client/name/lost_creates.h) */
MUST_CHECK int fs_cache_create(const struct fs_caller *caller,
                               uint64_t parent,
                               const char *name,
                               mode_t mode,
                               int flags,
                               struct fs_created *ret_created);

/* Call when the kernel opens the inode for `thread`, or requests its
 * attributes. */
void fs_cache_note_use(struct client *client, uint32_t thread, uint64_t ino);

/* Call when a request of `thread` fails in a way that ends its system call. */
void fs_cache_note_failure(struct client *client, uint32_t thread);

/* Call every second or sooner while a request is slow. Other calls may be
 * waiting for it in the kernel. */
void fs_cache_note_stall(struct client *client);

/* How the cache is to treat a file or directory that has just been opened. */
struct fs_cache_mode {
    bool bypass;   /* do not cache what is read or written through it */
    bool is_valid; /* keep what is cached already */
};

/* Call after fs_open() or fs_create(). `can_map_uncached`: a file that bypasses
 * the cache can still have shared mappings. */
struct fs_cache_mode fs_cache_open(struct fs_file *file, bool can_map_uncached);

/* The thread has opened the file, or reads pages through it, so it may be the
 * one that maps it. Call after fs_cache_open(). `thread` may be 0. */
void fs_cache_note_thread(struct fs_file *file, uint32_t thread);

/* The cache is bypassed for the file, whatever fs_cache_open() has returned. */
void fs_cache_bypass(struct fs_file *file);

/* The cache has taken the attributes that fs_setattr() has returned. */
void fs_cache_note_attr(struct client *client,
                        uint64_t ino,
                        const struct stat *stat);

/* The file may have been truncated, but the cache has not done the same to its
 * pages. */
void fs_cache_miss_truncation(struct client *client, uint64_t ino);

/* Free a file that was passed to fs_cache_open() but never used. */
void fs_cache_cancel_open(struct fs_file *file);

/* Whether the thread has reached a removed directory as its working directory,
 * a bind mount or a descriptor, and another client has removed that. The call
 * then fails with ESTALE (docs/design/client.md). `thread` may be 0. */
bool fs_cache_is_left_behind(struct client *client,
                             uint32_t thread,
                             uint64_t ino);

/* Whether the directory had been removed when it was opened. */
bool fs_cache_is_removed(const struct fs_dir *dir);

/* Call after fs_opendir(). */
struct fs_cache_mode fs_cache_opendir(struct fs_dir *dir);

/* Call instead, for a listing that is not cached, and that has the hidden
 * directory of snapshots in place of ".". */
void fs_cache_show_snapdir(struct fs_dir *dir);

/* fs_getattr() before `thread` reads from the cache or seeks: `done` is called
 * once stale pages are gone, and the cache has the size. `attr` is NULL after
 * an error. */
typedef void fs_attr_cb(void *context, int rc, const struct fs_attr *attr);
void fs_cache_getattr(struct fs_file *file,
                      uint32_t thread,
                      fs_attr_cb *done,
                      void *context);

/* fs_getattr() for any other purpose, which may be to rewind a directory:
 * `done` is called once a stale listing is gone, the cache has the size of an
 * open file, or the pages of a mapped file have been written back. */
void fs_cache_stat(struct client *client,
                   uint32_t thread,
                   uint64_t ino,
                   fs_attr_cb *done,
                   void *context);

/* Whether the file is open with O_RDWR, which a shared mapping needs to change
 * it. The kernel keeps such a handle until it has written the pages back. 0:
 * any file. */
bool fs_cache_may_be_mapped(struct client *client, uint64_t ino);

/* Whether a mapping may have put data into what fs_seek() has reported as a
 * hole at `offset`. The result then holds only after fs_cache_write_mapped().
 */
bool fs_cache_may_be_dirty(struct fs_file *file, uint64_t offset);

/* Whether a call that only reads must do without fs_cache_write_mapped(), which
 * would drop pages that direct I/O is filling. `*ret_size` is the file's. */
bool fs_cache_may_be_filling(struct fs_file *file, uint64_t *ret_size);

/* Call `done` once pages that were dirtied through mappings have been written
 * back. Another thread gets a copy of the `size` bytes at `argument`. */
void fs_cache_write_mapped(struct client *client,
                           uint64_t ino,
                           void (*done)(const void *argument),
                           const void *argument,
                           size_t size);

/* fs_cache_write_mapped() for all files. As an exception, this waits, so the
 * caller must not hold up any other request. Errors: -ENOMEM */
MUST_CHECK int fs_cache_write_all_mapped(struct client *client);

/* List the files of which the kernel may have pages that a mapping has changed.
 * The caller frees `*ret_inos`, also after an error. Errors: -ENOMEM */
MUST_CHECK int fs_cache_list_stored(struct client *client,
                                    uint64_t **ret_inos,
                                    size_t *ret_n);

/* A read or write by the cache. Its flags replace those of fs_open(), which
 * fcntl(2) may have changed since. */
struct fs_io {
    uint64_t offset; /* for an append: where the cache expects the end */
    size_t size;
    bool is_cached;    /* the data passes through the cache's pages */
    bool no_atime;     /* a read with O_NOATIME */
    bool is_sync;      /* a write with O_SYNC or O_DSYNC */
    bool is_writeback; /* a write of dirty pages, of any open file */
    bool ignores_quotas;
    bool is_append;
    /* A write that may be a part of a longer one. If it appends, no other
     * client does before the next part, provided that comes within a second. */
    bool may_continue;
    /* Shows whether the flags of pwritev2(2) overrule `is_append`. Called only
     * if that would move the data. May be NULL. */
    system_call_probe *probe;
};

/* pread(2). The result is in `view`, which must be empty. It may refer
 * to `buffer`, which has room for the whole read, and to the client's cache.
 * After success the caller passes the data on and calls read_view_close().
 * Errors: also -EAGAIN for a readahead whose pages must be read one by one */
MUST_CHECK int fs_cache_read(struct fs_file *file,
                             const struct fs_io *io,
                             void *buffer,
                             struct read_view *view);

/* As fs_write(). An append is atomic with respect to those of all clients.
 * Concurrent appends to a file must be parts of one write, and are applied in
 * the order of their offsets. On success `done` is called with
 * `caller->context`, once the pages that the write has bypassed are gone. After
 * an error it is not called. */
typedef void fs_written_cb(void *context, size_t size);
MUST_CHECK int fs_cache_write(const struct fs_caller *caller,
                              struct fs_file *file,
                              const struct fs_io *io,
                              const void *data,
                              fs_written_cb *done);
