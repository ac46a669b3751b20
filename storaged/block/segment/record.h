/* The on-disk format of the records in a segment.
 *
 * A record starts at a multiple of RECORD_ALIGN and consists of a header
 * followed by its payload. All numbers are little-endian:
 *
 *     0  u32      magic "GBRC"
 *     4  u8       format version, 1
 *     5  u8       enum record_type
 *     6  u16      number of checksums, n = ceil(length / 4096)
 *     8  u64      salt of the segment
 *    16  16 bytes object id (block)
 *    32  u32      stripe (block)
 *    36  u32      index (block)
 *    40  u32      length of the payload
 *    44  u32      place in the segment, in units of RECORD_ALIGN
 *    48  u32[n]   CRC32C of each 4 KiB unit of the payload
 *        u32      CRC32C of all preceding header bytes
 *
 * The salt is random and part of the segment's file name, and the header
 * contains its own position. User data therefore cannot pass for a record when
 * a scan searches for the next one after a damaged header.
 *
 * The payload of a tombstone is a list of object ids, 16 bytes each. It deletes
 * all blocks of these objects, wherever they are stored. The payload of a
 * removal is a list of places, 16 bytes each: the segment's salt and the place
 * (segment.h). It deletes the blocks at those places, but not copies of the
 * same blocks elsewhere.
 *
 * All functions are pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/checksum.h"
#include "common/err.h"
#include "common/object_id.h"

constexpr unsigned RECORD_ALIGN = 64;
constexpr unsigned RECORD_PAYLOAD_MAX = 1u << 20;
constexpr unsigned RECORD_UNITS_MAX = RECORD_PAYLOAD_MAX / CHECKSUM_UNIT;
constexpr unsigned RECORD_HEADER_MIN = 52;
constexpr unsigned RECORD_HEADER_MAX = RECORD_HEADER_MIN + 4 * RECORD_UNITS_MAX;

enum record_type {
    RECORD_BLOCK = 1,
    RECORD_TOMBSTONE = 2,
    RECORD_REMOVAL = 3,
};

/* An entry of a removal. */
struct record_removal {
    uint64_t salt;
    uint64_t place;
};

constexpr unsigned RECORD_REMOVAL_SIZE = 16;

void record_removal_encode(const struct record_removal *removal,
                           uint8_t ret_bytes[RECORD_REMOVAL_SIZE]);
void record_removal_decode(const uint8_t bytes[RECORD_REMOVAL_SIZE],
                           struct record_removal *ret_removal);

struct record {
    enum record_type type;
    struct block_key key; /* zero unless the type is RECORD_BLOCK */
    uint32_t length;      /* of the payload: 1..RECORD_PAYLOAD_MAX */
    uint32_t checksums[RECORD_UNITS_MAX]; /* checksum_units(length) are used */
};

/* Where a record starts, in its segment. */
struct record_place {
    uint64_t salt;   /* of the segment */
    uint32_t offset; /* bytes, a multiple of RECORD_ALIGN */
};

/* Bytes of the header of a record with `length` bytes of payload. */
static inline uint32_t record_header_size(uint32_t length)
{
    return RECORD_HEADER_MIN + 4 * (uint32_t)checksum_units(length);
}

static inline uint32_t record_align(uint32_t offset)
{
    return (offset + RECORD_ALIGN - 1) & ~(RECORD_ALIGN - 1);
}

/* Bytes from the start of a record with `length` bytes of payload to where the
 * next record may start. */
static inline uint32_t record_size(uint32_t length)
{
    return record_align(record_header_size(length) + length);
}

/* Write the header, record_header_size(record->length) bytes. */
void record_encode(const struct record *record,
                   const struct record_place *place,
                   uint8_t ret_header[RECORD_HEADER_MAX]);

/* Whether these RECORD_HEADER_MIN bytes could start a header in the segment
 * with this salt. A fast check of the magic and the salt only. */
bool record_has_signature(const uint8_t *bytes, uint64_t salt);

/* Decode a header from the `size` bytes read at `place`.
 * Errors: -EBADMSG the bytes are not a header, or the header is damaged,
 *         truncated or belongs to another place. */
MUST_CHECK int record_decode(const uint8_t *bytes,
                             size_t size,
                             const struct record_place *place,
                             struct record *ret_record);
