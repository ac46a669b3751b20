/* The scanner, which follows the files that programs can read without a
 * request, as through a mapping.
 *
 * scan() visits them. visit_locked() queues an inode without a lease for
 * revalidate_locked(), which starts a refresh (inode_refresh.c) if the pages
 * are stale. An inode for which a visit would do nothing *rests* in the list of
 * its cover, so neither a scan nor a lock costs more with many open files. It
 * is roused when it changes, or when that cover expires.
 *
 * While the shard is unreachable, a mapping keeps its pages, and the
 * revalidation is repeated after RETRY_MS. It is not repeated for a file that
 * is gone. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/object/policy.h"

#include "client/inode/inode_pages_worker.h"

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

/* The inodes of one prefetch, and how long a scan has for queuing more. */
constexpr unsigned PREFETCH_MAX = 512;
constexpr int GATHER_MS = 1;

static const struct state_machine scan_machine = {
    .name = "scan",
    .states = {
        [SCAN_NONE] = { "none", STATE_BIT(SCAN_WATCHED) },
        [SCAN_WATCHED] = {
            "watched",
            STATE_BIT(SCAN_NONE) | STATE_BIT(SCAN_QUEUED) |
                STATE_BIT(SCAN_RESTING),
        },
        [SCAN_QUEUED] = { "queued", STATE_BIT(SCAN_WATCHED) },
        [SCAN_RESTING] = { "resting", STATE_BIT(SCAN_WATCHED) },
    },
};

/* ---------------------------------------------------------------- watching */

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

/* A pending truncation may hide the size, so each version is tried once. */
static bool may_have_grown_locked(const struct inode *inode)
{
    const struct inode_pages *pages = &inode->pages;

    return pages->is_readable && inode->attr.size > pages->sure_size &&
           pages->scanned_version != inode->attr.data_version;
}

static uint8_t find_cover_locked(struct inode *inode)
{
    if (inode->n_open == 0 || !must_watch_locked(inode) ||
        inode->pages.refresh != REFRESH_NONE ||
        !inode_pages_are_valid_locked(inode) || may_have_grown_locked(inode)) {
        return COVER_NONE;
    }
    if (!is_in_use_locked(inode)) {
        return COVER_NEEDLESS;
    }
    if (inode_is_owned_locked(inode)) {
        return COVER_OWNED;
    }
    return inode_is_fresh_locked(inode)
               ? inode->table->shards[ino_slot(inode->ino)]
               : COVER_NONE;
}

/* Move the inode to the list of this cover; with COVER_NONE, to `watched`. */
static void relist_locked(struct inode *inode, uint8_t cover)
{
    struct pages_worker *worker = inode->table->pages_worker;
    struct inode_list *list =
        cover != COVER_NONE ? &worker->resting[cover] : &worker->watched;

    state_move(&scan_machine, &inode->pages.scan,
               cover != COVER_NONE ? SCAN_RESTING : SCAN_WATCHED);
    inode->pages.cover = cover;
    LIST_REMOVE(inode, pages.watched_link);
    LIST_INSERT_HEAD(list, inode, pages.watched_link);
}

void inode_pages_rouse_locked(struct inode *inode)
{
    if (inode->pages.scan == SCAN_RESTING &&
        find_cover_locked(inode) != inode->pages.cover) {
        relist_locked(inode, COVER_NONE);
    }
}

static void rouse_list_locked(const struct inode_list *list)
{
    while (!LIST_EMPTY(list)) {
        relist_locked(LIST_FIRST(list), COVER_NONE);
    }
}

void inode_pages_rouse_all_locked(struct inode_table *table)
{
    for (size_t i = 0; table->pages_worker != nullptr && i < COVERS; i++) {
        rouse_list_locked(&table->pages_worker->resting[i]);
    }
}

/* A cover expires without an event. The test also keeps its term in use. */
static void rouse_expired_locked(struct inode_table *table)
{
    const struct inode_list *resting = table->pages_worker->resting;

    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        if (!LIST_EMPTY(&resting[i]) &&
            !inode_table_is_in_term_locked(table, i)) {
            rouse_list_locked(&resting[i]);
        }
    }
    if (clock_boot_ms() >= table->owned_until_ms) {
        rouse_list_locked(&resting[COVER_OWNED]);
    }
}

