/* Makes the files of a large block store quickly: a complete index, and segment
 * files of the right sizes that consist of a hole. The blocks can be listed and
 * deleted, but they read as damaged. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* The objects are { SYNTHETIC_SESSION, 0 }, { SYNTHETIC_SESSION, 1 } and so on,
 * in the order of their places. Each has one block of this many stripes. */
constexpr unsigned SYNTHETIC_SESSION = 0x5e55;
constexpr unsigned SYNTHETIC_STRIPES = 16;

/* Create `n_segments` sealed segments with `n_rows` blocks in all, in the store
 * directory `dir`, which must have no segments and no index. Errors, described
 * in `msg`: -EINVAL the blocks do not fit the segments; those of the
 * filesystem */
MUST_CHECK int synthetic_store_create(const char *dir,
                                      uint64_t n_rows,
                                      uint64_t n_segments,
                                      struct errmsg *msg);
