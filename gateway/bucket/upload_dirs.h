/* The directories of multipart uploads, as far as DeleteBucket needs them.
 * gateway/multipart/upload.h describes what they contain. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/api/fs_whole.h"

/* The directory that contains them, for bucket_find_reserved(). */
#define UPLOAD_DIRS_NAME "uploads"

/* Remove the directory of an upload, which has the inode `ino`, with its parts.
 * It is no error if another client removes it first.
 * Errors: -ENOTEMPTY it has a subdirectory, or new parts keep arriving */
MUST_CHECK int upload_dirs_remove(struct client *client,
                                  struct fs_name name,
                                  uint64_t ino);
