/* Verifies stored blocks, and records in the index which are damaged. */
#include "storaged/block/block_check.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>

#include "common/thread/lock_guard.h"
#include "storaged/block/block_get.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"
#include "storaged/state/bad_sector.h"

/* The blocks of one long read begin within this many bytes. A request may have
 * to wait for them, 20 ms on a hard disk. */
constexpr unsigned RUN_SIZE = 4u << 20;

/* The kernel may cut a longer prefetch to the disk's readahead size. */
constexpr unsigned PREFETCH_SIZE = 128u << 10;

/* Neighbouring blocks of one segment. */
struct run {
    struct segment *segment; /* counted by n_users */
    uint32_t from;
    uint32_t end;
    size_t n_blocks;
};

/* After an error of segment_set_use(), the run has one block and no segment. */
static int open_run(struct block_store *store,
                    const struct block_info *blocks,
                    size_t n,
                    struct run *ret_run)
{
    uint64_t number = place_segment(blocks[0].place);
    size_t last = 0;
    int rc = segment_set_use(&store->set, number, &ret_run->segment);

    assert(n > 0);
    while (rc == 0 && last + 1 < n &&
           place_segment(blocks[last + 1].place) == number &&
           blocks[last + 1].place - blocks[0].place < RUN_SIZE / RECORD_ALIGN) {
        last++;
    }
    ret_run->from = place_offset(blocks[0].place);
    ret_run->end =
        place_offset(blocks[last].place) + record_size(blocks[last].length);
    ret_run->n_blocks = last + 1;
    return rc;
}

static void prefetch(struct disk *disk, const struct run *run)
{
    for (off_t at = run->from & ~(CHECKSUM_UNIT - 1); at < run->end;
         at += PREFETCH_SIZE) {
        disk->prefetch(disk, run->segment->fd, at,
                       MIN(PREFETCH_SIZE, run->end - at));
    }
}

/* Drop the clean pages of a run from the page cache. */
static void drop_cached(const struct run *run)
{
    (void)posix_fadvise(run->segment->fd, (off_t)run->from,
                        (off_t)(run->end - run->from), POSIX_FADV_DONTNEED);
}

size_t block_check_prefetch(struct block_store *store,
                            const struct block_info *blocks,
                            size_t n)
{
    struct run run;

    if (open_run(store, blocks, n, &run) == 0) {
        prefetch(store->disk, &run);
        segment_set_release(&store->set, run.segment);
    }
    return run.n_blocks;
}

static int verify(struct block_store *store, const struct block_info *block)
{
    const struct index_row row = { block->key, block->place, block->length,
                                   DAMAGE_NONE };
    struct record record;
    int rc = block_get_verify_row(store, &row, &record);

    if (rc == -EBADMSG || rc == -EIO) {
        rc = block_get_classify_error(store, &row, rc);
    }
    return rc == -EAGAIN ? -ENOENT : rc;
}

size_t block_store_check_run(struct block_store *store,
                             const struct block_info *blocks,
                             size_t n,
                             int *ret_results)
{
    struct run run;

    ret_results[0] = open_run(store, blocks, n, &run);
    if (ret_results[0] != 0) {
        return 1;
    }
    drop_cached(&run);
    prefetch(store->disk, &run);
    for (size_t i = 0; i < run.n_blocks; i++) {
        ret_results[i] = verify(store, &blocks[i]);
        /* A disk can spend seconds on each unreadable block. */
        if (ret_results[i] == -EIO) {
            run.n_blocks = i + 1;
        }
    }
    drop_cached(&run);
    segment_set_release(&store->set, run.segment);
    return run.n_blocks;
}

int block_store_check(struct block_store *store, const struct block_info *block)
{
    int rc;

    (void)block_store_check_run(store, block, 1, &rc);
    return rc;
}

/* The row cache is bypassed, because it does not record damage. */
static int find_row(struct block_store *store,
                    const struct block_key *key,
                    struct index_row *ret_row)
{
    int rc = pending_find(&store->pending, key, ret_row);

    return rc == -ENOENT ? block_index_lookup(store->index, key, ret_row) : rc;
}

static int mark(struct block_store *store,
                const struct block_info *block,
                enum block_damage damage)
{
    struct index_tx tx;
    struct index_row row;
    bool is_new;
    int rc;

    LOCK_GUARD(&store->index_lock);
    is_new = find_row(store, &block->key, &row) == 0 &&
             row.place == block->place && row.damage == DAMAGE_NONE;
    rc = index_tx_begin(store, &tx);
    if (rc == 0) {
        rc = block_index_mark_damaged(store->index, block->place, damage);
        rc = index_tx_end(&tx, block_store_index_result(store, rc));
    }
    store->n_marked += rc == 0 && is_new;
    return rc;
}

int block_store_mark_damaged(struct block_store *store,
                             const struct block_info *block)
{
    return mark(store, block, DAMAGE_FOUND);
}

int block_store_mark_unreferenced(struct block_store *store,
                                  const struct block_info *block)
{
    return mark(store, block, DAMAGE_UNREFERENCED);
}

uint64_t block_store_n_marked(const struct block_store *store)
{
    return store->n_marked;
}

int block_store_verify(struct block_store *store, const struct block_key *key)
{
    struct block_info block;
    struct index_row row;
    int rc = find_row(store, key, &row);
    int mark_rc;

    if (rc != 0) {
        return rc;
    }
    if (row.damage != DAMAGE_NONE) {
        return -EBADMSG;
    }
    block = (struct block_info){ row.key, row.place, row.length, row.damage };
    rc = block_store_check(store, &block);
    if (rc != -EBADMSG && rc != -EIO) {
        return rc;
    }
    mark_rc = block_store_mark_damaged(store, &block);
    return mark_rc != 0 ? mark_rc : rc;
}

static bool find_below(struct block_store *store, struct index_row *row)
{
    struct index_row above;

    LOCK_GUARD(&store->index_lock);
    return block_index_neighbours(store->index, row->place, row, &above) == 0 &&
           row->place != 0;
}

void block_check_sector(struct block_store *store, uint64_t place)
{
    const uint64_t n_places = BAD_SECTOR_SIZE / RECORD_ALIGN;
    uint64_t first = place - place % n_places;
    struct index_row row = { .place = first + n_places };
    int rc = index_tx_flush(store);

    while (rc != -ENOMEM && find_below(store, &row) &&
           row.place + record_size(row.length) / RECORD_ALIGN > first) {
        rc = block_store_verify(store, &row.key);
    }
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
