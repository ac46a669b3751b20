#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/memory/slices.h"
#include "storaged/block/block_check.h"
#include "storaged/block/block_get.h"
#include "storaged/block/block_state.h"
#include "storaged/state/bad_sector.h"

/* A record may meet a bad sector in its run, and then at the end of the log. */
constexpr int APPEND_ATTEMPTS = 3;

enum put_kind {
    PUT_BUFFERED,
    PUT_USING_RESERVE,
    PUT_WITHOUT_RUN,
    PUT_DIRECT
};

static int check_payload(const struct block_payload *payload)
{
    size_t size = 0;
    const struct slices slices = { .iov = payload->iov,
                                   .n_iov = payload->n_iov };

    for (size_t i = 0; i < payload->n_iov; i++) {
        size += payload->iov[i].iov_len;
    }
    if (size != payload->length || size == 0 || size > RECORD_PAYLOAD_MAX) {
        return -EINVAL;
    }
    return slices_verify(&slices, payload->checksums) ? 0 : -EBADMSG;
}

/* Write a record unless the file was removed or truncated (-ESTALE): the write
 * would restore the file's size and hide the loss. */
static int write_checked(struct block_store *store,
                         const struct reservation *reservation,
                         const struct record *record,
                         const struct block_payload *payload)
{
    struct segment *segment = reservation->segment;
    uint32_t size = __atomic_load_n(&segment->file_size, __ATOMIC_ACQUIRE);
    uint32_t end = reservation->offset + record_header_size(record->length) +
                   record->length;
    struct stat status;
    int rc;

    if (fstat(segment->fd, &status) < 0) {
        return -errno;
    }
    if (status.st_nlink == 0 || status.st_size < (off_t)size) {
        return -ESTALE;
    }
    rc = reservation->is_direct
             ? direct_io_write(store, segment, reservation->offset, record,
                               payload)
             : -EINVAL;
    if (rc == 0) {
        end = reservation->offset + reservation->size;
    } else if (rc == -EINVAL) {
        rc = segment_write(store->disk, segment, reservation->offset, record,
                           payload);
    }
    while (rc == 0 && size < end &&
           !__atomic_compare_exchange_n(&segment->file_size, &size, end, false,
                                        __ATOMIC_RELEASE, __ATOMIC_ACQUIRE)) {
    }
    return rc;
}

/* After a failed write, return the place of a bad sector that explains it, or
 * 0. The kernel reads the sectors that a write covers in part, and the last one
 * of a file that it extends. */
static uint64_t find_bad_sector(const struct reservation *reservation)
{
    const struct segment *segment = reservation->segment;
    const uint32_t ends[] = {
        reservation->offset + 1, reservation->offset + reservation->size,
        __atomic_load_n(&segment->file_size, __ATOMIC_ACQUIRE)
    };

    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        if (ends[i] > 0 &&
            bad_sector_is_in(segment->fd, ends[i] - 1, ends[i])) {
            return place_make(segment, ends[i] - 1);
        }
    }
    return 0;
}

/* Errors: also -EAGAIN a bad sector is in the way, and its segment is sealed */
static int write_or_cancel(struct block_store *store,
                           struct reservation *reservation,
                           const struct record *record,
                           const struct block_payload *payload)
{
    int rc = write_checked(store, reservation, record, payload);
    uint64_t bad = bad_sector_may_cause(rc) ? find_bad_sector(reservation) : 0;

    if (bad != 0) {
        segment_set_seal(&store->set, reservation->segment);
        (void)segment_set_close_runs(&store->set, false);
        block_check_sector(store, bad);
        rc = -EAGAIN;
    }
    if (rc < 0) {
        /* Cancelling the reservation would also change the file's size. */
        (void)segment_set_complete(&store->set, reservation, rc == -ESTALE);
    }
    return rc;
}

static int reserve(struct block_store *store,
                   const struct record *record,
                   const struct block_payload *payload,
                   enum put_kind kind,
                   struct reservation *ret_reservation)
{
    bool may_have_run = record->type == RECORD_BLOCK && kind != PUT_WITHOUT_RUN;

    for (;;) {
        int rc = segment_set_reserve(
            &store->set, may_have_run ? &record->key.object : nullptr,
            payload->stream, record_size(record->length), kind == PUT_DIRECT,
            ret_reservation);

        if (rc != -ERESTART) {
            return rc;
        }
        rc = block_store_sync(store);
        if (rc != 0) {
            return rc;
        }
    }
}

static int append(struct block_store *store,
                  const struct record *record,
                  const struct block_payload *payload,
                  enum put_kind kind,
                  struct reservation *ret_reservation)
{
    int rc = -EAGAIN;

    for (int i = 0; i < APPEND_ATTEMPTS && rc == -EAGAIN; i++) {
        rc = reserve(store, record, payload, kind, ret_reservation);
        if (rc == 0) {
            rc = write_or_cancel(store, ret_reservation, record, payload);
        }
    }
    switch (rc) {
    case 0:
    case -ENOSPC:
    case -ENOMEM:
        return rc;
    case -ENOENT: /* the directory of segments */
        block_store_fail(store, "write", -ESTALE);
        return -EIO;
    case -EDQUOT:
        return -ENOSPC;
    case -EMFILE:
    case -ENFILE:
        return -EIO;
    default:
        block_store_fail(store, "write", rc);
        return -EIO;
    }
}

