/* Changes of a file that no other mount can access. They are pending like
 * written data, and are committed with it. Thread-safe. */
#pragma once

#include "client/file/file.h"

/* As file_truncate() and file_allocate(). The shard must have feature level 2.
 * Errors: -EREMOTE the file's size is not known, the change cannot be promised,
 * or it should free space at once; -EINVAL; those of file_write() */
MUST_CHECK int file_defer_truncate(struct file *file, uint64_t size);
MUST_CHECK int file_defer_allocate(struct file *file,
                                   uint64_t offset,
                                   uint64_t length,
                                   unsigned how);

/* If the file has pending data, whose commit sets the mtime, make it set this
 * one, which is not 0. Returns whether it has. */
bool file_defer_mtime(struct file *file, int64_t mtime_ns, int64_t ctime_ns);

/* Forget what file_defer_attr() has buffered, except the mtime, and buffer no
 * more. Returns false if a commit in progress has some of it. */
bool file_stop_deferring_attr(struct file *file);
