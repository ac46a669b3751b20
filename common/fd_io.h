/* I/O on file descriptors that continues after short transfers and EINTR.
 * Errors are the negative errno of the system call that failed. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"

/* Write all `size` bytes, at the file position or at `offset`. Returns 0. After
 * an error, some of the bytes may have been written. */
MUST_CHECK int fd_write_all(int fd, const void *data, size_t size);
MUST_CHECK int fd_pwrite_all(int fd,
                             const void *data,
                             size_t size,
                             uint64_t offset);

/* Read `size` bytes, at the file position or at `offset`. Returns the number of
 * bytes read, which is less than `size` only at the end of the file. */
MUST_CHECK ssize_t fd_read_all(int fd, void *data, size_t size);
MUST_CHECK ssize_t fd_pread_all(int fd,
                                void *data,
                                size_t size,
                                uint64_t offset);

/* Read up to `size` - 1 bytes from the start of a file, and add a NUL. Returns
 * their number. After an error the text is empty. */
ssize_t fd_read_file(const char *path, char *ret_text, size_t size);

/* Create or replace a file atomically and durably: write and sync `name`.tmp
 * with mode 0644, rename it, and sync the directory. `name` is a file name in
 * the directory `dir`, or any path if `dir` is AT_FDCWD. Callers must not
 * replace the same file concurrently. No temporary file remains after an
 * error. */
MUST_CHECK int fd_replace_file(int dir,
                               const char *name,
                               const void *data,
                               size_t size);

/* Open the directory that contains `path`. Returns the descriptor, which the
 * caller closes, or the negative errno of open(2), or -ENOMEM. */
MUST_CHECK int fd_open_parent(const char *path);

/* Sync a file or a directory. */
MUST_CHECK int fd_sync_path(const char *path);

/* Sync the directory that contains `path`, to make a new name durable. */
MUST_CHECK int fd_sync_parent(const char *path);

/* Raise the soft limit on descriptors to `wanted`, or as far as is allowed. */
void fd_raise_limit(uint64_t wanted);

/* Return the lowest descriptor that is not in use. Errors: -EMFILE and others
 */
MUST_CHECK int fd_lowest_free(void);
