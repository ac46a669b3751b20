#include "storaged/convert/page_convert.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/log.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_replace.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/schema_check.h"
#include "storaged/state/bad_sector.h"

constexpr unsigned CACHE_KIB = 16384;

/* The last format of shard databases that releases without checksums open. */
constexpr int SHARD_FORMAT_UNCHECKED = 9;

static int open_unchecked(const char *path, struct meta_sql *ret_sql)
{
    return meta_sql_open(path, page_vfs_unchecked_name(), CACHE_KIB, ret_sql,
                         nullptr);
}

static int read_header(const char *path, bool *ret_has_trailers)
{
    uint8_t first[PAGE_BYTES];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n;

    if (fd < 0) {
        return errno == ENOENT ? -ENOENT : -EIO;
    }
    n = bad_sector_pread(fd, first, sizeof first, 0);
    (void)close(fd);
    if (n != PAGE_BYTES) {
        return n == -EIO ? -EIO : -EBADMSG;
    }
    *ret_has_trailers = page_has_trailers(first);
    return 0;
}

static int check_integrity(struct meta_sql *sql)
{
    int64_t is_ok = 0;
    int rc = meta_sql_integer(
        sql, "SELECT integrity_check = 'ok' FROM pragma_integrity_check",
        &is_ok);

    return rc == 0 && is_ok != 1 ? -EBADMSG : rc;
}

/* Errors: -EBADMSG without `repairs`: the checksum does not match */
static int stamp_page(int fd, uint8_t *page, uint32_t number, bool repairs)
{
    if (number == PAGE_LOCK_NUMBER || page_is_intact(page, number)) {
        return 0;
    }
    if (!repairs) {
        return -EBADMSG;
    }
    page_stamp(page, number, 1);
    if (pwrite(fd, page, PAGE_BYTES, page_offset(number)) != PAGE_BYTES) {
        return errno == ENOSPC ? -ENOSPC : -EIO;
    }
    return 0;
}

/* Verify all trailers of a database without a log or, with `repairs`, make them
 * valid. SQLite ignores these bytes, so a torn write does no harm. */
