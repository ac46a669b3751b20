/* The kernel's references to inodes, and the limit on their number.
 *
 * The kernel keeps an inode until its own memory is short, and the table must
 * keep it as long. A walk through a large tree would so fill this process.
 * Above the limit, a lookup therefore asks the kernel to forget the inodes that
 * were looked up longest ago. That has no effect on an inode in use, and on
 * kernels before Linux 6.18. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "client/inode/inode_impl.h"
#include "client/ledger/ledger.h"

/* Forgetting a file drops its cached pages, so files with more are kept.
 * Their inodes are small beside those pages. */
constexpr uint64_t PRUNED_SIZE_MAX = UINT64_C(256) << 10;

/* Inodes are pruned in large batches, because the kernel discards the
 * attributes of new inodes in every reply that was pending during an eviction
 * (evict_ctr in fs/fuse/inode.c). A batch is at most this share of the limit.
 */
constexpr unsigned BATCH_MAX = 4096;
constexpr unsigned BATCH_SHARE = 64;

bool inode_prune_from_kernel(struct inode_table *table,
                             const uint64_t *inos,
                             size_t n)
{
    LOCK_GUARD(&table->prune_lock);
    return table->prune != nullptr && table->prune(table->kernel, inos, n) == 0;
}

int inode_table_copy_numbers(struct inode_table *table,
                             uint64_t **ret_inos,
                             size_t *ret_n)
{
    LOCK_GUARD(&table->lock);
    *ret_inos = calloc(table->inodes.n_entries + 1, sizeof **ret_inos);
    *ret_n = 0;
    if (*ret_inos == nullptr) {
        return -ENOMEM;
    }
    HASH_TABLE_FOR_EACH (link, &table->inodes) {
        (*ret_inos)[(*ret_n)++] = HASH_ENTRY(link, struct inode, link)->ino;
    }
    return 0;
}

void inode_table_limit_lookups(struct inode_table *table, size_t n_inodes)
{
    LOCK_GUARD(&table->lock);
    table->recent_max = n_inodes;
}

static void unlist_locked(struct inode *inode)
{
    if (inode->kernel_state == KERNEL_RECENT) {
        TAILQ_REMOVE(&inode->table->recent, inode, recent_link);
        inode->table->n_recent--;
        assert((inode->table->n_recent == 0) ==
               TAILQ_EMPTY(&inode->table->recent));
        state_move(&inode_kernel_machine, &inode->kernel_state, KERNEL_AGED);
    }
}

/* Take the inodes that the kernel should forget, and return their number.
 * `is_early`: also if less than a batch is left below the limit. */
static size_t take_surplus_locked(struct inode_table *table,
                                  bool is_early,
                                  uint64_t ret_inos[BATCH_MAX])
{
    size_t batch = MIN(table->recent_max / BATCH_SHARE + 1, BATCH_MAX);
    size_t n_taken =
        table->n_recent + (is_early ? batch - 1 : 0) > table->recent_max ? batch
                                                                         : 0;
    size_t n = 0;

    assert(n_taken <= table->n_recent);
    for (size_t i = 0; i < n_taken; i++) {
        struct inode *oldest = TAILQ_FIRST(&table->recent);

        unlist_locked(oldest);
        if (!oldest->pages.is_cached || oldest->attr.size <= PRUNED_SIZE_MAX) {
            ret_inos[n++] = oldest->ino;
        }
    }
    return n;
}

void inode_update_ledger_locked(const struct inode *inode)
{
    Gabion__SavedContent content;
    Gabion__SavedInode saved;

    if (inode->lookups == 0 || inode->table->ledger == nullptr) {
        return;
    }
    gabion__saved_inode__init(&saved);
    saved.ino = inode->ino;
    saved.mode = inode->attr.mode & S_IFMT;
    if (inode->name.text != nullptr) {
        saved.found_in = inode->found_in;
        saved.name = inode->name.text;
        saved.has_lost_name = inode_name_is_lost_locked(inode);
    }
    saved.refused_from = inode->pages.refused_from;
    saved.refused_end = inode->pages.refused_end;
    if (inode->name.is_moving || inode->was_written || inode->generation > 0) {
        gabion__saved_content__init(&content);
        content.is_moving = inode->name.is_moving;
        content.was_written = inode->was_written;
        content.generation = inode->generation;
        saved.content = &content;
    }
    ledger_put(inode->table->ledger, LEDGER_KEY(LEDGER_INODES, inode->ino, 0),
               &saved.base);
}

void inode_lookups_add_locked(struct inode *inode, uint64_t n)
{
    struct inode_table *table = inode->table;

    inode->lookups += n;
    if (inode->lookups == n) {
        inode_update_ledger_locked(inode);
    }
    unlist_locked(inode);
    TAILQ_INSERT_TAIL(&table->recent, inode, recent_link);
    table->n_recent++;
    state_move(&inode_kernel_machine, &inode->kernel_state, KERNEL_RECENT);
}

static void prune_and_unlock(struct inode_table *table, bool is_early)
{
    uint64_t surplus[BATCH_MAX];
    size_t n_surplus = take_surplus_locked(table, is_early, surplus);

    (void)pthread_mutex_unlock(&table->lock);
    if (n_surplus > 0) {
        (void)inode_prune_from_kernel(table, surplus, n_surplus);
    }
}

void inode_lookup_add(struct inode *inode)
{
    (void)pthread_mutex_lock(&inode->table->lock);
    inode_lookups_add_locked(inode, 1);
    prune_and_unlock(inode->table, false);
}

void inode_table_expect_lookups(struct inode_table *table)
{
    (void)pthread_mutex_lock(&table->lock);
    prune_and_unlock(table, true);
}

void inode_lookups_drop_locked(struct inode *inode, uint64_t n)
{
    inode->lookups -= MIN(n, inode->lookups);
    if (inode->lookups == 0 && inode->kernel_state != KERNEL_FORGOTTEN) {
        ledger_erase(inode->table->ledger,
                     LEDGER_KEY(LEDGER_INODES, inode->ino, 0));
        unlist_locked(inode);
        state_move(&inode_kernel_machine, &inode->kernel_state,
                   KERNEL_FORGOTTEN);
    }
}
