#include "client/data/extent_map.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/mix64.h"

struct extent_node {
    struct extent_node *lower REBUILT;  /* owned: the extents before this one */
    struct extent_node *higher REBUILT; /* owned */
    struct map_extent extent REBUILT;
    uint64_t priority REBUILT; /* no descendant has a higher one */
};

/* -------------------------------------------------------------------- tree */

/* The first extent that ends after `offset`, or NULL. */
static struct map_extent *locate(const struct extent_map *map, uint64_t offset)
{
    struct map_extent *found = nullptr;

    for (struct extent_node *node = map->root; node != nullptr;) {
        if (map_extent_end(&node->extent) > offset) {
            found = &node->extent;
            node = found->offset > offset ? node->lower : nullptr;
        } else {
            node = node->higher;
        }
    }
    return found;
}

static struct extent_node **towards(struct extent_node *node, uint64_t offset)
{
    return offset < node->extent.offset ? &node->lower : &node->higher;
}

/* Add an extent that overlaps no other, in the memory of `node`. The subtree
 * whose place it takes is split between its two children. */
static void insert(struct extent_map *map,
                   struct extent_node *node,
                   struct map_extent extent)
{
    struct extent_node **link = &map->root;
    struct extent_node **lower = &node->lower;
    struct extent_node **higher = &node->higher;

    node->extent = extent;
    node->priority = mix64(++map->n_inserted);
    while (*link != nullptr && (*link)->priority > node->priority) {
        link = towards(*link, extent.offset);
    }
    for (struct extent_node *rest = *link; rest != nullptr;
         rest = *towards(rest, extent.offset)) {
        if (rest->extent.offset < extent.offset) {
            *lower = rest;
            lower = &rest->higher;
        } else {
            *higher = rest;
            higher = &rest->lower;
        }
    }
    *lower = *higher = nullptr;
    *link = node;
    (void)source_ref(extent.source);
    map->count++;
    map->bytes += extent.length;
}

/* Remove an extent of the map. Its two subtrees are joined in its place. */
static void erase(struct extent_map *map, const struct map_extent *extent)
{
    struct extent_node **link = &map->root;
    struct extent_node *node;

    while (&(*link)->extent != extent) {
        link = towards(*link, extent->offset);
    }
    node = *link;
    while (node->lower != nullptr && node->higher != nullptr) {
        struct extent_node **top =
            node->lower->priority > node->higher->priority ? &node->lower
                                                           : &node->higher;

        *link = *top;
        link = towards(*top, extent->offset);
        *top = *link;
    }
    *link = node->lower != nullptr ? node->lower : node->higher;
    map->count--;
    map->bytes -= extent->length;
    source_unref(extent->source);
    free(node);
}

/* ----------------------------------------------------------------- extents */

/* Move the ends of an extent of the map, without reaching into another. */
static void resize(struct extent_map *map,
                   struct map_extent *extent,
                   uint64_t from,
                   uint64_t to)
{
    assert(from < to);
    map->bytes += to - from - extent->length;
    *extent = map_extent_part(extent, from, to);
}

int extent_map_cut(struct extent_map *map, uint64_t offset, uint64_t length)
{
    uint64_t end = offset + length;
    struct map_extent *extent;

    while (length > 0 && (extent = locate(map, offset)) != nullptr &&
           extent->offset < end) {
        uint64_t old_end = map_extent_end(extent);

        if (extent->offset < offset && old_end > end) {
            struct extent_node *node = malloc(sizeof *node);

            if (node == nullptr) {
                return -ENOMEM;
            }
            resize(map, extent, extent->offset, offset);
            insert(map, node, map_extent_part(extent, end, old_end));
        } else if (extent->offset < offset) {
            resize(map, extent, extent->offset, offset);
        } else if (old_end > end) {
            resize(map, extent, end, old_end);
        } else {
            erase(map, extent);
        }
    }
    return 0;
}

void extent_map_clear(struct extent_map *map)
{
    while (map->root != nullptr) {
        erase(map, locate(map, 0));
    }
    assert(map->count == 0 && map->bytes == 0);
}

static bool continues(const struct map_extent *a, const struct map_extent *b)
{
    return a != nullptr && b != nullptr && map_extent_end(a) == b->offset &&
           a->source == b->source &&
           a->source_offset + a->length == b->source_offset;
}

int extent_map_put(struct extent_map *map, const struct map_extent *extent)
{
    struct extent_node *node = malloc(sizeof *node);
    uint64_t end = map_extent_end(extent);
    struct map_extent *neighbour;

    assert(extent->length > 0);
    if (node == nullptr ||
        extent_map_cut(map, extent->offset, extent->length) != 0) {
        free(node);
        return -ENOMEM;
    }
    neighbour = locate(map, end);
    if (continues(extent, neighbour)) {
        end = map_extent_end(neighbour);
        erase(map, neighbour);
    }
    neighbour = extent->offset > 0 ? locate(map, extent->offset - 1) : nullptr;
    if (continues(neighbour, extent)) {
        resize(map, neighbour, neighbour->offset, end);
        free(node);
    } else {
        insert(map, node, map_extent_part(extent, extent->offset, end));
    }
    return 0;
}

int extent_map_add(struct extent_map *map, uint64_t from, uint64_t to)
{
    const struct map_extent range = { from, to - from, from, nullptr };

    return from < to ? extent_map_put(map, &range) : 0;
}

bool extent_map_find(const struct extent_map *map,
                     uint64_t offset,
                     struct map_extent *ret_extent)
{
    const struct map_extent *extent = locate(map, offset);

    if (extent == nullptr) {
        return false;
    }
    *ret_extent = *extent;
    return true;
}

bool extent_map_get(const struct extent_map *map,
                    uint64_t offset,
                    uint64_t *end,
                    struct map_extent *ret_extent)
{
    if (!extent_map_find(map, offset, ret_extent)) {
        return false;
    }
    *end = MIN(*end, ret_extent->offset <= offset ? map_extent_end(ret_extent)
                                                  : ret_extent->offset);
    return ret_extent->offset <= offset;
}

int extent_map_overlay(struct extent_map *map, struct extent_map *over)
{
    if (map->root == nullptr) {
        *map = *over;
        *over = (struct extent_map){ 0 };
    }
    EXTENT_MAP_FOR_EACH (extent, over) {
        if (extent_map_put(map, &extent) != 0) {
            return -ENOMEM;
        }
    }
    extent_map_clear(over);
    return 0;
}
