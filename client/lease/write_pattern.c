#include "client/lease/write_pattern.h"

#include <assert.h>
#include <sys/param.h>

/* A block of this size is worth a lease of its own. */
constexpr uint64_t LONG_BLOCK = (uint64_t)1 << 20;

static void begin_block(struct write_pattern *pattern, uint64_t first)
{
    const struct byte_set last = pattern->block;
    struct byte_set next = { .first = first };

    if (last.end != 0 && first > last.end) {
        next.stride = first - last.first;
        next.length = last.end - last.first;
    }
    pattern->is_regular = next.stride != 0 && next.stride == last.stride &&
                          next.length == last.length;
    pattern->block = next;
}

struct byte_set write_pattern_add(struct write_pattern *pattern,
                                  uint64_t first,
                                  uint64_t end)
{
    struct byte_set wanted;

    assert(first < end && end <= BYTE_SET_END);
    if (first != pattern->block.end) {
        begin_block(pattern, first);
    }
    pattern->block.end = end;
    if (pattern->span.end == 0 || end - pattern->block.first >= LONG_BLOCK) {
        pattern->span = (struct byte_set){ .first = first };
    }
    pattern->span.first = MIN(pattern->span.first, first);
    pattern->span.end = MAX(pattern->span.end, end);
    wanted = pattern->is_regular && byte_set_has(pattern->block, first, end)
                 ? pattern->block
                 : pattern->span;
    assert(byte_set_is_valid(wanted) && byte_set_has(wanted, first, end));
    return wanted;
}
