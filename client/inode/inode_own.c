/* Owned inodes, which no other mount knows or may change. Incrementing the
 * table's epoch disowns them all at once. */
#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"

#include "client/inode/inode_impl.h"

bool inode_is_owned_locked(const struct inode *inode)
{
    return inode->own_epoch == inode->table->own_epoch &&
           clock_boot_ms() < inode->table->owned_until_ms;
}

static void end_draining_locked(struct inode *inode)
{
    struct inode_term *term = &inode->table->terms[inode->draining_shard];

    if (inode->own_state == OWN_DRAINING) {
        assert(term->n_draining > 0);
        state_move(&inode_own_machine, &inode->own_state, OWN_NONE);
        term->n_draining--;
        (void)pthread_cond_broadcast(&inode->table->removed);
    }
}

void inode_own(struct inode *inode,
               const Gabion__Attr *attr,
               bool has_file_lease)
{
    LOCK_GUARD(&inode->table->lock);
    inode->touched = ++inode->table->clock;
    inode->own_epoch = inode->table->own_epoch;
    inode->owned = inode->touched;
    inode->may_run_elsewhere = has_file_lease;
    end_draining_locked(inode); /* the new lease covers those changes */
    state_move(&inode_own_machine, &inode->own_state,
               has_file_lease ? OWN_BY_FILE_LEASE : OWN_BY_DIRECTORY);
    inode_drop_xattrs_locked(inode);
    inode_set_attr_locked(inode, attr);
    inode->attr.is_shared = false;
}

void inode_add_file_lease(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->own_state == OWN_BY_DIRECTORY) {
        state_move(&inode_own_machine, &inode->own_state, OWN_BY_FILE_LEASE);
    }
}

bool inode_begin_owned(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    bool is_owned = inode_is_owned_locked(inode);

    inode->n_owned_uses += is_owned;
    return is_owned;
}

void inode_end_owned(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    assert(inode->n_owned_uses > 0);
    if (--inode->n_owned_uses == 0) {
        end_draining_locked(inode);
    }
}

bool inode_await_disowned(struct inode_table *table,
                          uint32_t shard,
                          int64_t until_ms)
{
    LOCK_GUARD(&table->lock);
    while (table->terms[shard].n_draining > 0 &&
           clock_cond_wait(&table->removed, &table->lock, until_ms)) {
    }
    return table->terms[shard].n_draining == 0;
}

static void disown_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;

    state_move(&inode_own_machine, &inode->own_state,
               inode->n_owned_uses > 0 ? OWN_DRAINING : OWN_NONE);
    inode->own_epoch = 0;
    inode_pages_disowned_locked(inode);
    inode_outdate_attr_locked(inode);
    inode_drop_xattrs_locked(inode);
    if (inode->own_state == OWN_DRAINING) {
        inode->draining_shard = table->shards[ino_slot(inode->ino)];
        table->terms[inode->draining_shard].n_draining++;
    }
}

void inode_disown_removed_locked(struct inode *inode)
{
    if (inode->own_state == OWN_BY_DIRECTORY &&
        inode->link_state != LINK_NAMED && inode->attr.nlink == 0 &&
        inode->n_open + inode->n_changing + inode->n_deferred == 0) {
        disown_locked(inode);
    }
}

bool inode_disown(struct inode_table *table, uint64_t ino)
{
    struct inode *inode;
    bool was_own;

    (void)pthread_mutex_lock(&table->lock);
    inode = inode_find_locked(table, ino);
    was_own = inode != nullptr && inode->own_epoch != 0;
    if (was_own) {
        disown_locked(inode);
    }
    (void)pthread_mutex_unlock(&table->lock);
    if (was_own) {
        inode_invalidate_kernel_attr(table, ino);
    }
    return was_own;
}

bool inode_try_disown(struct inode_table *table, uint64_t ino)
{
    const struct inode *inode;

    (void)inode_disown(table, ino);
    LOCK_GUARD(&table->lock);
    inode = inode_find_locked(table, ino);
    return inode == nullptr || inode->n_owned_uses == 0;
}

