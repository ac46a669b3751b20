#include "client/inode/inode_stores.h"

#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/process.h"

#include "client/inode/inode_impl.h"

/* A database may call fstat(2) in each transaction. After this many checks, a
 * thread that uses the file itself spends at most 1/CHECK_SHARE of its time on
 * them, and has the pages of its own mapping dropped once in MAPPED_NS. */
constexpr unsigned FREE_CHECKS = 64;
constexpr int CHECK_SHARE = 100;
constexpr int64_t MAPPED_NS = 1000000000;

/* A check reads all mappings and descriptors of a process. While more than
 * FEW_FILES are open with O_RDWR, the same share therefore limits a thread's
 * checks of all its files, the free ones included, averaged over this time. */
constexpr unsigned FEW_FILES = 256;
constexpr int64_t CHECK_BURST_NS = 30000000000;

/* A copy of a sparse file seeks for each hole. It spends at most 1/SEARCH_SHARE
 * of its time on searching all processes for mappings, averaged over
 * SEARCH_BURST_NS. The first searches are free, because on an overloaded
 * machine a single one can use that up. */
constexpr unsigned FREE_SEARCHES = 16;
constexpr int SEARCH_SHARE = 10;
constexpr int64_t SEARCH_BURST_NS = 5000000000;

/* The budgets are shared by the threads with one hash. */
static int64_t *budget_locked(const struct inode *inode, uint32_t thread)
{
    return &inode->table
                ->next_check_ns[hash_u64(thread) % INODE_STORES_BUDGETS];
}

static bool has_budget_locked(const struct inode *inode, uint32_t thread)
{
    return inode->table->n_read_write <= FEW_FILES ||
           clock_mono_ns() >= *budget_locked(inode, thread);
}

/* Charge the time since `began_ns` to the thread. */
static void charge_locked(const struct inode *inode,
                          uint32_t thread,
                          int64_t began_ns)
{
    int64_t *next_ns = budget_locked(inode, thread);
    int64_t now_ns = clock_mono_ns();

    if (inode->table->n_read_write <= FEW_FILES) {
        return;
    }
    *next_ns = MIN(MAX(*next_ns, began_ns - CHECK_BURST_NS) +
                       CHECK_SHARE * (now_ns - began_ns),
                   now_ns + CHECK_BURST_NS);
}

static bool has_thread(const struct inode_stores *stores, uint32_t thread)
{
    for (size_t i = 0; i < stores->n_threads; i++) {
        if (stores->threads[i] == thread) {
            return true;
        }
    }
    return false;
}

void inode_stores_note_thread(struct inode *inode, uint32_t thread)
{
    struct inode_stores *stores = &inode->pages.stores;

    LOCK_GUARD(&inode->table->lock);
    if (inode->pages.n_read_write > 0 && !has_thread(stores, thread)) {
        stores->may_be_direct |= thread == 0;
        memmove(stores->threads + 1, stores->threads,
                sizeof stores->threads - sizeof stores->threads[0]);
        stores->threads[0] = thread;
        stores->n_threads += stores->n_threads < INODE_STORES_THREADS_MAX;
    }
}

bool inode_stores_are_possible(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode_pages_may_be_dirty(&inode->pages);
}

void inode_stores_note_open(struct inode *inode)
{
    if (inode_stores_are_possible(inode)) {
        inode_invalidate_kernel_attr(inode->table, inode->ino);
    }
}

bool inode_stores_were_likely(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode_pages_may_be_dirty(&inode->pages) &&
           inode->pages.stores.is_mapped;
}

/* A child inherits descriptors and mappings without a request. */
static struct process_set find_users(const struct inode_stores *stores)
{
    struct process_set users = { .n = 0 };

    for (size_t i = 0; i < stores->n_threads; i++) {
        process_set_add_family(&users, (pid_t)stores->threads[i]);
    }
    return users;
}

static bool is_mapped(const struct inode_stores *stores, uint64_t st_ino)
{
    struct process_set users = find_users(stores);
    bool is_found = false;

    for (size_t i = 0; i < users.n && !is_found; i++) {
        is_found = process_has_stores(users.threads[i], st_ino);
    }
    process_set_free(&users);
    return is_found;
}

