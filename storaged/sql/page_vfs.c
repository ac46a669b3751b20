#include "storaged/sql/page_vfs.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include <sqlite3.h>

#include "common/checksum.h"
#include "common/fd_io.h"
#include "common/thread/lock_guard.h"
#include "storaged/sql/page_file.h"
#include "storaged/sql/vfs_shim.h"
#include "storaged/sql/wal_vfs.h"
#include "storaged/state/bad_sector.h"

/* In the first page, SQLite reads less than this only to get at the header. */
constexpr int PAGE_BYTES_MIN = 512;

/* Where the header has the page size, as two big-endian bytes. */
constexpr int PAGE_SIZE_AT = 16;

/* A main file or a log, as one connection has it open. */
struct handle {
    struct vfs_shim shim;
    struct page_file *file; /* counted by the main file's handle */
    enum page_vfs_kind kind;
    bool is_writable; /* of a main file */
    bool is_log;
    struct page_shm_user user; /* only of the main file */
};

static const char *const names[PAGE_VFS_KINDS] = { "gabion-pages",
                                                   "gabion-pages-batched",
                                                   "gabion-pages-durable" };

static sqlite3_vfs own[PAGE_VFS_KINDS];
static sqlite3_vfs *below[PAGE_VFS_KINDS]; /* borrowed */

static struct handle *handle_of(sqlite3_file *base)
{
    return (struct handle *)base;
}

static int code_of(int rc)
{
    switch (-rc) {
    case 0:
        return SQLITE_OK;
    case EBADMSG:
        return SQLITE_CORRUPT;
    case ENOSPC:
        return SQLITE_FULL;
    case ENOMEM:
        return SQLITE_NOMEM;
    case EIO:
        return SQLITE_IOERR;
    default:
        return SQLITE_CANTOPEN;
    }
}

/* -------------------------------------------------------------- forwarding */

static ssize_t reread_log(const struct page_file *file,
                          void *to,
                          size_t size,
                          uint64_t offset)
{
    int fd = open(file->wal_path, O_RDONLY | O_CLOEXEC);
    ssize_t n;

    if (fd < 0) {
        return -EIO;
    }
    n = bad_sector_pread(fd, to, size, offset);
    (void)close(fd);
    return n;
}

/* Repeat a read that has failed, to tell a bad sector from a failed disk. */
static int reread(const struct handle *handle,
                  uint8_t *to,
                  size_t size,
                  uint64_t offset)
{
    struct page_file *file = handle->file;
    ssize_t n = handle->is_log
                    ? reread_log(file, to, size, offset)
                    : bad_sector_pread_cached(file->fd, to, size, offset);

    if (n == -EBADMSG) {
        return code_of(page_file_damage(file, "part of it cannot be read"));
    }
    if (n < 0) {
        return SQLITE_IOERR_READ;
    }
    memset(to + n, 0, size - (size_t)n);
    return (size_t)n < size ? SQLITE_IOERR_SHORT_READ : SQLITE_OK;
}

/* Frames share sectors, so a bad one also fails writes to the log. wal_vfs.h
 * defers writes, which hides the offset of the one that has failed. */
static int classify_log_write(struct page_file *file, int code)
{
    int fd = code == SQLITE_IOERR_WRITE
                 ? open(file->wal_path, O_RDONLY | O_CLOEXEC)
                 : -1;

    if (fd < 0) {
        return code;
    }
    if (bad_sector_is_in(fd, 0, UINT64_MAX)) {
        code = code_of(
            page_file_damage(file, "its write-ahead log cannot be read"));
    }
    (void)close(fd);
    return code;
}

/* The files of a damaged database are neither read nor changed any more. */
static int pass_read(sqlite3_file *base, void *to, int n, sqlite3_int64 offset)
{
    const struct handle *handle = handle_of(base);
    sqlite3_file *disk = vfs_shim_disk(base);
    int code = atomic_load(&handle->file->is_damaged)
                   ? SQLITE_CORRUPT
                   : disk->pMethods->xRead(disk, to, n, offset);

    return code == SQLITE_IOERR_READ || code == SQLITE_IOERR_CORRUPTFS
               ? reread(handle, to, (size_t)n, (uint64_t)offset)
               : code;
}

