/* What the kernel has cached of each inode. inode_refresh.c acts on it. */
#include "client/inode/inode_pages.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"

#include "client/inode/inode_pages_impl.h"

bool inode_pages_are_valid_locked(const struct inode *inode)
{
    const struct inode_pages *pages = &inode->pages;

    return !is_stale_locked(inode) && !pages->is_short &&
           (pages->refresh == REFRESH_NONE || pages->refresh == REFRESH_READY);
}

/* The kernel has applied this mount's writes and truncations to its pages. Each
 * raises the version by one. So if the version is one more than that of the
 * pages, no other mount has written in between. A truncation without a commit
 * may raise nothing, but at a size that is new to it the kernel drops all. */
void inode_pages_changed_locked(struct inode *inode,
                                const struct inode_change *change)
{
    struct inode_pages *pages = &inode->pages;
    bool is_new_size = pages->kernel_size != UINT64_MAX &&
                       pages->kernel_size != inode->attr.size;
    bool is_own = change->has_extents ||
                  (change->sets_size && (change->is_commit || is_new_size));

    if (is_own && pages->version + 1 == inode->attr.data_version) {
        pages->version++;
    }
}

void inode_pages_open(struct inode *inode, int flags)
{
    bool is_read_write = (flags & O_ACCMODE) == O_RDWR;

    LOCK_GUARD(&inode->table->lock);
    inode->pages.is_readable |= (flags & O_ACCMODE) != O_WRONLY;
    inode->pages.was_opened = true;
    if (inode->pages.scan == SCAN_NONE) {
        inode->pages.polled_ms = clock_mono_ms();
    }
    inode->pages.n_users += (flags & O_NOATIME) == 0;
    if (is_read_write && inode->pages.n_read_write++ == 0) {
        LIST_INSERT_HEAD(&inode->table->read_write, inode,
                         pages.read_write_link);
        inode->table->n_read_write++;
    }
    inode_pages_watch_locked(inode);
}

void inode_pages_close(struct inode *inode, int flags)
{
    bool is_read_write = (flags & O_ACCMODE) == O_RDWR;

    LOCK_GUARD(&inode->table->lock);
    assert(!is_read_write || inode->pages.n_read_write > 0);
    assert((flags & O_NOATIME) != 0 || inode->pages.n_users > 0);
    inode->pages.n_users -= (flags & O_NOATIME) == 0;
    if (is_read_write && --inode->pages.n_read_write == 0) {
        LIST_REMOVE(inode, pages.read_write_link);
        inode->table->n_read_write--;
    }
    if (inode->pages.n_read_write == 0) {
        inode->pages.stores = (struct inode_stores){ .n_threads = 0 };
    }
}

void inode_pages_count_broken(struct inode *inode, int change)
{
    LOCK_GUARD(&inode->table->lock);
    assert(inode->pages.n_broken + change >= 0);
    inode->pages.n_broken += change;
}

bool inode_pages_open_listing(struct inode *inode, bool *ret_is_valid)
{
    LOCK_GUARD(&inode->table->lock);
    *ret_is_valid =
        inode->pages.is_cached && inode_pages_are_valid_locked(inode);
    inode->pages.is_cached = inode_is_owned_locked(inode);
    inode->pages.version = inode->owned;
    inode_pages_rouse_locked(inode);
    return inode->pages.is_cached;
}

bool inode_pages_are_in_use(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return is_in_use_locked(inode);
}

void inode_pages_note_write(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.written_ms = clock_mono_ms();
}

bool inode_pages_are_being_written(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return clock_mono_ms() - inode->pages.written_ms < PAGES_WRITING_MS;
}

bool inode_pages_has_listing(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->pages.is_cached && inode_pages_are_valid_locked(inode);
}

void inode_pages_fill(struct inode *inode, uint64_t data_version)
{
    LOCK_GUARD(&inode->table->lock);
    if (!inode->pages.is_cached) {
        inode->pages.is_cached = true;
        inode->pages.version = MIN(data_version, inode->attr.data_version);
    }
    inode->pages.cached_end = UINT64_MAX;
    inode->pages.was_read |= data_version != UINT64_MAX;
    inode_pages_watch_locked(inode);
}

void inode_pages_begin_read(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.n_reading++;
}

void inode_pages_end_read(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    assert(inode->pages.n_reading > 0);
    inode->pages.n_reading--;
}

void inode_pages_begin_getattr(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.n_getattrs++;
}

void inode_pages_end_getattr(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    assert(inode->pages.n_getattrs > 0);
    inode->pages.n_getattrs--;
}

bool inode_pages_check(struct inode *inode, uint64_t data_version)
{
    LOCK_GUARD(&inode->table->lock);
    check_locked(inode, data_version);
    return inode_pages_are_valid_locked(inode);
}

void inode_pages_mark_stale(struct inode *inode, uint64_t offset)
{
    LOCK_GUARD(&inode->table->lock);
    mark_locked(inode, offset);
}

bool inode_pages_may_be_mapped(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->pages.n_read_write > 0;
}

bool inode_pages_may_any_be_mapped(struct inode_table *table)
{
    LOCK_GUARD(&table->lock);
    return table->n_read_write > 0;
}

bool inode_pages_mark_mapped(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    bool may_be_mapped = inode->pages.n_read_write > 0;

    if (may_be_mapped) {
        mark_locked(inode, 0);
    }
    return may_be_mapped;
}

int inode_pages_list_mapped(struct inode_table *table,
                            uint64_t **ret_inos,
                            size_t *ret_n)
{
    const struct inode *inode;

    *ret_inos = nullptr;
    *ret_n = 0;
    LOCK_GUARD(&table->lock);
    LIST_FOREACH (inode, &table->read_write, pages.read_write_link) {
        if (!inode_pages_may_be_dirty(&inode->pages)) {
            continue;
        }
        if (ARRAY_GROW(ret_inos, *ret_n) != 0) {
            return -ENOMEM;
        }
        (*ret_inos)[(*ret_n)++] = inode->ino;
    }
    return 0;
}
