/* The write-ahead log must not outlive its main file, or SQLite would apply its
 * pages to the new database. Nor may it be removed before its content is in the
 * old main file: the Raft log may have dropped those entries, and the old
 * database is the only copy until the new one is in place. Hence these steps:
 *
 *   0  checkpoint durably into the old main file; SQLite removes the empty
 *      log and its index when it closes the database
 *   1  remove what remains of both, and the seal
 *   2  make the removal durable
 *   3  rename the new database to the name of the old one
 *   4  make the rename durable
 *
 * Step 0 is skipped if SQLite finds the old database damaged. */
#include "storaged/sql/meta_replace.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_seal.h"

constexpr unsigned CACHE_KIB = 256;

struct replace {
    const char *path;
    const char *copy;
    void (*before)(unsigned step); /* or NULL */
    char *wal;                     /* owned: names beside `path` */
    char *shm;
    int dir_fd; /* owned: that of both */
};

static void step(const struct replace *replace, unsigned number)
{
    if (replace->before != nullptr) {
        replace->before(number);
    }
}

/* Size of the file; -ENOENT, -EIO */
static int64_t size_of(const char *path)
{
    struct stat st;

    if (stat(path, &st) != 0) {
        return errno == ENOENT ? -ENOENT : -EIO;
    }
    return st.st_size;
}

/* Errors: -EBUSY; -EBADMSG the database is damaged; others of SQLite */
static int checkpoint_old(const struct replace *replace)
{
    struct meta_sql sql = { 0 };
    int rc = meta_sql_open(replace->path, nullptr, CACHE_KIB, &sql, nullptr);
    int code = SQLITE_OK;

    if (rc == 0) {
        (void)sqlite3_busy_timeout(sql.handle, 0);
        code = sqlite3_wal_checkpoint_v2(
            sql.handle, nullptr, SQLITE_CHECKPOINT_TRUNCATE, nullptr, nullptr);
        rc = (code & 0xff) == SQLITE_BUSY ? -EBUSY : meta_sql_errno(code);
    }
    meta_sql_close(&sql);
    /* Closing the last connection removes the log. */
    return rc == 0 && size_of(replace->wal) != -ENOENT ? -EBUSY : rc;
}

static int save_old(const struct replace *replace)
{
    int64_t size = size_of(replace->path);
    int rc;

    if (size == -ENOENT || size == 0) {
        return 0; /* any remaining log is orphaned */
    }
    if (size < 0) {
        return (int)size;
    }
    rc = checkpoint_old(replace);
    if (rc == -EBADMSG) {
        log_warn("replacing a damaged metadata database file=%s",
                 replace->path);
        return 0;
    }
    return rc;
}

static int remove_file(const char *path)
{
    return unlink(path) == 0 || errno == ENOENT ? 0 : -EIO;
}

static int sync_directory(const struct replace *replace)
{
    return fsync(replace->dir_fd) == 0 ? 0 : -EIO;
}

static int run(const struct replace *replace)
{
    int64_t size = size_of(replace->copy);
    int rc;

    if (size <= 0) {
        return size == 0 ? -ENOENT : (int)size;
    }
    step(replace, 0);
    rc = save_old(replace);
    if (rc != 0) {
        return rc;
    }
    step(replace, 1);
    rc = remove_file(replace->wal);
    if (rc == 0) {
        rc = remove_file(replace->shm);
    }
    if (rc == 0 && page_seal_remove(replace->path) != 0) {
        rc = -EIO;
    }
    step(replace, 2);
    if (rc == 0) {
        rc = sync_directory(replace);
    }
    if (rc != 0) {
        return rc;
    }
    step(replace, 3);
    if (rename(replace->copy, replace->path) != 0) {
        return errno == ENOSPC ? -ENOSPC : -EIO;
    }
    step(replace, 4);
    return sync_directory(replace);
}

int meta_replace(const char *path,
                 const char *copy,
                 void (*before)(unsigned step),
                 struct errmsg *msg)
{
    struct replace replace = {
        .path = path,
        .copy = copy,
        .before = before,
        .wal = sqlite3_mprintf("%s-wal", path),
        .shm = sqlite3_mprintf("%s-shm", path),
        .dir_fd = fd_open_parent(path),
    };
    int rc = -ENOMEM;

    if (replace.wal != nullptr && replace.shm != nullptr) {
        rc = replace.dir_fd >= 0 ? run(&replace) : -EIO;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot rename %s to %s: %s", copy, path, err_text(rc));
    }
    if (replace.dir_fd >= 0) {
        (void)close(replace.dir_fd);
    }
    sqlite3_free(replace.wal);
    sqlite3_free(replace.shm);
    return rc;
}
