/* The memory that this process occupies. Thread-safe. */
#pragma once

#include <stdint.h>

/* The resident size in bytes, or 0 if it is unknown. */
uint64_t resident_size(void);

/* If the resident size exceeds `threshold`, return the heap's free pages to the
 * system. Below it they stay for reuse, which is much cheaper than fresh pages.
 * Returns the resident size afterwards. */
uint64_t resident_trim(uint64_t threshold);
