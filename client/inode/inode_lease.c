/* Caching under shared leases, in this process and in the kernel.
 *
 * The kernel's cached attributes can be invalidated at any time. Invalidating a
 * name (notify_inval_entry) takes the directory's lock. A system call may hold
 * that lock while it waits for another mount, which waits for this one. A
 * client that is killed while it waits for the lock cannot exit before it has
 * replied to that call. So names are never invalidated. The kernel may cache
 * the names of directories, of owned files, from listings and of a tree that is
 * being copied for a short time, which a recall waits out. It looks up all
 * other names on each use. */
#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/clock_pause.h"

#include "client/inode/inode_impl.h"
#include "client/inode/inode_size.h"

/* The kernel's cache timeout for names, and how long it is 0 after a recall
 * that has followed another within that time. */
constexpr int NAME_MS = 50;
constexpr int CONTENDED_MS = 10000;

/* After a single recall it is 0 for this long. If that recall must wait, this
 * holds in all directories, or the other mount would wait again at each level
 * of its path. */
constexpr int NO_NAMES_MS = 1000;

static const struct inode_term *term_of(const struct inode_table *table,
                                        uint64_t ino)
{
    return &table->terms[table->shards[ino_slot(ino)]];
}

bool inode_table_set_shard(struct inode_table *table,
                           unsigned slot,
                           uint32_t shard)
{
    LOCK_GUARD(&table->lock);
    bool is_change = table->shards[slot] != shard;

    if (is_change) {
        table->shards[slot] = (uint8_t)shard;
        table->terms[shard].recalled = ++table->clock;
        inode_pages_rouse_all_locked(table);
    }
    return is_change;
}

void inode_table_renew(struct inode_table *table,
                       uint32_t shard,
                       int64_t until_ms)
{
    LOCK_GUARD(&table->lock);
    table->terms[shard].until_ms = until_ms;
}

static void use_term_locked(struct inode_term *term)
{
    term->used_ms = clock_boot_ms();
    if (term->waiter != nullptr) {
        worker_wake(term->waiter);
        term->waiter = nullptr;
    }
}

bool inode_table_is_in_term_locked(struct inode_table *table, uint32_t shard)
{
    struct inode_term *term = &table->terms[shard];

    use_term_locked(term);
    return term->used_ms < term->until_ms;
}

void inode_table_use_term(struct inode_table *table, uint32_t shard)
{
    LOCK_GUARD(&table->lock);
    use_term_locked(&table->terms[shard]);
}

bool inode_table_suspend_term(struct inode_table *table,
                              uint32_t shard,
                              int64_t unused_ms,
                              struct worker *waiter)
{
    struct inode_term *term = &table->terms[shard];
    LOCK_GUARD(&table->lock);
    bool is_unused = clock_boot_ms() - term->used_ms >= unused_ms;

    if (is_unused) {
        term->until_ms = 0;
        term->waiter = waiter;
    }
    return is_unused;
}

static bool is_in_term_locked(struct inode_table *table,
                              uint64_t ino,
                              inode_stamp request_stamp)
{
    uint32_t shard = table->shards[ino_slot(ino)];

    return inode_table_is_in_term_locked(table, shard) &&
           table->terms[shard].recalled <= request_stamp;
}

bool inode_has_lease_locked(const struct inode *inode,
                            inode_stamp request_stamp)
{
    return inode->recalled <= request_stamp &&
           is_in_term_locked(inode->table, inode->ino, request_stamp);
}

enum inode_cover inode_cover(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    int64_t until_ms = term_of(inode->table, inode->ino)->until_ms;

    if (inode_is_owned_locked(inode) ||
        (inode->attr.is_shared &&
         inode_has_lease_locked(inode, inode->attr_stamp))) {
        return INODE_COVERED;
    }
    return until_ms != 0 && clock_boot_ms() >= until_ms ? INODE_OVERDUE
                                                        : INODE_UNCOVERED;
}

