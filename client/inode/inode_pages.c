/* How a write of another mount reaches a program that has the file cached here.
 *
 * The READ that filled the pages has noted their data version in
 * inode_pages_fill(). The write recalls this mount's lease, so the kernel sends
 * a GETATTR before the next read. Its handler fetches the attributes, and
 * inode_pages_check() finds that the version has changed. If the size has too,
 * the kernel drops the pages itself. Otherwise inode_pages_sync() queues the
 * reply as a waiter, and starts the inode's one thread. run_invalidations()
 * drops the pages in invalidate_locked(), and then calls the waiters.
 *
 * For a mapping, scan() takes the place of the GETATTR. visit_locked() queues
 * an inode without a lease for revalidate_locked(), and a later scan starts the
 * same thread for the stale pages.
 *
 * What can go wrong:
 *
 * - The file changes again during an invalidation. A waiter that arrives
 *   meanwhile is left for the thread's next round, which checks the pages
 *   again.
 * - The kernel blocks the invalidation. Only this inode's waiters are delayed.
 * - The shard is unreachable. A mapping keeps its pages, and the revalidation
 *   is repeated after RETRY_MS. It is not repeated for a file that is gone.
 * - There is no memory or no thread for a waiter. It is called at once, so its
 *   read may see old data. The pages still count as stale, and the scanner or
 *   the next request invalidates them. */
#include "client/inode/inode_pages.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/thread/worker.h"

#include "client/inode/inode_impl.h"

#define SCAN_MS 50

/* The pause after a revalidation that has failed or has brought no lease. */
#define RETRY_MS 500

/* How many scans leave stale pages alone: see is_due_locked(). */
#define SCANS_SIZE_KNOWN   1u
#define SCANS_SIZE_UNKNOWN 7u
#define SCANS_READING      20u

struct pages_waiter {
    struct pages_waiter *next;
    void (*done)(const void *argument);
    max_align_t argument[];
} TRANSIENT;

/* Revalidations at one shard, so that an unreachable shard delays no other. */
struct pages_queue {
    struct inode_table *table;  /* borrowed */
    SLIST_HEAD(, inode) inodes; /* counted */
    struct worker worker;       /* started on first use */
    bool has_thread;
} TRANSIENT;

/* Guarded by the table's lock, but for `hooks` and `scanner`. */
struct pages_worker {
    struct inode_pages_hooks hooks;
    struct worker scanner;
    pthread_cond_t changed;     /* n_invalidating has decreased */
    LIST_HEAD(, inode) watched; /* counted; only scan() removes */
    unsigned n_invalidating;
    bool is_stopped;
    struct pages_queue queues[SHARDS_MAX];
} REBUILT;

/* ------------------------------------------------------------------- state */

static bool is_outdated_locked(const struct inode *inode)
{
    if (inode->pages.is_cached && S_ISDIR(inode->attr.mode)) {
        return !inode_is_owned_locked(inode) ||
               inode->pages.version != inode->owned;
    }
    return inode->pages.is_cached &&
           inode->pages.version != inode->attr.data_version;
}

static bool is_leased_locked(struct inode *inode)
{
    return inode_is_fresh_locked(inode) || inode_is_owned_locked(inode);
}

static bool is_stale_locked(const struct inode *inode)
{
    return inode->pages.is_marked || is_outdated_locked(inode);
}

bool inode_pages_are_valid_locked(const struct inode *inode)
{
    return !is_stale_locked(inode) && !inode->pages.is_invalidating;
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

static void mark_locked(struct inode_pages *pages, uint64_t offset)
{
    if (offset < pages->cached_end &&
        (!pages->is_marked || offset < pages->marked_from)) {
        pages->is_marked = true;
        pages->marked_from = offset;
    }
}

static struct pages_worker *running_locked(const struct inode_table *table)
{
    struct pages_worker *worker = table->pages_worker;

    return worker != NULL && !worker->is_stopped ? worker : NULL;
}

static void watch_locked(struct inode *inode)
{
    struct pages_worker *worker = running_locked(inode->table);

    if (worker == NULL || inode->pages.is_watched || !inode->pages.is_cached) {
        return;
    }
    if (LIST_EMPTY(&worker->watched)) {
        worker_wake(&worker->scanner);
    }
    inode->refs++;
    inode->pages.is_watched = true;
    LIST_INSERT_HEAD(&worker->watched, inode, pages.watched_link);
}

void inode_pages_open(struct inode *inode, bool is_read_write)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.was_opened = true;
    inode->pages.n_read_write += is_read_write;
    inode->table->n_read_write += is_read_write;
    watch_locked(inode);
}

