#include "client/inode/inode_program.h"

#include <assert.h>

#include "cluster/meta/ino.h"
#include "common/array.h"

#include "client/inode/inode_impl.h"

/* The index of the inode in the table's `programs`, or their number. */
static size_t find_locked(const struct inode *inode)
{
    const struct inode_table *table = inode->table;
    size_t i = 0;

    while (i < table->n_programs && table->programs[i].ino != inode->ino) {
        i++;
    }
    return i;
}

int inode_program_begin(struct inode *inode)
{
    struct inode_table *table = inode->table;
    LOCK_GUARD(&table->lock);
    size_t i = find_locked(inode);

    if (i == table->n_programs) {
        int rc = ARRAY_GROW(&table->programs, table->n_programs);

        if (rc != 0) {
            return rc;
        }
        table->programs[table->n_programs++] =
            (struct inode_program){ .ino = inode->ino };
    }
    table->programs[i].n_handles++;
    return 0;
}

void inode_program_end(struct inode *inode)
{
    struct inode_table *table = inode->table;
    LOCK_GUARD(&table->lock);
    size_t i = find_locked(inode);

    assert(i < table->n_programs);
    if (--table->programs[i].n_handles == 0) {
        table->programs[i] = table->programs[--table->n_programs];
    }
}

size_t inode_program_list(struct inode_table *table,
                          uint32_t shard,
                          uint64_t ret_inos[RUNNING_PROGRAMS_MAX])
{
    size_t n = 0;

    (void)pthread_mutex_lock(&table->lock);
    for (size_t i = 0; i < table->n_programs && n < RUNNING_PROGRAMS_MAX; i++) {
        if (table->shards[ino_slot(table->programs[i].ino)] == shard) {
            ret_inos[n++] = table->programs[i].ino;
        }
    }
    (void)pthread_mutex_unlock(&table->lock);
    if (n > 0) {
        inode_table_use_term(table, shard);
    }
    return n;
}

static struct inode_term *term_locked(const struct inode *inode)
{
    return &inode->table->terms[inode->table->shards[ino_slot(inode->ino)]];
}

void inode_program_note_none(struct inode *inode,
                             inode_stamp request_stamp,
                             bool is_for_shard)
{
    LOCK_GUARD(&inode->table->lock);
    inode->may_run_elsewhere = inode->owned > request_stamp;
    if (is_for_shard) {
        term_locked(inode)->no_programs = request_stamp;
    }
}

bool inode_program_may_run_elsewhere(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return !inode_is_owned_locked(inode) ||
           (inode->may_run_elsewhere &&
            inode->owned > term_locked(inode)->no_programs);
}
