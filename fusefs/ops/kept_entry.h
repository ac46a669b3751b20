/* Keeps the kernel's entry of a name when a lookup cannot confirm it.
 *
 * The kernel repeats the lookup of a name that it has. After another inode, and
 * after any error but EINTR and ENOMEM, it drops its entry
 * (fuse_dentry_revalidate()). That detaches all mounts on and below the entry,
 * in every namespace (d_invalidate()). It must not happen in two cases:
 *
 * - The result is unknown, as in an outage.
 * - Another client has renamed a directory that has such mounts. A lookup of
 * its new path then makes the kernel move the entry. The request for the old
 * name still concerns that very entry.
 *
 * In both, the reply repeats the old entry, and the *refusal* goes to the next
 * request of the same call. After a rename it is ESTALE, so the kernel walks
 * the path again. A call that would end at the entry gets EINTR instead.
 *
 * Thread-safe. */
#pragma once

#include "client/api/fs_cache.h"

struct fuse_in_header;

/* One LOOKUP. */
struct kept_entry {
    struct client *client TRANSIENT;            /* borrowed */
    const struct fs_cache_name *name TRANSIENT; /* borrowed */
    dev_t device TRANSIENT;                     /* of the mount; 0: not known */
    /* That the kernel had under the name when the request began, or 0. */
    uint64_t directory TRANSIENT;
    bool has_moved TRANSIENT; /* the kernel has it under its new name */
};

/* fs_cache_name.check, whose context is a struct kept_entry. */
int kept_entry_check(void *context, uint64_t ino);

/* Call with the error of the lookup. Returns the error to reply with, or else 0
 * and the entry, which has a reference. */
MUST_CHECK int kept_entry_convert(const struct kept_entry *kept,
                                  int rc,
                                  struct fs_entry *ret_entry);

/* Call for each request. Returns the error with which it must fail, or 0. */
MUST_CHECK int kept_entry_take_refusal(const struct fuse_in_header *header);
