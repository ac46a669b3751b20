#include "storaged/sql/wal_vfs.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "storaged/sql/vfs_shim.h"

#define NAME         "gabion-wal"
#define DURABLE_NAME "gabion-wal-durable"

/* Writes end at a page boundary of the file. */
constexpr unsigned FILE_PAGE = 4096;

/* The buffer limit; a larger transaction takes several writes. With the padding
 * it stays below the 128 KiB that SQLite's own VFS can write at a time. */
constexpr size_t COLLECT_MAX = (size_t)30 * FILE_PAGE;

/* An open log. `bytes` is the content of the file from `start` on. */
struct wal_file {
    struct vfs_shim shim;
    uint8_t *bytes; /* owned; room for COLLECT_MAX and one page */
    sqlite3_int64 start;
    size_t size;
    size_t n_written;      /* leading bytes that are already on disk */
    sqlite3_int64 end;     /* of all writes since the log restarted */
    bool is_starting_over; /* only the log header has been written */
    bool is_durable;       /* every sync reaches the disk */
};

static struct {
    sqlite3_vfs vfs;
    sqlite3_vfs durable;
    sqlite3_vfs *base; /* borrowed: SQLite's own */
    bool is_registered;
    _Atomic bool is_migrating;
} wal_vfs;

static struct wal_file *wal_file(sqlite3_file *file)
{
    return (struct wal_file *)file;
}

/* --------------------------------------------------------------- buffering */

/* Keep the last, partial page in the buffer, so that the next write covers that
 * whole page. */
static void keep_last_page(struct wal_file *wal)
{
    size_t tail = (size_t)(wal->start + (sqlite3_int64)wal->size) % FILE_PAGE;

    if (tail < wal->size) {
        memmove(wal->bytes, wal->bytes + wal->size - tail, tail);
        wal->start += (sqlite3_int64)(wal->size - tail);
        wal->size = tail;
    }
    wal->n_written = wal->size;
}

/* The padding that makes the write end at a page boundary. It overwrites only
 * leftovers of an older log, never a frame of this one. */
static size_t padding(const struct wal_file *wal)
{
    sqlite3_int64 end = wal->start + (sqlite3_int64)wal->size;

    return end < wal->end ? 0 : (size_t)(-end & (FILE_PAGE - 1));
}

/* A failure discards the buffer: the transaction will be rolled back. */
static int write_collected(struct wal_file *wal)
{
    size_t pad = padding(wal);
    int code;

    if (wal->size == wal->n_written) {
        return SQLITE_OK;
    }
    memset(wal->bytes + wal->size, 0, pad);
    code = wal->shim.disk->pMethods->xWrite(wal->shim.disk, wal->bytes,
                                            (int)(wal->size + pad), wal->start);
    if (code != SQLITE_OK) {
        wal->size = wal->n_written = 0;
        return code;
    }
    if (wal->end < wal->start + (sqlite3_int64)wal->size) {
        wal->end = wal->start + (sqlite3_int64)wal->size;
    }
    keep_last_page(wal);
    return SQLITE_OK;
}

/* Prepare to buffer `n` bytes for `offset`. */
static int make_ready(struct wal_file *wal, size_t n, sqlite3_int64 offset)
{
    bool is_append = offset == wal->start + (sqlite3_int64)wal->size;

    if (!is_append || wal->size + n > COLLECT_MAX) {
        int code = write_collected(wal);

        if (code != SQLITE_OK) {
            return code;
        }
    }
    if (!is_append) {
        wal->start = offset;
        wal->size = wal->n_written = 0;
    }
    if (offset == 0) {
        wal->end = 0;
    }
    wal->is_starting_over = offset == 0;
    return SQLITE_OK;
}

static int wal_write(sqlite3_file *file,
                     const void *bytes,
                     int n,
                     sqlite3_int64 offset)
{
    struct wal_file *wal = wal_file(file);
    int code = make_ready(wal, (size_t)n, offset);

    if (code == SQLITE_OK) {
        memcpy(wal->bytes + wal->size, bytes, (size_t)n);
        wal->size += (size_t)n;
    }
    return code;
}

