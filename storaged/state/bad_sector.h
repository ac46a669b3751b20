/* Tells an unreadable sector from a failed disk, and limits what it costs.
 *
 * A sector is *bad* if it cannot be read although the disk passes its probe
 * (disk_probe.h). That is damage to the file, like a wrong checksum, and has
 * the same error, -EBADMSG. -EIO remains for a disk that has failed as a whole,
 * whose files may be intact. Each bad sector is counted (sector_count.h).
 *
 * The page cache spreads the fault. It fails reads of up to 2 MiB around a bad
 * sector, and any write, truncation or punch of a part of one.
 *
 * Thread-safe. Unless stated otherwise, a function may open the file again, so
 * the process must hold no POSIX lock on it. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/err.h"

constexpr unsigned BAD_SECTOR_SIZE = 4096;

/* Whether a bad sector can cause this negative errno of a system call. */
bool bad_sector_may_cause(ssize_t error);

/* Repeat a failed preadv(2) without the page cache. Returns the number of bytes
 * before the first unreadable sector or the end of the file.
 * Errors: -EIO not even the first byte can be read */
MUST_CHECK ssize_t bad_sector_reread(int fd,
                                     const struct iovec *iov,
                                     int n_iov,
                                     uint64_t offset);

/* As fd_pread_all().
 * Errors: -EBADMSG the range has a bad sector; -EIO any other failure */
MUST_CHECK ssize_t bad_sector_pread(int fd,
                                    void *data,
                                    size_t size,
                                    uint64_t offset);

/* As bad_sector_pread(), for a file that may have POSIX locks. It uses only the
 * page cache, so the bad sector may be near the range instead of in it. */
MUST_CHECK ssize_t bad_sector_pread_cached(int fd,
                                           void *data,
                                           size_t size,
                                           uint64_t offset);

/* Whether any of the bytes from..end-1 that the file has is in a bad sector. */
bool bad_sector_is_in(int fd, uint64_t from, uint64_t end);

/* Overwrite in place all of a file of at most BAD_SECTOR_SIZE bytes, even if
 * its sector is bad. After a crash, zeros may follow the content.
 * Errors: those of pwrite(2) and ftruncate(2) */
MUST_CHECK int bad_sector_overwrite(int fd, const void *data, size_t size);
