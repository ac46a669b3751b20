#include "storaged/health/mount_record.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/text/path.h"
#include "storaged/state/data_dir.h"

#define DATA_KEY  "data = "
#define MOUNT_KEY "mount_point = "
constexpr size_t LINE_MAX_SIZE = PATH_MAX + sizeof MOUNT_KEY;

struct content {
    char data[PATH_MAX];
    char mount_point[PATH_MAX];
};

/* -------------------------------------------------------------------- paths */

/* Cut the last component off a path; "/" and "." stay. */
static void cut_to_parent(char path[PATH_MAX])
{
    char *slash = strrchr(path, '/');

    if (slash == nullptr) {
        (void)snprintf(path, PATH_MAX, ".");
    } else {
        slash[slash == path] = '\0';
    }
}

/* The top directory of the filesystem that holds `path`. Errors: those of
 * realpath(3) and stat(2) */
static int find_mount_point(const char *path, char ret_top[PATH_MAX])
{
    char parent[PATH_MAX];
    struct stat own;
    struct stat above;

    if (realpath(path, ret_top) == nullptr || stat(ret_top, &own) != 0) {
        return -errno;
    }
    while (strcmp(ret_top, "/") != 0) {
        (void)snprintf(parent, sizeof parent, "%s", ret_top);
        cut_to_parent(parent);
        if (stat(parent, &above) != 0) {
            return -errno;
        }
        if (above.st_dev != own.st_dev) {
            break;
        }
        cut_to_parent(ret_top);
    }
    return 0;
}

/* --------------------------------------------------------------- the record */

static bool read_value(FILE *file, const char *key, char ret_value[PATH_MAX])
{
    char line[LINE_MAX_SIZE];
    size_t skip = strlen(key);
    size_t length;

    if (fgets(line, sizeof line, file) == nullptr ||
        strncmp(line, key, skip) != 0) {
        return false;
    }
    length = strcspn(line + skip, "\n");
    if (length == 0 || length >= PATH_MAX || line[skip + length] != '\n') {
        return false;
    }
    memcpy(ret_value, line + skip, length);
    ret_value[length] = '\0';
    return true;
}

/* Errors: -EINVAL it is no record; those of fopen(3) */
static int load(const char *record, struct content *ret_content)
{
    FILE *file = fopen(record, "re");
    bool is_valid;

    if (file == nullptr) {
        return -errno;
    }
    is_valid = read_value(file, DATA_KEY, ret_content->data) &&
               read_value(file, MOUNT_KEY, ret_content->mount_point);
    (void)fclose(file);
    return is_valid ? 0 : -EINVAL;
}

/* Whether the record describes `data`, by the same or another path, and `data`
 * has not been redirected to a disk elsewhere. */
static bool applies(const struct content *content, const char *data)
{
    bool is_same = strcmp(content->data, data) == 0;
    char real[PATH_MAX];
    char top[PATH_MAX];

    if (realpath(data, real) == nullptr || find_mount_point(data, top) != 0) {
        return is_same;
    }
    return path_is_within(real, content->mount_point) ||
           (is_same && path_is_within(content->mount_point, top));
}

int mount_record_check(const char *record, const char *data, struct errmsg *msg)
{
    struct content content = { "", "" };
    char top[PATH_MAX];
    int rc = load(record, &content);

    if (rc == -ENOENT || (rc == 0 && !applies(&content, data))) {
        return 0;
    }
    if (rc != 0) {
        errmsg_set(msg,
                   "%s is unreadable (%s): make sure that the disk of %s is "
                   "mounted, then delete that file",
                   record, err_text(rc), data);
        return rc;
    }
    rc = find_mount_point(content.mount_point, top);
    if (rc == -ENOENT || (rc == 0 && strcmp(top, content.mount_point) != 0)) {
        errmsg_set(msg,
                   "the disk of the data directory %s is not mounted: %s is no "
                   "longer a mount point. Mount the disk, or an empty "
                   "replacement, there; to run without it, delete %s",
                   data, content.mount_point, record);
        return -ENODEV;
    }
    if (rc == 0 && data_dir_is_empty(content.mount_point)) {
        (void)mkdir(data, 0750); /* opening the directory reports a failure */
    }
    return 0;
}

/* Write or remove the file `name` of the directory `dir`. */
static int store(int dir, const char *name, const char *data, const char *top)
{
    char text[2 * LINE_MAX_SIZE];
    struct stat own;
    struct stat other;

    if (fstat(dir, &own) != 0 || stat(top, &other) != 0) {
        return -errno;
    }
    if (strcmp(top, "/") == 0 || own.st_dev == other.st_dev) {
        return faccessat(dir, name, F_OK, 0) != 0 || unlinkat(dir, name, 0) == 0
                   ? 0
                   : -errno;
    }
    (void)snprintf(text, sizeof text, DATA_KEY "%s\n" MOUNT_KEY "%s\n", data,
                   top);
    return fd_replace_file(dir, name, text, strlen(text));
}

int mount_record_update(const char *record,
                        const char *data,
                        struct errmsg *msg)
{
    const char *slash = strrchr(record, '/');
    struct content content = { "", "" };
    char top[PATH_MAX];
    int dir = -1;
    int rc = find_mount_point(data, top);

    if (rc == 0 && load(record, &content) == 0 &&
        strcmp(content.data, data) == 0 &&
        strcmp(content.mount_point, top) == 0) {
        return 0;
    }
    if (rc == 0) {
        dir = fd_open_parent(record);
        rc = dir >= 0
                 ? store(dir, slash != nullptr ? slash + 1 : record, data, top)
                 : dir;
    }
    if (dir >= 0) {
        (void)close(dir);
    }
    if (rc != 0) {
        errmsg_set(msg, "%s: %s", record, err_text(rc));
    }
    return rc;
}