void inode_pages_watch_locked(struct inode *inode)
{
    struct pages_worker *worker = running_locked(inode->table);

    inode_pages_rouse_locked(inode);
    if (worker == nullptr || inode->pages.scan != SCAN_NONE ||
        !must_watch_locked(inode)) {
        return;
    }
    if (worker->n_scanned++ == 0) {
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
    struct inode *inode;
    size_t n = 0;

    *ret_inos = nullptr;
    if (worker == nullptr) {
        return 0;
    }
    rouse_expired_locked(except->table);
    LIST_FOREACH (inode, &worker->watched, pages.watched_link) {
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
    size_t n = 0;

    *ret_inos = nullptr;
    for (size_t i = 0; worker != nullptr && i <= COVERS; i++) {
        const struct inode *inode;

        LIST_FOREACH (inode,
                      i < COVERS ? &worker->resting[i] : &worker->watched,
                      pages.watched_link) {
            if (is_tiered_locked(inode) && ARRAY_GROW(ret_inos, n) == 0) {
                (*ret_inos)[n++] = inode->ino;
            }
        }
    }
    return n;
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

static void refresh_if_due_locked(struct inode *inode)
{
    struct inode_pages *pages = &inode->pages;

    if (may_have_grown_locked(inode)) {
        pages->scanned_version = inode->attr.data_version;
        pages->is_short = true;
    }
    if (is_stale_locked(inode) || pages->is_short) {
        pages->n_scans_stale++;
        if (is_due_locked(pages)) {
            (void)inode_pages_start_refresh_locked(inode);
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

/* An election, or the end of a directory's lease, leaves many files without a
 * lease at once. Those that are being changed are left out, because a query
 * could interrupt their writers. The lock is released meanwhile. */
static void prefetch_locked(struct inode *const *inodes, size_t n_inodes)
{
    struct inode_table *table = inodes[0]->table;
    const struct inode_pages_hooks *hooks = &table->pages_worker->hooks;
    int64_t now_ms = clock_mono_ms();
    uint64_t inos[PREFETCH_MAX];
    size_t n = 0;

    for (size_t i = 0; i < n_inodes; i++) {
        if (inodes[i]->n_open > 0 && now_ms >= inodes[i]->contended_until_ms &&
            now_ms >= inodes[i]->pages.written_ms + PAGES_WRITING_MS &&
            !is_leased_locked(inodes[i]) &&
            inode_is_untouched_locked(inodes[i], table->clock)) {
            inos[n++] = inodes[i]->ino;
        }
    }
    if (n > 1 && hooks->prefetch != nullptr &&
        running_locked(table) != nullptr) {
        (void)pthread_mutex_unlock(&table->lock);
        hooks->prefetch(hooks->context, inos, n);
        (void)pthread_mutex_lock(&table->lock);
    }
}

/* A worker_step. After inode_pages_stop() it only drops the references. */
static int64_t drain_queue(void *context)
{
    struct pages_queue *queue = context;
    struct inode_table *table = queue->table;

    LOCK_GUARD(&table->lock);
    while (!SLIST_EMPTY(&queue->inodes)) {
        struct inode *inodes[PREFETCH_MAX];
        size_t n = 0;

        do {
            inodes[n++] = SLIST_FIRST(&queue->inodes);
            SLIST_REMOVE_HEAD(&queue->inodes, pages.queued_link);
        } while (n < PREFETCH_MAX && !SLIST_EMPTY(&queue->inodes));
        prefetch_locked(inodes, n);
        for (size_t i = 0; i < n; i++) {
            if (running_locked(table) != nullptr && inodes[i]->n_open > 0) {
                revalidate_locked(inodes[i]);
            }
            state_move(&scan_machine, &inodes[i]->pages.scan, SCAN_WATCHED);
            put_locked(inodes[i]);
        }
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
        worker_wake_in(&queue->worker, GATHER_MS);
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
    struct pages_worker *worker = table->pages_worker;
    struct inode *next;

    LOCK_GUARD(&table->lock);
    rouse_expired_locked(table);
    next = LIST_FIRST(&worker->watched);
    while (next != nullptr) {
        struct inode *inode = next;
        struct inode_pages *pages = &inode->pages;
        bool is_wanted;
        uint8_t cover;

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
            worker->n_scanned--;
        }
        if (is_wanted && is_in_use_locked(inode)) {
            visit_locked(inode);
        }
        cover =
            pages->scan == SCAN_WATCHED ? find_cover_locked(inode) : COVER_NONE;
        if (cover != COVER_NONE) {
            relist_locked(inode, cover);
        }
        put_locked(inode);
    }
    return worker->n_scanned == 0 ? WORKER_NO_TIMER : SCAN_MS;
}

/* -------------------------------------------------------------------- life */

static void free_worker(struct inode_table *table)
{
    assert(table->pages_worker->n_scanned == 0);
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
        inode_pages_rouse_all_locked(table);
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
