/* Human-readable sizes. */
#pragma once

#include <stdint.h>

/* A size with three digits and its unit, such as "1.43 GiB". */
struct size_text {
    char text[24];
};

struct size_text size_text(uint64_t bytes);
