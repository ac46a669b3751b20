#include "client/data/layout_map.h"

#include <sys/param.h>

void layout_map_clear(struct layout_map *map)
{
    extent_map_clear(&map->extents);
    range_set_clear(&map->complete);
}

enum layout_kind layout_map_find(const struct layout_map *map,
                                 uint64_t offset,
                                 uint64_t *end,
                                 struct map_extent *ret_extent)
{
    struct byte_range range;

    if (extent_map_find(&map->extents, offset, ret_extent)) {
        if (ret_extent->offset <= offset) {
            *end = MIN(*end, map_extent_end(ret_extent));
            return LAYOUT_EXTENT;
        }
        *end = MIN(*end, ret_extent->offset);
    }
    if (!range_set_find(&map->complete, offset, &range)) {
        return LAYOUT_UNKNOWN;
    }
    *end = MIN(*end, range.start <= offset ? range.end : range.start);
    return range.start <= offset ? LAYOUT_HOLE : LAYOUT_UNKNOWN;
}

uint64_t layout_map_first_unknown(const struct layout_map *map,
                                  uint64_t start,
                                  uint64_t end)
{
    while (start < end) {
        struct map_extent extent;
        struct byte_range range;

        if (range_set_find(&map->complete, start, &range) &&
            range.start <= start) {
            start = range.end;
        } else if (extent_map_find(&map->extents, start, &extent) &&
                   extent.offset <= start) {
            start = map_extent_end(&extent);
        } else {
            return start;
        }
    }
    return end;
}

int layout_map_punch(struct layout_map *map, uint64_t start, uint64_t end)
{
    int rc =
        start < end ? extent_map_cut(&map->extents, start, end - start) : 0;

    return rc != 0 ? rc : range_set_add(&map->complete, start, end);
}

int layout_map_forget(struct layout_map *map, struct byte_range range)
{
    int rc =
        extent_map_cut(&map->extents, range.start, range.end - range.start);

    return rc != 0 ? rc : range_set_remove(&map->complete, range);
}

/* Copy the parts of extents that are between `start` and `end`. */
static int copy_range(struct extent_map *target,
                      const struct extent_map *extents,
                      uint64_t start,
                      uint64_t end)
{
    struct map_extent extent;
    int rc = 0;

    while (rc == 0 && start < end && extent_map_find(extents, start, &extent) &&
           extent.offset < end) {
        uint64_t first = MAX(extent.offset, start);

        start = MIN(map_extent_end(&extent), end);
        extent.source_offset += first - extent.offset;
        extent.offset = first;
        extent.length = start - first;
        rc = extent_map_put(target, &extent);
    }
    return rc;
}

int layout_map_fill(struct layout_map *map,
                    const struct extent_map *extents,
                    struct byte_range range)
{
    uint64_t offset = layout_map_first_unknown(map, range.start, range.end);
    int rc = 0;

    while (rc == 0 && offset < range.end) {
        struct map_extent extent;
        uint64_t end = range.end;

        (void)layout_map_find(map, offset, &end, &extent);
        rc = copy_range(&map->extents, extents, offset, end);
        offset = layout_map_first_unknown(map, end, range.end);
    }
    return rc != 0 ? rc : range_set_add(&map->complete, range.start, range.end);
}