bool inode_is_unchanged(struct inode_table *table,
                        uint64_t ino,
                        inode_stamp request_stamp,
                        inode_stamp own_stamp)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, ino);

    if (inode != nullptr) {
        return inode_is_untouched_locked(inode, own_stamp) &&
               inode_has_lease_locked(inode, request_stamp);
    }
    const struct inode_history history = inode_history_locked(table, ino);

    return history.touched <= own_stamp && history.recalled <= request_stamp &&
           is_in_term_locked(table, ino, request_stamp);
}

/* ------------------------------------------------------ the kernel's cache */

void inode_table_set_kernel(struct inode_table *table,
                            inode_invalidate *invalidate,
                            inode_prune *prune,
                            void *context)
{
    LOCK_GUARD(&table->kernel_lock);
    LOCK_GUARD(&table->prune_lock);
    table->invalidate = invalidate;
    table->prune = prune;
    table->kernel = context;
}

/* The clock of the kernel's timeouts. It runs while this process is paused, but
 * not while the machine is suspended. */
static int64_t kernel_now_ms(void)
{
    return clock_mono_ms() + clock_skipped_ms();
}

static int64_t lease_left_ms_locked(const struct inode *inode)
{
    const struct inode_table *table = inode->table;
    int64_t until_ms = inode_is_owned_locked(inode)
                           ? table->owned_until_ms
                           : term_of(table, inode->ino)->until_ms;

    return until_ms - clock_boot_ms();
}

/* The part of `wanted_ms` that the inode's lease covers. */
static int64_t lease_ms_locked(const struct inode *inode, int64_t wanted_ms)
{
    int64_t ms = lease_left_ms_locked(inode) - KERNEL_LATE_MS;

    ms = MIN(ms, wanted_ms);
    ms = MIN(ms, inode->table->attr_ms);
    return MAX(ms, 0);
}

int64_t inode_export_attr(struct inode *inode, Gabion__Attr *attr)
{
    int64_t ms = 0;

    LOCK_GUARD(&inode->table->lock);
    if (inode_is_fresh_locked(inode)) {
        *attr = inode->attr;
        ms = lease_ms_locked(inode, SHARED_LEASE_TERM_MS);
    }
    if (inode->pages.n_broken > 0 || inode->opened_ns != 0 ||
        (inode->n_open > 0 && !inode_pages_are_valid_locked(inode))) {
        ms = 0; /* the next read must send a GETATTR: see ops_getattr() */
    }
    if (inode->n_open > 0 && clock_mono_ms() < inode->contended_until_ms &&
        S_ISREG(attr->mode) && attr->size != inode->pages.kernel_size &&
        !inode_is_owned_locked(inode)) {
        ms = 0; /* the next recall must not make the kernel discard this size */
    }
    if (inode->name.is_moving) {
        ms = 0; /* see RENAME_GUARD_MOVE */
    }
    if (ms > 0) {
        int64_t left_ms = lease_left_ms_locked(inode);

        inode->attr_exported_ms = clock_mono_ms();
        inode->attr_expires_ms =
            kernel_now_ms() +
            MIN(left_ms, SHARED_LEASE_TERM_MS + KERNEL_LATE_MS);
    }
    return ms;
}

void inode_table_expect_recalls(struct inode_table *table, int64_t changed_ns)
{
    LOCK_GUARD(&table->lock);
    table->busy_until_ms = clock_mono_ms() + CONTENDED_MS;
    table->busy_since_ns = MAX(changed_ns, 0) - CONTENDED_MS * INT64_C(1000000);
}

static bool expects_recall_locked(const struct inode *directory)
{
    const struct inode_table *table = directory->table;
    int64_t now_ms = clock_mono_ms();

    return now_ms < directory->no_names_until_ms ||
           now_ms < table->no_names_until_ms ||
           (now_ms < table->busy_until_ms &&
            directory->attr.ctime_ns >= table->busy_since_ns &&
            !inode_is_owned_locked(directory));
}

