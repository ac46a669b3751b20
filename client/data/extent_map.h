/* An ordered map from file ranges to the sources of their data.
 *
 * Ranges never overlap and are never empty. Extents that are contiguous in both
 * the file and their source are merged. Find, put and cut are O(log n) for up
 * to millions of extents. Not thread-safe: the owner must lock it.
 *
 * The map is a treap (Seidel and Aragon, 1996): a search tree that random
 * priorities keep balanced. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/data/source.h"

struct map_extent {
    uint64_t offset REBUILT;        /* in the file */
    uint64_t length REBUILT;        /* > 0 */
    uint64_t source_offset REBUILT; /* of the first byte in the source */
    /* Counted by the map; borrowed in lookup results. */
    struct source *source REBUILT;
};

/* Zero-initialise; release with extent_map_clear(). May be moved by
 * assignment. */
struct extent_map {
    struct extent_node *root REBUILT; /* owned */
    uint64_t n_inserted REBUILT;      /* seeds the priorities */
    size_t count REBUILT;             /* extents */
    uint64_t bytes REBUILT;           /* that the extents cover */
};

/* Remove all extents and free the memory. */
void extent_map_clear(struct extent_map *map);

static inline uint64_t map_extent_end(const struct map_extent *extent)
{
    return extent->offset + extent->length;
}

/* The extent with its ends moved to `from` and `to`. */
static inline struct map_extent map_extent_part(const struct map_extent *extent,
                                                uint64_t from,
                                                uint64_t to)
{
    return (struct map_extent){ from, to - from,
                                extent->source_offset + from - extent->offset,
                                extent->source };
}

/* Insert `extent`, replacing whatever its range held. The caller keeps its own
 * reference to the source. `offset + length` must not overflow.
 * Errors: -ENOMEM the map is unchanged */
MUST_CHECK int extent_map_put(struct extent_map *map,
                              const struct map_extent *extent);

/* Put the bytes from..to-1, if there are any, without a source. Such a map is a
 * set of ranges. Errors: -ENOMEM the map is unchanged */
MUST_CHECK int extent_map_add(struct extent_map *map,
                              uint64_t from,
                              uint64_t to);

/* Remove the range of `length` bytes at `offset`. `length` may be up to
 * UINT64_MAX - offset. Errors: -ENOMEM the map is unchanged */
MUST_CHECK int extent_map_cut(struct extent_map *map,
                              uint64_t offset,
                              uint64_t length);

/* The first extent that ends after `offset`: it covers `offset` or begins
 * later. False when there is none. */
bool extent_map_find(const struct extent_map *map,
                     uint64_t offset,
                     struct map_extent *ret_extent);

/* Get the extent that covers `offset`, if there is one. Lowers `*end` to where
 * that extent ends, or else to where the next begins. */
bool extent_map_get(const struct extent_map *map,
                    uint64_t offset,
                    uint64_t *end,
                    struct map_extent *ret_extent);

/* Loop over copies of the extents, in order. The macro declares `extent`. */
#define EXTENT_MAP_FOR_EACH(extent, map)   \
    for (struct map_extent extent = { 0 }; \
         extent_map_find(map, map_extent_end(&(extent)), &(extent));)

/* Move all extents of `over` into `map`, leaving `over` empty.
 * Errors: -ENOMEM some extents have been inserted; `over` is unchanged */
MUST_CHECK int extent_map_overlay(struct extent_map *map,
                                  struct extent_map *over);
