/* Verifies stored blocks, and records in the index which are damaged. */
#include <errno.h>
#include <fcntl.h>

#include "storaged/block/block_get.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* Drop the clean pages of a record from the page cache. */
static void drop_cached(const struct segment *segment,
                        const struct index_row *row)
{
    (void)posix_fadvise(segment->fd, (off_t)place_offset(row->place),
                        (off_t)record_size(row->length), POSIX_FADV_DONTNEED);
}

int block_store_check(struct block_store *store, const struct block_info *block)
{
    const struct index_row row = { block->key, block->place, block->length,
                                   DAMAGE_NONE };
    struct segment *segment;
    struct record record;
    int rc =
        segment_set_use(&store->set, place_segment(block->place), &segment);

    if (rc < 0) {
        return rc;
    }
    drop_cached(segment, &row);
    rc = block_get_verify_row(store, &row, &record);
    drop_cached(segment, &row);
    segment_set_release(&store->set, segment);
    if (rc == -EBADMSG || rc == -EIO) {
        rc = block_get_classify_error(store, &row, rc);
    }
    return rc == -EAGAIN ? -ENOENT : rc;
}

static int mark(struct block_store *store,
                uint64_t place,
                enum block_damage damage)
{
    struct index_tx tx;
    int rc;

    (void)pthread_mutex_lock(&store->index_lock);
    rc = index_tx_begin(store, &tx);
    if (rc == 0) {
        rc = block_index_mark_damaged(store->index, place, damage);
        rc = index_tx_end(&tx, block_store_index_result(store, rc));
    }
    (void)pthread_mutex_unlock(&store->index_lock);
    return rc;
}

int block_store_mark_damaged(struct block_store *store,
                             const struct block_info *block)
{
    return mark(store, block->place, DAMAGE_FOUND);
}

int block_store_mark_unreferenced(struct block_store *store,
                                  const struct block_info *block)
{
    return mark(store, block->place, DAMAGE_UNREFERENCED);
}

int block_store_verify(struct block_store *store, const struct block_key *key)
{
    struct block_info block;
    struct index_row row;
    int rc = pending_find(&store->pending, key, &row);
    int mark_rc;

    if (rc == -ENOENT) {
        rc = block_index_lookup(store->index, key, &row);
    }
    if (rc != 0) {
        return rc;
    }
    block = (struct block_info){ row.key, row.place, row.length, row.damage };
    rc = block_store_check(store, &block);
    if (rc != -EBADMSG && rc != -EIO) {
        return rc;
    }
    mark_rc = block_store_mark_damaged(store, &block);
    return mark_rc != 0 ? mark_rc : rc;
}

int block_store_set_variables(struct block_store *store,
                              uint32_t id,
                              const uint64_t *values,
                              uint32_t n)
{
    int rc;

    (void)pthread_mutex_lock(&store->index_lock);
    rc = block_index_begin(store->index);
    for (uint32_t i = 0; i < n && rc == 0; i++) {
        rc = block_index_set_variable(store->index, id + i, values[i]);
    }
    if (rc == 0) {
        rc = block_index_commit(store->index);
    }
    if (rc != 0) {
        block_index_rollback(store->index);
    }
    (void)pthread_mutex_unlock(&store->index_lock);
    return block_store_index_result(store, rc);
}

int block_store_get_variables(struct block_store *store,
                              uint32_t id,
                              uint32_t n,
                              uint64_t *ret_values)
{
    int rc = 0;

    (void)pthread_mutex_lock(&store->index_lock);
    for (uint32_t i = 0; i < n && rc == 0; i++) {
        rc = block_index_get_variable(store->index, id + i, &ret_values[i]);
    }
    (void)pthread_mutex_unlock(&store->index_lock);
    return block_store_index_result(store, rc);
}
