#include "storaged/block/block_prefetch.h"

#include <sys/param.h>

#include "storaged/block/block_state.h"

/* Segments are read in aligned windows. All gets in a window share one seek,
 * whatever their order. */
constexpr unsigned WINDOW_SIZE = 4u << 20;
constexpr unsigned SHARED_WINDOW_SIZE = 2u << 20;

/* A window has at most this many times the block's length. */
constexpr unsigned LENGTH_FACTOR = 32;

/* The kernel cuts one call to the device's largest request. */
constexpr unsigned CALL_SIZE = 512u << 10;

void block_prefetch(struct block_store *store,
                    const struct block_key *key,
                    uint32_t length,
                    bool is_shared)
{
    struct segment *segment;
    struct index_row row;
    uint32_t window = is_shared ? SHARED_WINDOW_SIZE : WINDOW_SIZE;
    uint32_t at, end;

    /* A block that is not in the index yet has just been written. */
    if (block_index_lookup(store->index, key, &row) != 0 ||
        length < row.length || row.length > RECORD_PAYLOAD_MAX ||
        segment_set_use(&store->set, place_segment(row.place), &segment) != 0) {
        return;
    }
    while (window / LENGTH_FACTOR > row.length) {
        window /= 2;
    }
    at = place_offset(row.place) / window * window;
    end = roundup(place_offset(row.place) + record_size(row.length), window);
    for (; at < end; at += CALL_SIZE) {
        store->disk->prefetch(store->disk, segment->fd, at,
                              MIN(end - at, CALL_SIZE));
    }
    segment_set_release(&store->set, segment);
}
