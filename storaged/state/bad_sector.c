#include "storaged/state/bad_sector.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/state/disk_probe.h"
#include "storaged/state/sector_count.h"

constexpr int LINK_SIZE = 32;

/* Some paths of the kernel pass on a medium error as ENODATA, and a failure of
 * the drive's own checksums as EILSEQ. */
bool bad_sector_may_cause(ssize_t error)
{
    return error == -EIO || error == -ENODATA || error == -EILSEQ;
}

static const char *link_of(int fd, char ret_link[LINK_SIZE])
{
    (void)snprintf(ret_link, LINK_SIZE, "/proc/self/fd/%d", fd);
    return ret_link;
}

/* Fill `part` sector by sector from `*offset`, and advance that. Returns 1 if
 * it is full, 0 at the end of the file, or -EIO. */
static int read_direct(int fd, const struct iovec *part, uint64_t *offset)
{
    alignas(BAD_SECTOR_SIZE) uint8_t sector[BAD_SECTOR_SIZE];

    for (size_t done = 0; done < part->iov_len;) {
        size_t skip = *offset % BAD_SECTOR_SIZE;
        /* A short read has reached the end. A second one would be unaligned. */
        ssize_t n = TEMP_FAILURE_RETRY(
            pread(fd, sector, sizeof sector, (off_t)(*offset - skip)));
        size_t size;

        if (n <= (ssize_t)skip) {
            return n < 0 ? -EIO : 0;
        }
        size = MIN((size_t)n - skip, part->iov_len - done);
        memcpy((uint8_t *)part->iov_base + done, sector + skip, size);
        done += size;
        *offset += size;
    }
    return 1;
}

/* As read_direct(), for several parts and an ordinary descriptor. */
static int reread(int fd, const struct iovec *iov, int n_iov, uint64_t *offset)
{
    char link[LINK_SIZE];
    int direct = open(link_of(fd, link), O_RDONLY | O_DIRECT | O_CLOEXEC);
    int rc = 1;

    if (direct < 0) {
        return -EIO;
    }
    for (int i = 0; i < n_iov && rc > 0; i++) {
        rc = read_direct(direct, &iov[i], offset);
    }
    (void)close(direct);
    return rc;
}

ssize_t bad_sector_reread(int fd,
                          const struct iovec *iov,
                          int n_iov,
                          uint64_t offset)
{
    uint64_t end = offset;
    int rc = reread(fd, iov, n_iov, &end);

    return rc < 0 && end == offset ? rc : (ssize_t)(end - offset);
}

static bool passes_probe(const char path[PATH_MAX])
{
    char directory[PATH_MAX];
    struct disk_probe probe;
    int rc;

    memcpy(directory, path, sizeof directory);
    disk_probe_init(&probe);
    rc = disk_probe_run(&probe,
                        dirname(directory)); /* NOLINT: glibc's is safe */
    disk_probe_close(&probe);
    return rc == 0;
}

/* A read has failed. It is repeated after the probe, because a disk that was
 * unreachable for a moment also passes that. */
static ssize_t classify(int fd, void *data, size_t size, uint64_t offset)
{
    char path[PATH_MAX] = "";
    char link[LINK_SIZE];
    ssize_t n;

    if (readlink(link_of(fd, link), path, sizeof path - 1) < 0 ||
        !passes_probe(path)) {
        return -EIO;
    }
    n = fd_pread_all(fd, data, size, offset);
    if (!bad_sector_may_cause(n)) {
        return n < 0 ? -EIO : n;
    }
    log_warn("unreadable sector file=%s offset=%ju", path, (uintmax_t)offset);
    sector_count_add(dirname(path), fd); /* NOLINT: glibc's is safe */
    return -EBADMSG;
}

ssize_t bad_sector_pread(int fd, void *data, size_t size, uint64_t offset)
{
    ssize_t n = fd_pread_all(fd, data, size, offset);
    uint64_t end = offset;

    if (!bad_sector_may_cause(n)) {
        return n < 0 ? -EIO : n;
    }
    return reread(fd, &(struct iovec){ data, size }, 1, &end) >= 0
               ? (ssize_t)(end - offset)
               : classify(fd, data, size, offset);
}

ssize_t bad_sector_pread_cached(int fd,
                                void *data,
                                size_t size,
                                uint64_t offset)
{
    ssize_t n = fd_pread_all(fd, data, size, offset);

    if (!bad_sector_may_cause(n)) {
        return n < 0 ? -EIO : n;
    }
    return classify(fd, data, size, offset);
}

bool bad_sector_is_in(int fd, uint64_t from, uint64_t end)
{
    ssize_t n = 1;

    for (uint64_t at = from - from % BAD_SECTOR_SIZE; at < end && n > 0;
         at += BAD_SECTOR_SIZE) {
        uint8_t byte;

        n = bad_sector_pread(fd, &byte, 1, at);
    }
    return n == -EBADMSG;
}

/* A write of a whole sector reads nothing, and makes the drive replace it. */
static int write_padded(int fd, const void *data, size_t size)
{
    uint8_t sector[BAD_SECTOR_SIZE] = { 0 };
    int rc = fd_pwrite_all(fd, memcpy(sector, data, size), sizeof sector, 0);

    return rc == 0 && ftruncate(fd, (off_t)size) != 0 ? -errno : rc;
}

int bad_sector_overwrite(int fd, const void *data, size_t size)
{
    int rc = fd_pwrite_all(fd, data, size, 0);

    assert(size <= BAD_SECTOR_SIZE);
    return bad_sector_may_cause(rc) ? write_padded(fd, data, size) : rc;
}
