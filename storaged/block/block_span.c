#include "storaged/block/block_span.h"

#include <assert.h>
#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "storaged/block/block_get.h"
#include "storaged/block/block_state.h"
#include "storaged/block/dead_range.h"
#include "storaged/block/direct_buf.h"

constexpr unsigned SPAN_SIZE_MAX = DIRECT_BUF_SIZE - DIRECT_ALIGN;

/* A span includes gaps of up to this many bytes. */
constexpr unsigned GAP_MAX = 64u << 10;

static uint32_t end_of(const struct index_row *row)
{
    return place_offset(row->place) + record_header_size(row->length) +
           row->length;
}

/* A read with RWF_NOWAIT would load the missing pages. */
bool block_span_is_cached(struct block_store *store,
                          const struct index_row *row)
{
    unsigned char pages[RECORD_PAYLOAD_MAX / DIRECT_ALIGN + 2];
    uint32_t page_size = (uint32_t)sysconf(_SC_PAGESIZE);
    uint32_t from = place_offset(row->place) & ~(page_size - 1);
    uint32_t size = end_of(row) - from;
    struct segment *segment;
    bool is_cached;
    void *map;

    assert(row->length <= RECORD_PAYLOAD_MAX);
    if (segment_set_use(&store->set, place_segment(row->place), &segment) !=
        0) {
        return false;
    }
    map = mmap(nullptr, size, PROT_NONE, MAP_SHARED, segment->fd, (off_t)from);
    segment_set_release(&store->set, segment);
    if (map == MAP_FAILED) {
        return false;
    }
    is_cached = mincore(map, size, pages) == 0;
    for (uint32_t i = 0; is_cached && i * page_size < size; i++) {
        is_cached = (pages[i] & 1) != 0;
    }
    (void)munmap(map, size);
    return is_cached;
}

static bool can_add(const struct block_span *span, const struct index_row *row)
{
    const struct index_row *last = &span->rows[span->n_rows - 1];

    return span->n_rows < BLOCK_SPAN_ROWS_MAX &&
           place_segment(row->place) == place_segment(last->place) &&
           place_offset(row->place) >= end_of(last) &&
           place_offset(row->place) - end_of(last) <= GAP_MAX &&
           end_of(row) - place_offset(span->rows[0].place) <= SPAN_SIZE_MAX;
}

static int read_records(struct block_store *store,
                        const struct segment *segment,
                        bool is_direct,
                        struct block_span *span)
{
    uint32_t first = place_offset(span->rows[0].place);
    uint32_t from = first & ~(DIRECT_ALIGN - 1);
    uint32_t size = end_of(&span->rows[span->n_rows - 1]) - from;
    struct iovec iov = { nullptr, direct_align(size) };
    ssize_t n;

    assert(iov.iov_len <= DIRECT_BUF_SIZE);
    span->buf = direct_buf_new();
    span->is_pooled = span->buf != nullptr;
    if (!span->is_pooled) {
        span->buf = buf_new(iov.iov_len);
    }
    if (span->buf == nullptr) {
        return -ENOMEM;
    }
    iov.iov_base = span->buf->data;
    span->start = first - from;
    span->salt = segment->salt;
    n = is_direct && span->is_pooled
            ? direct_io_read(store, segment, from, &iov)
            : -EINVAL;
    if (n == -EINVAL) {
        n = segment_read(store->disk, segment, from, &iov, 1, 0);
    }
    if (n < 0) {
        return (int)n;
    }
    return (size_t)n < size ? -EBADMSG : 0;
}

/* A valid header does not prove that the payload was not erased, before the
 * read or, if it `has_raced` with an erasure, during it. */
static int verify(const struct block_span *span, bool has_raced)
{
    int rc = 0;

    for (size_t i = 0; i < span->n_rows && rc == 0; i++) {
        struct block_piece piece = { .buf = nullptr };

        rc = block_span_get(span, &span->rows[i], 0, UINT32_MAX, &piece);
        if (rc == 0 &&
            (has_raced || dead_range_may_overlap(piece.buf->data + piece.start,
                                                 piece.length)) &&
            checksum_verify(piece.buf->data + piece.start, piece.length,
                            piece.checksums) >= 0) {
            rc = -EBADMSG;
        }
        buf_unref(piece.buf);
    }
    return rc;
}

int block_span_read(struct block_store *store,
                    const struct index_row *rows,
                    size_t n,
                    bool is_direct,
                    struct block_span *ret_span)
{
    uint64_t generation = erase_tracker_generation(&store->erase_tracker);
    struct segment *segment;
    int rc;

    assert(n > 0);
    *ret_span = (struct block_span){ .rows = { rows[0] }, .n_rows = 1 };
    for (size_t i = 1; i < n && can_add(ret_span, &rows[i]); i++) {
        ret_span->rows[ret_span->n_rows++] = rows[i];
    }
    rc = segment_set_use(&store->set, place_segment(rows[0].place), &segment);
    if (rc != 0) {
        return rc;
    }
    rc = read_records(store, segment, is_direct, ret_span);
    segment_set_release(&store->set, segment);
    if (rc == 0) {
        rc = verify(ret_span, erase_tracker_has_changed(&store->erase_tracker,
                                                        generation));
    }
    if (rc != 0) {
        buf_unref(ret_span->buf);
        ret_span->buf = nullptr;
    }
    return rc;
}

int block_span_get(const struct block_span *span,
                   const struct index_row *row,
                   uint32_t offset,
                   uint32_t length,
                   struct block_piece *ret_piece)
{
    size_t at = span->start + place_offset(row->place) -
                place_offset(span->rows[0].place);
    int rc = block_get_plan_piece(row, offset, length, ret_piece);

    if (rc == 0) {
        rc = block_get_check_header(span->buf->data + at, span->salt, row,
                                    ret_piece);
    }
    if (rc == 0) {
        ret_piece->buf = buf_ref(span->buf);
        ret_piece->start =
            at + record_header_size(row->length) + ret_piece->offset;
    }
    return rc;
}

int block_span_get_direct(struct block_store *store,
                          const struct block_key *key,
                          uint32_t offset,
                          uint32_t length,
                          struct block_piece *ret_piece)
{
    struct block_span span;
    struct index_row row;
    int rc = block_get_find_row(store, key, &row);

    if (rc == 0) {
        rc = block_get_plan_piece(&row, offset, length, ret_piece);
    }
    if (rc == 0) {
        rc = block_span_is_cached(store, &row)
                 ? -EEXIST
                 : block_span_read(store, &row, 1, true, &span);
    }
    if (rc == 0) {
        rc = block_span_get(&span, &row, offset, length, ret_piece);
        buf_unref(span.buf);
    }
    if (rc == 0) {
        block_get_count(store, ret_piece);
    }
    return rc;
}
