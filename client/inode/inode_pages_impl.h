/* Private to inode_pages.c, inode_refresh.c, inode_scan.c and inode_size.c. */
#pragma once

#include <sys/stat.h>

#include "client/inode/inode_impl.h"

/* See inode_pages_are_being_written(). */
constexpr int PAGES_WRITING_MS = 1000;

/* Have the scanner visit the inode for as long as it is in use. */
void inode_pages_watch_locked(struct inode *inode);

/* End all waits in inode_pages_wait_locked(). */
void inode_pages_wake_locked(struct inode *inode);

static inline bool is_outdated_locked(const struct inode *inode)
{
    if (inode->pages.is_cached && S_ISDIR(inode->attr.mode)) {
        return !inode_is_owned_locked(inode) ||
               inode->pages.version != inode->owned;
    }
    return inode->pages.is_cached &&
           inode->pages.version != inode->attr.data_version;
}

static inline bool is_leased_locked(struct inode *inode)
{
    return inode_is_fresh_locked(inode) || inode_is_owned_locked(inode);
}

static inline bool is_stale_locked(const struct inode *inode)
{
    return inode->pages.is_marked || is_outdated_locked(inode);
}

static inline bool is_in_use_locked(const struct inode *inode)
{
    return inode->pages.is_cached || inode->pages.is_readable;
}

static inline void mark_locked(struct inode *inode, uint64_t offset)
{
    struct inode_pages *pages = &inode->pages;

    if (offset < pages->cached_end &&
        (!pages->is_marked || offset < pages->marked_from)) {
        pages->is_marked = true;
        pages->marked_from = offset;
        inode_pages_rouse_locked(inode);
    }
}

/* A reply that overlaps a change of this mount is not kept in the inode. */
static inline void check_locked(struct inode *inode, uint64_t data_version)
{
    if (data_version > inode->attr.data_version) {
        mark_locked(inode, 0);
    }
}

/* The kernel has dropped the refused pages, which it began at `began_ms`. */
void inode_size_forget_refusals_locked(struct inode *inode, int64_t began_ms);
