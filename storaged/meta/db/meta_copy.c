#include "storaged/meta/db/meta_copy.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_vfs.h"

constexpr unsigned SOURCE_CACHE_KIB = 256;

/* Pages that one step copies. */
constexpr int STEP_PAGES = 256;

struct meta_copy {
    char *file; /* owned: path */
    struct meta_copy_state state;

    /* While pages are copied. */
    struct meta_db *db;     /* borrowed and pinned, or NULL */
    struct meta_sql source; /* with the read transaction */
    sqlite3 *target;        /* owned or NULL */
    sqlite3_backup *backup; /* owned or NULL */
    uint64_t page_size;

    /* Afterwards: the file is read once for its checksums. */
    int fd;              /* owned; -1: not open */
    uint32_t *checksums; /* owned: of the chunks, little-endian */
};

uint32_t meta_copy_total(const uint32_t *checksums, size_t n)
{
    return checksum_crc32c(checksums, n * sizeof *checksums);
}

int meta_copy_check_space(const char *path, uint64_t size, uint64_t reserve)
{
    struct statvfs space;
    int fd = fd_open_parent(path);
    uint64_t n_free;
    int rc;

    if (fd < 0) {
        return fd == -ENOMEM ? fd : -EIO;
    }
    rc = fstatvfs(fd, &space) == 0 ? 0 : -EIO;
    (void)close(fd);
    if (rc != 0) {
        return rc;
    }
    n_free = (uint64_t)space.f_bavail * space.f_frsize;
    return n_free < reserve || n_free - reserve < size ? -ENOSPC : 0;
}

/* ----------------------------------------------------------------- making */

static int open_source(struct meta_copy *copy, struct meta_db *db)
{
    int64_t applied = 0;
    int64_t page_size = 0;
    int64_t n_pages = 0;
    int rc = meta_db_connect(db, SOURCE_CACHE_KIB, &copy->source);

    meta_db_pin(db);
    copy->db = db;

    if (rc == 0) {
        rc = meta_sql_exec(&copy->source, "BEGIN");
    }
    if (rc == 0) {
        rc = meta_sql_integer(&copy->source, "SELECT applied FROM counter",
                              &applied);
    }
    if (rc == 0) {
        rc = meta_sql_integer(&copy->source, "PRAGMA page_size", &page_size);
    }
    if (rc == 0) {
        rc = meta_sql_integer(&copy->source, "PRAGMA page_count", &n_pages);
    }
    copy->page_size = (uint64_t)page_size;
    copy->state.applied = (uint64_t)applied;
    copy->state.size = (uint64_t)(page_size * n_pages);
    return rc;
}

/* Pages that come from the write-ahead log have no valid trailer yet, so the
 * target writes trailers if the source has room for them. */
static int open_target(struct meta_copy *copy)
{
    int reserved = -1; /* only query it */
    int code = sqlite3_open_v2(copy->file, &copy->target,
                               SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE |
                                   SQLITE_OPEN_NOMUTEX,
                               page_vfs_name(PAGE_VFS_PLAIN));

    if (code == SQLITE_OK) {
        code = sqlite3_file_control(copy->source.handle, "main",
                                    SQLITE_FCNTL_RESERVE_BYTES, &reserved);
    }
    if (code == SQLITE_OK && reserved > 0) {
        code = page_vfs_format(copy->target);
    }
    if (code == SQLITE_OK) {
        code = sqlite3_exec(copy->target,
                            "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF;"
                            "PRAGMA locking_mode=EXCLUSIVE",
                            nullptr, nullptr, nullptr);
    }
    if (code == SQLITE_OK) {
        copy->backup = sqlite3_backup_init(copy->target, "main",
                                           copy->source.handle, "main");
        code =
            copy->backup != nullptr ? SQLITE_OK : sqlite3_errcode(copy->target);
    }
    return meta_sql_errno(code);
}

int meta_copy_begin(struct meta_db *db,
                    const char *file,
                    uint64_t applied_min,
                    uint64_t reserve,
                    struct meta_copy **ret_copy)
{
    struct meta_copy *copy = calloc(1, sizeof *copy);
    int rc;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    copy->fd = -1;
    copy->file = strdup(file);
    if (copy->file == nullptr) {
        free(copy);
        return -ENOMEM;
    }
    meta_create_remove(file);
    rc = open_source(copy, db);
    if (rc == 0 && copy->state.applied < applied_min) {
        rc = -EREMCHG;
    }
    if (rc == 0) {
        rc = meta_copy_check_space(file, copy->state.size, reserve);
    }
    if (rc == 0) {
        rc = open_target(copy);
    }
    if (rc != 0) {
        meta_copy_free(copy);
        return rc;
    }
    *ret_copy = copy;
    return 0;
}

