#include "client/file/layout_read.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"

#include "client/file/file_view.h"

/* The read-ahead distance starts here, and grows with the bytes read. */
constexpr uint64_t AHEAD_MIN = (uint64_t)2 << 20;

/* One cursor may use the cache per this many bytes of cache_size. More would
 * evict each other's chunks, and load more at once than the cache can hold. The
 * other cursors read only the bytes that they are asked for. */
constexpr uint64_t CACHE_PER_CURSOR = (uint64_t)8 << 20;

void layout_count_page(struct file_store *store, const struct layout *layout)
{
    store->n_extents_fetched += layout->n_extents;
}

/* Whether the reader needs enough of the extent to justify whole chunks. */
static bool is_worth_caching(const struct layout_cursor *cursor,
                             const struct map_extent *extent,
                             const struct object_info *object)
{
    uint64_t from = MAX(extent->offset, cursor->start);
    uint64_t to = MIN(map_extent_end(extent), cursor->end);
    uint64_t chunk = read_cache_chunk_size(object);

    return cursor->may_cache && to > from &&
           to - from >= MIN(chunk, object->size) / 2;
}

/* The first part of a range that is within one extent and one chunk of the
 * cache. If it has a source, `*ret_piece` describes it, except for its target.
 */
static struct file_piece find_span(const struct layout_cursor *cursor,
                                   uint64_t offset,
                                   uint64_t end,
                                   struct fetch_piece *ret_piece)
{
    struct map_extent extent;
    bool is_data =
        extent_map_get(&cursor->layout.extents, offset, &end, &extent);
    struct file_piece span =
        file_piece_of(is_data ? &extent : nullptr, offset, end);

    *ret_piece = (struct fetch_piece){ .offset = span.source_offset };
    if (span.source != nullptr) {
        ret_piece->object = span.source->info;
        ret_piece->object.may_be_deleted = !cursor->is_current;
        ret_piece->use_cache =
            is_worth_caching(cursor, &extent, &ret_piece->object);
    }
    if (ret_piece->use_cache) {
        uint64_t chunk = read_cache_chunk_size(&ret_piece->object);

        span.length = MIN(span.length, chunk - span.source_offset % chunk);
    }
    ret_piece->length = (size_t)span.length;
    return span;
}

static void read_ahead(struct file_store *store, struct layout_cursor *cursor)
{
    uint64_t window = MIN(MAX(cursor->next - cursor->start, AHEAD_MIN),
                          read_cache_ahead_max(store->cache));
    uint64_t limit = MIN(cursor->end, cursor->layout.end);
    uint64_t until = MIN(cursor->next + window, limit);
    enum read_need need =
        read_cache_stream_need(store->cache, cursor->layout.attr.size);

    cursor->ahead = MAX(cursor->ahead, cursor->next);
    while (cursor->ahead < until) {
        struct fetch_piece piece;

        cursor->ahead += find_span(cursor, cursor->ahead, limit, &piece).length;
        if (piece.use_cache) {
            read_cache_prefetch(store->cache, &piece.object, piece.offset,
                                need);
        }
    }
}

static void try_to_join_cache(struct file_store *store,
                              struct layout_cursor *cursor)
{
    uint64_t n = store->n_cursors;

    while (!cursor->may_cache &&
           n < store->config.cache_size / CACHE_PER_CURSOR) {
        cursor->may_cache =
            atomic_compare_exchange_strong(&store->n_cursors, &n, n + 1);
    }
}

void layout_cursor_close(struct file_store *store, struct layout_cursor *cursor)
{
    extent_map_clear(&cursor->layout.extents);
    if (cursor->may_cache) {
        cursor->may_cache = false;
        store->n_cursors--;
    }
}

int layout_read(struct file_store *store,
                struct layout_cursor *cursor,
                uint64_t offset,
                size_t length,
                uint8_t *target)
{
    struct fetch_piece *pieces = nullptr;
    size_t n_pieces = 0;
    int rc = 0;

    try_to_join_cache(store, cursor);
    if (offset != cursor->next) {
        cursor->start = offset;
        cursor->ahead = offset;
    }
    cursor->next = offset + length;
    while (rc == 0 && offset < cursor->next) {
        struct fetch_piece piece;
        struct file_piece span =
            find_span(cursor, offset, cursor->next, &piece);

        if (span.data != nullptr) {
            memcpy(target, span.data, span.length);
        } else if (span.source == nullptr) {
            memset(target, 0, span.length);
        } else if ((rc = ARRAY_GROW(&pieces, n_pieces)) == 0) {
            piece.target = target;
            pieces[n_pieces++] = piece;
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
