/* The memory limit that control groups set for this process. */
#pragma once

#include <stdint.h>

/* The lowest limit of its group and of those above, in bytes; UINT64_MAX: none
 * is visible. Both versions of cgroups count, and so does memory.high. `root`
 * precedes the paths of /proc and /sys, and is "" except in tests. */
uint64_t group_memory_limit(const char *root);
