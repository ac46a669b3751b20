/* Reading a file without copying what the read cache has. */
#pragma once

#include "client/file/file.h"
#include "client/file/read_view.h"

/* As file_read(), but the result is in `view`, which must be empty. Only some
 * of `buffer` may be written to. The caller closes the view soon, because its
 * chunks cannot be evicted; after an error it is empty. */
MUST_CHECK int file_read_view(struct file *file,
                              uint64_t offset,
                              size_t length,
                              uint8_t *buffer,
                              struct read_view *view);

/* Start reading the object's chunk at `offset`, as a guess (read_cache.h). */
void file_store_guess(struct file_store *store,
                      const struct object_info *object,
                      uint64_t offset);
