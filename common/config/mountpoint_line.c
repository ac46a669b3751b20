/* libmount's parser accesses no mount point, but its searches resolve paths. So
 * the searches are done here. */
#include "common/config/mountpoint_line.h"

#include <errno.h>
#include <fcntl.h>
#include <libmount.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/text/path.h"

bool mountpoint_is_gabion(const struct mountpoint_line *line)
{
    return strcmp(line->type, "fuse.gabion") == 0 ||
           strcmp(line->type, "fuseblk.gabion") == 0;
}

/* The source of a fuseblk mount cannot end in a slash: see
 * fusefs/system/fuseblk.h. */
static void complete_source(struct mountpoint_line *line)
{
    size_t n = strlen(line->source);

    if (mountpoint_is_gabion(line) && n > 0 && n + 1 < sizeof line->source &&
        line->source[n - 1] == ':' && strchr(line->source, '/') == nullptr) {
        memcpy(line->source + n, "/", 2);
    }
}

/* The option's value if the filesystem's type begins with `type`, or else 0. */
static unsigned long get_number(struct libmnt_fs *row,
                                const char *type,
                                const char *option)
{
    char *value = nullptr;

    return strncmp(mnt_fs_get_fstype(row), type, strlen(type)) == 0 &&
                   mnt_fs_get_option(row, option, &value, nullptr) == 0 &&
                   value != nullptr
               ? strtoul(value, nullptr, 10)
               : 0;
}

struct mountpoint_table mountpoint_table_read(FILE *file)
{
    struct mountpoint_table table = { .rc = -errno };

    if (file != nullptr) {
        table.rows = mnt_new_table();
        table.next = mnt_new_iter(MNT_ITER_FORWARD);
        table.rc = table.rows != nullptr && table.next != nullptr
                       ? mnt_table_parse_stream(table.rows, file, "")
                       : -ENOMEM;
        (void)fclose(file);
    }
    return table;
}

void mountpoint_table_close(struct mountpoint_table *table)
{
    if (table->rows != nullptr || table->next != nullptr) {
        mnt_free_iter(table->next);
        mnt_unref_table(table->rows);
    }
}

#define COPY(to, text) (void)snprintf(to, sizeof(to), "%s", text)

bool mountpoint_next(struct mountpoint_table *table,
                     struct mountpoint_line *ret_line)
{
    struct libmnt_fs *row;

    if (table->rows == nullptr || table->rc != 0) {
        return false;
    }
    if (mnt_table_next_fs(table->rows, table->next, &row) != 0) {
        mnt_reset_iter(table->next, MNT_ITER_FORWARD);
        return false;
    }
    ret_line->id = (unsigned)mnt_fs_get_id(row);
    ret_line->parent_id = (unsigned)mnt_fs_get_parent_id(row);
    ret_line->device_major = major(mnt_fs_get_devno(row));
    ret_line->device_minor = minor(mnt_fs_get_devno(row));
    COPY(ret_line->path, mnt_fs_get_target(row));
    COPY(ret_line->root, mnt_fs_get_root(row));
    COPY(ret_line->source, mnt_fs_get_source(row));
    COPY(ret_line->type, mnt_fs_get_fstype(row));
    ret_line->autofs_group = (pid_t)get_number(row, "autofs", "pgrp");
    ret_line->owner = (uid_t)get_number(row, "fuse", "user_id");
    ret_line->is_read_only = strncmp(mnt_fs_get_vfs_options(row), "ro", 2) == 0;
    ret_line->has_read_only_filesystem =
        strncmp(mnt_fs_get_fs_options(row), "ro", 2) == 0;
    ret_line->is_idmapped =
        strstr(mnt_fs_get_vfs_options(row), ",idmapped") != nullptr;
    ret_line->is_shared = false;
    complete_source(ret_line);
    return true;
}

int mountpoint_find_around(const char *path, struct mountpoint_line *ret_line)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line line;
    int rc = table.rc != 0 ? table.rc : -ENOENT;

    while (mountpoint_next(&table, &line)) {
        if (path_is_within(path, line.path) &&
            (rc != 0 || strlen(line.path) >= strlen(ret_line->path))) {
            *ret_line = line;
            rc = 0;
        }
    }
    return rc;
}

int mountpoint_find(const char *path, struct mountpoint_line *ret_line)
{
    struct mountpoint_line line;
    int rc = mountpoint_find_around(path, &line);

    if (rc != 0 || strcmp(line.path, path) != 0) {
        return rc != 0 ? rc : -ENOENT;
    }
    *ret_line = line;
    return 0;
}

/* FUSE tells even other users the mount, if they request no attribute. */
bool mountpoint_find_of(int at,
                        const char *path,
                        struct mountpoint_line *ret_line)
{
    MOUNTPOINT_READ(table);
    struct statx file;
    bool is_known =
        statx(at, path, AT_EMPTY_PATH | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC, 0,
              &file) == 0;

    while (is_known && mountpoint_next(&table, ret_line)) {
        if (ret_line->id == file.stx_mnt_id) {
            return true;
        }
    }
    return false;
}

bool mountpoint_has_gabion(const char *path)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line line;

    while (mountpoint_next(&table, &line)) {
        if (mountpoint_is_gabion(&line) && strcmp(line.path, path) == 0) {
            return true;
        }
    }
    return false;
}

unsigned mountpoint_count(dev_t device)
{
    MOUNTPOINT_READ(table);
    struct mountpoint_line line;
    unsigned n = 0;

    while (mountpoint_next(&table, &line)) {
        n += makedev(line.device_major, line.device_minor) == device;
    }
    return n;
}
