#include "client/name/name_ranges.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/name_filter.h"
#include "common/array.h"
#include "proto/wire.h"

/* What the allocator and the array add to a range. */
constexpr unsigned RANGE_OVERHEAD = 32;

struct name_range {
    /* Borrowed, as the next: stored after the filter. */
    const char *first CACHED;
    const char *end CACHED;
    size_t size CACHED;    /* its part of name_ranges.size */
    size_t n_added CACHED; /* names, since the shard made the filter */
    size_t filter_size CACHED;
    uint8_t filter[] CACHED;
};

static bool is_before_end(const char *name, const char *end)
{
    return end[0] == '\0' || strcmp(name, end) < 0;
}

/* The name's range, or NULL. `*ret_index` is where that is or would be. */
static struct name_range *find(const struct name_ranges *ranges,
                               const char *name,
                               size_t *ret_index)
{
    size_t low = 0;

    for (size_t high = ranges->n; low < high;) {
        size_t middle = low + (high - low) / 2;

        if (is_before_end(name, ranges->items[middle]->end)) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    *ret_index = low;
    return low < ranges->n && strcmp(ranges->items[low]->first, name) <= 0
               ? ranges->items[low]
               : nullptr;
}

static void drop(struct name_ranges *ranges, size_t index)
{
    assert(index < ranges->n);
    ranges->size -= ranges->items[index]->size;
    free(ranges->items[index]);
    ranges->n--;
    memmove(&ranges->items[index], &ranges->items[index + 1],
            (ranges->n - index) * sizeof(struct name_range *));
}

void name_ranges_drop_one(struct name_ranges *ranges)
{
    if (ranges->n > 0) {
        drop(ranges, MIN(ranges->latest_index, ranges->n - 1));
    }
}

void name_ranges_clear(struct name_ranges *ranges)
{
    for (size_t i = 0; i < ranges->n; i++) {
        free(ranges->items[i]);
    }
    free(ranges->items);
    *ranges = (struct name_ranges){ 0 };
}

/* `range` may be NULL. */
static bool lacks(const struct name_range *range, const char *name)
{
    return range != nullptr &&
           !name_filter_may_have(range->filter, range->filter_size,
                                 name_filter_hash(name, strlen(name)));
}

bool name_ranges_lack(const struct name_ranges *ranges, const char *name)
{
    size_t index;

    return lacks(find(ranges, name, &index), name);
}

void name_ranges_add_name(struct name_ranges *ranges, const char *name)
{
    size_t index;
    struct name_range *range = find(ranges, name, &index);

    if (!lacks(range, name)) {
        return;
    }
    if (++range->n_added > range->filter_size / NAME_FILTER_BYTES_PER_NAME) {
        drop(ranges, index);
    } else {
        name_filter_add(range->filter, range->filter_size,
                        name_filter_hash(name, strlen(name)));
    }
}

static void set_bound(char bound[NAME_LENGTH_MAX + 1], ProtobufCBinaryData name)
{
    assert(name.len <= NAME_LENGTH_MAX);
    if (name.len > 0) {
        memcpy(bound, name.data, name.len);
    }
    bound[name.len] = '\0';
}

bool name_ranges_find_hole(const struct name_ranges *ranges,
                           const char *name,
                           struct name_bounds *ret_hole)
{
    size_t index;

    if (find(ranges, name, &index) != nullptr) {
        return false;
    }
    set_bound(ret_hole->first,
              wire_text(index > 0 ? ranges->items[index - 1]->end : ""));
    set_bound(ret_hole->end,
              wire_text(index < ranges->n ? ranges->items[index]->first : ""));
    return true;
}

static void insert(struct name_ranges *ranges,
                   const char *first,
                   const char *end,
                   ProtobufCBinaryData filter)
{
    size_t first_size = strlen(first) + 1;
    size_t end_size = strlen(end) + 1;
    size_t size =
        sizeof(struct name_range) + filter.len + first_size + end_size;
    struct name_range *range =
        ARRAY_GROW(&ranges->items, ranges->n) == 0 ? malloc(size) : nullptr;
    size_t index;

    if (range == nullptr) {
        return;
    }
    *range = (struct name_range){ .size = size + RANGE_OVERHEAD,
                                  .filter_size = filter.len };
    if (filter.len > 0) {
        memcpy(range->filter, filter.data, filter.len);
    }
    range->first = memcpy(range->filter + filter.len, first, first_size);
    range->end = memcpy(range->filter + filter.len + first_size, end, end_size);
    (void)find(ranges, first, &index);
    assert(index == ranges->n ||
           !is_before_end(ranges->items[index]->first, end));
    memmove(&ranges->items[index + 1], &ranges->items[index],
            (ranges->n - index) * sizeof(struct name_range *));
    ranges->items[index] = range;
    ranges->n++;
    ranges->latest_index = index;
    ranges->size += range->size;
}

void name_ranges_learn(struct name_ranges *ranges,
                       const char *name,
                       const Gabion__AttrReply *reply)
{
    struct name_bounds hole;
    struct name_bounds got;

    set_bound(got.first,
              reply->name_filter.len > 0 ? reply->first_name : wire_text(name));
    set_bound(got.end, reply->next_name);
    if (strcmp(got.first, name) <= 0 && is_before_end(name, got.end) &&
        name_ranges_find_hole(ranges, name, &hole)) {
        bool ends_in_hole =
            got.end[0] != '\0' && is_before_end(got.end, hole.end);

        insert(ranges,
               strcmp(got.first, hole.first) > 0 ? got.first : hole.first,
               ends_in_hole ? got.end : hole.end, reply->name_filter);
    }
}
