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
 * For a mapping, scan() takes the place of the GETATTR. visit_locked() queues
 * an inode without a lease for revalidate_locked(), which starts the same
 * thread.
 *
 * What can go wrong:
 *
 * - The file changes again during a refresh. A waiter that arrives meanwhile is
 *   left for the thread's next round, which checks the pages again.
 * - The kernel blocks the invalidation. Only this inode's waiters are delayed.
 * - The shard is unreachable. A mapping keeps its pages, and the revalidation
 *   is repeated after RETRY_MS. It is not repeated for a file that is gone.
 * - There is no memory or no thread for a waiter. It is called at once, so its
 *   read may see old data. The pages still count as stale, and the scanner or
 *   the next request refreshes them. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/thread/worker.h"

#include "client/inode/inode_pages.h"
#include "client/inode/inode_pages_impl.h"

constexpr int SCAN_MS = 50;

/* The pause after a revalidation that has failed or has brought no lease. */
constexpr int RETRY_MS = 500;

/* A query interrupts a writer on another mount. If no page is cached, it is
 * needed only for the size, and is made this rarely. */
constexpr int POLL_MS = 1000;

/* How many scans leave stale pages alone: see is_due_locked(). */
constexpr unsigned SCANS_READING = 20;

/* The kernel repeats a refused READ within this time. */
constexpr int REPEAT_MS = 500;

/* See inode_pages_drop_last(). */
constexpr int LAST_PAGE_MS = 100;

struct pages_waiter {
    struct pages_waiter *next TRANSIENT;
    void (*done)(const void *argument);
    max_align_t argument[] TRANSIENT;
};

/* Revalidations at one shard, so that an unreachable shard delays no other. */
struct pages_queue {
    struct inode_table *table TRANSIENT;  /* borrowed */
    SLIST_HEAD(, inode) inodes TRANSIENT; /* counted */
    struct worker worker;                 /* started on first use */
    bool has_thread TRANSIENT;
};

/* Guarded by the table's lock, but for `hooks` and `scanner`. */
struct pages_worker {
    struct inode_pages_hooks hooks REBUILT;
    struct worker scanner;
    pthread_cond_t changed;             /* a thread has made progress */
    LIST_HEAD(, inode) watched REBUILT; /* counted; only scan() removes */
    unsigned n_invalidating REBUILT;
    bool is_stopped REBUILT;
    struct pages_queue queues[SHARDS_MAX] REBUILT;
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

static const struct state_machine scan_machine = {
    .name = "scan",
    .states = {
        [SCAN_NONE] = { "none", STATE_BIT(SCAN_WATCHED) },
        [SCAN_WATCHED] = {
            "watched",
            STATE_BIT(SCAN_NONE) | STATE_BIT(SCAN_QUEUED),
        },
        [SCAN_QUEUED] = { "queued", STATE_BIT(SCAN_WATCHED) },
    },
};

/* ---------------------------------------------------------------- watching */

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

static struct pages_worker *running_locked(const struct inode_table *table)
{
    struct pages_worker *worker = table->pages_worker;

    return worker != nullptr && !worker->is_stopped ? worker : nullptr;
}

static bool is_tiered_locked(const struct inode *inode)
{
    return inode->n_open > 0 && S_ISREG(inode->attr.mode) &&
           policy_has_tiers(inode->attr.policy);
}

/* A file with tiers is watched for inode_pages_list_tiered(). */
static bool must_watch_locked(const struct inode *inode)
{
    return is_in_use_locked(inode) || is_tiered_locked(inode);
}

void inode_pages_watch_locked(struct inode *inode)
{
    struct pages_worker *worker = running_locked(inode->table);

    if (worker == nullptr || inode->pages.scan != SCAN_NONE ||
        !must_watch_locked(inode)) {
        return;
    }
    if (LIST_EMPTY(&worker->watched)) {
        worker_wake(&worker->scanner);
    }
    inode->refs++;
    state_move(&scan_machine, &inode->pages.scan, SCAN_WATCHED);
    LIST_INSERT_HEAD(&worker->watched, inode, pages.watched_link);
}

void inode_pages_watch(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode_pages_watch_locked(inode);
}

size_t inode_pages_list_doubtful(const struct inode *except,
                                 uint64_t **ret_inos)
{
    LOCK_GUARD(&except->table->lock);
    const struct pages_worker *worker = running_locked(except->table);
    struct inode *inode =
        worker != nullptr ? LIST_FIRST(&worker->watched) : nullptr;
    size_t n = 0;

    *ret_inos = nullptr;
    for (; inode != nullptr; inode = LIST_NEXT(inode, pages.watched_link)) {
        if (inode != except &&
            (!inode_pages_are_valid_locked(inode) ||
             !is_leased_locked(inode)) &&
            ARRAY_GROW(ret_inos, n) == 0) {
            (*ret_inos)[n++] = inode->ino;
        }
    }
    return n;
}

size_t inode_pages_list_tiered(struct inode_table *table, uint64_t **ret_inos)
{
    LOCK_GUARD(&table->lock);
    const struct pages_worker *worker = running_locked(table);
    struct inode *inode =
        worker != nullptr ? LIST_FIRST(&worker->watched) : nullptr;
    size_t n = 0;

    *ret_inos = nullptr;
    for (; inode != nullptr; inode = LIST_NEXT(inode, pages.watched_link)) {
        if (is_tiered_locked(inode) && ARRAY_GROW(ret_inos, n) == 0) {
            (*ret_inos)[n++] = inode->ino;
        }
    }
    return n;
}

/* ----------------------------------------------------------------- refresh */

/* Drop a reference. The lock is released meanwhile. */
static void put_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;

