/* SQLite's write-ahead log: see https://sqlite.org/fileformat.html. */
#pragma once

#include "tests/sim/cluster/audit/bytes.h"

#define PAGE         ((size_t)4096)
#define LOG_HEADER   32u
#define LOG_SALT_AT  16u
#define FRAME_HEADER 24u
#define FRAME        (FRAME_HEADER + PAGE)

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
