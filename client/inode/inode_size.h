/* Follows the size that the kernel has of a file.
 *
 * The kernel ends every read at that size, and fills the rest of the last page
 * with zeros. It raises the size before it drops that page, so a larger size in
 * a reply would show those zeros to a program that is reading. It also discards
 * a reply that crosses a write or an invalidation. Replies therefore do not
 * raise the size of an open file that has pages. A refresh does, after it has
 * dropped them (inode_pages.h).
 *
 * Thread-safe. */
#pragma once

#include "client/inode/inode.h"

/* Take a stamp before determining the file's size. A size that has an outdated
 * stamp may be older than the kernel's, and does not show that the file has
 * shrunk. */
uint32_t inode_size_stamp(struct inode *inode);

/* The kernel is about to be given the size, which includes the pending changes.
 * Returns the size to give it instead. If that differs, the kernel must not
 * cache it. */
uint64_t inode_size_export(struct inode *inode, uint64_t size, uint32_t stamp);

/* A READ of pages that ends early. */
struct short_read {
    uint64_t offset TRANSIENT, size TRANSIENT; /* as requested */
    uint64_t end TRANSIENT;                    /* of its data, or `offset` */
    bool is_at_end TRANSIENT; /* the file ends there, not before */
    uint32_t stamp TRANSIENT;
    int64_t came_ms TRANSIENT; /* by clock_mono_ms() */
};

/* The kernel is about to get the reply. This may wait briefly for other READs.
 * Returns 1 if inode_size_end_turn() must follow the reply, and otherwise 0.
 * Errors: -EAGAIN the READ must fail */
MUST_CHECK int inode_size_end_read(struct inode *inode,
                                   const struct short_read *read);
void inode_size_end_turn(struct inode *inode);

/* The kernel is about to ignore the sizes of the READs that it has sent. */
void inode_size_note_crossing(struct inode_table *table, uint64_t ino);

/* The kernel sets its size to that of a truncation, whatever has crossed it. */
void inode_size_truncated(struct inode *inode);

/* The open file has this size. If the kernel may have a smaller one, its cache
 * counts as invalid until a refresh has raised that, and this returns true. */
bool inode_size_require(struct inode *inode, uint64_t size);

/* Whether the kernel has yet to be given a size as small as this. */
bool inode_size_has_shrunk(struct inode *inode, uint64_t size);

/* Whether it may have kept a larger one, by discarding a reply. */
bool inode_size_was_larger(struct inode *inode, uint64_t size);

/* Bracket an attempt to give the kernel a smaller size, which was determined
 * after `stamp`. `size` is UINT64_MAX if the attempt has failed. */
void inode_size_begin_lowering(struct inode *inode);
void inode_size_end_lowering(struct inode *inode,
                             uint64_t size,
                             uint32_t stamp);

/* Call before a write that ends at `end`. Waits briefly during such an attempt,
 * which a stream of writes would cross every time. */
void inode_size_await_lowering(struct inode *inode, uint64_t end);

/* A request has succeeded after which the kernel raises its size to `end`, if
 * that is larger, without being given attributes. */
void inode_size_extended(struct inode *inode, uint64_t end);

/* The kernel has truncated the file without being given attributes. */
void inode_size_emptied(struct inode *inode);

/* The kernel has sent an append that it takes to end at `end`, which need not
 * be where the file ends. inode_info.append_end is the latest such offset, or
 * the size to which the kernel has seen the file shrink since. */
void inode_size_appended(struct inode *inode, uint64_t end);

/* The offsets at which the kernel may have begun an append that is in progress.
 * A refresh may have raised its size since, so `least` rises only with requests
 * for which the kernel holds the inode lock. */
struct kernel_end {
    uint64_t least TRANSIENT, most TRANSIENT;
};
struct kernel_end inode_size_kernel_end(struct inode *inode);

/* The kernel is about to get a new handle. */
void inode_size_opened(struct inode *inode);

/* The kernel takes a write for failed that inode_size_extended() has counted.
 */
void inode_size_missed_write(struct inode *inode);
