#include "storaged/sql/meta_create.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <unistd.h>

#include <sqlite3.h>

#include "common/fd_io.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/redo_log.h"

/* The files of a database. The seal is last, so that a partly removed database
 * cannot be used. */
static const char *const suffixes[] = { "",
                                        "-journal",
                                        "-wal",
                                        "-shm",
                                        REDO_LOG_SUFFIX,
                                        REDO_LOG_SEAL_SUFFIX,
                                        PAGE_SEAL_SUFFIX };

void meta_create_remove(const char *path)
{
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        char *name = sqlite3_mprintf("%s%s", path, suffixes[i]);

        if (name != nullptr) {
            (void)unlink(name);
        }
        sqlite3_free(name);
    }
}

static int sync_directory(const char *path)
{
    int rc = fd_sync_parent(path);

    return rc == 0 || rc == -ENOMEM ? rc : -EIO;
}

int meta_create_move(const char *path, const char *new_path)
{
    int rc = 0;

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes && rc == 0; i++) {
        char *from = sqlite3_mprintf("%s%s", path, suffixes[i]);
        char *to = sqlite3_mprintf("%s%s", new_path, suffixes[i]);

        if (from == nullptr || to == nullptr) {
            rc = -ENOMEM;
        } else if (rename(from, to) != 0 && errno != ENOENT) {
            rc = errno == ENOSPC ? -ENOSPC : -EIO;
        }
        sqlite3_free(from);
        sqlite3_free(to);
    }
    if (rc == 0) {
        rc = sync_directory(new_path);
    }
    return rc == 0 ? sync_directory(path) : rc;
}

/* Without secure_delete SQLite leaves freed pages unwritten, and so without a
 * checksum. auto_vacuum is for free_pages.h. */
static int fill(const char *path, const char *sql)
{
    static const char *const steps[] = { "PRAGMA synchronous=FULL;"
                                         "PRAGMA auto_vacuum=INCREMENTAL;"
                                         "PRAGMA secure_delete=ON;"
                                         "BEGIN IMMEDIATE",
                                         nullptr, "COMMIT" };
    sqlite3 *handle = nullptr;
    int code = sqlite3_open_v2(path, &handle,
                               SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE |
                                   SQLITE_OPEN_NOMUTEX,
                               page_vfs_name(PAGE_VFS_PLAIN));

    if (code == SQLITE_OK) {
        code = page_vfs_format(handle);
    }
    for (size_t i = 0; i < 3 && code == SQLITE_OK; i++) {
        code = sqlite3_exec(handle, steps[i] != nullptr ? steps[i] : sql,
                            nullptr, nullptr, nullptr);
    }
    (void)sqlite3_close(handle);
    return meta_sql_errno(code);
}

/* link(2) fails if the target exists. */
static int publish(const char *temporary, const char *path)
{
    if (link(temporary, path) != 0) {
        return errno == EEXIST ? -EEXIST : errno == ENOSPC ? -ENOSPC : -EIO;
    }
    return sync_directory(path);
}

int meta_create(const char *path,
                const char *what,
                const char *sql,
                struct errmsg *msg)
{
    char *temporary = sqlite3_mprintf("%s.new", path);
    int rc = -ENOMEM;

    if (temporary != nullptr) {
        meta_create_remove(temporary);
        rc = fill(temporary, sql);
    }
    if (rc == 0) {
        rc = publish(temporary, path);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot create the %s %s: %s", what, path,
                   err_text(rc));
    }
    if (temporary != nullptr) {
        meta_create_remove(temporary);
        sqlite3_free(temporary);
    }
    return rc;
}
