/* Keeps the kernel's page cache consistent with the files' data.
 *
 * An inode records the data version from which the kernel's pages were read.
 * The pages are stale when the inode has another version, unless a commit or
 * a truncation of this mount produced it. Size and mtime play no part.
 *
 * One procedure corrects the kernel, for every way of reading. A *refresh*
 * drops the stale pages, and then raises the kernel's size (inode_size.h). It
 * precedes the reply to each request after which a program may read: an open, a
 * lock, and a request for attributes.
 *
 * Mappings, splice(2) and its relatives send no such request. For their sake a
 * scanner visits the files that are open for reading, revalidates those whose
 * lease has ended, for whatever reason, and refreshes them. A file with a lease
 * and valid pages costs it nothing.
 *
 * The pages of a directory hold its listing, which is valid for as long as the
 * mount owns the directory. The kernel itself notices the mount's own changes.
 *
 * Invalidating a page waits for a READ or WRITE of it, and writes it back if it
 * is dirty. Those requests may wait for other mounts and for the lock retries.
 * So a refresh runs in a thread of its own, with no lock held. A request leaves
 * its reply to that thread (inode_pages_sync()), or waits for a limited time.
 *
 * Thread-safe. */
#pragma once

#include "client/inode/inode.h"

/* Longer than the scanner takes to refresh mappings. */
constexpr int PAGES_REFRESH_MS = 5000;

/* The callbacks may block, and are called with no lock held. */
struct inode_pages_hooks {
    /* Drop the kernel's pages of these bytes, and its attributes. A `length` of
     * 0 means all from `offset` on. */
    void (*invalidate)(void *context,
                       uint64_t ino,
                       uint64_t offset,
                       uint64_t length);
    /* Raise the kernel's size, and make it discard the replies on their way. */
    void (*raise_size)(void *context, uint64_t ino, uint64_t size);
    /* The last known attributes, with the pending changes. */
    Gabion__Attr (*describe)(struct inode *inode);
    /* Refresh the inode's attributes from its shard. Errors: -ENOENT the inode
     * no longer exists; any other is retried. */
    int (*revalidate)(void *context, struct inode *inode);
    /* Try to refresh the attributes of many inodes of one shard at once, before
     * each is revalidated. It may change the array, and may be NULL. */
    void (*prefetch)(void *context, uint64_t *inos, size_t n);
    void *context REBUILT; /* borrowed until inode_pages_join() */
};

/* Start the scanner. Until then nothing is invalidated.
 * Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int inode_pages_start(struct inode_table *table,
                                 const struct inode_pages_hooks *hooks);

/* Start no further invalidation, and wait for those in progress. The kernel's
 * requests must still be served, or its connection must have ended. May be
 * called more than once, and without a start. */
void inode_pages_stop(struct inode_table *table);

/* inode_pages_stop(), then wait for revalidations and free what the start has
 * allocated. No request may be in progress. NULL is allowed. */
void inode_pages_join(struct inode_table *table);

/* The kernel has opened the file with these flags, or releases it. */
void inode_pages_open(struct inode *inode, int flags);
void inode_pages_close(struct inode *inode, int flags);

/* Have the scanner visit a file that was opened before its start. */
void inode_pages_watch(struct inode *inode);

/* Change the number of handles whose reads must fail. While there are any, the
 * kernel caches no attributes, so that a GETATTR precedes each read. */
void inode_pages_count_broken(struct inode *inode, int change);

/* The kernel opens the directory. Returns whether it may cache the listing.
 * Unless `*ret_is_valid` is set, it must drop the one that it has. */
bool inode_pages_open_listing(struct inode *inode, bool *ret_is_valid);

/* Whether a program may read the file without a request. */
bool inode_pages_are_in_use(struct inode *inode);

/* Note a write, and tell whether there has been one in the last second. */
void inode_pages_note_write(struct inode *inode);
bool inode_pages_are_being_written(struct inode *inode);

/* Whether the kernel may still cache the listing. */
bool inode_pages_has_listing(struct inode *inode);

/* Bracket the handling of a READ of pages. The scanner avoids invalidating
 * pages meanwhile. */
void inode_pages_begin_read(struct inode *inode);
void inode_pages_end_read(struct inode *inode);

/* Bracket the handling of a GETATTR that precedes a read. The scanner leaves
 * stale pages to that request, however long it takes. */
void inode_pages_begin_getattr(struct inode *inode);
void inode_pages_end_getattr(struct inode *inode);

/* The kernel is about to cache data of `data_version`, or of a later one.
 * UINT64_MAX: data that a program has written. */
void inode_pages_fill(struct inode *inode, uint64_t data_version);

/* The shard has reported `data_version`. Returns whether the kernel needs no
 * refresh. */
bool inode_pages_check(struct inode *inode, uint64_t data_version);

/* The pages from `offset` on are stale, whatever the data version is. */
void inode_pages_mark_stale(struct inode *inode, uint64_t offset);

/* Whether a handle allows a shared writable mapping. */
bool inode_pages_may_be_mapped(struct inode *inode);
bool inode_pages_may_any_be_mapped(struct inode_table *table);

/* If a mapping may have dirtied pages, let the next inode_pages_sync() write
 * them back. Returns whether one may have. */
bool inode_pages_mark_mapped(struct inode *inode);

/* List the inodes whose pages may have been dirtied through a mapping. The
 * caller frees `*ret_inos`, also after an error. Errors: -ENOMEM */
MUST_CHECK int inode_pages_list_mapped(struct inode_table *table,
                                       uint64_t **ret_inos,
                                       size_t *ret_n);

/* List the open files other than `except` whose pages may be stale, as far as
 * memory allows. Returns their number. The caller frees `*ret_inos`. */
size_t inode_pages_list_doubtful(const struct inode *except,
                                 uint64_t **ret_inos);

/* Likewise the files with tiers that are open or mapped. */
size_t inode_pages_list_tiered(struct inode_table *table, uint64_t **ret_inos);

/* Whether the kernel may have a last page with zeros that begin before
 * `offset`.
 */
bool inode_pages_end_before(struct inode *inode, uint64_t offset);

/* Drop that page if other mounts may have appended to it. The request that the
 * thread serves may have locked it, so the wait is limited. */
void inode_pages_drop_last(struct inode *inode, bool has_other_writers);

/* As inode_pages_sync(), but wait, at most until `until_ms`. */
void inode_pages_await(struct inode *inode, int64_t until_ms);

/* Call `done` after the refresh that the kernel needs now: at once
 * with `argument` if it needs none, otherwise from another thread with a copy
 * of its `size` bytes. The inode stays referenced until `done` returns. Out of
 * memory, or after inode_pages_stop(), `done` is called at once. */
void inode_pages_sync(struct inode *inode,
                      void (*done)(const void *argument),
                      const void *argument,
                      size_t size);