void inode_pages_close(struct inode *inode, bool is_read_write)
{
    LOCK_GUARD(&inode->table->lock);
    assert(!is_read_write || inode->pages.n_read_write > 0);
    inode->pages.n_read_write -= is_read_write;
    inode->table->n_read_write -= is_read_write;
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
    return inode->pages.is_cached;
}

bool inode_pages_are_cached(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->pages.is_cached;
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
    watch_locked(inode);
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
    /* A reply that overlaps a change of this mount is not kept in the inode. */
    if (data_version > inode->attr.data_version) {
        mark_locked(&inode->pages, 0);
    }
    return inode_pages_are_valid_locked(inode);
}

void inode_pages_mark_stale(struct inode *inode, uint64_t offset)
{
    LOCK_GUARD(&inode->table->lock);
    mark_locked(&inode->pages, offset);
    inode->pages.resized_version = 0; /* no earlier resize has dropped them */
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
        mark_locked(&inode->pages, 0);
    }
    return may_be_mapped;
}

int inode_pages_list_mapped(struct inode_table *table,
                            uint64_t **ret_inos,
                            size_t *ret_n)
{
    *ret_inos = NULL;
    *ret_n = 0;
    LOCK_GUARD(&table->lock);
    HASH_TABLE_FOR_EACH (link, &table->inodes) {
        const struct inode *inode = HASH_ENTRY(link, struct inode, link);

        if (inode->pages.n_read_write == 0) {
            continue;
        }
        if (ARRAY_GROW(ret_inos, *ret_n) != 0) {
            return -ENOMEM;
        }
        (*ret_inos)[(*ret_n)++] = inode->ino;
    }
    return 0;
}

size_t inode_pages_list_doubtful(const struct inode *except,
                                 uint64_t **ret_inos)
{
    LOCK_GUARD(&except->table->lock);
    const struct pages_worker *worker = running_locked(except->table);
    struct inode *inode = worker != NULL ? LIST_FIRST(&worker->watched) : NULL;
    size_t n = 0;

    *ret_inos = NULL;
    for (; inode != NULL; inode = LIST_NEXT(inode, pages.watched_link)) {
        if (inode != except &&
            (!inode_pages_are_valid_locked(inode) ||
             (inode->pages.is_cached && !is_leased_locked(inode))) &&
            ARRAY_GROW(ret_inos, n) == 0) {
            (*ret_inos)[n++] = inode->ino;
        }
    }
    return n;
}

void inode_pages_export_size(struct inode *inode, const Gabion__Attr *attr)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->pages.kernel_size == UINT64_MAX) {
        inode->pages.kernel_size = attr->size;
    }
    if (attr->size < inode->pages.kernel_size) {
        inode->pages.append_end = attr->size;
    }
    if (attr->size != inode->pages.kernel_size) {
        inode->pages.kernel_size = attr->size;
        inode->pages.resized_version = attr->data_version;
        inode->pages.n_scans_stale = 0;
    }
}

bool inode_pages_are_resized(struct inode *inode, const Gabion__Attr *attr)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->pages.kernel_size == UINT64_MAX) {
        return false;
    }
    return attr->size != inode->pages.kernel_size ||
           (attr->data_version == inode->pages.resized_version &&
            !inode->pages.is_invalidating);
}

void inode_pages_extended(struct inode *inode, uint64_t end)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.kernel_size = MAX(inode->pages.kernel_size, end);
}

void inode_pages_emptied(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.kernel_size = 0;
    inode->pages.append_end = 0;
}

void inode_pages_appended(struct inode *inode, uint64_t end)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.append_end = end;
}

/* ------------------------------------------------------------ invalidation */

/* Drop a reference. The lock is released meanwhile. */
static void put_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;

    assert(inode->refs > 0);
    inode->refs--;
    inode_release_and_unlock(inode, NULL);
    (void)pthread_mutex_lock(&table->lock);
}

/* The state is reset first: a READ that began earlier has its page locked, and
 * the kernel drops that page after the reply; a later READ records its own
 * version. The lock is released meanwhile. */
