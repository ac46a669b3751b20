#include "storaged/block/block_prefetch.h"

#include <sys/param.h>

#include "storaged/block/block_state.h"

/* Reads end at multiples of these, so the gets in between share one seek. */
#define WINDOW_SIZE        (4u << 20)
#define SHARED_WINDOW_SIZE (1u << 20)

/* A window has at most this many times the block's length. */
#define LENGTH_FACTOR 32u

/* The kernel cuts one call to the device's largest request. */
#define CALL_SIZE (512u << 10)

/* So many further blocks of the object are considered, up to this distance. */
#define ROWS_MAX   40u
#define REACH_SIZE (16u << 20)

static uint32_t end_of(const struct index_row *row)
{
    return place_offset(row->place) + record_size(row->length);
}

/* Where the blocks of the object end that closely follow `row`. 0 if the object
 * has only that block. */
static uint32_t find_object_end(struct block_store *store,
                                const struct index_row *row)
{
    struct index_row rows[ROWS_MAX];
    uint32_t end = end_of(row);
    size_t i = 0;
    size_t n;

    if (block_index_list(store->index, &row->key, ROWS_MAX, rows, &n) != 0) {
        return 0;
    }
    for (;
         i < n && object_id_compare(&rows[i].key.object, &row->key.object) == 0;
         i++) {
        if (place_segment(rows[i].place) == place_segment(row->place) &&
            end_of(&rows[i]) <= end_of(row) + REACH_SIZE) {
            end = MAX(end, end_of(&rows[i]));
        }
    }
    return i > 0 || row->key.stripe > 0 ? end : 0;
}

void block_prefetch(struct block_store *store,
                    const struct block_key *key,
                    uint32_t length,
                    bool is_shared)
{
    struct segment *segment;
    struct index_row row;
    uint32_t window = is_shared ? SHARED_WINDOW_SIZE : WINDOW_SIZE;
    uint32_t at, end, object_end;

    /* A block that is not in the index yet has just been written. */
    if (block_index_lookup(store->index, key, &row) != 0 ||
        length < row.length || row.length > RECORD_PAYLOAD_MAX ||
        segment_set_use(&store->set, place_segment(row.place), &segment) != 0) {
        return;
    }
    while (window / LENGTH_FACTOR > row.length) {
        window /= 2;
    }
    at = place_offset(row.place);
    end = roundup(end_of(&row), window);
    object_end = find_object_end(store, &row);
    if (object_end != 0) {
        /* With a second window, the disk works on while other sources lag. */
        end = MIN(end + (is_shared ? 0 : window), object_end);
    }
    for (; at < end; at += CALL_SIZE) {
        store->disk->prefetch(store->disk, segment->fd, at,
                              MIN(end - at, CALL_SIZE));
    }
    segment_set_release(&store->set, segment);
}
