#include "storaged/block/segment/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "storaged/state/bad_sector.h"

static ssize_t system_read(struct disk *,
                           int fd,
                           const struct iovec *iov,
                           int n_iov,
                           off_t offset,
                           int flags)
{
    ssize_t n;

    do {
        n = preadv2(fd, iov, n_iov, offset, flags);
    } while (n < 0 && errno == EINTR);
    if (n < 0 && flags == 0 && bad_sector_may_cause(-errno)) {
        return bad_sector_reread(fd, iov, n_iov, (uint64_t)offset);
    }
    return n < 0 ? -errno : n;
}

static void system_prefetch(struct disk *, int fd, off_t offset, off_t size)
{
    (void)posix_fadvise(fd, offset, size, POSIX_FADV_WILLNEED);
}

static ssize_t system_write(struct disk *,
                            int fd,
                            const struct iovec *iov,
                            int n_iov,
                            off_t offset)
{
    ssize_t n;

    do {
        n = pwritev(fd, iov, n_iov, offset);
    } while (n < 0 && errno == EINTR);
    return n < 0 ? -errno : n;
}

static int system_sync(struct disk *, int fd)
{
    return fdatasync(fd) < 0 ? -errno : 0;
}

static struct disk system_calls = { system_read, system_prefetch, system_write,
                                    system_sync };

struct disk *disk_system(void)
{
    return &system_calls;
}
