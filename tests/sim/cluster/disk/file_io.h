/* Reading, writing and syncing, with the requests and errors that they cause.
 * All but the first function may wait. They return a negative errno. */
#pragma once

#include <sys/uio.h>

#include "tests/sim/cluster/disk/descriptor.h"

/* Whether the filesystem can be changed. Errors: -EIO, -EROFS */
int io_check_writable(const struct volume *volume);

/* As preadv2(2) and pwritev(2). */
ssize_t io_read(const struct description *description,
                const struct iovec *iov,
                int n_iov,
                uint64_t offset,
                int flags);
ssize_t io_write(struct description *description,
                 const struct iovec *iov,
                 int n_iov,
                 uint64_t offset);

/* Load the range into the page cache in the background. */
void io_read_ahead(struct vnode *file, uint64_t from, uint64_t end);

int io_sync(struct description *description);
int io_truncate(struct vnode *file, uint64_t size);
int io_punch(struct vnode *file, uint64_t from, uint64_t end);
