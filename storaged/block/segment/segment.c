#include "storaged/block/segment/segment.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/local_dir.h"
#include "common/sorted.h"
#include "storaged/state/bad_sector.h"

/* Maximum iov parts per system call, and bytes per step of a search or
 * verification. */
constexpr int WINDOW_PARTS = 64;
constexpr unsigned STEP_SIZE = 65536;

void segment_name(uint64_t number,
                  uint64_t salt,
                  char ret_name[SEGMENT_NAME_SIZE])
{
    (void)snprintf(ret_name, SEGMENT_NAME_SIZE,
                   "%016" PRIx64 "-%016" PRIx64 ".seg", number, salt);
}

bool segment_parse_name(const char *name,
                        uint64_t *ret_number,
                        uint64_t *ret_salt)
{
    char again[SEGMENT_NAME_SIZE];
    uint64_t number;
    uint64_t salt;

    if (strlen(name) != SEGMENT_NAME_SIZE - 1) {
        return false;
    }
    number = strtoull(name, nullptr, 16);
    salt = strtoull(name + 17, nullptr, 16);
    segment_name(number, salt, again);
    if (number == 0 || number >> (63 - PLACE_BITS) != 0 ||
        strcmp(name, again) != 0) {
        return false;
    }
    *ret_number = number;
    *ret_salt = salt;
    return true;
}

static int add_file(DIR *dir,
                    const char *name,
                    struct segment_file **list,
                    size_t *n)
{
    struct segment_file found;
    struct stat status;

    if (!segment_parse_name(name, &found.number, &found.salt)) {
        return 0;
    }
    if (fstatat(dirfd(dir), name, &status, 0) < 0) {
        return -errno;
    }
    found.size = status.st_size < (off_t)SEGMENT_SIZE_MAX
                     ? (uint32_t)status.st_size
                     : SEGMENT_SIZE_MAX;
    found.allocated = (uint64_t)status.st_blocks * 512;
    if (ARRAY_GROW(list, *n) < 0) {
        return -ENOMEM;
    }
    (*list)[(*n)++] = found;
    return 0;
}

int segment_list(int dir_fd,
                 bool allow_partial,
                 struct segment_file **list,
                 size_t *n)
{
    LOCAL_DIR(dir, dir_fd, ".");
    int rc = dir.rc;

    while (rc == 0 && local_dir_next(&dir)) {
        rc = add_file(dir.stream, dir.name, list, n);
    }
    SORT(*list, *n, segment_file_by_number);
    return rc != 0 || allow_partial ? rc : dir.rc;
}

/* Fill `window` with the header and payload that remain after the first `skip`
 * bytes. Returns the number of parts. */
static int fill_window(struct iovec window[WINDOW_PARTS],
                       const struct iovec *header,
                       const struct block_payload *payload,
                       size_t skip)
{
    int n = 0;

    for (size_t i = 0; i <= payload->n_iov && n < WINDOW_PARTS; i++) {
        struct iovec part = i == 0 ? *header : payload->iov[i - 1];

        if (skip >= part.iov_len) {
            skip -= part.iov_len;
            continue;
        }
        part.iov_base = (uint8_t *)part.iov_base + skip;
        part.iov_len -= skip;
        skip = 0;
        window[n++] = part;
    }
    return n;
}

int segment_write(struct disk *disk,
                  const struct segment *segment,
                  uint32_t offset,
                  const struct record *record,
                  const struct block_payload *payload)
{
    struct record_place place = { segment->salt, offset };
    uint8_t bytes[RECORD_HEADER_MAX];
    struct iovec header = { bytes, record_header_size(record->length) };
    struct iovec window[WINDOW_PARTS];
    size_t size = header.iov_len + record->length;
    size_t done = 0;

    assert(record->length == payload->length);
    record_encode(record, &place, bytes);
    while (done < size) {
        int n_parts = fill_window(window, &header, payload, done);
        ssize_t n = disk->write(disk, segment->fd, window, n_parts,
                                (off_t)(offset + done));

        if (n <= 0) {
            return n < 0 ? (int)n : -EIO;
        }
        done += (size_t)n;
    }
    return 0;
}

