/* An ordered map from file ranges to the sources of their data.
 *
 * Ranges never overlap and are never empty. Extents that are contiguous in both
 * the file and their source are merged. Find, put and cut are O(log n) for up
 * to millions of extents. Not thread-safe: the owner must lock it.
 *
 * The map is a two-level B+-tree: a sorted array of leaves, each with up to
 * EXTENT_LEAF_MAX extents. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/data/source.h"

#define EXTENT_LEAF_MAX 128u

struct map_extent {
    uint64_t offset;        /* in the file */
    uint64_t length;        /* > 0 */
    uint64_t source_offset; /* of the first byte in the source */
    struct source *source;  /* counted by the map; borrowed in lookup results */
};

struct extent_leaf;

/* A leaf in the map's array. */
struct extent_leaf_ref {
    uint64_t first;           /* offset of the leaf's first extent */
    struct extent_leaf *leaf; /* owned, never empty */
};

/* Zero-initialise; release with extent_map_clear(). May be moved by
 * assignment. */
struct extent_map {
    struct extent_leaf_ref *leaves; /* owned */
    size_t n_leaves;                /* in use */
    size_t leaves_max;              /* allocated */
    struct extent_leaf *
        spare[2]; /* owned: preallocated so that a change cannot fail halfway */
    size_t count; /* extents */
    uint64_t bytes; /* that the extents cover */
};

/* Remove all extents and free the memory. */
void extent_map_clear(struct extent_map *map);

static inline uint64_t map_extent_end(const struct map_extent *extent)
{
    return extent->offset + extent->length;
}

/* Insert `extent`, replacing whatever its range held, and take a reference to
 * its source. `offset + length` must not overflow.
 * Errors: -ENOMEM the map is unchanged */
MUST_CHECK int extent_map_put(struct extent_map *map,
                              const struct map_extent *extent);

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

/* Move all extents of `over` into `map`, leaving `over` empty.
 * Errors: -ENOMEM some extents have been inserted; `over` is unchanged */
MUST_CHECK int extent_map_overlay(struct extent_map *map,
                                  struct extent_map *over);
