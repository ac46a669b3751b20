/* Which inodes without a name this mount still needs.
 *
 * The kernel uses an inode without opening it for bind mounts, FIFOs, O_PATH
 * descriptors and working directories, so an orphan is held until the kernel
 * forgets it. After an unlink by this mount that happens with the last use.
 * After an unlink by another mount the kernel may merely cache the name; it is
 * asked to prune the inode, which has no effect on one that is in use.
 *
 * Pruning proves nothing for a directory, which the cached names below it keep
 * alive, and Linux before 6.18 does not support it. Such *unconfirmed* orphans
 * are held if they are small, and only the latest INODE_UNCONFIRMED_MAX of
 * them.
 */
#include <sys/stat.h>

#include "client/inode/inode_impl.h"

/* How many hash buckets inode_table_list() visits with the lock held. */
constexpr unsigned LIST_BUCKETS = 1024;

bool inode_is_referenced_locked(const struct inode *inode)
{
    return inode != nullptr && (inode->n_open > 0 || inode->lookups > 0);
}

bool inode_is_unlinked_here_locked(const struct inode *inode)
{
    return inode->link_state == LINK_UNLINKED_HERE ||
           inode->link_state == LINK_DISCARDABLE ||
           inode->link_state == LINK_DRAFT;
}

/* Every mount sees a draft as an orphan, and may release it before it gets its
 * name. */
void inode_note_named_locked(struct inode *inode, inode_stamp request_stamp)
{
    if (inode_is_unlinked_here_locked(inode)) {
        state_move(&inode_link_machine, &inode->link_state, LINK_NAMED);
        inode->generation += S_ISDIR(inode->attr.mode) && inode->lookups > 0;
        inode_update_ledger_locked(inode);
    } else if (inode->link_state == LINK_RELEASED &&
               request_stamp > inode->table->released) {
        state_move(&inode_link_machine, &inode->link_state, LINK_NAMED);
    }
}

/* When the table grows meanwhile, no inode moves to an earlier bucket. */
void inode_table_list(struct inode_table *table, struct coarse_set *set)
{
    (void)pthread_mutex_lock(&table->lock);
    for (size_t i = 0; i < hash_table_n_buckets(&table->inodes); i++) {
        for (struct hash_link *link = hash_table_bucket(&table->inodes, i);
             link != nullptr; link = link->next) {
            coarse_set_add(set, HASH_ENTRY(link, struct inode, link)->ino);
        }
        if (i % LIST_BUCKETS == LIST_BUCKETS - 1) {
            (void)pthread_mutex_unlock(&table->lock);
            (void)pthread_mutex_lock(&table->lock);
        }
    }
    (void)pthread_mutex_unlock(&table->lock);
}

/* The first call for an inode displaces the oldest unconfirmed orphan. */
static bool hold_unconfirmed_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;

    if (inode->unconfirmed_number == 0) {
        inode->unconfirmed_number = ++table->n_unconfirmed;
    }
    return inode->attr.allocated <= FILE_INLINE_MAX &&
           table->n_unconfirmed - inode->unconfirmed_number <
               INODE_UNCONFIRMED_MAX;
}

static bool must_hold_locked(struct inode *inode, bool is_pruned)
{
    if (inode != nullptr && inode->n_deferred > 0) {
        return true; /* that op may give a name to a draft */
    }
    if (!inode_is_referenced_locked(inode)) {
        return false;
    }
    if (inode->n_open > 0) {
        return true;
    }
    if (inode->link_state == LINK_RELEASED) {
        return false;
    }
    return inode_is_unlinked_here_locked(inode) ||
           (is_pruned && !S_ISDIR(inode->attr.mode)) ||
           hold_unconfirmed_locked(inode);
}

bool inode_orphaned(struct inode_table *table, uint64_t ino)
{
    const struct inode_info info = inode_info_of(table, ino);
    bool is_pruned = info.is_referenced && info.n_open == 0 &&
                     inode_prune_from_kernel(table, &ino, 1);
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);
    bool is_held = must_hold_locked(inode, is_pruned);

    if (!is_held) {
        inode_trace_locked(table, ino)->released_ino = ino;
        table->released = ++table->clock;
    }
    if (!is_held && inode != nullptr) {
        state_move(&inode_link_machine, &inode->link_state, LINK_RELEASED);
        inode_outdate_attr_locked(inode);
    }
    return is_held;
}

bool inode_discard_on_forget(struct inode_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);
    bool is_referenced = inode_is_referenced_locked(inode);

    if (inode != nullptr && inode->own_state == OWN_BY_FILE_LEASE) {
        is_referenced = true; /* another mount may have it open */
    } else if (is_referenced &&
               state_can_move(&inode_link_machine, inode->link_state,
                              LINK_DISCARDABLE)) {
        state_move(&inode_link_machine, &inode->link_state, LINK_DISCARDABLE);
    }
    return is_referenced;
}

void inode_begin_draft(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->link_state == LINK_NAMED) {
        state_move(&inode_link_machine, &inode->link_state, LINK_DRAFT);
    }
}

bool inode_end_draft(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    bool was_draft = inode->link_state == LINK_DRAFT;

    if (was_draft) {
        state_move(&inode_link_machine, &inode->link_state, LINK_NAMED);
    }
    return was_draft;
}
