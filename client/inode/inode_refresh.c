/* How a write of another mount reaches a program that has the file cached here.
 *
 * The READ that filled the pages has noted their data version in
 * inode_pages_fill(). The write recalls this mount's lease, so the kernel sends
 * a GETATTR before the next read. Its handler fetches the attributes, and
 * inode_pages_check() finds that the version has changed. inode_pages_sync()
 * queues the reply as a waiter, and starts the inode's one thread.
 * run_refreshes() drops the pages and raises the size in refresh_locked(), and
 * then calls the waiters. The kernel discards the reply, but no longer needs
 * it. If the file has shrunk, the next read lowers the size
 * (fusefs/ops/shrink.h).
 *
 * For a mapping, the scanner (inode_scan.c) takes the place of the GETATTR.
 *
 * What can go wrong:
 *
 * - The file changes again during a refresh. A waiter that arrives meanwhile is
 *   left for the thread's next round, which checks the pages again.
 * - The kernel blocks the invalidation. Only this inode's waiters are delayed.
 * - There is no memory or no thread for a waiter. It is called at once, so its
 *   read may see old data. The pages still count as stale, and the scanner or
 *   the next request refreshes them. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"

#include "client/inode/inode_pages_worker.h"

/* See inode_pages_drop_last(). */
constexpr int LAST_PAGE_MS = 100;

struct pages_waiter {
    struct pages_waiter *next TRANSIENT;
    void (*done)(const void *argument);
    max_align_t argument[] TRANSIENT;
};

static const struct state_machine refresh_machine = {
    .name = "refresh",
    .states = {
        [REFRESH_NONE] = { "none", STATE_BIT(REFRESH_READY) },
        [REFRESH_READY] = {
            "ready",
            STATE_BIT(REFRESH_NONE) | STATE_BIT(REFRESH_DROPPING) |
                STATE_BIT(REFRESH_SIZING),
        },
        [REFRESH_DROPPING] = { "dropping", STATE_BIT(REFRESH_READY) },
        [REFRESH_SIZING] = {
            "sizing",
            STATE_BIT(REFRESH_READY) | STATE_BIT(REFRESH_DROPPING_TO_RAISE) |
                STATE_BIT(REFRESH_RAISING),
        },
        [REFRESH_DROPPING_TO_RAISE] = {
            "dropping_to_raise",
            STATE_BIT(REFRESH_SIZING),
        },
        [REFRESH_RAISING] = { "raising", STATE_BIT(REFRESH_SIZING) },
    },
};

bool inode_pages_wait_locked(struct inode *inode, int64_t until_ms)
{
    return clock_cond_wait(&inode->table->pages_worker->changed,
                           &inode->table->lock, until_ms);
}

void inode_pages_wake_locked(struct inode *inode)
{
    if (inode->table->pages_worker != nullptr) {
        (void)pthread_cond_broadcast(&inode->table->pages_worker->changed);
    }
}

/* The record of the pages is reset first: a READ that began earlier has its
 * page locked, and the kernel drops that page after the reply; a later READ
 * records its own version. The lock is released meanwhile. */
static void invalidate_locked(struct inode *inode)
{
    const struct inode_pages_hooks *hooks = &inode->table->pages_worker->hooks;
    struct inode_pages *pages = &inode->pages;
    uint64_t offset = is_outdated_locked(inode) ? 0 : pages->marked_from;
    int64_t began_ms = clock_mono_ms();
    state_id before = pages->refresh;

    state_move(&refresh_machine, &pages->refresh,
               before == REFRESH_SIZING ? REFRESH_DROPPING_TO_RAISE
                                        : REFRESH_DROPPING);
    pages->is_cached = pages->is_cached && offset > 0;
    pages->was_read = pages->was_read && offset > 0;
    pages->cached_end = offset;
    pages->is_marked = false;
    pages->n_scans_stale = 0;
    (void)pthread_mutex_unlock(&inode->table->lock);
    hooks->invalidate(hooks->context, inode->ino, offset, 0);
    (void)pthread_mutex_lock(&inode->table->lock);
    state_move(&refresh_machine, &pages->refresh, before);
    if (offset <= pages->refused_from) {
        inode_size_forget_refusals_locked(inode, began_ms);
    }
}

