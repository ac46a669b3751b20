#include "storaged/convert/index_move.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/block/index_place.h"
#include "storaged/extract/file_copy.h"
#include "storaged/sql/page_seal.h"

/* A move leaves at least this part of the metadata's filesystem free. */
constexpr unsigned FREE_PART = 10;

struct paths {
    char blocks[PATH_MAX];
    char meta[PATH_MAX];
    char local[PATH_MAX];
    char apart[PATH_MAX];
    char stamp[PATH_MAX];
};

static bool is_missing(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT;
}

static bool is_link(const char *path)
{
    struct stat status;

    return lstat(path, &status) == 0 && S_ISLNK(status.st_mode);
}

static int unlink_durably(const char *path)
{
    if (unlink(path) != 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    return fd_sync_parent(path);
}

/* Remove the stamp and the index in `meta`, which is not in use. */
static int discard_apart(const struct paths *paths)
{
    int rc = unlink_durably(paths->stamp);

    file_copy_remove(paths->apart);
    return rc;
}

static int check_room(const struct paths *paths)
{
    struct statvfs space;
    struct stat index;

    if (stat(paths->local, &index) != 0 || statvfs(paths->meta, &space) != 0) {
        return -errno;
    }
    return space.f_bavail > (uint64_t)index.st_size / space.f_frsize +
                                space.f_blocks / FREE_PART
               ? 0
               : -ENOSPC;
}

static int copy_index(const struct paths *paths)
{
    static const char *const suffixes[] = { "", "-wal", PAGE_SEAL_SUFFIX };
    int rc = check_room(paths);

    if (rc == 0) {
        log_info("moving the block index to the metadata's disk path=%s",
                 paths->apart);
        rc = file_copy_database(paths->local, paths->apart);
    }
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes && rc == 0; i++) {
        char path[PATH_MAX + sizeof PAGE_SEAL_SUFFIX];

        (void)snprintf(path, sizeof path, "%s%s", paths->apart, suffixes[i]);
        rc = is_missing(path) ? 0 : fd_sync_path(path);
    }
    return rc;
}

/* Take all steps but the last. */
static int prepare_apart(const struct paths *paths)
{
    int rc = is_missing(paths->apart) ? 0 : -EEXIST;

    if (rc == 0 && !is_missing(paths->local)) {
        rc = copy_index(paths);
    }
    if (rc == 0) {
        rc = fd_sync_path(paths->meta);
    }
    if (rc == 0 && mkdir(paths->blocks, 0755) != 0 && errno != EEXIST) {
        rc = -errno;
    }
    return rc == 0 ? index_stamp_create(paths->stamp) : rc;
}

/* No index in `meta` is in use. */
static int choose_place(const struct paths *paths)
{
    int rc = discard_apart(paths);

    if (rc != 0 || !is_link(paths->meta)) {
        return rc;
    }
    rc = prepare_apart(paths);
    if (rc != 0) {
        log_warn("cannot move the block index to the metadata's disk, the "
                 "next start retries path=%s error=\"%s\"",
                 paths->apart, err_text(rc));
        return discard_apart(paths);
    }
    return unlink_durably(paths->local);
}

int index_move(const char *data, struct errmsg *msg)
{
    struct paths paths;
    int rc = 0;

    (void)snprintf(paths.blocks, PATH_MAX, "%s/blocks", data);
    (void)snprintf(paths.meta, PATH_MAX, "%s/meta", data);
    (void)snprintf(paths.local, PATH_MAX, "%s/" INDEX_PLACE_LOCAL, data);
    (void)snprintf(paths.apart, PATH_MAX, "%s/" INDEX_PLACE_APART, data);
    (void)snprintf(paths.stamp, PATH_MAX, "%s/" INDEX_PLACE_STAMP, data);
    if (!index_place_is_apart(data) ||
        (is_missing(paths.apart) && !is_link(paths.meta))) {
        rc = choose_place(&paths);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot prepare the block index in %s: %s",
                   paths.blocks, err_text(rc));
    } else if (index_place_is_apart(data)) {
        file_copy_remove_log(paths.local);
    }
    return rc;
}
