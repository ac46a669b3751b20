#include "client/file/layout_read.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"

#include "client/file/file_impl.h"

/* The read-ahead distance starts here, and grows with the bytes read. */
#define AHEAD_MIN ((uint64_t)2 << 20)

/* One cursor may use the cache per this many bytes of cache_size. More would
 * evict each other's chunks, and load more at once than the cache can hold. The
 * other cursors read only the bytes that they are asked for. */
#define CACHE_PER_CURSOR ((uint64_t)8 << 20)

/* A part of a range that is within one extent and one chunk of the cache. */
struct span {
    uint64_t length;
    const uint8_t *data; /* inline bytes, or NULL */
    bool is_hole;
    struct fetch_piece piece; /* otherwise; without its target */
};

static uint64_t extent_end(const struct extent *extent)
{
    return extent->offset + extent->length;
}

uint64_t layout_page_end(const struct layout *layout)
{
    if (layout->end) {
        return UINT64_MAX;
    }
    return layout->n_extents > 0
               ? extent_end(&layout->extents[layout->n_extents - 1])
               : 0;
}

void layout_count_page(struct file_store *store, const struct layout *layout)
{
    (void)__atomic_fetch_add(&store->n_extents_fetched, layout->n_extents,
                             __ATOMIC_RELAXED);
}

/* The first extent that ends after `offset`, or NULL. */
static const struct extent *find_extent(const struct layout *layout,
                                        uint64_t offset)
{
    size_t low = 0;
    size_t high = layout->n_extents;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (extent_end(&layout->extents[middle]) <= offset) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < layout->n_extents ? &layout->extents[low] : NULL;
}

/* Whether the reader needs enough of the extent to justify whole chunks. */
static bool is_worth_caching(const struct layout_cursor *cursor,
                             const struct extent *extent,
                             const struct object_info *object)
{
    uint64_t from = MAX(extent->offset, cursor->start);
    uint64_t to = MIN(extent_end(extent), cursor->end);
    uint64_t chunk = read_cache_chunk_size(object);

    return cursor->may_cache && to > from &&
           to - from >= MIN(chunk, object->size) / 2;
}

/* The first span of the range from `offset` to `end`. */
static struct span find_span(const struct layout_cursor *cursor,
                             uint64_t offset,
                             uint64_t end)
{
    const struct extent *extent = find_extent(&cursor->layout, offset);
    struct span span = { .length = end - offset };
    struct fetch_piece *piece = &span.piece;

    if (extent == NULL || extent->offset > offset) {
        span.is_hole = true;
        span.length =
            (extent != NULL ? MIN(extent->offset, end) : end) - offset;
        return span;
    }
    span.length = MIN(extent_end(extent), end) - offset;
    if (extent->data != NULL) {
        span.data = extent->data + (offset - extent->offset);
        return span;
    }
    piece->object = cursor->layout.objects[extent->object];
    piece->object.may_be_deleted = !cursor->is_current;
    piece->offset = extent->object_offset + (offset - extent->offset);
    piece->use_cache = is_worth_caching(cursor, extent, &piece->object);
    if (piece->use_cache) {
        uint64_t chunk = read_cache_chunk_size(&piece->object);

        span.length = MIN(span.length, chunk - piece->offset % chunk);
    }
    piece->length = (size_t)span.length;
    return span;
}

static void read_ahead(struct file_store *store, struct layout_cursor *cursor)
{
    uint64_t window = MIN(MAX(cursor->next - cursor->start, AHEAD_MIN),
                          read_cache_ahead_max(store->cache));
    uint64_t limit = MIN(cursor->end, layout_page_end(&cursor->layout));
    uint64_t until = MIN(cursor->next + window, limit);

    cursor->ahead = MAX(cursor->ahead, cursor->next);
    while (cursor->ahead < until) {
        struct span span = find_span(cursor, cursor->ahead, limit);

        if (span.piece.use_cache) {
            read_cache_prefetch(store->cache, &span.piece.object,
                                span.piece.offset, false);
        }
        cursor->ahead += span.length;
    }
}

static void try_to_join_cache(struct file_store *store,
                              struct layout_cursor *cursor)
{
    uint64_t n = __atomic_load_n(&store->n_cursors, __ATOMIC_RELAXED);

    while (!cursor->may_cache &&
           n < store->config.cache_size / CACHE_PER_CURSOR) {
        cursor->may_cache =
            __atomic_compare_exchange_n(&store->n_cursors, &n, n + 1, false,
                                        __ATOMIC_RELAXED, __ATOMIC_RELAXED);
    }
}

void layout_cursor_close(struct file_store *store, struct layout_cursor *cursor)
{
    if (cursor->may_cache) {
        cursor->may_cache = false;
        (void)__atomic_fetch_sub(&store->n_cursors, 1, __ATOMIC_RELAXED);
    }
}

int layout_read(struct file_store *store,
                struct layout_cursor *cursor,
                uint64_t offset,
                size_t length,
                uint8_t *target)
{
    struct fetch_piece *pieces = NULL;
    size_t n_pieces = 0;
    int rc = 0;

    try_to_join_cache(store, cursor);
    if (offset != cursor->next) {
        cursor->start = offset;
        cursor->ahead = offset;
    }
    cursor->next = offset + length;
    while (rc == 0 && offset < cursor->next) {
        struct span span = find_span(cursor, offset, cursor->next);

        if (span.is_hole) {
            memset(target, 0, span.length);
        } else if (span.data != NULL) {
            memcpy(target, span.data, span.length);
        } else if ((rc = ARRAY_GROW(&pieces, n_pieces)) == 0) {
            span.piece.target = target;
            pieces[n_pieces++] = span.piece;
        }
        offset += span.length;
        target += span.length;
    }
    if (rc == 0 && n_pieces > 0) {
        read_ahead(store, cursor);
        rc = file_store_fetch(store, pieces, n_pieces);
    }
    free(pieces);
    return rc;
}
