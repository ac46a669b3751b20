/* SQLite's write-ahead log: see https://sqlite.org/fileformat.html. */
#pragma once

#include "tests/sim/cluster/audit/bytes.h"

constexpr size_t PAGE = 4096;
constexpr unsigned LOG_HEADER = 32;
constexpr unsigned LOG_SALT_AT = 16;
constexpr unsigned FRAME_HEADER = 24;
constexpr size_t FRAME = FRAME_HEADER + PAGE;

static inline void wal_add_to_sums(uint32_t sums[2],
                                   const uint8_t *bytes,
                                   size_t size)
{
    uint32_t first = sums[0];
    uint32_t second = sums[1];

    for (size_t i = 0; i < size; i += 8) {
        first += little32(bytes + i) + second;
        second += little32(bytes + i + 4) + first;
    }
    sums[0] = first;
    sums[1] = second;
}

/* Returns whether the frame continues the log that has these checksums. */
static inline bool wal_add_frame(uint32_t sums[2], const uint8_t *frame)
{
    wal_add_to_sums(sums, frame, 8);
    wal_add_to_sums(sums, frame + FRAME_HEADER, PAGE);
    return big32(frame) != 0 && sums[0] == big32(frame + 16) &&
           sums[1] == big32(frame + 20);
}
