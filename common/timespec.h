/* Converts the timestamps of inodes. */
#pragma once

#include <stdint.h>
#include <time.h>

/* `ns` may be negative; `tv_nsec` never is. */
static inline struct timespec timespec_of_ns(int64_t ns)
{
    const int64_t second = 1000000000;
    int64_t rest = ns % second;

    return (struct timespec){ .tv_sec = ns / second - (rest < 0),
                              .tv_nsec = rest < 0 ? rest + second : rest };
}
