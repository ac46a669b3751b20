/* Keeps the kernel's page cache consistent with the files' data.
 *
 * An inode records the data version from which the kernel's pages were read.
 * The pages are stale when the inode has another version, unless a commit or
 * a truncation of this mount produced it. Size and mtime play no part.
 *
 * The pages of a directory hold its listing, which is valid for as long as the
 * mount owns the directory. The kernel itself notices the mount's own changes.
 *
 * Invalidating a page waits for a READ or WRITE of it, and writes it back if it
 * is dirty. Those requests may wait for other mounts and for the lock retries.
 * So an invalidation runs in a thread of its own, with no lock held, and no
 * other thread of the mount waits for it: a request that needs current pages
 * leaves its reply to that thread (inode_pages_sync()).
 *
 * Mappings send no requests. For their sake a scanner visits the open files
 * that have pages, revalidates those whose lease has ended, for whatever
 * reason, and invalidates stale pages.
 *
 * Thread-safe. */
#pragma once

#include "client/inode/inode.h"

/* Longer than the scanner takes to refresh mappings. */
#define PAGES_REFRESH_MS 5000

/* Both callbacks may block, and are called with no lock held. */
struct inode_pages_hooks {
    /* Drop the kernel's pages from `offset` on, and its attributes. */
    void (*invalidate)(void *context, uint64_t ino, uint64_t offset);
    /* Refresh the inode's attributes from its shard. Errors: -ENOENT the inode
     * no longer exists; any other is retried. */
    int (*revalidate)(void *context, struct inode *inode);
    void *context; /* borrowed until inode_pages_join() */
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

/* The kernel has opened the file, or releases it. `is_read_write`: the handle
 * allows a shared writable mapping. */
void inode_pages_open(struct inode *inode, bool is_read_write);
void inode_pages_close(struct inode *inode, bool is_read_write);

/* Change the number of handles whose reads must fail. While there are any, the
 * kernel caches no attributes, so that a GETATTR precedes each read. */
void inode_pages_count_broken(struct inode *inode, int change);

/* The kernel opens the directory. Returns whether it may cache the listing.
 * Unless `*ret_is_valid` is set, it must drop the one that it has. */
bool inode_pages_open_listing(struct inode *inode, bool *ret_is_valid);

/* Whether the kernel may have pages of the file. */
bool inode_pages_are_cached(struct inode *inode);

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

/* The shard has reported `data_version`. Returns whether the pages are valid.
 */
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

/* The kernel is about to be given these attributes, which include the pending
 * changes. */
void inode_pages_export_size(struct inode *inode, const Gabion__Attr *attr);

/* Whether these attributes, or earlier ones of the same data version, change
 * the size that the kernel has. It then drops its pages itself. `attr` must
 * include the pending changes. */
bool inode_pages_are_resized(struct inode *inode, const Gabion__Attr *attr);

/* A request has succeeded after which the kernel raises its size to `end`, if
 * that is larger, without being given attributes. */
void inode_pages_extended(struct inode *inode, uint64_t end);

/* The kernel has truncated the file without being given attributes. */
void inode_pages_emptied(struct inode *inode);

/* The kernel has sent an append that it takes to end at `end`, which need not
 * be where the file ends. inode_info.append_end is the latest such offset, or
 * the size to which the kernel has seen the file shrink since. */
void inode_pages_appended(struct inode *inode, uint64_t end);

/* Call `done` once the pages that are stale now have been invalidated: at once
 * with `argument` if there are none, otherwise from another thread with a copy
 * of its `size` bytes. The inode stays referenced until `done` returns. Out of
 * memory, or after inode_pages_stop(), `done` is called at once. */
void inode_pages_sync(struct inode *inode,
                      void (*done)(const void *argument),
                      const void *argument,
                      size_t size);