static int pass_write(sqlite3_file *base,
                      const void *bytes,
                      int n,
                      sqlite3_int64 offset)
{
    return atomic_load(&handle_of(base)->file->is_damaged)
               ? SQLITE_CORRUPT
               : vfs_shim_disk(base)->pMethods->xWrite(vfs_shim_disk(base),
                                                       bytes, n, offset);
}

static int pass_truncate(sqlite3_file *base, sqlite3_int64 size)
{
    return atomic_load(&handle_of(base)->file->is_damaged)
               ? SQLITE_CORRUPT
               : vfs_shim_disk(base)->pMethods->xTruncate(vfs_shim_disk(base),
                                                          size);
}

/* ----------------------------------------------------------- the main file */

static int main_close(sqlite3_file *base)
{
    int code = vfs_shim_disk(base)->pMethods->xClose(vfs_shim_disk(base));

    page_shm_unmap(&handle_of(base)->file->shm, &handle_of(base)->user);
    page_file_close(handle_of(base)->file);
    return code;
}

/* Whether the page is behind the end of the database, as the main file has it.
 * SQLite reads such a page after it has moved the content elsewhere within the
 * transaction that added it, and ignores the bytes. */
static bool was_never_written(struct page_file *file, uint32_t number)
{
    uint8_t first[PAGE_BYTES];

    LOCK_GUARD(&file->io_lock);
    return number > 1 && !page_file_knows_page(file, number) &&
           page_file_read_locked(file, 1, first) == 0 &&
           page_count(first) > 0 && number > page_count(first);
}

static int read_page(sqlite3_file *base, void *to, int n, sqlite3_int64 offset)
{
    struct page_file *file = handle_of(base)->file;
    uint32_t number = (uint32_t)(offset / PAGE_BYTES + 1);
    int code = pass_read(base, to, n, offset);

    if (!atomic_load(&file->has_trailers) ||
        (code != SQLITE_OK && code != SQLITE_IOERR_SHORT_READ)) {
        return code;
    }
    if (n < PAGE_BYTES_MIN) {
        /* SQLite uses the page size before the first page can be verified. */
        if (offset == 0 && n >= PAGE_SIZE_AT + 2) {
            ((uint8_t *)to)[PAGE_SIZE_AT] = PAGE_BYTES >> 8;
            ((uint8_t *)to)[PAGE_SIZE_AT + 1] = 0;
        }
        return code;
    }
    if (code == SQLITE_IOERR_SHORT_READ && was_never_written(file, number)) {
        return code;
    }
    if (n != PAGE_BYTES || !page_file_accepts_page(file, number, to)) {
        return code_of(page_file_damage(file, "page %" PRIu32 " %s", number,
                                        code == SQLITE_OK ? "fails its checksum"
                                                          : "is missing"));
    }
    return code;
}

/* Since 3.45, SQLite reads parts of overflow pages directly, bypassing its page
 * cache. The checksum covers the whole page, so all of it is read. */
static int main_read(sqlite3_file *base, void *to, int n, sqlite3_int64 offset)
{
    sqlite3_int64 start = offset % PAGE_BYTES;
    uint8_t page[PAGE_BYTES];
    int code;

    if (offset < PAGE_BYTES || n == PAGE_BYTES || start + n > PAGE_BYTES ||
        !atomic_load(&handle_of(base)->file->has_trailers)) {
        return read_page(base, to, n, offset);
    }
    code = read_page(base, page, PAGE_BYTES, offset - start);
    if (code == SQLITE_OK) {
        memcpy(to, page + start, (size_t)n);
    }
    return code;
}