/* The lock is released meanwhile. */
static Gabion__Attr describe_locked(struct inode *inode)
{
    const struct inode_pages_hooks *hooks = &inode->table->pages_worker->hooks;
    Gabion__Attr attr;

    (void)pthread_mutex_unlock(&inode->table->lock);
    attr = hooks->describe(inode);
    (void)pthread_mutex_lock(&inode->table->lock);
    return attr;
}

/* Raise the kernel's size to `size`, up to which no page is stale. A truncation
 * since then limits the raise: describe_locked() shows one that has ended, and
 * a concurrent one lowers `raised_size`. The lock is released meanwhile. */
static void raise_locked(struct inode *inode, uint64_t size)
{
    struct pages_worker *worker = inode->table->pages_worker;
    struct inode_pages *pages = &inode->pages;

    pages->raised_size = size;
    size = describe_locked(inode).size;
    size = pages->raised_size = MIN(size, pages->raised_size);
    if (size > pages->sure_size || pages->kernel_size == UINT64_MAX) {
        inode_size_raise_locked(pages, MAX(size, pages->sure_size));
        state_move(&refresh_machine, &pages->refresh, REFRESH_RAISING);
        (void)pthread_mutex_unlock(&inode->table->lock);
        worker->hooks.raise_size(worker->hooks.context, inode->ino, size);
        (void)pthread_mutex_lock(&inode->table->lock);
        state_move(&refresh_machine, &pages->refresh, REFRESH_SIZING);
        pages->sure_size = MAX(pages->sure_size, pages->raised_size);
    }
    pages->raised_size = 0;
}

/* The size is determined first, so that no page is older than it. The lock is
 * released meanwhile. */
static void refresh_locked(struct inode *inode)
{
    struct inode_pages *pages = &inode->pages;
    Gabion__Attr attr = GABION__ATTR__INIT;

    if (pages->is_short) {
        pages->is_short = false;
        state_move(&refresh_machine, &pages->refresh, REFRESH_SIZING);
        attr = describe_locked(inode);
    }
    if (attr.size > pages->kernel_size) {
        check_locked(inode, attr.data_version);
        mark_locked(inode, pages->kernel_size);
    }
    if (is_stale_locked(inode)) {
        invalidate_locked(inode);
    }
    if (pages->refresh == REFRESH_SIZING) {
        raise_locked(inode, attr.size);
        state_move(&refresh_machine, &pages->refresh, REFRESH_READY);
    }
    (void)pthread_cond_broadcast(&inode->table->pages_worker->changed);
}

/* The last act of a thread that `n_invalidating` counts. */
static void end_thread_and_unlock(struct inode *inode)
{
    struct inode_table *table = inode->table;

    put_locked(inode);
    assert(table->pages_worker->n_invalidating > 0);
    table->pages_worker->n_invalidating--;
    (void)pthread_cond_broadcast(&table->pages_worker->changed);
    (void)pthread_mutex_unlock(&table->lock);
}

/* Each inode gets a thread of its own, because the kernel can block an
 * invalidation for as long as another mount delays a request for that page.
 * Returns whether the thread has started. */
static bool start_thread_locked(struct inode *inode, void *(*run)(void *inode))
{
    struct pages_worker *worker = running_locked(inode->table);
    pthread_t thread;

    if (worker == nullptr ||
        pthread_create(&thread, nullptr, run, inode) != 0) {
        return false;
    }
    (void)pthread_detach(thread);
    inode->refs++;
    worker->n_invalidating++;
    return true;
}

static void call_waiters(struct pages_waiter *waiter)
{
    while (waiter != nullptr) {
        struct pages_waiter *next = waiter->next;

        waiter->done(waiter->argument);
        free(waiter);
        waiter = next;
    }
}

static void *run_refreshes(void *argument)
{
    struct inode *inode = argument;
    struct inode_table *table = inode->table;

    (void)pthread_mutex_lock(&table->lock);
    do {
        struct pages_waiter *waiters = inode->pages.waiters;

        inode->pages.waiters = nullptr;
        refresh_locked(inode);
        (void)pthread_mutex_unlock(&table->lock);
        call_waiters(waiters);
        (void)pthread_mutex_lock(&table->lock);
    } while (inode->pages.waiters != nullptr);
    state_move(&refresh_machine, &inode->pages.refresh, REFRESH_NONE);
    end_thread_and_unlock(inode);
    return nullptr;
}