static void invalidate_locked(struct inode *inode)
{
    const struct inode_pages_hooks *hooks = &inode->table->pages_worker->hooks;
    struct inode_pages *pages = &inode->pages;
    uint64_t offset = is_outdated_locked(inode) ? 0 : pages->marked_from;

    assert(pages->has_thread && !pages->is_invalidating);
    pages->is_cached = pages->is_cached && offset > 0;
    pages->cached_end = offset;
    pages->is_marked = false;
    pages->is_invalidating = true;
    pages->n_scans_stale = 0;
    (void)pthread_mutex_unlock(&inode->table->lock);
    hooks->invalidate(hooks->context, inode->ino, offset);
    (void)pthread_mutex_lock(&inode->table->lock);
    pages->is_invalidating = false;
}

static void call_waiters(struct pages_waiter *waiter)
{
    while (waiter != NULL) {
        struct pages_waiter *next = waiter->next;

        waiter->done(waiter->argument);
        free(waiter);
        waiter = next;
    }
}

static void *run_invalidations(void *argument)
{
    struct inode *inode = argument;
    struct inode_table *table = inode->table;

    (void)pthread_mutex_lock(&table->lock);
    do {
        struct pages_waiter *waiters = inode->pages.waiters;

        inode->pages.waiters = NULL;
        if (is_stale_locked(inode)) {
            invalidate_locked(inode);
        }
        (void)pthread_mutex_unlock(&table->lock);
        call_waiters(waiters);
        (void)pthread_mutex_lock(&table->lock);
    } while (inode->pages.waiters != NULL);
    inode->pages.has_thread = false;
    put_locked(inode);
    assert(table->pages_worker->n_invalidating > 0);
    table->pages_worker->n_invalidating--;
    (void)pthread_cond_broadcast(&table->pages_worker->changed);
    (void)pthread_mutex_unlock(&table->lock);
    return NULL;
}

/* Returns whether a thread serves the inode's waiters. An invalidation may
 * block on the kernel for as long as another mount does, so each gets its own
 * thread. */
static bool start_invalidation_locked(struct inode *inode)
{
    struct pages_worker *worker = running_locked(inode->table);
    pthread_t thread;

    if (worker != NULL && !inode->pages.has_thread &&
        pthread_create(&thread, NULL, run_invalidations, inode) == 0) {
        assert(inode->pages.waiters == NULL);
        (void)pthread_detach(thread);
        inode->refs++;
        inode->pages.has_thread = true;
        worker->n_invalidating++;
    }
    return worker != NULL && inode->pages.has_thread;
}

/* The next GETATTR would do it too, but the kernel would then ignore its reply.
 */
void inode_pages_disowned_locked(struct inode *inode)
{
    if (S_ISDIR(inode->attr.mode) && inode->n_open > 0 &&
        inode->pages.is_cached) {
        (void)start_invalidation_locked(inode);
    }
}

void inode_pages_sync(struct inode *inode,
                      void (*done)(const void *argument),
                      const void *argument,
                      size_t size)
{
    struct pages_waiter *waiter = NULL;

    (void)pthread_mutex_lock(&inode->table->lock);
    if (!inode_pages_are_valid_locked(inode) &&
        start_invalidation_locked(inode)) {
        waiter = malloc(sizeof *waiter + size);
    }
    if (waiter != NULL) {
        waiter->next = inode->pages.waiters;
        waiter->done = done;
        memcpy(waiter->argument, argument, size);
        inode->pages.waiters = waiter;
    }
    (void)pthread_mutex_unlock(&inode->table->lock);
    if (waiter == NULL) {
        done(argument);
    }
}

/* ------------------------------------------------------------ revalidation */

/* The lock is released meanwhile. */
static void revalidate_locked(struct inode *inode)
{
    const struct inode_pages_hooks *hooks = &inode->table->pages_worker->hooks;
    int rc;

    (void)pthread_mutex_unlock(&inode->table->lock);
    rc = hooks->revalidate(hooks->context, inode);
    (void)pthread_mutex_lock(&inode->table->lock);
    if (rc == -ENOENT) {
        inode->pages.retry_ms = INT64_MAX;
    } else if (!inode_is_fresh_locked(inode)) {
        inode->pages.retry_ms = clock_mono_ms() + RETRY_MS;
    }
}

