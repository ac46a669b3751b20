#include "cluster/meta/byte_set.h"

#include <assert.h>
#include <sys/param.h>

struct byte_set byte_set_decode(const Gabion__ByteSet *wire)
{
    return (struct byte_set){ wire->first, wire->end, wire->stride,
                              wire->length };
}

Gabion__ByteSet byte_set_encode(struct byte_set set)
{
    Gabion__ByteSet wire = GABION__BYTE_SET__INIT;

    wire.first = set.first;
    wire.end = set.end;
    wire.stride = set.stride;
    wire.length = set.length;
    return wire;
}

bool byte_set_is_valid(struct byte_set set)
{
    return set.first < set.end && set.end <= BYTE_SET_END &&
           set.stride <= BYTE_SET_END &&
           (set.length == 0 ? set.stride == 0 : set.length < set.stride);
}

bool byte_set_has(struct byte_set set, uint64_t first, uint64_t end)
{
    return set.first <= first && end <= set.end &&
           (set.stride == 0 ||
            (first - set.first) % set.stride + (end - first) <= set.length);
}

/* The set's first byte from `offset` on, or BYTE_SET_END. */
static uint64_t next_byte(struct byte_set set, uint64_t offset)
{
    uint64_t next = MAX(offset, set.first);
    uint64_t phase = set.stride != 0 ? (next - set.first) % set.stride : 0;

    if (phase >= set.length) {
        next += set.stride - phase;
    }
    assert(next >= set.end || byte_set_has(set, next, next + 1));
    return next < set.end ? next : BYTE_SET_END;
}

/* With equal strides, the sets overlap only if a block of one begins within a
 * block of the other, and that repeats in every stride. */
uint64_t byte_set_meet(struct byte_set a, struct byte_set b)
{
    uint64_t in_a;
    uint64_t in_b = b.first;

    assert(byte_set_is_valid(a) && byte_set_is_valid(b));
    for (unsigned i = 0; i < 2; i++) {
        in_a = next_byte(a, in_b);
        in_b = next_byte(b, in_a);
    }
    return a.stride == b.stride && in_a != in_b ? BYTE_SET_END : in_b;
}