static void close_source(struct meta_copy *copy)
{
    meta_sql_close(&copy->source);
    if (copy->db != nullptr) {
        meta_db_unpin(copy->db);
        copy->db = nullptr;
    }
}

/* Let go of both databases. */
static int end_backup(struct meta_copy *copy)
{
    int code = sqlite3_backup_finish(copy->backup);
    int closed = sqlite3_close(copy->target);

    copy->backup = nullptr;
    copy->target = nullptr;
    close_source(copy);
    return meta_sql_errno(code != SQLITE_OK ? code : closed);
}

static int begin_reading(struct meta_copy *copy)
{
    struct stat st;

    copy->fd = open(copy->file, O_RDONLY | O_CLOEXEC);
    if (copy->fd < 0 || fstat(copy->fd, &st) != 0 ||
        (uint64_t)st.st_size != copy->state.size || st.st_size == 0) {
        return -EIO;
    }
    copy->state.made = 0;
    copy->checksums =
        calloc((copy->state.size - 1) / META_COPY_CHUNK + 1, sizeof(uint32_t));
    return copy->checksums != nullptr ? 0 : -ENOMEM;
}

static int copy_pages(struct meta_copy *copy)
{
    int code = sqlite3_backup_step(copy->backup, STEP_PAGES);
    uint64_t n_pages = (uint64_t)sqlite3_backup_pagecount(copy->backup);
    int rc;

    if (code == SQLITE_OK) {
        n_pages -= (uint64_t)sqlite3_backup_remaining(copy->backup);
        copy->state.made = n_pages * copy->page_size;
        return 0;
    }
    if (code != SQLITE_DONE) {
        log_warn("cannot copy the metadata database file=%s code=%d",
                 copy->file, code);
        return meta_sql_errno(code);
    }
    rc = end_backup(copy);
    return rc != 0 ? rc : begin_reading(copy);
}

/* Read from the file all that belongs to the chunk. */
static int read_chunk(const struct meta_copy *copy,
                      uint64_t offset,
                      uint8_t *data,
                      size_t *ret_size)
{
    uint64_t left = copy->state.size - offset;
    size_t size = left < META_COPY_CHUNK ? (size_t)left : META_COPY_CHUNK;
    ssize_t n = fd_pread_all(copy->fd, data, size, offset);

    if (n != (ssize_t)size) {
        return n < 0 ? -EIO : -EBADMSG;
    }
    *ret_size = size;
    return 0;
}

static int sum_chunk(struct meta_copy *copy)
{
    struct meta_copy_state *state = &copy->state;
    uint8_t *data = malloc(META_COPY_CHUNK);
    size_t i = (size_t)(state->made / META_COPY_CHUNK);
    size_t size = 0;
    int rc;

    if (data == nullptr) {
        return -ENOMEM;
    }
    rc = read_chunk(copy, state->made, data, &size);
    if (rc == 0) {
        copy->checksums[i] = htole32(checksum_crc32c(data, size));
        state->made += size;
    }
    free(data);
    if (rc == 0 && state->made == state->size) {
        state->total = meta_copy_total(copy->checksums, i + 1);
        state->is_ready = true;
    }
    return rc;
}

int meta_copy_step(struct meta_copy *copy)
{
    assert(!copy->state.is_ready);
    return copy->backup != nullptr ? copy_pages(copy) : sum_chunk(copy);
}

/* ---------------------------------------------------------------- reading */

void meta_copy_get_state(const struct meta_copy *copy,
                         struct meta_copy_state *ret_state)
{
    *ret_state = copy->state;
    if (copy->backup == nullptr && !copy->state.is_ready) {
        ret_state->made = copy->state.size;
    }
}

int meta_copy_read(const struct meta_copy *copy,
                   uint64_t offset,
                   uint8_t *data,
                   size_t *ret_size,
                   uint32_t *ret_checksum)
{
    uint32_t checksum;
    int rc;

    assert(copy->state.is_ready && offset % META_COPY_CHUNK == 0 &&
           offset < copy->state.size);
    checksum = le32toh(copy->checksums[offset / META_COPY_CHUNK]);
    rc = read_chunk(copy, offset, data, ret_size);
    if (rc != 0) {
        return rc;
    }
    *ret_checksum = checksum;
    return checksum_crc32c(data, *ret_size) == checksum ? 0 : -EBADMSG;
}

void meta_copy_free(struct meta_copy *copy)
{
    if (copy == nullptr) {
        return;
    }
    (void)sqlite3_backup_finish(copy->backup);
    (void)sqlite3_close(copy->target);
    close_source(copy);
    if (copy->fd >= 0) {
        (void)close(copy->fd);
    }
    meta_create_remove(copy->file);
    free(copy->checksums);
    free(copy->file);
    free(copy);
}