int block_store_append(struct block_store *store,
                       const struct record *record,
                       const struct block_payload *payload,
                       struct reservation *ret_reservation)
{
    /* Where holes count as used, those of runs would have the copies that
     * compaction makes compacted again. */
    return append(store, record, payload,
                  segment_set_counts_holes(&store->set) ? PUT_WITHOUT_RUN
                                                        : PUT_BUFFERED,
                  ret_reservation);
}

/* Return 0 if the block is already stored with the same bytes.
 * Errors: -ENOENT it is missing or damaged; -EEXIST its bytes differ; -EIO,
 * -ENOMEM */
static int compare_stored(struct block_store *store,
                          const struct index_row *row,
                          const struct block_payload *payload)
{
    struct record record;
    int rc = block_get_verify_row(store, row, &record);

    if (rc == 0) {
        return record.length == payload->length &&
                       memcmp(record.checksums, payload->checksums,
                              checksum_units(record.length) *
                                  sizeof *payload->checksums) == 0
                   ? 0
                   : -EEXIST;
    }
    if (rc == -ENOMEM) {
        return rc;
    }
    rc = block_get_classify_error(store, row, rc);
    return rc == -ENOMEM ? rc : -ENOENT;
}

/* Store a block whose key is claimed. `row` is its pending row. On success the
 * caller completes `*ret_reservation`, unless its segment is NULL because the
 * block was already stored. */
static int put_claimed(struct block_store *store,
                       const struct block_payload *payload,
                       enum put_kind kind,
                       struct index_row *row,
                       struct reservation *ret_reservation)
{
    struct record record = { .type = RECORD_BLOCK,
                             .key = row->key,
                             .length = payload->length };
    struct block_key key = row->key;
    bool is_replacement;
    int rc = 0;

    if (row->place == 0) {
        rc = block_store_index_result(
            store, block_index_lookup(store->index, &key, row));
        if (rc == 0) {
            pending_mark_indexed(&store->pending, &key);
        }
    }
    is_replacement = rc == 0;
    if (rc == 0) {
        rc = row->damage != DAMAGE_NONE ? -ENOENT
                                        : compare_stored(store, row, payload);
    }
    if (rc != -ENOENT) {
        return rc;
    }
    rc = space_take(&store->space, record_size(payload->length),
                    kind == PUT_USING_RESERVE);
    if (rc < 0) {
        return rc;
    }
    memcpy(record.checksums, payload->checksums,
           checksum_units(payload->length) * sizeof *payload->checksums);
    if (is_replacement) {
        /* Recovery takes the later copy, and a run may precede the old one. */
        (void)segment_set_close_runs(&store->set, false);
    }
    rc = append(store, &record, payload, kind, ret_reservation);
    if (rc == 0) {
        *row = (struct index_row){
            key, place_make(ret_reservation->segment, ret_reservation->offset),
            payload->length, DAMAGE_NONE
        };
    }
    return rc;
}

static int put(struct block_store *store,
               const struct block_key *key,
               const struct block_payload *payload,
               enum put_kind kind)
{
    struct reservation reservation = { .segment = nullptr };
    struct index_row row;
    bool is_new;
    size_t n_rows;
    int rc = check_payload(payload);

    if (rc < 0) {
        return rc;
    }
    if (block_store_has_failed(store)) {
        return -EIO;
    }
    rc = pending_claim(&store->pending, key, &row);
    if (rc < 0) {
        return rc;
    }
    rc = put_claimed(store, payload, kind, &row, &reservation);
    is_new = rc == 0 && reservation.segment != nullptr;
    n_rows = pending_release(&store->pending, key, is_new ? &row : nullptr);
    if (is_new) {
        bool needs_writeback =
            segment_set_complete(&store->set, &reservation, true);

        row_cache_put(&store->rows, &row);
        block_flusher_notify(store, n_rows, needs_writeback);
    }
    if (rc == 0) {
        (void)__atomic_add_fetch(&store->counts.puts, 1, __ATOMIC_RELAXED);
        (void)__atomic_add_fetch(&store->counts.put_bytes, payload->length,
                                 __ATOMIC_RELAXED);
    }
    return rc;
}

int block_store_put(struct block_store *store,
                    const struct block_key *key,
                    const struct block_payload *payload)
{
    return put(store, key, payload, PUT_BUFFERED);
}

int block_store_put_using_reserve(struct block_store *store,
                                  const struct block_key *key,
                                  const struct block_payload *payload)
{
    return put(store, key, payload, PUT_USING_RESERVE);
}

int block_store_put_direct(struct block_store *store,
                           const struct block_key *key,
                           const struct block_payload *payload)
{
    return put(store, key, payload,
               direct_io_suits_put(store, payload->length) ? PUT_DIRECT
                                                           : PUT_BUFFERED);
}
