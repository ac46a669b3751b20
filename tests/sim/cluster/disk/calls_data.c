/* The calls on the content of an open file. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/audit/audit.h"
#include "tests/sim/cluster/disk/damage.h"
#include "tests/sim/cluster/disk/file_io.h"
#include "tests/sim/cluster/disk/pages.h"
#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/run/report.h"
#include "tests/sim/cluster/workload/setbacks.h"

REPLACE(pread64);
REPLACE(preadv64v2);
REPLACE(pwrite64);
REPLACE(pwritev64);
REPLACE(lseek64);
REPLACE(fsync);
REPLACE(fdatasync);
REPLACE(sync_file_range);
REPLACE(ftruncate64);
REPLACE(fallocate64);
REPLACE(posix_fadvise64);

/* As call_result(). */
static ssize_t result(const char *call,
                      const struct vnode *file,
                      off_t offset,
                      ssize_t rc)
{
    if (is_traced(TRACE_FILES)) {
        char *path = vnode_path(file);

        trace(TRACE_FILES, "%s %s at %" PRId64 ": %zd %s", call, path, offset,
              rc, rc < 0 ? strerrorname_np((int)-rc) : "");
        free(path);
    }
    if (rc < 0) {
        errno = (int)-rc;
        return -1;
    }
    return rc;
}

ssize_t sim_preadv64v2(int fd,
                       const struct iovec *iov,
                       int n_iov,
                       off_t offset,
                       int flags)
{
    const struct description *description = descriptor_get(fd);

    assert(offset >= 0);
    return result("read", description->vnode, offset,
                  io_read(description, iov, n_iov, offset, flags));
}

ssize_t sim_pread64(int fd, void *ret_bytes, size_t size, off_t offset)
{
    return sim_preadv64v2(fd, &(struct iovec){ ret_bytes, size }, 1, offset, 0);
}

ssize_t sim_read(int fd, void *ret_bytes, size_t size)
{
    struct description *description = descriptor_get(fd);
    ssize_t n;

    if (fusefs_is_device(fd)) {
        return fusefs_read(ret_bytes, size);
    }
    n = sim_pread64(fd, ret_bytes, size, (off_t)description->offset);

    description->offset += MAX(n, 0);
    return n;
}

ssize_t sim_pwritev64(int fd, const struct iovec *iov, int n_iov, off_t offset)
{
    struct description *description = descriptor_get(fd);

    assert(offset >= 0);
    return result("write", description->vnode, offset,
                  io_write(description, iov, n_iov, offset));
}

ssize_t sim_pwrite64(int fd, const void *bytes, size_t size, off_t offset)
{
    const struct iovec part = { (void *)(uintptr_t)bytes, size };

    return sim_pwritev64(fd, &part, 1, offset);
}

ssize_t sim_write(int fd, const void *bytes, size_t size)
{
    struct description *description = descriptor_get(fd);
    ssize_t n;

    if (fd == STDOUT_FILENO || fd == STDERR_FILENO) {
        damage_check_log(bytes, size);
        audit_note_log(bytes, size);
        setbacks_note_log(bytes, size);
        return process_write(fd, bytes, size);
    }
    if (fusefs_is_device(fd)) {
        return fusefs_write(bytes, size);
    }
    if ((description->flags & O_APPEND) != 0) {
        description->offset = description->vnode->size;
    }
    n = sim_pwrite64(fd, bytes, size, (off_t)description->offset);
    description->offset += MAX(n, 0);
    return n;
}

static off_t seek_extent(const struct vnode *file, uint64_t from, bool is_hole)
{
    for (uint64_t at = from; at < file->size;
         at += SECTOR_SIZE - at % SECTOR_SIZE) {
        if (page_is_hole(pages_at(file, at)) == is_hole) {
            return (off_t)at;
        }
    }
    return is_hole && from < file->size ? (off_t)file->size : -ENXIO;
}

off_t sim_lseek64(int fd, off_t offset, int whence)
{
    struct description *description = descriptor_get(fd);
    const struct vnode *file = description->vnode;
    off_t to = offset;

    if (whence == SEEK_DATA || whence == SEEK_HOLE) {
        to = seek_extent(file, offset, whence == SEEK_HOLE);
    } else if (whence != SEEK_SET) {
        to += (off_t)(whence == SEEK_END ? file->size : description->offset);
        assert(to >= 0);
    }
    if (to >= 0) {
        description->offset = to;
    }
    return result("seek", file, offset, to);
}

int sim_fsync(int fd)
{
    struct description *description = descriptor_get(fd);
    int rc = io_sync(description);

    if (rc == -EIO) {
        process_self()->has_failed_sync = true;
    }
    return (int)result("sync", description->vnode, 0, rc);
}

int sim_fdatasync(int fd)
{
    return fd == STDOUT_FILENO ? call_result("fdatasync", "", -EINVAL)
                               : sim_fsync(fd);
}

/* It makes nothing durable, and any dirty page may reach the disk anyway. */
int sim_sync_file_range(int fd, off_t, off_t, unsigned)
{
    device_wait_while_hung(descriptor_get(fd)->vnode->volume);
    return 0;
}

int sim_ftruncate64(int fd, off_t size)
{
    struct vnode *file = descriptor_get(fd)->vnode;

    assert(size >= 0);
    return (int)result("truncate", file, size, io_truncate(file, size));
}

int sim_fallocate64(int fd, int mode, off_t offset, off_t size)
{
    struct vnode *file = descriptor_get(fd)->vnode;
    int rc = size > 0 ? io_punch(file, offset, offset + size) : -EINVAL;

    assert(mode == (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE));
    return result("punch", file, offset, rc == 0 ? size : rc) < 0 ? -1 : 0;
}

int sim_posix_fadvise64(int fd, off_t offset, off_t size, int advice)
{
    struct vnode *file = descriptor_get(fd)->vnode;
    uint64_t end = size > 0 ? (uint64_t)(offset + size) : file->size;

    if (advice == POSIX_FADV_DONTNEED) {
        pages_evict(file, offset, end);
        (void)result("evict", file, offset, size);
    } else if (advice == POSIX_FADV_WILLNEED) {
        io_read_ahead(file, offset, end);
    }
    return 0;
}
