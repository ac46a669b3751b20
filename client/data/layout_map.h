/* The part of a file's committed layout that a mount knows.
 *
 * Each byte of the file is in an extent, in a hole, or unknown. Not
 * thread-safe. After -ENOMEM a change may be half done, and the map must be
 * cleared. */
#pragma once

#include "client/data/extent_map.h"

/* Zero-initialise, which makes every byte unknown; release with
 * layout_map_clear(). May be moved by assignment. */
struct layout_map {
    struct extent_map extents CACHED;
    /* Where bytes without an extent are holes. */
    struct extent_map complete CACHED;
};

void layout_map_clear(struct layout_map *map);

/* extent_map_get() for the extents and holes; a hole has no source. Returns
 * false if the byte is unknown. */
bool layout_map_get(const struct layout_map *map,
                    uint64_t offset,
                    uint64_t *end,
                    struct map_extent *ret_extent);

/* The first unknown byte from `start` to `end` - 1; `end` if there is none. */
uint64_t layout_map_first_unknown(const struct layout_map *map,
                                  uint64_t start,
                                  uint64_t end);

/* Make the bytes from `start` to `end` - 1 a hole. Errors: -ENOMEM */
MUST_CHECK int layout_map_punch(struct layout_map *map,
                                uint64_t start,
                                uint64_t end);

/* Fill the unknown bytes from `start` to `end` - 1 from `extents`, which
 * describes that range completely. Known bytes stay as they are. Errors:
 * -ENOMEM */
MUST_CHECK int layout_map_fill(struct layout_map *map,
                               const struct extent_map *extents,
                               uint64_t start,
                               uint64_t end);