bool inode_pages_start_refresh_locked(struct inode *inode)
{
    if (inode->pages.refresh == REFRESH_NONE &&
        start_thread_locked(inode, run_refreshes)) {
        assert(inode->pages.waiters == nullptr);
        state_move(&refresh_machine, &inode->pages.refresh, REFRESH_READY);
        inode_pages_rouse_locked(inode);
    }
    return running_locked(inode->table) != nullptr &&
           inode->pages.refresh != REFRESH_NONE;
}

/* Drop the kernel's listing of an open directory now. Otherwise the next
 * GETATTR would have to drop it before it replies. The kernel discards a reply
 * that an invalidation has overtaken, and would keep the old attributes. */
void inode_pages_disowned_locked(struct inode *inode)
{
    if (S_ISDIR(inode->attr.mode) && inode->n_open > 0 &&
        inode->pages.is_cached) {
        (void)inode_pages_start_refresh_locked(inode);
    }
}

void inode_pages_sync(struct inode *inode,
                      void (*done)(const void *argument),
                      const void *argument,
                      size_t size)
{
    struct pages_waiter *waiter = nullptr;

    (void)pthread_mutex_lock(&inode->table->lock);
    if (!inode_pages_are_valid_locked(inode) &&
        inode_pages_start_refresh_locked(inode)) {
        waiter = malloc(sizeof *waiter + size);
    }
    if (waiter != nullptr) {
        waiter->next = inode->pages.waiters;
        waiter->done = done;
        memcpy(waiter->argument, argument, size);
        inode->pages.waiters = waiter;
    }
    (void)pthread_mutex_unlock(&inode->table->lock);
    if (waiter == nullptr) {
        done(argument);
    }
}

/* A waiter for inode_pages_await(). */
static void count_round(const void *argument)
{
    struct inode *inode = *(struct inode *const *)argument;

    LOCK_GUARD(&inode->table->lock);
    inode->pages.n_awaited--;
    inode_pages_wake_locked(inode);
}

static void await_locked(struct inode *inode, int64_t until_ms)
{
    while (inode->pages.n_awaited > 0 &&
           inode_pages_wait_locked(inode, until_ms)) {
    }
}

void inode_pages_await(struct inode *inode, int64_t until_ms)
{
    (void)pthread_mutex_lock(&inode->table->lock);
    inode->pages.n_awaited++;
    (void)pthread_mutex_unlock(&inode->table->lock);
    inode_pages_sync(inode, count_round, (const void *)&inode,
                     sizeof(struct inode *));
    LOCK_GUARD(&inode->table->lock);
    await_locked(inode, until_ms);
}

/* Drop only the pages around the kernel's end of the file. A whole refresh
 * would wait for the pages that the calling request has locked. */
static void *drop_last(void *argument)
{
    struct inode *inode = argument;
    struct inode_table *table = inode->table;
    const struct inode_pages_hooks *hooks = &table->pages_worker->hooks;
    uint64_t offset;
    uint64_t last;

    (void)pthread_mutex_lock(&table->lock);
    offset = inode->pages.sure_size;
    last = inode->pages.kernel_size;
    (void)pthread_mutex_unlock(&table->lock);
    hooks->invalidate(hooks->context, inode->ino, offset,
                      last != UINT64_MAX ? last - offset + 1 : 0);
    (void)pthread_mutex_lock(&table->lock);
    inode->pages.n_awaited--;
    end_thread_and_unlock(inode);
    return nullptr;
}

/* Only a READ caches a page that the file does not fill. */
bool inode_pages_end_before(struct inode *inode, uint64_t offset)
{
    const struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    return offset > pages->sure_size && pages->was_read &&
           (pages->sure_size % (unsigned)getpagesize() != 0 ||
            pages->sure_size != pages->kernel_size);
}

void inode_pages_drop_last(struct inode *inode, bool has_other_writers)
{
    struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    if ((has_other_writers || inode->attr.size > pages->sure_size) &&
        start_thread_locked(inode, drop_last)) {
        pages->n_awaited++;
        await_locked(inode, clock_mono_ms() + LAST_PAGE_MS);
    }
}
