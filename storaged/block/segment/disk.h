/* The interface between the block store and the disk: the system calls that a
 * disk can fail. Tests replace it to inject faults. Thread-safe. */
#pragma once

#include <sys/types.h>
#include <sys/uio.h>

struct disk {
    /* preadv2(2): bytes read or a negative errno. `flags` is 0 or RWF_NOWAIT.
     * A blocking read fails only if its first sector is unreadable. */
    ssize_t (*read)(struct disk *disk,
                    int fd,
                    const struct iovec *iov,
                    int n_iov,
                    off_t offset,
                    int flags);

    /* Start readahead of this range with posix_fadvise(2), so that several
     * reads can overlap. This is only a hint and may do nothing. */
    void (*prefetch)(struct disk *disk, int fd, off_t offset, off_t size);

    /* pwritev(2): bytes written or a negative errno. */
    ssize_t (*write)(struct disk *disk,
                     int fd,
                     const struct iovec *iov,
                     int n_iov,
                     off_t offset);

    /* fdatasync(2): 0 or a negative errno. */
    int (*sync)(struct disk *disk, int fd);
};

/* Return the implementation that makes the real system calls. Static. */
struct disk *disk_system(void);