ssize_t segment_read(struct disk *disk,
                     const struct segment *segment,
                     uint32_t offset,
                     const struct iovec *iov,
                     int n_iov,
                     int flags)
{
    const struct block_payload target = { iov + 1, (size_t)n_iov - 1, 0,
                                          nullptr, 0 };
    struct iovec window[WINDOW_PARTS];
    size_t size = 0;
    size_t done = 0;

    assert(n_iov > 0 && n_iov <= WINDOW_PARTS);
    for (int i = 0; i < n_iov; i++) {
        size += iov[i].iov_len;
    }
    while (done < size) {
        int n_parts = fill_window(window, iov, &target, done);
        ssize_t n = disk->read(disk, segment->fd, window, n_parts,
                               (off_t)(offset + done), flags);

        if (n < 0) {
            return n;
        }
        if (n == 0) {
            break;
        }
        done += (size_t)n;
        if (flags != 0 && done < size) {
            return -EAGAIN;
        }
    }
    return (ssize_t)done;
}

int segment_read_record(struct disk *disk,
                        const struct segment *segment,
                        uint32_t offset,
                        int flags,
                        struct record *ret_record)
{
    struct record_place place = { segment->salt, offset };
    uint8_t bytes[RECORD_HEADER_MAX];
    struct iovec iov = { bytes, sizeof bytes };
    ssize_t n = disk->read(disk, segment->fd, &iov, 1, (off_t)offset, flags);

    if (n > 0 && (size_t)n < sizeof bytes &&
        record_decode(bytes, (size_t)n, &place, ret_record) != 0) {
        /* A bad sector nearby can cut a read short. */
        n = segment_read(disk, segment, offset, &iov, 1, flags);
    }
    return n < 0 ? (int)n : record_decode(bytes, (size_t)n, &place, ret_record);
}

int segment_verify(struct disk *disk,
                   const struct segment *segment,
                   uint32_t offset,
                   const struct record *record)
{
    uint32_t start = offset + record_header_size(record->length);
    uint8_t bytes[STEP_SIZE];

    for (uint32_t done = 0; done < record->length; done += STEP_SIZE) {
        uint32_t left = record->length - done;
        uint32_t step = left < STEP_SIZE ? left : STEP_SIZE;
        struct iovec iov = { bytes, step };
        ssize_t n = segment_read(disk, segment, start + done, &iov, 1, 0);

        if (n < 0) {
            return (int)n;
        }
        if ((size_t)n < step ||
            checksum_verify(bytes, step,
                            record->checksums + done / CHECKSUM_UNIT) >= 0) {
            return -EBADMSG;
        }
    }
    return 0;
}

/* Return the first multiple of RECORD_ALIGN at or after `from` that may hold
 * data, or `end`. */
static uint32_t skip_hole(const struct segment *segment,
                          uint32_t from,
                          uint32_t end)
{
    off_t data = lseek(segment->fd, (off_t)from, SEEK_DATA);
    uint32_t found;

    if (data < 0) {
        return errno == ENXIO ? end : from;
    }
    if (data >= (off_t)end) {
        return end;
    }
    found = (uint32_t)data & ~(RECORD_ALIGN - 1);
    return found > from ? found : from;
}

/* Search from..from+STEP_SIZE-1 for a header. Returns true if `*from` is now
 * the offset of one; otherwise the search continues at `*from`. */
static bool search_step(struct disk *disk,
                        const struct segment *segment,
                        uint32_t *from,
                        uint32_t end,
                        struct record *ret_record)
{
    uint8_t bytes[STEP_SIZE];
    uint32_t size = end - *from < STEP_SIZE ? end - *from : STEP_SIZE;
    struct iovec iov = { bytes, size };
    ssize_t n = disk->read(disk, segment->fd, &iov, 1, (off_t)*from, 0);

    if (n <= 0) {
        *from = n == 0 ? end : roundup(*from + 1, BAD_SECTOR_SIZE);
        return false;
    }
    for (uint32_t at = 0; at + RECORD_HEADER_MIN <= (size_t)n;
         at += RECORD_ALIGN) {
        if (record_has_signature(bytes + at, segment->salt) &&
            segment_read_record(disk, segment, *from + at, 0, ret_record) ==
                0) {
            *from += at;
            return true;
        }
    }
    *from += record_align((uint32_t)n);
    return false;
}

