/* The bytes of a file that a range lease covers: one range, or blocks at equal
 * distances, as a rank of a parallel job writes them.
 *
 *     first                                end
 *       │◄─length─►│                        │
 *       ████████████······████████████······
 *       │◄────stride─────►│
 */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"

/* No file has a byte at this offset. */
constexpr uint64_t BYTE_SET_END = (uint64_t)INT64_MAX;

#define BYTE_SET_ALL ((struct byte_set){ .end = BYTE_SET_END })

struct byte_set {
    uint64_t first;
    uint64_t end;    /* above `first`, and at most BYTE_SET_END */
    uint64_t stride; /* 0: the set has all bytes from `first` to `end` */
    uint64_t length; /* above 0 and below `stride`, or 0 if that is 0 */
};

struct byte_set byte_set_decode(const Gabion__ByteSet *wire);
Gabion__ByteSet byte_set_encode(struct byte_set set);

/* The functions below need valid sets. */
bool byte_set_is_valid(struct byte_set set);

/* Whether the set has all bytes from `first` up to `end`. */
bool byte_set_has(struct byte_set set, uint64_t first, uint64_t end);

/* An offset below which the sets have no byte in common; BYTE_SET_END if they
 * have none at all. Sets with different strides count as overlapping. */
uint64_t byte_set_meet(struct byte_set a, struct byte_set b);