static int wal_sync(sqlite3_file *file, int flags)
{
    struct wal_file *wal = wal_file(file);
    int code = write_collected(wal);

    if (code == SQLITE_OK && (wal->is_starting_over || wal->is_durable)) {
        code = wal->shim.disk->pMethods->xSync(wal->shim.disk, flags);
    }
    return code;
}

/* ------------------------------------------------ forwarding after a flush */

static int wal_close(sqlite3_file *file)
{
    struct wal_file *wal = wal_file(file);

    /* Bytes that are still buffered belong to no commit. */
    free(wal->bytes);
    return wal->shim.disk->pMethods->xClose(wal->shim.disk);
}

static int wal_read(sqlite3_file *file, void *to, int n, sqlite3_int64 offset)
{
    struct wal_file *wal = wal_file(file);
    int code = write_collected(wal);

    return code != SQLITE_OK
               ? code
               : wal->shim.disk->pMethods->xRead(wal->shim.disk, to, n, offset);
}

/* Write zeros, which never form a valid frame, from `start` up to `end` or a
 * little further. */
static int write_zeros(const struct wal_file *wal,
                       sqlite3_int64 start,
                       sqlite3_int64 end)
{
    sqlite3_file *disk = wal->shim.disk;
    int code = SQLITE_OK;

    memset(wal->bytes, 0, COLLECT_MAX);
    for (; code == SQLITE_OK && start < end; start += (int)COLLECT_MAX) {
        code =
            disk->pMethods->xWrite(disk, wal->bytes, (int)COLLECT_MAX, start);
    }
    return code;
}

/* Empty a log without giving up its space. The header goes first: if a crash
 * left only the first frames, they would undo the later ones. */
static int erase(const struct wal_file *wal)
{
    sqlite3_file *disk = wal->shim.disk;
    sqlite3_int64 size = 0;
    int code = disk->pMethods->xFileSize(disk, &size);

    memset(wal->bytes, 0, FILE_PAGE);
    if (code == SQLITE_OK) {
        code = disk->pMethods->xWrite(disk, wal->bytes, FILE_PAGE, 0);
    }
    if (code == SQLITE_OK) {
        code = disk->pMethods->xSync(disk, SQLITE_SYNC_NORMAL);
    }
    if (code == SQLITE_OK) {
        code = write_zeros(wal, 0, size);
    }
    return code == SQLITE_OK ? disk->pMethods->xSync(disk, SQLITE_SYNC_NORMAL)
                             : code;
}

static int wal_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct wal_file *wal = wal_file(file);
    int code = write_collected(wal);

    wal->size = wal->n_written = 0;
    if (code != SQLITE_OK) {
        return code;
    }
    return size == 0 && wal->is_durable
               ? erase(wal)
               : wal->shim.disk->pMethods->xTruncate(wal->shim.disk, size);
}

static int wal_file_size(sqlite3_file *file, sqlite3_int64 *ret_size)
{
    struct wal_file *wal = wal_file(file);
    int code = write_collected(wal);

    return code != SQLITE_OK
               ? code
               : wal->shim.disk->pMethods->xFileSize(wal->shim.disk, ret_size);
}

static const sqlite3_io_methods wal_methods = {
    .iVersion = 1,
    .xClose = wal_close,
    .xRead = wal_read,
    .xWrite = wal_write,
    .xTruncate = wal_truncate,
    .xSync = wal_sync,
    .xFileSize = wal_file_size,
    .xLock = vfs_shim_lock,
    .xUnlock = vfs_shim_unlock,
    .xCheckReservedLock = vfs_shim_check_reserved_lock,
    .xFileControl = vfs_shim_file_control,
    .xSectorSize = vfs_shim_sector_size,
    .xDeviceCharacteristics = vfs_shim_characteristics,
};

/* -------------------------------------------------------------------- VFS */

