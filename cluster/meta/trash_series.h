/* The value of Unlink.series_ns. At feature level 4 it is the time at which a
 * series of removals began. From level 5 it has a flag, and the lowest bits of
 * the time, which count 16 microseconds, are a hash of the program. Shards only
 * store it. Pure. */
#pragma once

#include <stdint.h>

constexpr int64_t TRASH_SERIES_FLAG = INT64_C(1) << 62;
constexpr int64_t TRASH_SERIES_PROGRAM = 0x3fff;

/* Returns 0, which is no series, if a wrong clock is out of range. */
static inline int64_t trash_series_of(int64_t began_ns, uint32_t program)
{
    if (began_ns <= 0 || began_ns >= TRASH_SERIES_FLAG) {
        return 0;
    }
    return TRASH_SERIES_FLAG | (began_ns & ~TRASH_SERIES_PROGRAM) |
           (program & TRASH_SERIES_PROGRAM);
}

static inline bool trash_series_has_program(int64_t series)
{
    return series >= TRASH_SERIES_FLAG;
}

static inline int64_t trash_series_began_ns(int64_t series)
{
    return trash_series_has_program(series)
               ? series & ~(TRASH_SERIES_FLAG | TRASH_SERIES_PROGRAM)
               : series;
}
