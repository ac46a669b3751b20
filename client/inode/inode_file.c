/* The open files of inodes, and the idle files that are kept for the next
 * open. */
#include <assert.h>

#include "client/inode/inode_impl.h"

/* -------------------------------------------------------------- idle files */

static void idle_remove_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;

    if (inode->file_state != INODE_FILE_IDLE) {
        return;
    }
    TAILQ_REMOVE(&table->idle, inode, idle_link);
    table->n_idle--;
    assert((table->n_idle == 0) == TAILQ_EMPTY(&table->idle));
    state_move(&inode_file_machine, &inode->file_state, INODE_FILE_USED);
}

struct file *inode_take_file_locked(struct inode *inode)
{
    struct file *file = inode->file;

    idle_remove_locked(inode);
    if (file != nullptr) {
        state_move(&inode_file_machine, &inode->file_state, INODE_FILE_NONE);
    }
    inode->file = nullptr;
    return file;
}

struct file *inode_retire_file_locked(struct inode *inode)
{
    struct inode_table *table = inode->table;

    if (inode->file == nullptr || inode->n_open > 0) {
        return nullptr;
    }
    if (inode->attr_state != ATTR_UNKNOWN && inode->attr.nlink == 0) {
        return inode_take_file_locked(inode);
    }
    if (inode->file_state != INODE_FILE_IDLE) {
        TAILQ_INSERT_TAIL(&table->idle, inode, idle_link);
        table->n_idle++;
        state_move(&inode_file_machine, &inode->file_state, INODE_FILE_IDLE);
    }
    return table->n_idle > table->idle_max
               ? inode_take_file_locked(TAILQ_FIRST(&table->idle))
               : nullptr;
}

/* -------------------------------------------------------------- open files */

int inode_open(struct inode *inode, struct file **ret_file)
{
    struct inode_table *table = inode->table;
    struct file *file;
    struct file *surplus = nullptr;
    int rc;

    (void)pthread_mutex_lock(&table->lock);
    inode->n_open++;
    while (inode->n_removing > 0) {
        (void)pthread_cond_wait(&table->removed, &table->lock);
    }
    idle_remove_locked(inode);
    file = inode->file;
    (void)pthread_mutex_unlock(&table->lock);
    if (ret_file != nullptr) {
        *ret_file = file;
    }
    if (file != nullptr || ret_file == nullptr) {
        return 0;
    }
    rc = file_get(table->store, inode->ino, &file);
    if (rc != 0) {
        inode_close(inode);
        return rc;
    }
    (void)pthread_mutex_lock(&table->lock);
    if (inode->file == nullptr) {
        state_move(&inode_file_machine, &inode->file_state, INODE_FILE_USED);
        inode->file = file;
    } else {
        surplus = file;
    }
    *ret_file = inode->file;
    (void)pthread_mutex_unlock(&table->lock);
    file_put(surplus);
    return 0;
}

int inode_hold(struct inode_table *table,
               uint64_t ino,
               struct file **ret_file,
               struct inode **ret_inode)
{
    struct inode *inode;
    int rc = inode_get(table, ino, &inode);

    if (rc == 0) {
        rc = inode_open(inode, ret_file);
        inode_put(inode);
    }
    *ret_inode = rc == 0 ? inode : nullptr;
    return rc;
}

void inode_close(struct inode *inode)
{
    (void)pthread_mutex_lock(&inode->table->lock);
    assert(inode->n_open > 0);
    inode->n_open--;
    inode_release_and_unlock(inode, inode_retire_file_locked(inode));
}

/* The store keeps a dirty file even after the inode has dropped it. */
struct file *inode_find_file(struct inode *inode)
{
    struct file_store *store = inode->table->store;

    return store != nullptr ? file_find(store, inode->ino) : nullptr;
}
