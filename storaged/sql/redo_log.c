#include "storaged/sql/redo_log.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/sql/page_seal.h"
#include "storaged/state/bad_sector.h"

constexpr unsigned BLOCK = 4096;

struct record_header {
    uint32_t checksum;
    uint32_t size;
    uint64_t salt;
};

constexpr size_t PADDING_SIZE = sizeof(struct record_header);

struct redo_log {
    char name[PATH_MAX];   /* of the log's own file */
    int fd;                /* owned; each write is synced */
    int seal_fd;           /* owned */
    struct page_seal seal; /* the salt, and the number of records */
    uint32_t offset;       /* of the next record */
    uint32_t sector_size;  /* the unit of writes: a multiple of BLOCK */
    uint8_t *record;       /* owned, aligned: REDO_RECORD_MAX bytes */
    size_t size;           /* of the next record so far, with its header */
};

static int name_of(const char *path, char ret_name[PATH_MAX])
{
    int n = snprintf(ret_name, PATH_MAX, "%s" REDO_LOG_SUFFIX, path);

    return n < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* `size` includes the header. */
static uint32_t checksum_of(const uint8_t *record, size_t size, uint32_t offset)
{
    size_t skipped = offsetof(struct record_header, size);

    return checksum_extend_crc32c(offset, record + skipped, size - skipped);
}

/* ------------------------------------------------------------------ writing */

static int open_files(struct redo_log *log)
{
    int flags = O_WRONLY | O_CREAT | O_DSYNC | O_CLOEXEC;

    log->fd = open(log->name, flags | O_DIRECT, 0600);
    if (log->fd < 0 && errno == EINVAL) {
        log->fd = open(log->name, flags, 0600);
    }
    if (log->fd < 0) {
        return -errno;
    }
    log->seal_fd = page_seal_open(log->name, O_WRONLY | O_CREAT);
    return log->seal_fd < 0 ? log->seal_fd : 0;
}

static uint32_t usable_alignment(uint32_t reported)
{
    return reported > BLOCK && REDO_RECORD_MAX % reported == 0 ? reported
                                                               : BLOCK;
}

/* Choose the sector size and allocate the buffer, as direct I/O requires. Linux
 * before 6.1 and some filesystems do not report that. Errors: -ENOMEM */
static int align(struct redo_log *log)
{
    size_t memory_alignment = BLOCK;
    struct statx st;

    log->sector_size = BLOCK;
    if (statx(log->fd, "", AT_EMPTY_PATH, STATX_DIOALIGN, &st) == 0 &&
        (st.stx_mask & STATX_DIOALIGN) != 0) {
        memory_alignment = usable_alignment(st.stx_dio_mem_align);
        log->sector_size = usable_alignment(st.stx_dio_offset_align);
    }
    log->record = aligned_alloc(memory_alignment, REDO_RECORD_MAX);
    return log->record != nullptr ? 0 : -ENOMEM;
}

/* Write from the buffer. If the alignment is refused, stop using direct I/O. */
static int write_sectors(struct redo_log *log, size_t size, uint64_t offset)
{
    int rc = fd_pwrite_all(log->fd, log->record, size, offset);

    assert(size % log->sector_size == 0 && offset % log->sector_size == 0);
    /* F_SETFL clears O_DIRECT, and cannot change O_DSYNC. */
    if (rc == -EINVAL && fcntl(log->fd, F_SETFL, O_DSYNC) == 0) {
        rc = fd_pwrite_all(log->fd, log->record, size, offset);
    }
    return rc;
}

/* Write the blocks that the file lacks, so that the sync of a record changes no
 * metadata of the filesystem. */
static int preallocate(struct redo_log *log)
{
    struct stat st;
    int rc = 0;

    if (fstat(log->fd, &st) != 0) {
        return -errno;
    }
    memset(log->record, 0, REDO_RECORD_MAX);
    for (off_t offset = roundup(st.st_size, log->sector_size);
         rc == 0 && offset < REDO_LOG_SIZE; offset += REDO_RECORD_MAX) {
        rc = write_sectors(
            log, MIN(REDO_RECORD_MAX, (size_t)(REDO_LOG_SIZE - offset)),
            (uint64_t)offset);
    }
    /* A file that ends within its last sector is still short. */
    if (rc == 0 && st.st_size < REDO_LOG_SIZE &&
        st.st_size > REDO_LOG_SIZE - log->sector_size &&
        ftruncate(log->fd, REDO_LOG_SIZE) != 0) {
        rc = -errno;
    }
    return rc != 0 ? rc : fd_sync_parent(log->name);
}

int redo_log_open(const char *path, struct redo_log **ret_log)
{
    struct redo_log *log = calloc(1, sizeof *log);
    int rc;

    if (log == nullptr) {
        return -ENOMEM;
    }
    log->fd = log->seal_fd = -1;
    log->offset = REDO_LOG_SIZE;
    rc = name_of(path, log->name);
    if (rc == 0) {
        rc = open_files(log);
    }
    if (rc == 0) {
        rc = align(log);
    }
    if (rc == 0) {
        rc = preallocate(log);
    }
    if (rc != 0) {
        redo_log_close(log);
        return rc;
    }
    *ret_log = log;
    return 0;
}

void redo_log_close(struct redo_log *log)
{
    if (log == nullptr) {
        return;
    }
    if (log->fd >= 0) {
        (void)close(log->fd);
    }
    if (log->seal_fd >= 0) {
        (void)close(log->seal_fd);
    }
    free(log->record);
    free(log);
}

static bool has_name(int fd, const char *name, const char *suffix, off_t size)
{
    char path[PATH_MAX + sizeof PAGE_SEAL_SUFFIX];
    struct stat named;
    struct stat opened;

    (void)snprintf(path, sizeof path, "%s%s", name, suffix);
    return stat(path, &named) == 0 && fstat(fd, &opened) == 0 &&
           named.st_ino == opened.st_ino && named.st_size >= size;
}

bool redo_log_is_in_place(const struct redo_log *log)
{
    return has_name(log->fd, log->name, "", REDO_LOG_SIZE) &&
           has_name(log->seal_fd, log->name, PAGE_SEAL_SUFFIX, 0);
}

static void write_seal(const struct redo_log *log)
{
    int rc = page_seal_write(log->seal_fd, &log->seal);

    (void)rc; /* a seal may lag */
}

void redo_log_restart(struct redo_log *log, uint64_t salt)
{
    assert(salt != 0);
    log->seal = (struct page_seal){ .salt = salt };
    log->offset = 0;
    log->size = sizeof(struct record_header);
    write_seal(log);
}

bool redo_log_add(struct redo_log *log, const void *data, size_t size)
{
    if (log->size + size > MIN(REDO_RECORD_MAX, REDO_LOG_SIZE - log->offset)) {
        log->offset = REDO_LOG_SIZE;
        return false;
    }
    memcpy(log->record + log->size, data, size);
    log->size += size;
    return true;
}

/* Complete the record at `start` in the buffer. `size` includes the header. */
static void put_header(struct redo_log *log, uint32_t start, size_t size)
{
    uint8_t *record = log->record + start;
    struct record_header header = {
        .size = htole32((uint32_t)(size - sizeof header)),
        .salt = htole64(log->seal.salt),
    };

    memcpy(record, &header, sizeof header);
    header.checksum = htole32(checksum_of(record, size, log->offset + start));
    memcpy(record, &header, sizeof header);
}

int redo_log_commit(struct redo_log *log)
{
    uint32_t padded = (uint32_t)roundup(log->size, log->sector_size);
    int rc;

    assert(log->seal.salt != 0 && log->offset + padded <= REDO_LOG_SIZE);
    assert(log->size > PADDING_SIZE);
    put_header(log, 0, log->size);
    memset(log->record + log->size, 0, padded - log->size);
    for (uint32_t start = (uint32_t)roundup(log->size, BLOCK); start < padded;
         start += BLOCK) {
        put_header(log, start, PADDING_SIZE);
    }
    rc = write_sectors(log, padded, log->offset);
    if (rc != 0) {
        return rc == -ENOSPC || rc == -EDQUOT ? -ENOSPC : -EIO;
    }
    log->offset += padded;
    log->size = sizeof(struct record_header);
    log->seal.n_frames++;
    write_seal(log);
    return 0;
}

int redo_log_erase(const char *path)
{
    char name[PATH_MAX];
    void *zeros;
    int rc = name_of(path, name);
    int fd;

    if (rc != 0) {
        return rc;
    }
    fd = open(name, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    zeros = calloc(1, REDO_LOG_SIZE);
    rc =
        zeros != nullptr ? fd_pwrite_all(fd, zeros, REDO_LOG_SIZE, 0) : -ENOMEM;
    if (rc == 0 && fdatasync(fd) != 0) {
        rc = -errno;
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(fd);
    free(zeros);
    return rc;
}

/* ---------------------------------------------------------------- replaying */

/* The file as it has been read. */
struct content {
    uint8_t bytes[REDO_LOG_SIZE];
    bool is_read[REDO_LOG_SIZE / BLOCK]; /* false: missing or unreadable */
};

/* Errors: -EIO the disk has failed, so the file may well be intact */
static int read_blocks(int fd, struct content *content)
{
    ssize_t size = fd_pread_all(fd, content->bytes, REDO_LOG_SIZE, 0);

    for (uint32_t offset = 0; offset < REDO_LOG_SIZE; offset += BLOCK) {
        ssize_t n =
            size >= (ssize_t)offset + BLOCK
                ? (ssize_t)BLOCK
                : bad_sector_pread(fd, content->bytes + offset, BLOCK, offset);

        if (n == -EIO) {
            return -EIO;
        }
        content->is_read[offset / BLOCK] = n == BLOCK;
    }
    return 0;
}

/* Read what the disk has: after a failed sync, or an exit between a write and
 * its sync, the page cache may have more. Errors: -EIO; those of open(2) */
static int read_durable(const char *name, struct content *content)
{
    int fd = open(name, O_RDONLY | O_CLOEXEC);
    int rc;

    if (fd < 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    rc = fdatasync(fd) == 0 ? 0 : -EIO;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    if (rc == 0) {
        rc = read_blocks(fd, content);
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(fd);
    return rc;
}

/* The size with its header that the record at `offset` claims; 0: no record
 * with this salt begins there. */
static size_t claimed_size(const struct content *content,
                           uint32_t offset,
                           uint64_t salt)
{
    struct record_header header;

    if (offset >= REDO_LOG_SIZE) {
        return 0;
    }
    memcpy(&header, content->bytes + offset, sizeof header);
    return le64toh(header.salt) == salt &&
                   le32toh(header.size) <=
                       REDO_LOG_SIZE - offset - sizeof header
               ? sizeof header + le32toh(header.size)
               : 0;
}

/* As claimed_size(), but also 0 if the record fails its checksum. */
static size_t valid_size(const struct content *content,
                         uint32_t offset,
                         uint64_t salt)
{
    const uint8_t *record = content->bytes + offset;
    size_t size = claimed_size(content, offset, salt);
    uint32_t checksum;

    if (size == 0) {
        return 0;
    }
    memcpy(&checksum, record, sizeof checksum);
    return le32toh(checksum) == checksum_of(record, size, offset) ? size : 0;
}

/* Whether the content from `end` on, which follows the valid records, shows
 * that there may have been more. That does not depend on the seal, which can
 * lag after a power failure. */
static bool is_cut_short(const struct content *content,
                         uint32_t end,
                         uint64_t salt)
{
    size_t next_end = end + MAX(claimed_size(content, end, salt), BLOCK);

    for (uint32_t offset = end; offset < REDO_LOG_SIZE; offset += BLOCK) {
        if ((offset < next_end && !content->is_read[offset / BLOCK]) ||
            valid_size(content, offset, salt) > PADDING_SIZE) {
            return true;
        }
    }
    return false;
}

/* Apply R3 after `n` valid records. Errors: -EBADMSG; those of
 * page_seal_load() */
static int check_complete(const char *path,
                          const char *name,
                          uint64_t salt,
                          uint32_t n,
                          bool is_short)
{
    struct page_seal seal;
    int rc = page_seal_load(name, &seal);

    if (rc == 0) {
        return is_short || (seal.salt == salt && seal.n_frames > n) ? -EBADMSG
                                                                    : 0;
    }
    rc = rc == -ENOENT ? 0 : rc; /* the seal claims nothing */
    if (rc != 0 || !is_short) {
        return rc;
    }
    if (page_seal_load(path, &seal) != -ENOENT) {
        return -EBADMSG;
    }
    log_warn("the redo log is damaged or missing, the last changes may be lost "
             "file=%s",
             name);
    return 0;
}

int redo_log_replay(const char *path,
                    uint64_t salt,
                    redo_record_cb *replay,
                    void *context)
{
    struct content *content = calloc(1, sizeof *content);
    char name[PATH_MAX];
    uint32_t offset = 0;
    uint32_t n = 0;
    size_t size;
    int rc = content != nullptr ? name_of(path, name) : -ENOMEM;

    if (rc == 0) {
        rc = read_durable(name, content);
    }
    while (rc == 0 && (size = valid_size(content, offset, salt)) > 0) {
        if (size > PADDING_SIZE) {
            rc = replay(context,
                        content->bytes + offset + sizeof(struct record_header),
                        size - sizeof(struct record_header));
            n++;
        }
        offset += (uint32_t)roundup(size, BLOCK);
    }
    if (rc == 0) {
        rc = check_complete(path, name, salt, n,
                            is_cut_short(content, offset, salt));
    }
    free(content);
    return rc;
}