static int write_page_locked(sqlite3_file *base, uint8_t *page, uint32_t number)
{
    struct page_file *file = handle_of(base)->file;
    uint64_t generation = file->generation + 1;
    /* After a failed write the page may have either content. */
    int code = code_of(page_file_remember(file, &file->pages, number, 0));

    page_stamp(page, number, generation);
    if (code == SQLITE_OK) {
        code = pass_write(base, page, PAGE_BYTES, page_offset(number));
    }
    if (code != SQLITE_OK) {
        return code;
    }
    file->generation = generation;
    file->last_page = number;
    return code_of(
        page_file_remember(file, &file->pages, number, page_checksum(page)));
}

static int main_write(sqlite3_file *base,
                      const void *bytes,
                      int n,
                      sqlite3_int64 offset)
{
    struct page_file *file = handle_of(base)->file;
    uint8_t page[PAGE_BYTES];

    /* A first page with room for a trailer is never written without one. */
    if (offset == 0 && n == PAGE_BYTES && page_has_trailers(bytes)) {
        atomic_store(&file->has_trailers, true);
    }
    if (!atomic_load(&file->has_trailers)) {
        return pass_write(base, bytes, n, offset);
    }
    if (n != PAGE_BYTES || offset % PAGE_BYTES != 0) {
        return SQLITE_IOERR_WRITE;
    }
    memcpy(page, bytes, sizeof page);
    LOCK_GUARD(&file->io_lock);
    return write_page_locked(base, page, (uint32_t)(offset / PAGE_BYTES + 1));
}

static int main_sync(sqlite3_file *base, int flags)
{
    int code = vfs_shim_disk(base)->pMethods->xSync(vfs_shim_disk(base), flags);

    if (code == SQLITE_OK) {
        page_file_seal_pages(handle_of(base)->file);
    }
    return code;
}

/* A checkpoint cuts off released pages before it syncs the file. A crash must
 * not leave the shorter file with a first page or a seal that refers to them,
 * which would look like damage, so both are synced first. */
static int main_truncate(sqlite3_file *base, sqlite3_int64 size)
{
    struct page_file *file = handle_of(base)->file;
    sqlite3_int64 old_size = 0;
    int code = vfs_shim_file_size(base, &old_size);

    if (code != SQLITE_OK || size >= old_size ||
        !atomic_load(&file->has_trailers)) {
        return code != SQLITE_OK ? code : pass_truncate(base, size);
    }
    code = main_sync(base, SQLITE_SYNC_NORMAL);
    LOCK_GUARD(&file->io_lock);
    if (code == SQLITE_OK) {
        code = code_of(
            page_file_forget_locked(file, (uint32_t)(size / PAGE_BYTES)));
    }
    if (code == SQLITE_OK) {
        code = pass_truncate(base, size);
    }
    return code;
}

/* A checkpoint into a file that an older copy has overwritten would make that
 * copy look current. If this check finds damage, the checkpoint's writes fail.
 */
static void check_before_checkpoint(struct page_file *file)
{
    uint8_t page[PAGE_BYTES];
    uint32_t number;

    LOCK_GUARD(&file->io_lock);
    number = file->last_page != 0 ? file->last_page : file->seal.page;
    if (number != 0) {
        int rc = page_file_read_locked(file, number, page);

        (void)rc;
    }
}

static int main_file_control(sqlite3_file *base, int op, void *argument)
{
    const struct handle *handle = handle_of(base);

    if (op == SQLITE_FCNTL_CKPT_START) {
        check_before_checkpoint(handle->file);
        /* SQLite ignores the result of this hint. */
        (void)page_file_begin_checkpoint(handle->file);
    } else if (op == SQLITE_FCNTL_COMMIT_PHASETWO) {
        page_file_end_transaction(handle->file, true);
        if (handle->kind == PAGE_VFS_DURABLE) {
            struct page_wal wal = page_file_get_wal(handle->file);

            page_file_seal_wal(handle->file, &wal);
        }
    }
    return vfs_shim_file_control(base, op, argument);
}

