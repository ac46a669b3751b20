#include "storaged/block/block_get.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/log.h"
#include "storaged/block/block_state.h"
#include "storaged/block/dead_range.h"

/* Look up a block in the pending table and the index, bypassing the row cache.
 */
static int look_up_row(struct block_store *store,
                       const struct block_key *key,
                       struct index_row *ret_row)
{
    int rc = pending_find(&store->pending, key, ret_row);

    if (rc == -ENOENT) {
        rc = block_store_index_result(
            store, block_index_lookup(store->index, key, ret_row));
    }
    if (rc == 0) {
        row_cache_put(&store->rows, ret_row);
    }
    return rc;
}

int block_get_find_row(struct block_store *store,
                       const struct block_key *key,
                       struct index_row *ret_row)
{
    return row_cache_find(&store->rows, key, ret_row)
               ? 0
               : look_up_row(store, key, ret_row);
}

static bool is_record_of(const struct record *record,
                         const struct index_row *row)
{
    return record->type == RECORD_BLOCK && record->length == row->length &&
           block_key_compare(&record->key, &row->key) == 0;
}

int block_get_verify_row(struct block_store *store,
                         const struct index_row *row,
                         struct record *ret_record)
{
    uint32_t offset = place_offset(row->place);
    struct segment *segment;
    int rc = segment_set_use(&store->set, place_segment(row->place), &segment);

    if (rc < 0) {
        return rc;
    }
    rc = segment_read_record(store->disk, segment, offset, 0, ret_record);
    if (rc == 0 && !is_record_of(ret_record, row)) {
        rc = -EBADMSG;
    }
    if (rc == 0) {
        rc = segment_verify(store->disk, segment, offset, ret_record);
    }
    segment_set_release(&store->set, segment);
    return rc;
}

static void report_damage(struct block_store *store,
                          const struct index_row *row,
                          int error)
{
    if ((error == -EBADMSG || error == -EIO || error == -ENOENT) &&
        block_store_should_log(store, row->place)) {
        log_warn("damaged block object=%016" PRIx64 "-%" PRIx64
                 " stripe=%u index=%u segment=%" PRIx64 " offset=%u error=%s",
                 row->key.object.session, row->key.object.serial,
                 row->key.stripe, row->key.index, place_segment(row->place),
                 place_offset(row->place), err_text(error));
    }
}

/* Read the header and the payload into `iov`. Returns the bytes read or a
 * negative errno. If the two are not adjacent, readahead fetches them in
 * parallel, so that this or a later blocking read waits for the disk only once.
 */
static ssize_t read_parts(struct block_store *store,
                          const struct segment *segment,
                          uint32_t offset,
                          const struct iovec iov[2],
                          int flags,
                          const struct block_piece *piece)
{
    struct disk *disk = store->disk;
    uint32_t data_at = offset + (uint32_t)iov[0].iov_len + piece->offset;
    ssize_t n_data;
    ssize_t n;

    if (piece->offset == 0) {
        return segment_read(disk, segment, offset, iov, 2, flags);
    }
    if (flags == 0) {
        disk->prefetch(disk, segment->fd, (off_t)data_at, piece->length);
    }
    n = segment_read(disk, segment, offset, iov, 1, flags);
    if (n == -EAGAIN) {
        disk->prefetch(disk, segment->fd, (off_t)data_at, piece->length);
    }
    if (n < 0) {
        return n;
    }
    n_data = segment_read(disk, segment, data_at, &iov[1], 1, flags);
    return n_data < 0 ? n_data : n + n_data;
}

int block_get_check_header(const uint8_t *header,
                           uint64_t salt,
                           const struct index_row *row,
                           struct block_piece *piece)
{
    struct record_place place = { salt, place_offset(row->place) };
    struct record record;
    int rc =
        record_decode(header, record_header_size(row->length), &place, &record);

    if (rc == 0 && !is_record_of(&record, row)) {
        rc = -EBADMSG;
    }
    if (rc == 0) {
        memcpy(piece->checksums,
               record.checksums + piece->offset / CHECKSUM_UNIT,
               checksum_units(piece->length) * sizeof *piece->checksums);
    }
    return rc;
}

/* Read the planned range of the block at `row`. */
static int read_piece(struct block_store *store,
                      const struct index_row *row,
                      int flags,
                      struct block_piece *piece)
{
    uint32_t offset = place_offset(row->place);
    uint32_t header_size = record_header_size(row->length);
    uint8_t header[RECORD_HEADER_MAX];
    struct iovec iov[2] = { { header, header_size },
                            { piece->buf->data, piece->length } };
    struct segment *segment;
    uint64_t salt;
    ssize_t n;
    int rc = segment_set_use(&store->set, place_segment(row->place), &segment);

