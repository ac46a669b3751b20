/* Counts the reserved bytes of an open file (docs/design/usage.md). Calls may
 * block, and fail with the errors of meta_client.h. */
#pragma once

#include "client/fs/fs_impl.h"

/* Whether the level of the file's shard has reservations. */
bool fs_has_reservations(struct fs_file *handle);

/* As file_count_reserved(). The result is 0 below FEATURE_LEVEL_DORMANCY. */
MUST_CHECK int fs_count_reserved(struct fs_file *handle,
                                 uint64_t offset,
                                 uint64_t length,
                                 uint64_t *ret_size);