static int main_shm_map(sqlite3_file *base,
                        int region,
                        int size,
                        int, /* a region of zeros is as good as a missing one */
                        void volatile **ret_memory)
{
    struct handle *handle = handle_of(base);

    return page_shm_map(&handle->file->shm, &handle->user, (size_t)region,
                        (size_t)size, ret_memory);
}

static int main_shm_lock(sqlite3_file *base, int first, int n, int flags)
{
    struct handle *handle = handle_of(base);

    return page_shm_lock(&handle->file->shm, &handle->user, handle->file->fd,
                         first, n, flags);
}

static void main_shm_barrier(sqlite3_file *)
{
    atomic_thread_fence(memory_order_seq_cst);
}

static int main_shm_unmap(sqlite3_file *base, int)
{
    page_shm_unmap(&handle_of(base)->file->shm, &handle_of(base)->user);
    return SQLITE_OK;
}

/* Version 2 has no memory-mapped I/O, which would bypass the checks. */
static const sqlite3_io_methods main_methods = {
    .iVersion = 2,
    .xClose = main_close,
    .xRead = main_read,
    .xWrite = main_write,
    .xTruncate = main_truncate,
    .xSync = main_sync,
    .xFileSize = vfs_shim_file_size,
    .xLock = vfs_shim_lock,
    .xUnlock = vfs_shim_unlock,
    .xCheckReservedLock = vfs_shim_check_reserved_lock,
    .xFileControl = main_file_control,
    .xSectorSize = vfs_shim_sector_size,
    .xDeviceCharacteristics = vfs_shim_characteristics,
    .xShmMap = main_shm_map,
    .xShmLock = main_shm_lock,
    .xShmBarrier = main_shm_barrier,
    .xShmUnmap = main_shm_unmap,
};

/* ----------------------------------------------------- the write-ahead log */

/* The frame that contains `offset`; 0 for the log header. */
static uint32_t frame_at(sqlite3_int64 offset)
{
    return offset < WAL_HEADER_SIZE
               ? 0
               : (uint32_t)((offset - WAL_HEADER_SIZE) / WAL_FRAME_SIZE + 1);
}

static bool is_frame_page(int n, sqlite3_int64 offset)
{
    return n == PAGE_BYTES && frame_at(offset) != 0 &&
           offset ==
               page_frame_offset(frame_at(offset)) + WAL_FRAME_HEADER_SIZE;
}

static int log_close(sqlite3_file *base)
{
    return vfs_shim_disk(base)->pMethods->xClose(vfs_shim_disk(base));
}

static int log_read(sqlite3_file *base, void *to, int n, sqlite3_int64 offset)
{
    struct page_file *file = handle_of(base)->file;
    int code = pass_read(base, to, n, offset);

    if (is_frame_page(n, offset) &&
        (code == SQLITE_OK || code == SQLITE_IOERR_SHORT_READ) &&
        !page_file_accepts_frame(file, frame_at(offset), to)) {
        return code_of(page_file_damage(
            file, "frame %" PRIu32 " of its write-ahead log fails its checksum",
            frame_at(offset)));
    }
    return code;
}

static int note_write(struct page_file *file,
                      const uint8_t *bytes,
                      int n,
                      sqlite3_int64 offset)
{
    uint32_t frame = frame_at(offset);

    if (frame == 0) {
        return page_file_retire_wal(file, page_wal_salt(bytes));
    }
    if (n == WAL_FRAME_HEADER_SIZE && offset == page_frame_offset(frame)) {
        return page_file_add_frame(file, frame, bytes);
    }
    return page_file_remember(
        file, &file->frames, frame,
        is_frame_page(n, offset) ? checksum_crc32c(bytes, PAGE_BYTES) : 0);
}

static int log_write(sqlite3_file *base,
                     const void *bytes,
                     int n,
                     sqlite3_int64 offset)
{
    struct page_file *file = handle_of(base)->file;
    int code = SQLITE_OK;

    if (atomic_load(&file->has_trailers)) {
        code = code_of(note_write(file, bytes, n, offset));
    }
    if (code == SQLITE_OK) {
        code = pass_write(base, bytes, n, offset);
    }
    if (code != SQLITE_OK) {
        page_file_end_transaction(file, false);
    }
    return classify_log_write(file, code);
}