int segment_find_record(struct disk *disk,
                        const struct segment *segment,
                        uint32_t from,
                        uint32_t end,
                        uint32_t *ret_offset,
                        struct record *ret_record)
{
    assert(from % RECORD_ALIGN == 0);
    if (from < end &&
        segment_read_record(disk, segment, from, 0, ret_record) == 0) {
        *ret_offset = from;
        return 0;
    }
    while (from < end) {
        from = skip_hole(segment, from, end);
        if (from < end && search_step(disk, segment, &from, end, ret_record)) {
            *ret_offset = from;
            return 0;
        }
    }
    return -ENOENT;
}

static int erase_headers(struct disk *disk,
                         const struct segment *segment,
                         uint32_t from,
                         uint32_t end)
{
    static const uint8_t zeros[RECORD_HEADER_MIN];
    struct iovec iov = { nullptr, sizeof zeros };
    struct record record;

    memcpy(&iov.iov_base, &(const void *){ zeros }, sizeof iov.iov_base);
    while (segment_find_record(disk, segment, from, end, &from, &record) == 0) {
        ssize_t n = disk->write(disk, segment->fd, &iov, 1, (off_t)from);

        if (n < 0) {
            return (int)n;
        }
        from += record_size(record.length);
    }
    return 0;
}

static int punch(const struct segment *segment, uint32_t from, uint32_t end)
{
    if (from >= end ||
        fallocate(segment->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                  (off_t)from, (off_t)(end - from)) == 0) {
        return 0;
    }
    return bad_sector_may_cause(-errno) ? -EIO : -errno;
}

/* Punch the whole sectors and each partial one separately. Only the partial
 * ones have to be read. */
static int punch_in_parts(const struct segment *segment,
                          uint32_t from,
                          uint32_t end)
{
    uint32_t low = MIN(roundup(from, BAD_SECTOR_SIZE), end);
    uint32_t high = MAX(end - end % BAD_SECTOR_SIZE, low);
    const uint32_t edges[2][2] = { { from, low }, { high, end } };
    bool has_bad_edge = false;
    int rc = punch(segment, low, high);

    for (size_t i = 0; i < 2 && rc == 0; i++) {
        rc = punch(segment, edges[i][0], edges[i][1]);
        if (rc == -EIO &&
            bad_sector_is_in(segment->fd, edges[i][0], edges[i][1])) {
            has_bad_edge = true;
            rc = 0;
        }
    }
    return rc == 0 && has_bad_edge ? -EBADMSG : rc;
}

int segment_punch(const struct segment *segment, uint32_t from, uint32_t end)
{
    int rc = punch(segment, from, end);

    return rc == -EIO ? punch_in_parts(segment, from, end) : rc;
}

int segment_erase(struct disk *disk,
                  const struct segment *segment,
                  uint32_t from,
                  uint32_t end)
{
    int rc = segment_punch(segment, from, end);

    assert(from < end);
    if (rc == -EOPNOTSUPP) {
        return erase_headers(disk, segment, from, end);
    }
    return rc == -EBADMSG ? 0 : rc;
}

bool segment_find_hole(const struct segment *segment,
                       uint32_t from,
                       uint32_t *ret_from,
                       uint32_t *ret_end)
{
    off_t hole = lseek(segment->fd, (off_t)from, SEEK_HOLE);

    if (hole < 0 || hole >= (off_t)segment->file_size) {
        return false;
    }
    *ret_from = (uint32_t)hole;
    *ret_end = skip_hole(segment, *ret_from + RECORD_ALIGN, SEGMENT_SIZE_MAX);
    return true;
}

/* An atime would cost a commit of the filesystem's journal. Only the file's
 * owner can turn it off. */
int segment_open_file(int dir_fd, const char *name, int flags)
{
    int usual = O_RDWR | O_CLOEXEC | flags;
    int fd = openat(dir_fd, name, usual | O_NOATIME, 0600);

    if (fd < 0 && errno == EPERM) {
        fd = openat(dir_fd, name, usual & ~O_EXCL, 0600);
    }
    return fd;
}