    if (rc < 0) {
        return rc;
    }
    salt = segment->salt;
    n = read_parts(store, segment, offset, iov, flags, piece);
    segment_set_release(&store->set, segment);
    if (n < 0) {
        return (int)n;
    }
    if ((size_t)n < header_size + piece->length) {
        return -EBADMSG;
    }
    return block_get_check_header(header, salt, row, piece);
}

int block_get_plan_piece(const struct index_row *row,
                         uint32_t offset,
                         uint32_t length,
                         struct block_piece *ret_piece)
{
    uint32_t end;

    if (row->length == 0 || row->length > RECORD_PAYLOAD_MAX) {
        return -EBADMSG;
    }
    if (length == 0 || offset >= row->length) {
        return -EINVAL;
    }
    end = length < row->length - offset ? offset + length : row->length;
    end = (end + CHECKSUM_UNIT - 1) & ~(CHECKSUM_UNIT - 1);
    ret_piece->offset = offset & ~(CHECKSUM_UNIT - 1);
    ret_piece->length =
        (end < row->length ? end : row->length) - ret_piece->offset;
    ret_piece->start = 0;
    ret_piece->block_length = row->length;
    return 0;
}

/* The erased places are consulted before the index: a place that is no longer
 * listed there belongs to a transaction that has ended. */
int block_get_classify_error(struct block_store *store,
                             const struct index_row *row,
                             int error)
{
    bool is_erased = erase_tracker_contains(&store->erase_tracker, row->place);
    struct index_row now;
    int rc = look_up_row(store, &row->key, &now);

    if (rc < 0) {
        return rc;
    }
    if (now.place != row->place) {
        return -EAGAIN;
    }
    if (is_erased) {
        return -ENOENT;
    }
    report_damage(store, row, error);
    return error;
}

/* Whether `row` is certainly still that of its block. */
static bool is_current(struct block_store *store, const struct index_row *row)
{
    struct index_row now;

    return !erase_tracker_contains(&store->erase_tracker, row->place) &&
           look_up_row(store, &row->key, &now) == 0 && now.place == row->place;
}

static int get_once(struct block_store *store,
                    const struct index_row *row,
                    uint32_t offset,
                    uint32_t length,
                    int flags,
                    struct block_piece *ret_piece)
{
    uint64_t generation = erase_tracker_generation(&store->erase_tracker);
    int rc = block_get_plan_piece(row, offset, length, ret_piece);

    if (rc < 0) {
        return rc;
    }
    ret_piece->buf = buf_new(ret_piece->length);
    if (ret_piece->buf == nullptr) {
        return -ENOMEM;
    }
    rc = read_piece(store, row, flags, ret_piece);
    /* A valid header does not prove that the payload was not erased. */
    if (rc == 0 &&
        (erase_tracker_has_changed(&store->erase_tracker, generation) ||
         dead_range_may_overlap(ret_piece->buf->data, ret_piece->length)) &&
        checksum_verify(ret_piece->buf->data, ret_piece->length,
                        ret_piece->checksums) >= 0 &&
        (flags != 0 || !is_current(store, row))) {
        rc = -EBADMSG;
    }
    if (rc < 0) {
        buf_unref(ret_piece->buf);
        ret_piece->buf = nullptr;
    }
    return rc;
}

/* Read using only the row cache and the page cache. Any failure is -EAGAIN. */
static int get_cached(struct block_store *store,
                      const struct block_key *key,
                      uint32_t offset,
                      uint32_t length,
                      struct block_piece *ret_piece)
{
    struct index_row row;

    if (!row_cache_find(&store->rows, key, &row) ||
        get_once(store, &row, offset, length, RWF_NOWAIT, ret_piece) < 0) {
        return -EAGAIN;
    }
    return 0;
}

static int get_blocking(struct block_store *store,
                        const struct block_key *key,
                        uint32_t offset,
                        uint32_t length,
                        struct block_piece *ret_piece)
{
    struct index_row row;
    int rc;

    do {
        rc = block_get_find_row(store, key, &row);
        if (rc < 0) {
            return rc;
        }
        rc = get_once(store, &row, offset, length, 0, ret_piece);
        if (rc == 0 || rc == -ENOMEM) {
            return rc;
        }
        rc = block_get_classify_error(store, &row, rc);
    } while (rc == -EAGAIN);
    return rc;
}

void block_get_count(struct block_store *store, const struct block_piece *piece)
{
    (void)__atomic_add_fetch(&store->counts.gets, 1, __ATOMIC_RELAXED);
    (void)__atomic_add_fetch(&store->counts.get_bytes, piece->length,
                             __ATOMIC_RELAXED);
}

int block_store_get(struct block_store *store,
                    const struct block_key *key,
                    uint32_t offset,
                    uint32_t length,
                    bool cached,
                    struct block_piece *ret_piece)
{
    int rc;

    rc = cached ? get_cached(store, key, offset, length, ret_piece)
                : get_blocking(store, key, offset, length, ret_piece);
    if (rc == 0) {
        block_get_count(store, ret_piece);
    }
    return rc;
}
