#include "storaged/sql/sql_rebuild.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>

#include "common/log.h"
#include "storaged/sql/free_pages.h"

/* VACUUM writes the content to a temporary file and then to the log. As much
 * again is left for the node's other work. */
static bool has_room(const char *path, uint64_t content_size)
{
    struct statvfs space;

    return statvfs(path, &space) == 0 &&
           (uint64_t)space.f_bavail * space.f_frsize / 3 > content_size;
}

/* Whether the directory of SQLite's temporary files exists and has room. */
static bool has_temporary_room(sqlite3 *handle, uint64_t content_size)
{
    char *name = nullptr;
    int code = sqlite3_file_control(handle, "main", SQLITE_FCNTL_TEMPFILENAME,
                                    (void *)&name);
    char *slash =
        code == SQLITE_OK && name != nullptr ? strrchr(name, '/') : nullptr;
    bool has = false;

    if (slash != nullptr) {
        slash[1] = '\0';
        has = has_room(name, content_size);
    }
    sqlite3_free(name);
    return has;
}

static int vacuum(struct meta_sql *sql, uint64_t content_size)
{
    const char *path = sqlite3_db_filename(sql->handle, "main");
    bool is_small = content_size <= FREE_PAGES_SMALL;
    int rc;

    if (!has_room(path, content_size) ||
        (!is_small && !has_temporary_room(sql->handle, content_size))) {
        return -ENOSPC;
    }
    if (!is_small) {
        log_info("rebuilding a database file=%s content_mib=%" PRIu64, path,
                 content_size >> 20);
    }
    rc = meta_sql_exec(sql, is_small ? "PRAGMA temp_store=MEMORY"
                                     : "PRAGMA temp_store=FILE");
    if (rc == 0) {
        rc = meta_sql_exec(sql, "PRAGMA auto_vacuum=INCREMENTAL; VACUUM");
    }
    (void)sqlite3_exec(sql->handle, "PRAGMA temp_store=MEMORY", nullptr,
                       nullptr, nullptr);
    return rc;
}

int sql_rebuild(struct meta_sql *sql)
{
    int64_t content_size = 0;
    int rc = meta_sql_integer(
        sql,
        "SELECT (page_count - freelist_count) * page_size"
        " FROM pragma_page_count, pragma_freelist_count, pragma_page_size",
        &content_size);

    return rc == 0 ? vacuum(sql, (uint64_t)content_size) : rc;
}

int sql_rebuild_get_mark(struct meta_sql *sql, uint32_t *ret_mark)
{
    int64_t mark = 0;
    int rc = meta_sql_integer(sql, "PRAGMA user_version", &mark);

    *ret_mark = (uint32_t)mark;
    return rc;
}

int sql_rebuild_set_mark(struct meta_sql *sql, uint32_t mark)
{
    char pragma[sizeof "PRAGMA user_version=4294967295"];

    (void)snprintf(pragma, sizeof pragma, "PRAGMA user_version=%" PRIu32, mark);
    return meta_sql_exec(sql, pragma);
}