static int log_truncate(sqlite3_file *base, sqlite3_int64 size)
{
    int rc = size == 0 ? page_file_retire_wal(handle_of(base)->file, 0) : 0;

    return rc == 0 ? pass_truncate(base, size) : code_of(rc);
}

/* A sync by PAGE_VFS_BATCHED only writes the transaction. */
static int log_sync(sqlite3_file *base, int flags)
{
    const struct handle *handle = handle_of(base);
    struct page_wal wal = page_file_get_wal(handle->file);
    int code = handle->shim.disk->pMethods->xSync(handle->shim.disk, flags);

    if (code != SQLITE_OK) {
        page_file_end_transaction(handle->file, false);
    } else if (handle->kind == PAGE_VFS_PLAIN) {
        page_file_seal_wal(handle->file, &wal);
    }
    return classify_log_write(handle->file, code);
}

static const sqlite3_io_methods log_methods = {
    .iVersion = 1,
    .xClose = log_close,
    .xRead = log_read,
    .xWrite = log_write,
    .xTruncate = log_truncate,
    .xSync = log_sync,
    .xFileSize = vfs_shim_file_size,
    .xLock = vfs_shim_lock,
    .xUnlock = vfs_shim_unlock,
    .xCheckReservedLock = vfs_shim_check_reserved_lock,
    .xFileControl = vfs_shim_file_control,
    .xSectorSize = vfs_shim_sector_size,
    .xDeviceCharacteristics = vfs_shim_characteristics,
};

/* --------------------------------------------------------------------- VFS */

/* SQLite syncs the directory of a new log too, but ignores a failure. */
static int sync_name_of_log(struct page_file *file)
{
    int rc = file->is_log_named ? 0 : fd_sync_parent(file->wal_path);

    file->is_log_named = rc == 0;
    return rc == 0 || rc == -ENOSPC ? code_of(rc) : SQLITE_IOERR_DIR_FSYNC;
}

static int open_file(sqlite3_vfs *vfs,
                     const char *path,
                     sqlite3_file *base,
                     int flags,
                     int *ret_flags)
{
    enum page_vfs_kind kind = (enum page_vfs_kind)(vfs - own);
    bool is_log = (flags & SQLITE_OPEN_WAL) != 0;
    struct handle *handle = handle_of(base);
    sqlite3_file *disk = (sqlite3_file *)(handle + 1);
    int code;

    if (path == nullptr || (!is_log && (flags & SQLITE_OPEN_MAIN_DB) == 0)) {
        return below[kind]->xOpen(below[kind], path, base, flags, ret_flags);
    }
    *handle =
        (struct handle){ .shim.disk = disk, .kind = kind, .is_log = is_log };
    disk->pMethods = nullptr;
    code = below[kind]->xOpen(below[kind], path, disk, flags, ret_flags);
    if (code == SQLITE_OK && is_log) {
        const struct handle *owner =
            handle_of(sqlite3_database_file_object(path));

        handle->file = owner->file;
        code = owner->is_writable ? sync_name_of_log(handle->file) : SQLITE_OK;
    } else if (code == SQLITE_OK) {
        handle->is_writable = (flags & SQLITE_OPEN_READWRITE) != 0;
        code =
            code_of(page_file_open(path, handle->is_writable, &handle->file));
    }
    if (code == SQLITE_OK) {
        base->pMethods = is_log ? &log_methods : &main_methods;
    } else if (disk->pMethods != nullptr) {
        (void)disk->pMethods->xClose(disk);
    }
    return code;
}

