#include "storaged/extract/file_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/redo_log.h"
#include "storaged/state/bad_sector.h"

constexpr unsigned BUF_SIZE = 1u << 20;

/* Read up to BUF_SIZE bytes. An unreadable sector becomes zeros, which the
 * checksums of the copy reveal. The disk is not probed, because that writes. */
static ssize_t salvage(const char *path, int fd, char *buf, uint64_t offset)
{
    ssize_t n = fd_pread_all(fd, buf, BUF_SIZE, offset);
    struct stat status;

    if (bad_sector_may_cause(n)) {
        n = bad_sector_reread(fd, &(struct iovec){ buf, BUF_SIZE }, 1, offset);
    }
    if (n != -EIO || fstat(fd, &status) != 0 ||
        status.st_size <= (off_t)offset) {
        return n;
    }
    log_warn("unreadable sector file=%s offset=%ju", path, (uintmax_t)offset);
    memset(buf, 0, BAD_SECTOR_SIZE);
    return (ssize_t)MIN(BAD_SECTOR_SIZE, (uint64_t)status.st_size - offset);
}

static int copy_bytes(const char *from, int in, int out)
{
    char *buf = malloc(BUF_SIZE);
    ssize_t n = 1;
    int rc = buf != nullptr ? 0 : -ENOMEM;

    for (uint64_t offset = 0; rc == 0 && n > 0; offset += (uint64_t)n) {
        n = salvage(from, in, buf, offset);
        rc = n < 0 ? (int)n : fd_write_all(out, buf, (size_t)n);
    }
    free(buf);
    return rc;
}

static int copy_file(const char *from, const char *to)
{
    int in = open(from, O_RDONLY | O_CLOEXEC);
    int out =
        in >= 0 ? open(to, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600) : -1;
    int rc = in < 0 || out < 0 ? -errno : copy_bytes(from, in, out);

    if (in >= 0) {
        (void)close(in);
    }
    if (out >= 0 && close(out) != 0 && rc == 0) {
        rc = -errno;
    }
    return rc;
}

/* Copy the file with this suffix beside a database, if it exists. */
static int copy_beside(const char *from, const char *to, const char *suffix)
{
    char *names[2] = { nullptr, nullptr };
    int rc;

    if (asprintf(&names[0], "%s%s", from, suffix) < 0) {
        return -ENOMEM;
    }
    if (asprintf(&names[1], "%s%s", to, suffix) < 0) {
        free(names[0]);
        return -ENOMEM;
    }
    rc = copy_file(names[0], names[1]);
    free(names[0]);
    free(names[1]);
    return rc == -ENOENT ? 0 : rc;
}

int file_copy_database(const char *from, const char *to)
{
    int rc = copy_file(from, to);

    if (rc == 0) {
        rc = copy_beside(from, to, "-wal");
    }
    if (rc == 0) {
        /* Without a seal, a replay uses the intact records and warns about the
         * others. */
        rc = copy_beside(from, to, REDO_LOG_SUFFIX);
    }
    return rc != 0 ? rc : copy_beside(from, to, PAGE_SEAL_SUFFIX);
}

void file_copy_remove(const char *path)
{
    (void)unlink(path);
    file_copy_remove_log(path);
}

void file_copy_remove_log(const char *path)
{
    static const char *const suffixes[] = { "-wal",
                                            "-shm",
                                            "-journal",
                                            REDO_LOG_SUFFIX,
                                            REDO_LOG_SEAL_SUFFIX,
                                            PAGE_SEAL_SUFFIX };

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        char *name;

        if (asprintf(&name, "%s%s", path, suffixes[i]) >= 0) {
            (void)unlink(name);
            free(name);
        }
    }
}
