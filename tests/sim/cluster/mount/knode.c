/* The kernel's inodes, with their attributes and pages. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/mount/kernel.h"
#include "tests/sim/cluster/run/report.h"

/* Linux takes a larger size from a reply before it drops the old last page. */
constexpr int64_t EXPOSED_NS = MILLISECOND;

/* -------------------------------------------------------------------- pages */

/* The place of the first page from `index` on. */
static size_t place_of(const struct knode *knode, uint64_t index)
{
    size_t low = 0;
    size_t high = knode->n_pages;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (knode->pages[middle]->index < index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct page *page_find(const struct knode *knode, uint64_t index)
{
    size_t i = place_of(knode, index);

    return i < knode->n_pages && knode->pages[i]->index == index
               ? knode->pages[i]
               : nullptr;
}

static struct page *add_page(struct knode *knode, uint64_t index)
{
    size_t i = place_of(knode, index);

    knode->pages =
        reallocarray(knode->pages, knode->n_pages + 1, sizeof(void *));
    assert(knode->pages != nullptr);
    memmove(knode->pages + i + 1, knode->pages + i,
            (knode->n_pages++ - i) * sizeof(void *));
    knode->pages[i] = sim_alloc(sizeof(struct page));
    knode->pages[i]->index = index;
    return knode->pages[i];
}

static void remove_page(struct knode *knode, size_t i)
{
    free(knode->pages[i]);
    memmove(knode->pages + i, knode->pages + i + 1,
            (--knode->n_pages - i) * sizeof(void *));
}

struct page *page_lock(struct knode *knode, uint64_t index)
{
    struct page *page;

    while ((page = page_find(knode, index)) != nullptr && page->is_locked) {
        (void)thread_wait(&knode->kernel->unlocked, NEVER);
    }
    page = page != nullptr ? page : add_page(knode, index);
    page->is_locked = true;
    return page;
}

void page_unlock(struct knode *knode, struct page *page)
{
    page->is_locked = false;
    knode->n_doomed -= page->is_doomed;
    if (page->is_doomed || !page->is_valid) {
        remove_page(knode, place_of(knode, page->index));
    }
    thread_wake_all(&knode->kernel->unlocked);
}

void knode_doom_pages(struct knode *knode, uint64_t start, uint64_t end)
{
    size_t first = place_of(knode, start / PAGE_BYTES);
    struct failed_pages *failed;

    assert(start < end);
    LIST_FOREACH (failed, &knode->failed, link) {
        if (end > failed->start) {
            failed->end = MIN(failed->end, start);
        }
    }
    knode->has_listing = false;
    knode->listing_version++;
    for (size_t i = place_of(knode, (end - 1) / PAGE_BYTES + 1); i-- > first;) {
        struct page *page = knode->pages[i];

        if (!page->is_locked) {
            remove_page(knode, i);
        } else if (!page->is_doomed) {
            page->is_doomed = true;
            knode->n_doomed++;
        }
    }
}

void knode_drop_pages(struct knode *knode, uint64_t start, uint64_t end)
{
    knode_doom_pages(knode, start, end);
    while (knode->n_doomed > 0) {
        (void)thread_wait(&knode->kernel->unlocked, NEVER);
    }
}

/* ------------------------------------------------------------------- inodes */

struct knode *knode_new(struct kernel *kernel, uint64_t id, mode_t mode)
{
    struct knode *knode = sim_alloc(sizeof *knode);

    knode->kernel = kernel;
    knode->id = id;
    knode->attr.mode = mode;
    knode->n_refs = 1;
    LIST_INSERT_HEAD(&kernel->knodes[id % KNODE_BUCKETS], knode, link);
    return knode;
}

struct knode *knode_find(const struct kernel *kernel, uint64_t id)
{
    struct knode *knode = LIST_FIRST(&kernel->knodes[id % KNODE_BUCKETS]);

    while (knode != nullptr && (knode->id != id || knode->is_bad)) {
        knode = LIST_NEXT(knode, link);
    }
    return knode;
}

struct knode *knode_ref(struct knode *knode)
{
    if (knode != nullptr) {
        knode->n_refs++;
    }
    return knode;
}

void knode_unref(struct knode *knode)
{
    while (knode != nullptr && --knode->n_refs == 0) {
        const struct fuse_forget_in in = { knode->n_lookups };
        struct knode *parent = knode->parent;

        assert(knode->n_lockers == 0);
        kernel_post(knode, FUSE_FORGET, PART(in));
        knode->kernel->n_evictions++;
        LIST_REMOVE(knode, link);
        knode_doom_pages(knode, 0, UINT64_MAX);
        free(knode->pages);
        free(knode->listing.entries);
        free(knode);
        knode = parent;
    }
}

void knode_invalidate(struct knode *knode, unsigned stale)
{
    knode->attr_version = ++knode->kernel->attr_version;
    knode->stale |= stale;
}

bool knode_update(struct knode *knode,
                  const struct request *request,
                  const struct fuse_attr_out *out)
{
    const struct fuse_attr old = knode->attr;

    if ((old.mode & S_IFMT) != (out->attr.mode & S_IFMT)) {
        sim_fail("inode changes its type", "from %o to %o", old.mode,
                 out->attr.mode);
    }
    if (knode->attr_version > request->attr_version || knode->is_resizing) {
        return false;
    }
    knode->attr = out->attr;
    knode->attr_version = ++knode->kernel->attr_version;
    knode->attr_until_ns =
        request_until_ns(request, out->attr_valid, out->attr_valid_nsec);
    knode->stale = 0;
    if (out->attr.size > old.size && knode->n_pages > 0) {
        thread_sleep(EXPOSED_NS);
    }
    if ((S_ISREG(old.mode) && old.size != out->attr.size) ||
        old.mtime != out->attr.mtime || old.mtimensec != out->attr.mtimensec) {
        knode_drop_pages(knode, 0, UINT64_MAX);
    }
    return true;
}

struct knode *knode_enter(struct kernel *kernel,
                          const struct request *request,
                          const struct fuse_entry_out *entry)
{
    const struct fuse_attr_out out = { .attr_valid = entry->attr_valid,
                                       .attr_valid_nsec =
                                           entry->attr_valid_nsec,
                                       .attr = entry->attr };
    struct knode *old = knode_find(kernel, entry->nodeid);
    bool is_new = old == nullptr || old->generation != entry->generation;
    struct knode *knode =
        is_new ? knode_new(kernel, entry->nodeid, entry->attr.mode)
               : knode_ref(old);

    if (is_new && old != nullptr) {
        old->is_bad = true;
    }
    knode->generation = entry->generation;
    knode->n_lookups++;
    (void)knode_update(knode, request, &out);
    if (is_new && request->n_evictions != kernel->n_evictions) {
        knode->stale = STALE_ALL; /* an invalidation may have gone with it */
    }
    return knode;
}
