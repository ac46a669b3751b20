/* Plain reads and appends, through the calls that a mount makes. */
#pragma once

#include <string.h>

#include "client/fs/fs_impl.h"

/* pread(2). */
static inline int fs_read(struct fs_file *file,
                          uint64_t offset,
                          void *data,
                          size_t size,
                          size_t *ret_length)
{
    const struct fs_io io = { .offset = offset, .size = size };
    struct read_view view = { 0 };
    int rc = fs_cache_read(file, &io, data, &view);

    *ret_length = 0;
    for (size_t i = 0; rc == 0 && i < view.n_iov; i++) {
        memmove((char *)data + *ret_length, view.iov[i].iov_base,
                view.iov[i].iov_len);
        *ret_length += view.iov[i].iov_len;
    }
    read_view_close(&view);
    return rc;
}

/* write(2) with O_APPEND. */
static inline int fs_append(const struct fs_caller *caller,
                            struct fs_file *file,
                            const void *data,
                            size_t size)
{
    const struct fs_io io = { .size = size, .is_append = true };

    return fs_write_io(caller, file, &io, data);
}
