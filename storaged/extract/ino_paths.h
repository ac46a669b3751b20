/* Maps inode numbers to the paths that they were extracted to. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

struct ino_path {
    uint64_t ino; /* 0: free */
    char *path;   /* owned */
};

/* Zero-initialise it. */
struct ino_paths {
    struct ino_path *slots; /* owned */
    size_t n_slots;         /* a power of two, or 0 */
    size_t n;
};

/* Return the path of `ino`, borrowed, or NULL if it has none. */
const char *ino_paths_get(const struct ino_paths *paths, uint64_t ino);

/* Add `ino`, which must not be present, with a copy of `path`. Errors:
 * -ENOMEM */
MUST_CHECK int ino_paths_add(struct ino_paths *paths,
                             uint64_t ino,
                             const char *path);
void ino_paths_clear(struct ino_paths *paths);