/* Sync the file and drop its cached pages, so that reads come from the disk. */
static int sync_and_forget(const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    int code = SQLITE_OK;

    if (fd < 0) {
        return errno == ENOENT ? SQLITE_OK : SQLITE_CANTOPEN;
    }
    if (fdatasync(fd) != 0) {
        code = SQLITE_IOERR_FSYNC;
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(fd);
    return code;
}

/* Preallocate the log. A failure only makes syncs slower.
 *
 * The reserve of a small disk has no room for the tables that an upgrade adds
 * to each shard. They get most of the log's space, which early checkpoints
 * leave unused on such a disk. */
static void lengthen(const struct wal_file *wal, const char *path)
{
    constexpr unsigned short_size = WAL_VFS_SIZE / 4;
    sqlite3_file *disk = wal->shim.disk;
    sqlite3_int64 size = 0;
    struct statvfs space;

    if (disk->pMethods->xFileSize(disk, &size) == SQLITE_OK) {
        bool is_short = wal_vfs.is_migrating && statvfs(path, &space) == 0 &&
                        space.f_bavail * space.f_frsize + (uint64_t)size <
                            2 * WAL_VFS_SIZE - short_size;

        (void)write_zeros(wal, size, is_short ? short_size : WAL_VFS_SIZE);
    }
    (void)disk->pMethods->xSync(disk, SQLITE_SYNC_NORMAL);
}

static int open_disk(struct wal_file *wal,
                     const char *path,
                     int flags,
                     int *ret_flags)
{
    sqlite3_file *disk = wal->shim.disk;
    int code = wal->is_durable ? sync_and_forget(path) : SQLITE_OK;

    if (code != SQLITE_OK) {
        return code;
    }
    disk->pMethods = nullptr;
    code = wal_vfs.base->xOpen(wal_vfs.base, path, disk, flags, ret_flags);
    if (code != SQLITE_OK) {
        if (disk->pMethods != nullptr) {
            (void)disk->pMethods->xClose(disk);
        }
        return code;
    }
    if (wal->is_durable) {
        lengthen(wal, path);
    }
    return SQLITE_OK;
}

static int open_file(sqlite3_vfs *vfs,
                     const char *path,
                     sqlite3_file *file,
                     int flags,
                     int *ret_flags)
{
    struct wal_file *wal = wal_file(file);
    int code;

    if ((flags & SQLITE_OPEN_WAL) == 0) {
        return wal_vfs.base->xOpen(wal_vfs.base, path, file, flags, ret_flags);
    }
    *wal = (struct wal_file){ .shim.disk = (sqlite3_file *)(wal + 1),
                              .is_durable = vfs == &wal_vfs.durable };
    wal->bytes = malloc(COLLECT_MAX + FILE_PAGE);
    if (wal->bytes == nullptr) {
        return SQLITE_NOMEM;
    }
    code = open_disk(wal, path, flags, ret_flags);
    if (code != SQLITE_OK) {
        free(wal->bytes);
        return code;
    }
    file->pMethods = &wal_methods;
    return SQLITE_OK;
}

/* Override only xOpen. The base's other methods work on this copy, because it
 * has all the fields that they read. */
static void register_vfs(void)
{
    if (sqlite3_initialize() != SQLITE_OK) {
        return;
    }
    wal_vfs.base = sqlite3_vfs_find(nullptr);
    if (wal_vfs.base == nullptr) {
        return;
    }
    wal_vfs.vfs = *wal_vfs.base;
    wal_vfs.vfs.pNext = nullptr;
    wal_vfs.vfs.zName = NAME;
    wal_vfs.vfs.szOsFile += (int)sizeof(struct wal_file);
    wal_vfs.vfs.xOpen = open_file;
    wal_vfs.durable = wal_vfs.vfs;
    wal_vfs.durable.zName = DURABLE_NAME;
    wal_vfs.is_registered =
        sqlite3_vfs_register(&wal_vfs.vfs, 0) == SQLITE_OK &&
        sqlite3_vfs_register(&wal_vfs.durable, 0) == SQLITE_OK;
}

static const char *name_of(const char *name)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, register_vfs);
    return wal_vfs.is_registered ? name : nullptr;
}

const char *wal_vfs_name(void)
{
    return name_of(NAME);
}

const char *wal_vfs_durable_name(void)
{
    return name_of(DURABLE_NAME);
}

void wal_vfs_set_migrating(bool is_migrating)
{
    wal_vfs.is_migrating = is_migrating;
}
