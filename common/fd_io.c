#include "common/fd_io.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

/* A NULL `offset` selects the file position. */
static int write_loop(int fd,
                      const char *data,
                      size_t size,
                      const uint64_t *offset)
{
    for (size_t done = 0; done < size;) {
        ssize_t n = offset == nullptr ? write(fd, data + done, size - done)
                                      : pwrite(fd, data + done, size - done,
                                               (off_t)(*offset + done));

        if (n > 0) {
            done += (size_t)n;
        } else if (n == 0) {
            return -EIO;
        } else if (errno != EINTR) {
            return -errno;
        }
    }
    return 0;
}

int fd_write_all(int fd, const void *data, size_t size)
{
    return write_loop(fd, data, size, nullptr);
}

int fd_pwrite_all(int fd, const void *data, size_t size, uint64_t offset)
{
    return write_loop(fd, data, size, &offset);
}

/* A NULL `offset` selects the file position. */
static ssize_t read_loop(int fd,
                         char *data,
                         size_t size,
                         const uint64_t *offset)
{
    size_t done = 0;

    while (done < size) {
        ssize_t n = offset == nullptr ? read(fd, data + done, size - done)
                                      : pread(fd, data + done, size - done,
                                              (off_t)(*offset + done));

        if (n > 0) {
            done += (size_t)n;
        } else if (n == 0) {
            break;
        } else if (errno != EINTR) {
            return -errno;
        }
    }
    return (ssize_t)done;
}

ssize_t fd_read_all(int fd, void *data, size_t size)
{
    return read_loop(fd, data, size, nullptr);
}

ssize_t fd_pread_all(int fd, void *data, size_t size, uint64_t offset)
{
    return read_loop(fd, data, size, &offset);
}

ssize_t fd_read_file(const char *path, char *ret_text, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? fd_read_all(fd, ret_text, size - 1) : -errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    ret_text[n > 0 ? n : 0] = '\0';
    return n;
}

static int write_synced(int dir,
                        const char *name,
                        const void *data,
                        size_t size)
{
    int fd = openat(dir, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    int rc;

    if (fd < 0) {
        return -errno;
    }
    rc = fd_write_all(fd, data, size);
    if (rc == 0 && fsync(fd) != 0) {
        rc = -errno;
    }
    if (close(fd) != 0 && rc == 0) {
        rc = -errno;
    }
    return rc;
}

int fd_replace_file(int dir, const char *name, const void *data, size_t size)
{
    char temp[PATH_MAX];
    int rc;

    if (snprintf(temp, sizeof temp, "%s.tmp", name) >= (int)sizeof temp) {
        return -ENAMETOOLONG;
    }
    rc = write_synced(dir, temp, data, size);
    if (rc == 0 && renameat(dir, temp, dir, name) != 0) {
        rc = -errno;
    }
    if (rc != 0) {
        (void)unlinkat(dir, temp, 0);
        return rc;
    }
    if (dir == AT_FDCWD) {
        return fd_sync_parent(name);
    }
    return fsync(dir) == 0 ? 0 : -errno;
}

int fd_open_parent(const char *path)
{
    const char *slash = strrchr(path, '/');
    char *directory = slash == nullptr
                          ? strdup(".")
                          : strndup(path, (size_t)(slash - path) + 1);
    int fd;

    if (directory == nullptr) {
        return -ENOMEM;
    }
    fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        fd = -errno;
    }
    free(directory);
    return fd;
}

/* `fd` is a descriptor or an error. */
static int sync_and_close(int fd)
{
    int rc;

    if (fd < 0) {
        return fd;
    }
    rc = fsync(fd) == 0 ? 0 : -errno;
    (void)close(fd);
    return rc;
}

int fd_sync_path(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    return fd >= 0 ? sync_and_close(fd) : -errno;
}

int fd_sync_parent(const char *path)
{
    return sync_and_close(fd_open_parent(path));
}

void fd_raise_limit(uint64_t wanted)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < wanted) {
        limit.rlim_cur = wanted < limit.rlim_max ? wanted : limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

int fd_lowest_free(void)
{
    int fd = eventfd(0, EFD_CLOEXEC);

    if (fd < 0) {
        return -errno;
    }
    (void)close(fd);
    /* cppcheck-suppress deallocret ; only its number is wanted */
    return fd;
}