static int stamp_file(const char *path, bool repairs)
{
    uint8_t page[PAGE_BYTES];
    int fd = open(path, O_RDWR | O_CLOEXEC);
    int rc = fd >= 0 ? 0 : -EIO;

    for (uint32_t number = 1; rc == 0; number++) {
        ssize_t n = bad_sector_pread(fd, page, sizeof page,
                                     (uint64_t)page_offset(number));

        if (n != PAGE_BYTES) {
            rc = n == 0 ? 0 : n == -EIO ? -EIO : -EBADMSG;
            break;
        }
        rc = stamp_page(fd, page, number, repairs);
    }
    if (rc == 0 && fsync(fd) != 0) {
        rc = -EIO;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

/* Move the whole log into the main file, so that its trailers are the only
 * ones.
 */
static int empty_log(const char *path)
{
    struct meta_sql sql = { 0 };
    int rc = open_unchecked(path, &sql);

    if (rc == 0) {
        rc = meta_sql_errno(sqlite3_wal_checkpoint_v2(
            sql.handle, nullptr, SQLITE_CHECKPOINT_TRUNCATE, nullptr, nullptr));
    }
    meta_sql_close(&sql);
    return rc;
}

static int restamp(const char *path)
{
    struct meta_sql sql = { 0 };
    int rc = empty_log(path);

    if (rc != 0) {
        return rc;
    }
    rc = stamp_file(path, false);
    if (rc != -EBADMSG) {
        return rc;
    }
    rc = open_unchecked(path, &sql);
    if (rc == 0) {
        rc = check_integrity(&sql);
    }
    meta_sql_close(&sql);
    return rc != 0 ? rc : stamp_file(path, true);
}

/* Write the content of `path` to `copy`, leaving room for trailers. The copy
 * gets auto_vacuum, which saves it a rebuild in service (free_pages.h). */
static int vacuum_into(const char *path, const char *copy)
{
    char *vacuum =
        sqlite3_mprintf("PRAGMA auto_vacuum=INCREMENTAL; VACUUM INTO %Q", copy);
    int reserved = PAGE_TRAILER_SIZE;
    struct meta_sql sql = { 0 };
    int rc = vacuum != nullptr ? open_unchecked(path, &sql) : -ENOMEM;

    if (rc == 0) {
        rc = check_integrity(&sql);
    }
    if (rc == 0) {
        rc = meta_sql_errno(sqlite3_file_control(
            sql.handle, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved));
    }
    if (rc == 0) {
        rc = meta_sql_exec(&sql, vacuum);
    }
    meta_sql_close(&sql);
    sqlite3_free(vacuum);
    return rc;
}

static int rewrite(const char *path)
{
    char *copy = sqlite3_mprintf("%s.converting", path);
    bool has_trailers = false;
    int rc;

    if (copy == nullptr) {
        return -ENOMEM;
    }
    meta_create_remove(copy);
    rc = vacuum_into(path, copy);
    if (rc == 0) {
        rc = read_header(copy, &has_trailers);
    }
    if (rc == 0) { /* trailers would overwrite data if SQLite left no room */
        rc = has_trailers ? stamp_file(copy, true) : -EIO;
    }
    if (rc == 0) {
        rc = meta_replace(path, copy, nullptr, nullptr);
    }
    if (rc == 0) {
        log_info("page checksums added file=%s", path);
    }
    meta_create_remove(copy);
    sqlite3_free(copy);
    return rc;
}

static bool has_bad_sector(const char *path, const char *suffix)
{
    char *name = sqlite3_mprintf("%s%s", path, suffix);
    int fd = name != nullptr ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    bool has = fd >= 0 && bad_sector_is_in(fd, 0, UINT64_MAX);

    if (fd >= 0) {
        (void)close(fd);
    }
    sqlite3_free(name);
    return has;
}

int page_convert(const char *path, bool is_protected)
{
    struct page_seal seal;
    bool has_trailers = false;
    int rc = page_seal_load(path, &seal);

    if (rc == 0 && (seal.is_damaged || is_protected)) {
        return seal.is_damaged ? -EBADMSG : 0;
    }
    if (rc != 0 && rc != -ENOENT) {
        return -EIO;
    }
    rc = read_header(path, &has_trailers);
    if (rc != 0 || (has_trailers && is_protected)) {
        return rc;
    }
    if (page_seal_remove(path) != 0) {
        return -EIO;
    }
    rc = has_trailers ? restamp(path) : rewrite(path);
    /* An unchecked connection cannot tell a bad sector from a failed disk. */
    return rc == -EIO &&
                   (has_bad_sector(path, "-wal") || has_bad_sector(path, ""))
               ? -EBADMSG
               : rc;
}

/* An unchecked connection that closes without a checkpoint leaves it behind. */
static void remove_wal_index(const char *path)
{
    char *name = sqlite3_mprintf("%s-shm", path);

    if (name != nullptr) {
        (void)unlink(name);
    }
    sqlite3_free(name);
}

int page_convert_shard_copy(const char *path)
{
    struct meta_sql sql = { 0 };
    int64_t format = 0;
    int rc = open_unchecked(path, &sql);

    if (rc == 0) { /* an unchecked checkpoint would write no trailers */
        rc = meta_sql_errno(sqlite3_db_config(
            sql.handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr));
    }
    if (rc == 0) {
        rc = meta_sql_integer(
            &sql, "SELECT value FROM meta WHERE key = 'format'", &format);
        rc = schema_classify(sql.handle, "CREATE TABLE meta(key, value)", rc);
    }
    meta_sql_close(&sql);
    remove_wal_index(path);
    return rc != 0 ? rc : page_convert(path, format != SHARD_FORMAT_UNCHECKED);
}
