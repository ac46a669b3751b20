/* The kernel does not report its size, so an inode keeps two bounds. The kernel
 * has at least `sure_size`. Its pages have no false zeros below `kernel_size`,
 * and it has no larger size unless the file has shrunk. A reply raises only the
 * second, because the kernel may discard it.
 *
 * A `kernel_size` that is too low would be given to the kernel, which would cut
 * off the pages of mappings. It is therefore lowered only by a size that was
 * determined after it was last raised. */
#include "client/inode/inode_size.h"

#include <assert.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/inode/inode_impl.h"

/* A cut waits this long for a raise that is on its way to the kernel. One that
 * takes longer has set the size, and waits for a page. */
#define RAISE_MS 100

#define UNKNOWN UINT64_MAX

uint32_t inode_size_stamp(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->pages.n_raises;
}

void inode_size_raise_locked(struct inode_pages *pages, uint64_t size)
{
    if (pages->kernel_size == UNKNOWN || size > pages->kernel_size) {
        pages->kernel_size = size;
        pages->n_raises++;
    }
}

/* The lock may be released meanwhile. */
static void cut_locked(struct inode *inode, uint64_t size)
{
    struct inode_pages *pages = &inode->pages;
    int64_t until_ms = clock_mono_ms() + RAISE_MS;

    pages->kernel_size = size;
    pages->sure_size = MIN(pages->sure_size, size);
    if (pages->raised_size > size) {
        pages->raised_size = size;
        while (pages->is_raising && inode_pages_wait_locked(inode, until_ms)) {
        }
    }
}

static bool has_pages_in_use_locked(const struct inode *inode)
{
    return inode->n_open > 0 &&
           (inode->pages.cached_end > 0 || inode->pages.is_invalidating);
}

uint64_t inode_size_export(struct inode *inode, uint64_t size, uint32_t stamp)
{
    struct inode_pages *pages = &inode->pages;
    bool must_overtake = false;

    (void)pthread_mutex_lock(&inode->table->lock);
    if (!pages->was_exported &&
        pages->n_raises == 0) { /* the kernel's inode begins with it */
        inode_size_raise_locked(pages, size);
        pages->sure_size = size;
    } else if (pages->kernel_size == UNKNOWN) { /* after a crash */
        must_overtake = has_pages_in_use_locked(inode);
        pages->is_short |= must_overtake;
        pages->kernel_size = must_overtake ? UNKNOWN : size;
        pages->sure_size = 0;
    } else if (size > pages->kernel_size && has_pages_in_use_locked(inode)) {
        pages->is_short = true;
        size = pages->kernel_size;
    } else if (size >= pages->kernel_size) {
        inode_size_raise_locked(pages, size);
    } else if (stamp == pages->n_raises) {
        pages->append_end = size;
        cut_locked(inode, size);
    } else if (inode->n_open == 0) {
        pages->sure_size = MIN(pages->sure_size, size);
    }
    pages->was_exported = true;
    assert(pages->sure_size <= pages->kernel_size);
    (void)pthread_mutex_unlock(&inode->table->lock);
    if (must_overtake) {
        inode_overtake_kernel_attr(inode->table, inode->ino);
    }
    return size;
}

void inode_size_end_read(struct inode *inode, uint64_t size, uint32_t stamp)
{
    struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    if (stamp == pages->n_raises && size < pages->kernel_size &&
        pages->kernel_size != UNKNOWN) {
        pages->append_end = size;
        cut_locked(inode, size);
    }
}

bool inode_size_require(struct inode *inode, uint64_t size)
{
    LOCK_GUARD(&inode->table->lock);
    bool is_short = inode->n_open > 0 && size > inode->pages.sure_size;

    inode->pages.is_short |= is_short;
    return is_short;
}

bool inode_size_has_shrunk(struct inode *inode, uint64_t size)
{
    LOCK_GUARD(&inode->table->lock);
    return size < inode->pages.kernel_size &&
           inode->pages.kernel_size != UNKNOWN;
}

void inode_size_extended(struct inode *inode, uint64_t end)
{
    struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    if (pages->kernel_size != UNKNOWN) {
        inode_size_raise_locked(pages, end);
    }
    pages->sure_size = MAX(pages->sure_size, end);
}

void inode_size_emptied(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.append_end = 0;
    cut_locked(inode, 0);
}

void inode_size_appended(struct inode *inode, uint64_t end)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.append_end = end;
}