int64_t inode_export_name(struct inode *named,
                          uint64_t directory,
                          inode_stamp request_stamp,
                          bool is_shared)
{
    struct inode_table *table = named->table;
    int64_t ms = 0;
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, directory);

    if (inode != nullptr && !expects_recall_locked(inode) &&
        (is_shared
             ? inode_has_lease_locked(inode, request_stamp)
             : inode_is_owned_locked(inode) && inode->owned <= request_stamp)) {
        ms = lease_ms_locked(inode, NAME_MS);
    }
    if (ms > 0) {
        inode->names_until_ms = clock_mono_ms() + NAME_MS + KERNEL_LATE_MS;
        named->named_until_ms = inode->names_until_ms;
        inode_name_use_locked(named, directory, request_stamp,
                              inode->names_until_ms);
    }
    return ms;
}

bool inode_is_used_alone(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode_is_owned_locked(inode) &&
           clock_mono_ms() >= inode->table->awaited_until_ms;
}

/* ----------------------------------------------------------------- recalls */

static void sleep_until(int64_t until_ms)
{
    int64_t ms;

    while ((ms = until_ms - clock_mono_ms()) > 0) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = ms * 1000000 }, nullptr);
    }
}

static void await_expiry(struct inode_table *table, int64_t names_until_ms)
{
    if (clock_mono_ms() < names_until_ms) {
        table->awaited_until_ms = names_until_ms + CONTENDED_MS;
        sleep_until(names_until_ms);
    }
}

/* Whether the kernel may have valid attributes. They expire with the lease
 * under which they were exported. An invalidation after that would void the
 * GETATTR of a read that must see another mount's change. */
static bool may_have_attr_locked(const struct inode *inode)
{
    return inode != nullptr && inode->attr_exported_ms != 0 &&
           kernel_now_ms() < inode->attr_expires_ms;
}

static bool was_exported(struct inode_table *table,
                         uint64_t ino,
                         int64_t within_ms)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, ino);

    return may_have_attr_locked(inode) &&
           clock_mono_ms() - inode->attr_exported_ms < within_ms;
}

static int invalidate(struct inode_table *table, uint64_t ino)
{
    inode_size_note_crossing(table, ino);
    LOCK_GUARD(&table->kernel_lock);
    return table->invalidate != nullptr ? table->invalidate(table->kernel, ino)
                                        : 0;
}

/* The kernel ignores attributes that it requested before an invalidation,
 * except those that first make the inode known to it. It does not report when
 * those have arrived. */
void inode_overtake_kernel_attr(struct inode_table *table, uint64_t ino)
{
    (void)invalidate(table, ino);
}

void inode_invalidate_kernel_attr(struct inode_table *table, uint64_t ino)
{
    int64_t began_ms = clock_mono_ms();
    struct inode *inode;
    int rc;

    if (!was_exported(table, ino, INT64_MAX)) {
        return;
    }
    while ((rc = invalidate(table, ino)) == -ENOENT &&
           was_exported(table, ino, KERNEL_LATE_MS)) {
        sleep_until(clock_mono_ms() + 1);
    }
    /* A needless second invalidation would void a GETATTR in progress. */
    LOCK_GUARD(&table->lock);
    inode = inode_find_locked(table, ino);
    if (rc == 0 && inode != nullptr && inode->attr_exported_ms < began_ms) {
        inode->attr_exported_ms = 0;
    }
}

void inode_table_watch_recalls(struct inode_table *table,
                               struct worker *watcher)
{
    LOCK_GUARD(&table->lock);
    table->watcher = watcher;
}

void inode_recall(struct inode_table *table, uint64_t ino)
{
    struct inode *inode;

    (void)pthread_mutex_lock(&table->lock);
    inode = inode_find_locked(table, ino);
    if (inode != nullptr) {
        const int64_t now_ms = clock_mono_ms();
        const bool is_first = now_ms >= inode->contended_until_ms;

        inode->recalled = ++table->clock;
        inode_pages_rouse_locked(inode);
        inode_drop_xattrs_locked(inode);
        inode->contended_until_ms = now_ms + CONTENDED_MS;
        inode->no_names_until_ms =
            now_ms + (is_first ? NO_NAMES_MS : CONTENDED_MS);
        if (now_ms < inode->names_until_ms) {
            table->no_names_until_ms = now_ms + NO_NAMES_MS;
        }
    } else {
        inode_record_locked(
            table, ino, (struct inode_history){ .recalled = ++table->clock });
    }
    if (table->watcher != nullptr) {
        worker_wake(table->watcher);
    }
    (void)pthread_mutex_unlock(&table->lock);
    inode_invalidate_kernel_attr(table, ino);
}