bool inode_stores_are_likely(struct inode *inode,
                             uint32_t thread,
                             uint64_t st_ino)
{
    struct inode_stores *stores = &inode->pages.stores;
    int64_t began_ns = clock_mono_ns();
    struct inode_stores copy;
    bool is_due;

    (void)pthread_mutex_lock(&inode->table->lock);
    copy = *stores;
    is_due =
        inode_pages_may_be_dirty(&inode->pages) &&
        (!has_thread(&copy, thread) ||
         ((copy.n_checks < FREE_CHECKS || began_ns >= copy.next_check_ns) &&
          has_budget_locked(inode, thread)));
    (void)pthread_mutex_unlock(&inode->table->lock);
    if (!is_due) {
        return false;
    }
    copy.is_mapped = is_mapped(&copy, st_ino);
    LOCK_GUARD(&inode->table->lock);
    stores->is_mapped = copy.is_mapped;
    if (has_thread(&copy, thread)) {
        charge_locked(inode, thread, began_ns);
    }
    stores->n_checks +=
        stores->n_checks < FREE_CHECKS && has_thread(&copy, thread);
    stores->next_check_ns =
        began_ns + (copy.is_mapped
                        ? MAPPED_NS
                        : CHECK_SHARE * (clock_mono_ns() - began_ns));
    return copy.is_mapped;
}

static bool may_read_directly(pid_t thread, uint64_t st_ino)
{
    struct process_maps maps = process_maps_read(thread);
    bool may = maps.is_hidden || (process_maps_has(&maps, st_ino) &&
                                  process_has_direct_io(thread));

    process_maps_free(&maps);
    return may;
}

bool inode_stores_may_be_direct(struct inode *inode,
                                dev_t st_dev,
                                uint64_t st_ino)
{
    struct inode_stores *stores = &inode->pages.stores;
    int64_t began_ns = clock_mono_ns();
    struct process_set users;
    struct inode_stores copy;

    (void)pthread_mutex_lock(&inode->table->lock);
    copy = *stores;
    (void)pthread_mutex_unlock(&inode->table->lock);
    if (copy.may_be_direct) {
        return true;
    }
    users = find_users(&copy);
    if (copy.n_searches < FREE_SEARCHES) {
        process_set_add_mappers(&users, st_dev, st_ino);
        copy.n_searches++;
    } else if (began_ns >= copy.next_search_ns) {
        process_set_add_mappers(&users, st_dev, st_ino);
        copy.next_search_ns =
            MAX(copy.next_search_ns, began_ns - SEARCH_BURST_NS) +
            SEARCH_SHARE * (clock_mono_ns() - began_ns);
    }
    for (size_t i = 0; i < users.n && !copy.may_be_direct; i++) {
        copy.may_be_direct = may_read_directly(users.threads[i], st_ino);
    }
    process_set_free(&users);
    LOCK_GUARD(&inode->table->lock);
    charge_locked(inode, copy.threads[0], began_ns);
    if (inode->pages.n_read_write > 0) {
        stores->may_be_direct |= copy.may_be_direct;
        stores->next_search_ns = copy.next_search_ns;
        stores->n_searches = copy.n_searches;
    }
    return copy.may_be_direct;
}

void inode_stores_note_writeback(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.stores.has_new_times = inode->pages.n_read_write > 0;
}

static uint32_t hash_rights(uint32_t mode,
                            uint32_t uid,
                            uint32_t gid,
                            uint32_t n_links)
{
    const uint32_t values[] = { mode, uid, gid, n_links };

    return (uint32_t)hash_buffer(0, values, sizeof values) | 1u;
}

void inode_stores_note_attr(struct inode *inode, const struct stat *stat)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->pages.kernel_size == (uint64_t)stat->st_size) {
        inode->pages.kernel_rights =
            hash_rights(stat->st_mode, stat->st_uid, stat->st_gid,
                        (uint32_t)stat->st_nlink);
    }
}

/* The kernel may discard any reply but that to a SETATTR, or the first one for
 * an inode. So it is known to have the size and `kernel_rights` only until
 * another reply differs from those. */
static bool has_only_new_times(struct inode *inode, const Gabion__Attr *attr)
{
    uint32_t hash = hash_rights(attr->mode, attr->uid, attr->gid, attr->nlink);
    struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    if (pages->kernel_size == UINT64_MAX &&
        !inode_is_referenced_locked(inode)) {
        pages->kernel_rights = hash;
    } else if (attr->size != pages->kernel_size ||
               hash != pages->kernel_rights) {
        pages->kernel_rights = 0;
    }
    pages->stores.has_new_times &= pages->kernel_rights != 0;
    return pages->stores.has_new_times;
}

static bool has_budget(const struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return has_budget_locked(inode, inode->pages.stores.threads[0]);
}

/* The kernel discards the attributes of a request that an invalidation has
 * overtaken (fuse_change_attributes()). stat(2) still returns them. */
void inode_stores_protect_pages(struct inode *inode,
                                const Gabion__Attr *attr,
                                dev_t st_dev,
                                uint64_t st_ino)
{
    if (!has_only_new_times(inode, attr)) {
        return;
    }
    if (!has_budget(inode) ||
        inode_stores_may_be_direct(inode, st_dev, st_ino)) {
        inode_overtake_kernel_attr(inode->table, inode->ino);
        return;
    }
    LOCK_GUARD(&inode->table->lock);
    inode->pages.stores.has_new_times = false;
}
