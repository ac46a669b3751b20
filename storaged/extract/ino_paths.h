/* Maps inode numbers to the paths that they were extracted to. The map is a
 * zero-initialized hash table that only these functions use. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/hash_table.h"

/* Return the path of `ino`, borrowed, or NULL if it has none. */
const char *ino_paths_get(const struct hash_table *paths, uint64_t ino);

/* Add `ino`, which must not be present, with a copy of `path`. Errors:
 * -ENOMEM */
MUST_CHECK int ino_paths_add(struct hash_table *paths,
                             uint64_t ino,
                             const char *path);
void ino_paths_clear(struct hash_table *paths);