/* The last connection deletes the log while its main file is still open. */
static int retire_if_log(const char *path)
{
    static const char suffix[] = "-wal";
    size_t length = strlen(path) - (sizeof suffix - 1);
    char main_path[PATH_MAX];
    struct page_file *file;
    int rc;

    if (length >= sizeof main_path || strcmp(path + length, suffix) != 0) {
        return 0;
    }
    memcpy(main_path, path, length);
    main_path[length] = '\0';
    file = page_file_find_and_lock(main_path);
    if (file == nullptr) {
        return 0;
    }
    rc = atomic_load(&file->is_damaged) ? -EBADMSG
                                        : page_file_retire_wal(file, 0);
    file->is_log_named = false;
    (void)pthread_mutex_unlock(&file->io_lock);
    return rc;
}

static int delete_file(sqlite3_vfs *vfs, const char *path, int syncs_directory)
{
    sqlite3_vfs *next = below[vfs - own];
    int rc = retire_if_log(path);

    return rc == 0 ? next->xDelete(next, path, syncs_directory) : code_of(rc);
}

/* wal_vfs registers first, so that it wraps SQLite's VFS and not this one. */
static void register_all(void)
{
    if (wal_vfs_name() == nullptr) {
        return;
    }
    below[PAGE_VFS_PLAIN] = sqlite3_vfs_find(nullptr);
    below[PAGE_VFS_BATCHED] = sqlite3_vfs_find(wal_vfs_name());
    below[PAGE_VFS_DURABLE] = sqlite3_vfs_find(wal_vfs_durable_name());
    for (int i = 0; i < PAGE_VFS_KINDS; i++) {
        own[i] = *below[i];
        own[i].pNext = nullptr;
        own[i].zName = names[i];
        own[i].szOsFile += (int)sizeof(struct handle);
        own[i].xOpen = open_file;
        own[i].xDelete = delete_file;
        (void)sqlite3_vfs_register(&own[i], i == PAGE_VFS_PLAIN);
    }
}

/* The underlying VFS; NULL if SQLite cannot be initialised. */
static sqlite3_vfs *initialize(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, register_all);
    return below[PAGE_VFS_PLAIN];
}

const char *page_vfs_name(enum page_vfs_kind kind)
{
    (void)initialize();
    return names[kind];
}

const char *page_vfs_unchecked_name(void)
{
    const sqlite3_vfs *vfs = initialize();

    return vfs != nullptr ? vfs->zName : nullptr;
}

/* The main file of a connection; NULL if it does not use this VFS. */
static sqlite3_file *main_file_of(sqlite3 *handle)
{
    sqlite3_file *base = nullptr;
    int code =
        sqlite3_file_control(handle, "main", SQLITE_FCNTL_FILE_POINTER, &base);

    return code == SQLITE_OK && base->pMethods == &main_methods ? base
                                                                : nullptr;
}

bool page_vfs_is_damaged(sqlite3 *handle)
{
    sqlite3_file *base = main_file_of(handle);

    return base != nullptr && atomic_load(&handle_of(base)->file->is_damaged);
}

int page_vfs_format(sqlite3 *handle)
{
    sqlite3_file *base = main_file_of(handle);
    int reserved = PAGE_TRAILER_SIZE;
    sqlite3_int64 size = 0;
    int code;

    if (base == nullptr) {
        return SQLITE_MISUSE;
    }
    code = vfs_shim_file_size(base, &size);
    if (code != SQLITE_OK || size > 0) {
        return code;
    }
    atomic_store(&handle_of(base)->file->has_trailers, true);
    code = sqlite3_exec(handle, "PRAGMA page_size=4096", nullptr, nullptr,
                        nullptr);
    return code != SQLITE_OK
               ? code
               : sqlite3_file_control(handle, "main",
                                      SQLITE_FCNTL_RESERVE_BYTES, &reserved);
}

int page_vfs_full_path(const char *path, char ret_full[PATH_MAX])
{
    sqlite3_vfs *vfs = initialize();
    int code;

    if (vfs == nullptr) {
        return -ENOMEM;
    }
    code = vfs->xFullPathname(vfs, path, PATH_MAX, ret_full);
    return (code & 0xff) == SQLITE_OK ? 0 : -ENAMETOOLONG;
}
