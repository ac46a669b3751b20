#include "client/data/layout_map.h"

void layout_map_clear(struct layout_map *map)
{
    extent_map_clear(&map->extents);
    extent_map_clear(&map->complete);
}

bool layout_map_get(const struct layout_map *map,
                    uint64_t offset,
                    uint64_t *end,
                    struct map_extent *ret_extent)
{
    return extent_map_get(&map->extents, offset, end, ret_extent) ||
           extent_map_get(&map->complete, offset, end, ret_extent);
}

uint64_t layout_map_first_unknown(const struct layout_map *map,
                                  uint64_t start,
                                  uint64_t end)
{
    struct map_extent known;

    for (uint64_t next = end; start < end; start = next, next = end) {
        if (!extent_map_get(&map->complete, start, &next, &known) &&
            !extent_map_get(&map->extents, start, &next, &known)) {
            break;
        }
    }
    return start;
}

int layout_map_punch(struct layout_map *map, uint64_t start, uint64_t end)
{
    int rc = extent_map_cut(&map->extents, start, end - start);

    return rc != 0 ? rc : extent_map_add(&map->complete, start, end);
}

int layout_map_fill(struct layout_map *map,
                    const struct extent_map *extents,
                    uint64_t start,
                    uint64_t end)
{
    int rc = 0;

    for (uint64_t at = start, next = end; rc == 0 && at < end;
         at = next, next = end) {
        struct map_extent extent;

        if (extent_map_get(extents, at, &next, &extent) &&
            !layout_map_get(map, at, &next, &(struct map_extent){ 0 })) {
            extent = map_extent_part(&extent, at, next);
            rc = extent_map_put(&map->extents, &extent);
        }
    }
    return rc != 0 ? rc : extent_map_add(&map->complete, start, end);
}