    assert(inode->refs > 0);
    inode->refs--;
    inode_release_and_unlock(inode, nullptr);
    (void)pthread_mutex_lock(&table->lock);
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
        mark_locked(pages, pages->kernel_size);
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

/* Returns whether a thread serves the inode's waiters. */
static bool start_refresh_locked(struct inode *inode)
{
    if (inode->pages.refresh == REFRESH_NONE &&
        start_thread_locked(inode, run_refreshes)) {
        assert(inode->pages.waiters == nullptr);
        state_move(&refresh_machine, &inode->pages.refresh, REFRESH_READY);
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
        (void)start_refresh_locked(inode);
    }
}

void inode_pages_sync(struct inode *inode,
                      void (*done)(const void *argument),
                      const void *argument,
                      size_t size)
{
    struct pages_waiter *waiter = nullptr;

    (void)pthread_mutex_lock(&inode->table->lock);
    if (!inode_pages_are_valid_locked(inode) && start_refresh_locked(inode)) {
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

/* ------------------------------------------------------------ revalidation */

/* Whether the scanner may start a refresh. It leaves that to a GETATTR that is
 * in progress. For up to SCANS_READING scans, it also waits until no READ is in
 * progress or about to be repeated, for two reasons:
 *
 * - A thread that waits for the page of a READ cannot be killed
 *   (fusefs/process/guard.h).
 * - An invalidation keeps a short READ from lowering the size (inode_size.c).
 *
 * After a crash, the kernel may have a READ that this process has yet to see.
 */
static bool is_due_locked(const struct inode_pages *pages)
{
    bool may_be_read =
        pages->refused_end != 0 || pages->kernel_size == UINT64_MAX;
    bool is_quiet =
        pages->n_reading == 0 &&
        (!may_be_read || clock_mono_ms() >= pages->refused_ms + REPEAT_MS);

    return pages->n_getattrs == 0 &&
           (is_quiet || pages->n_scans_stale > SCANS_READING);
}

/* A pending truncation may hide the size, so each version is tried once. */
static void refresh_if_due_locked(struct inode *inode)
{
    struct inode_pages *pages = &inode->pages;

    if (pages->is_readable && inode->attr.size > pages->sure_size &&
        pages->scanned_version != inode->attr.data_version) {
        pages->scanned_version = inode->attr.data_version;
        pages->is_short = true;
    }
    if (is_stale_locked(inode) || pages->is_short) {
        pages->n_scans_stale++;
        if (is_due_locked(pages)) {
            (void)start_refresh_locked(inode);
        }
    }
}

/* The lock is released meanwhile. */
static void revalidate_locked(struct inode *inode)
{
    const struct inode_pages_hooks *hooks = &inode->table->pages_worker->hooks;
    int rc;

    (void)pthread_mutex_unlock(&inode->table->lock);
    rc = hooks->revalidate(hooks->context, inode);
    (void)pthread_mutex_lock(&inode->table->lock);
    inode->pages.polled_ms = clock_mono_ms();
    if (rc == -ENOENT) {
        inode->pages.retry_ms = INT64_MAX;
    } else if (!inode_is_fresh_locked(inode)) {
        inode->pages.retry_ms = inode->pages.polled_ms + RETRY_MS;
    }
    refresh_if_due_locked(inode);
}

/* A worker_step. After inode_pages_stop() it only drops the references. */
static int64_t drain_queue(void *context)
{
    struct pages_queue *queue = context;
    struct inode_table *table = queue->table;

    LOCK_GUARD(&table->lock);
    while (!SLIST_EMPTY(&queue->inodes)) {
        struct inode *inode = SLIST_FIRST(&queue->inodes);

        SLIST_REMOVE_HEAD(&queue->inodes, pages.queued_link);
        if (running_locked(table) != nullptr && inode->n_open > 0) {
            revalidate_locked(inode);
        }
        state_move(&scan_machine, &inode->pages.scan, SCAN_WATCHED);
        put_locked(inode);
    }
    return WORKER_NO_TIMER;
}

static void start_revalidation_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;
    struct pages_queue *queue =
        &table->pages_worker->queues[table->shards[ino_slot(inode->ino)]];

    assert(running_locked(table) != nullptr);
    if (!queue->has_thread) {
        queue->has_thread = worker_start(&queue->worker, "revalidate",
                                         drain_queue, queue, 0) == 0;
    }
    if (queue->has_thread) {
        inode->refs++;
        state_move(&scan_machine, &inode->pages.scan, SCAN_QUEUED);
        SLIST_INSERT_HEAD(&queue->inodes, inode, pages.queued_link);
        worker_wake(&queue->worker);
    }
}

/* ----------------------------------------------------------------- scanner */

static void visit_locked(struct inode *inode)
{
    const struct inode_pages *pages = &inode->pages;
    int64_t now_ms = clock_mono_ms();

    if (!is_leased_locked(inode) && pages->scan == SCAN_WATCHED &&
        now_ms >= pages->retry_ms &&
        (pages->is_cached || now_ms >= pages->polled_ms + POLL_MS)) {
        start_revalidation_locked(inode);
    }
    refresh_if_due_locked(inode);
}

/* A worker_step. The lock is released after each inode. */
static int64_t scan(void *context)
{
    struct inode_table *table = context;
    LOCK_GUARD(&table->lock);
    struct inode *next = LIST_FIRST(&table->pages_worker->watched);

    while (next != nullptr) {
        struct inode *inode = next;
        struct inode_pages *pages = &inode->pages;
        bool is_wanted;

        next = LIST_NEXT(inode, pages.watched_link);
        pages->is_readable = pages->is_readable && inode->n_open > 0;
        is_wanted =
            inode->n_open > 0 && running_locked(table) != nullptr &&
            (must_watch_locked(inode) || inode_pages_are_being_dropped(pages));
        if (is_wanted || pages->scan == SCAN_QUEUED) {
            inode->refs++;
        } else {
            state_move(&scan_machine, &pages->scan, SCAN_NONE);
            LIST_REMOVE(inode, pages.watched_link);
        }
        if (is_wanted && is_in_use_locked(inode)) {
            visit_locked(inode);
        }
        put_locked(inode);
    }
    return LIST_EMPTY(&table->pages_worker->watched) ? WORKER_NO_TIMER
                                                     : SCAN_MS;
}

/* -------------------------------------------------------------------- life */

static void free_worker(struct inode_table *table)
{
    assert(LIST_EMPTY(&table->pages_worker->watched));
    assert(table->pages_worker->n_invalidating == 0);
    (void)pthread_cond_destroy(&table->pages_worker->changed);
    free(table->pages_worker);
    table->pages_worker = nullptr;
}

int inode_pages_start(struct inode_table *table,
                      const struct inode_pages_hooks *hooks)
{
    struct pages_worker *worker = calloc(1, sizeof *worker);
    int rc;

    if (worker == nullptr) {
        return -ENOMEM;
    }
    worker->hooks = *hooks;
    clock_cond_init(&worker->changed);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        worker->queues[i].table = table;
    }
    LOCK_GUARD(&table->lock);
    table->pages_worker = worker;
    rc = worker_start(&worker->scanner, "page-scan", scan, table, SCAN_MS);
    if (rc != 0) {
        free_worker(table);
    }
    return rc;
}

void inode_pages_stop(struct inode_table *table)
{
    LOCK_GUARD(&table->lock);
    struct pages_worker *worker = table->pages_worker;

    if (worker != nullptr) {
        worker->is_stopped = true;
        while (worker->n_invalidating > 0) {
            (void)pthread_cond_wait(&worker->changed, &table->lock);
        }
    }
}

void inode_pages_join(struct inode_table *table)
{
    if (table == nullptr || table->pages_worker == nullptr) {
        return;
    }
    inode_pages_stop(table);
    worker_stop(&table->pages_worker->scanner);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        worker_stop(&table->pages_worker->queues[i].worker);
        (void)drain_queue(&table->pages_worker->queues[i]);
    }
    (void)scan(table); /* drops the references to the watched inodes */
    LOCK_GUARD(&table->lock);
    free_worker(table);
}