static int64_t names_until_ms_of(struct inode_table *table, uint64_t directory)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, directory);

    return inode != nullptr ? inode->names_until_ms : 0;
}

bool inode_has_exported_names(struct inode_table *table, uint64_t directory)
{
    return clock_mono_ms() < names_until_ms_of(table, directory);
}

bool inode_lease_outlasts_names(struct inode_table *table,
                                uint64_t directory,
                                inode_stamp request_stamp)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, directory);

    return inode == nullptr || (inode_has_lease_locked(inode, request_stamp) &&
                                inode->names_until_ms - clock_mono_ms() <
                                    lease_left_ms_locked(inode));
}

void inode_await_names(struct inode_table *table, uint64_t directory)
{
    await_expiry(table, names_until_ms_of(table, directory));
}

/* Whether a recall of the directory will wait until then, and none is likely.
 */
static bool pass_on_locked(struct inode *directory, int64_t until_ms)
{
    if (directory == nullptr || !inode_is_fresh_locked(directory) ||
        clock_mono_ms() < directory->contended_until_ms) {
        return false;
    }
    directory->names_until_ms = MAX(directory->names_until_ms, until_ms);
    return true;
}

void inode_move_name(struct inode_table *table,
                     uint64_t ino,
                     uint64_t from,
                     uint64_t to)
{
    int64_t now_ms = clock_mono_ms();
    const struct inode *named;
    struct inode *source;
    int64_t until_ms = 0;

    (void)pthread_mutex_lock(&table->lock);
    named = inode_find_locked(table, ino);
    source = inode_find_locked(table, from);
    if (from != to && source != nullptr && now_ms < source->names_until_ms &&
        (named == nullptr || now_ms < named->named_until_ms) &&
        !pass_on_locked(inode_find_locked(table, to), source->names_until_ms)) {
        until_ms = source->names_until_ms;
        source->contended_until_ms = now_ms + CONTENDED_MS; /* not each time */
        source->no_names_until_ms = source->contended_until_ms;
    }
    (void)pthread_mutex_unlock(&table->lock);
    await_expiry(table, until_ms);
}

/* Recall the term's inodes in one hash bucket. Stops at the first inode that
 * must be invalidated in the kernel, and returns its number; otherwise returns
 * 0. */
static uint64_t recall_next_locked(struct hash_link *link,
                                   const struct inode_term *term,
                                   int64_t *names_until_ms)
{
    for (; link != nullptr; link = link->next) {
        struct inode *inode = HASH_ENTRY(link, struct inode, link);

        if (term_of(inode->table, inode->ino) != term ||
            inode->swept == term->recalled || inode_is_owned_locked(inode)) {
            continue;
        }
        inode->swept = term->recalled;
        inode_drop_xattrs_locked(inode);
        *names_until_ms = MAX(*names_until_ms, inode->names_until_ms);
        if (may_have_attr_locked(inode)) {
            return inode->ino;
        }
    }
    return 0;
}

/* When the table grows meanwhile, no inode moves to an earlier bucket. */
void inode_recall_all(struct inode_table *table, uint32_t shard)
{
    struct inode_term *term = &table->terms[shard];
    int64_t names_until_ms = 0;

    (void)pthread_mutex_lock(&table->lock);
    term->recalled = ++table->clock;
    inode_pages_rouse_all_locked(table);
    for (size_t i = 0; i < hash_table_n_buckets(&table->inodes);) {
        uint64_t ino = recall_next_locked(hash_table_bucket(&table->inodes, i),
                                          term, &names_until_ms);

        if (ino == 0) {
            i++;
            continue;
        }
        (void)pthread_mutex_unlock(&table->lock);
        inode_invalidate_kernel_attr(table, ino);
        (void)pthread_mutex_lock(&table->lock);
    }
    (void)pthread_mutex_unlock(&table->lock);
    sleep_until(names_until_ms);
}