/* A worker_step. After inode_pages_stop() it only drops the references. */
static int64_t drain_queue(void *context)
{
    struct pages_queue *queue = context;
    struct inode_table *table = queue->table;

    LOCK_GUARD(&table->lock);
    while (!SLIST_EMPTY(&queue->inodes)) {
        struct inode *inode = SLIST_FIRST(&queue->inodes);

        assert(inode->pages.is_queued);
        SLIST_REMOVE_HEAD(&queue->inodes, pages.queued_link);
        if (running_locked(table) != NULL && inode->n_open > 0) {
            revalidate_locked(inode);
        }
        inode->pages.is_queued = false;
        put_locked(inode);
    }
    return WORKER_NO_TIMER;
}

static void start_revalidation_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;
    struct pages_queue *queue =
        &table->pages_worker->queues[table->shards[ino_slot(inode->ino)]];

    assert(!inode->pages.is_queued && running_locked(table) != NULL);
    if (!queue->has_thread) {
        queue->has_thread = worker_start(&queue->worker, "revalidate",
                                         drain_queue, queue, 0) == 0;
    }
    if (queue->has_thread) {
        inode->refs++;
        inode->pages.is_queued = true;
        SLIST_INSERT_HEAD(&queue->inodes, inode, pages.queued_link);
        worker_wake(&queue->worker);
    }
}

/* ----------------------------------------------------------------- scanner */

/* The kernel ignores a GETATTR that crosses an invalidation, which matters
 * while it may have a new size to learn. And a thread that waits for the page
 * of a READ cannot be killed (see fusefs/guard.h). So the scanner prefers a
 * quiet moment. */
static bool is_due_locked(const struct inode *inode)
{
    const struct inode_pages *pages = &inode->pages;

    if (pages->n_getattrs > 0) {
        return false;
    }
    if (pages->n_reading > 0) {
        return pages->n_scans_stale > SCANS_READING;
    }
    if (inode_is_fresh_locked(inode) &&
        pages->kernel_size == inode->attr.size &&
        pages->resized_version != inode->attr.data_version) {
        return pages->n_scans_stale > SCANS_SIZE_KNOWN;
    }
    return pages->n_scans_stale > SCANS_SIZE_UNKNOWN;
}

static void visit_locked(struct inode *inode)
{
    if (!is_leased_locked(inode) && !inode->pages.is_queued &&
        clock_mono_ms() >= inode->pages.retry_ms) {
        start_revalidation_locked(inode);
    }
    if (is_stale_locked(inode)) {
        inode->pages.n_scans_stale++;
        if (is_due_locked(inode)) {
            (void)start_invalidation_locked(inode);
        }
    }
}

/* A worker_step. The lock is released after each inode. */
static int64_t scan(void *context)
{
    struct inode_table *table = context;
    LOCK_GUARD(&table->lock);
    struct inode *next = LIST_FIRST(&table->pages_worker->watched);

    while (next != NULL) {
        struct inode *inode = next;
        struct inode_pages *pages = &inode->pages;

        assert(pages->is_watched);
        next = LIST_NEXT(inode, pages.watched_link);
        pages->is_watched = inode->n_open > 0 &&
                            running_locked(table) != NULL &&
                            (pages->is_cached || pages->is_invalidating);
        if (!pages->is_watched) {
            LIST_REMOVE(inode, pages.watched_link);
        } else {
            inode->refs++;
        }
        if (pages->is_watched && pages->is_cached) {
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
    table->pages_worker = NULL;
}

int inode_pages_start(struct inode_table *table,
                      const struct inode_pages_hooks *hooks)
{
    struct pages_worker *worker = calloc(1, sizeof *worker);
    int rc;

    if (worker == NULL) {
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

    if (worker != NULL) {
        worker->is_stopped = true;
        while (worker->n_invalidating > 0) {
            (void)pthread_cond_wait(&worker->changed, &table->lock);
        }
    }
}

void inode_pages_join(struct inode_table *table)
{
    if (table == NULL || table->pages_worker == NULL) {
        return;
    }
    inode_pages_stop(table);
    worker_stop(&table->pages_worker->scanner);
    (void)scan(table); /* drops the references to the watched inodes */
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        worker_stop(&table->pages_worker->queues[i].worker);
        (void)drain_queue(&table->pages_worker->queues[i]);
    }
    LOCK_GUARD(&table->lock);
    free_worker(table);
}