void inode_disown_all(struct inode_table *table)
{
    LOCK_GUARD(&table->lock);
    table->own_epoch++;
    inode_pages_rouse_all_locked(table);
}

void inode_table_extend_ownership(struct inode_table *table, int64_t until_ms)
{
    LOCK_GUARD(&table->lock);
    table->owned_until_ms = until_ms;
}

bool inode_table_ownership_is_valid(struct inode_table *table)
{
    int64_t now_ms = clock_boot_ms();

    LOCK_GUARD(&table->lock);
    return now_ms < table->owned_until_ms;
}

void inode_edit_apply(const struct inode_edit *edit, Gabion__Attr *attr)
{
    const Gabion__SetAttr *set = &edit->set;

    if ((set->valid & SET_ATTR_MODE) != 0) {
        attr->mode = (attr->mode & S_IFMT) | (set->mode & 07777u);
    }
    if ((set->valid & SET_ATTR_UID) != 0) {
        attr->uid = set->uid;
    }
    if ((set->valid & SET_ATTR_GID) != 0) {
        attr->gid = set->gid;
    }
    if ((set->valid & SET_ATTR_ATIME) != 0) {
        attr->atime_ns = set->atime_ns;
    }
    if ((set->valid & SET_ATTR_MTIME) != 0) {
        attr->mtime_ns = set->mtime_ns;
    }
    if (edit->moved_to != 0 && attr->parent != 0 && attr->nlink == 1) {
        attr->parent = edit->moved_to;
    }
    attr->ctime_ns = edit->ctime_ns;
    attr->nlink += (uint32_t)edit->n_links;
    attr->size += (uint64_t)(int64_t)edit->n_names;
}

void inode_edit(struct inode_table *table,
                uint64_t ino,
                const struct inode_edit *edit)
{
    struct inode_change change;
    struct inode *inode;
    bool is_known;

    (void)pthread_mutex_lock(&table->lock);
    inode = inode_find_locked(table, ino);
    is_known = inode != nullptr &&
               (inode_is_owned_locked(inode) || edit->moved_to != 0) &&
               inode_is_fresh_locked(inode);
    if (is_known) {
        inode->touched = ++table->clock;
        inode_edit_apply(edit, &inode->attr);
    }
    (void)pthread_mutex_unlock(&table->lock);
    if (!is_known) {
        inode_change_begin(table, ino, &change);
        inode_change_end(&change, nullptr);
    }
}

/* ---------------------------------------------------------------- deferred */

int inode_defer(struct inode_table *table, const uint64_t *inos, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct inode *inode;

        if (inode_get(table, inos[i], &inode) != 0) {
            inode_deferred_done(table, inos, i);
            return -ENOMEM;
        }
        LOCK_GUARD(&table->lock);
        inode->n_deferred++; /* and keep the reference */
    }
    return 0;
}

void inode_note_edit(struct inode_table *table, uint64_t ino, int64_t ctime_ns)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);

    if (inode != nullptr) {
        inode->edited_ns = ctime_ns;
    }
}

void inode_deferred(struct inode_table *table,
                    const uint64_t *inos,
                    size_t n,
                    uint64_t order)
{
    LOCK_GUARD(&table->lock);
    for (size_t i = 0; i < n; i++) {
        struct inode *inode = inode_find_locked(table, inos[i]);

        if (inode != nullptr && order > inode->last_deferred) {
            inode->last_deferred = order;
        }
    }
}

void inode_deferred_done(struct inode_table *table,
                         const uint64_t *inos,
                         size_t n)
{
    for (size_t i = 0; i < n && inos[i] != 0; i++) {
        struct inode *inode;

        (void)pthread_mutex_lock(&table->lock);
        inode = inode_find_locked(table, inos[i]);
        assert(inode != nullptr && inode->n_deferred > 0);
        inode->n_deferred--;
        inode->arrived = ++table->clock;
        inode->refs--;
        inode_release_and_unlock(inode, nullptr);
    }
}
