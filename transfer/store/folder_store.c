/* A store in a local folder. It holds the files of all users, so only its owner
 * can read it. Symbolic links in it are not followed. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/container.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "common/text/path.h"

#include "transfer/store/store_impl.h"

constexpr int OPEN_FOLDER = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
#define TEMPORARY ".tmp"

struct folder_store {
    struct store store;
    int fd; /* owned */
};

static int top_of(struct store *store)
{
    return CONTAINER_OF(store, struct folder_store, store)->fd;
}

static int describe(const struct store *store,
                    const char *verb,
                    const char *name,
                    int rc,
                    struct errmsg *msg)
{
    if (rc != 0) {
        errmsg_set(msg, "cannot %s %s/%s: %s", verb, store->location, name,
                   strerrordesc_np(-rc));
    }
    return rc == -EINVAL ? -EIO : rc;
}

/* Some network filesystems neither need nor support this. */
static int sync_folder(int fd)
{
    return fsync(fd) == 0 || errno == EINVAL ? 0 : -errno;
}

/* Returns a descriptor of the folder that contains `name`, or an error. */
static int open_parent(struct store *store, const char *name, bool creates)
{
    const char *slash = strchr(name, '/');
    char folder[NAME_MAX + 1] = ".";
    int fd;

    if (slash != nullptr) {
        (void)snprintf(folder, sizeof folder, "%.*s", (int)(slash - name),
                       name);
    }
    if (slash != nullptr && creates) {
        int rc = mkdirat(top_of(store), folder, 0700) == 0 || errno == EEXIST
                     ? sync_folder(top_of(store))
                     : -errno;

        if (rc != 0) {
            return rc;
        }
    }
    fd = openat(top_of(store), folder, OPEN_FOLDER);
    if (fd < 0) {
        return -errno;
    }
    return fd;
}

static int write_new(int dir, const char *name, const void *data, size_t size)
{
    int fd = openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int rc;

    if (fd < 0) {
        return -errno;
    }
    rc = fd_write_all(fd, data, size);
    if (rc == 0 && fsync(fd) != 0) {
        rc = -errno;
    }
    /* A later verification then reads the disk. */
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return close(fd) != 0 && rc == 0 ? -errno : rc;
}

static int put_file(struct store *store,
                    const char *name,
                    const void *data,
                    size_t size,
                    struct errmsg *msg)
{
    int dir = open_parent(store, name, true);
    char temporary[NAME_MAX + 1];
    int rc;

    if (dir < 0) {
        return describe(store, "write", name, dir, msg);
    }
    (void)snprintf(temporary, sizeof temporary, "%s" TEMPORARY,
                   path_last_name(name));
    (void)unlinkat(dir, temporary, 0);
    rc = write_new(dir, temporary, data, size);
    if (rc == 0) {
        rc = renameat(dir, temporary, dir, path_last_name(name)) == 0
                 ? sync_folder(dir)
                 : -errno;
    }
    if (rc != 0) {
        (void)unlinkat(dir, temporary, 0);
    }
    (void)close(dir);
    return describe(store, "write", name, rc, msg);
}

/* Read a range or, if it `is_whole`, a file that must not be larger. */
static int read_bytes(int fd,
                      struct store_range range,
                      bool is_whole,
                      struct store_buffer *buffer)
{
    struct stat status;
    uint64_t end;
    ssize_t size;

    if (fstat(fd, &status) != 0) {
        return -errno;
    }
    end = (uint64_t)status.st_size;
    if (is_whole && end > range.size) {
        return -EFBIG;
    }
    range.offset = MIN(range.offset, end);
    range.size = MIN(range.size, end - range.offset);
    if (range.offset > 0 && lseek(fd, (off_t)range.offset, SEEK_SET) < 0) {
        return -errno;
    }
    if (ARRAY_RESERVE(&buffer->data, &buffer->capacity, range.size) != 0) {
        return -ENOMEM;
    }
    size = fd_read_all(fd, buffer->data, range.size);
    buffer->size = size > 0 ? (size_t)size : 0;
    return size < 0 ? (int)size : 0;
}

static int read_file(struct store *store,
                     const char *name,
                     struct store_range range,
                     bool is_whole,
                     struct store_buffer *buffer,
                     struct errmsg *msg)
{
    int dir = open_parent(store, name, false);
    int fd;
    int rc;

    if (dir < 0) {
        return describe(store, "read", name, dir, msg);
    }
    fd = openat(dir, path_last_name(name),
                O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    rc = fd >= 0 ? read_bytes(fd, range, is_whole, buffer) : -errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    (void)close(dir);
    (void)describe(store, "read", name, rc, msg);
    /* A bad sector damages one file, and the others stay usable. */
    return rc == -EIO || rc == -EUCLEAN || rc == -EINVAL ? -EBADMSG : rc;
}

static int get_file(struct store *store,
                    const char *name,
                    size_t size_max,
                    struct store_buffer *buffer,
                    struct errmsg *msg)
{
    return read_file(store, name, (struct store_range){ 0, size_max }, true,
                     buffer, msg);
}

static int get_range(struct store *store,
                     const char *name,
                     struct store_range *range,
                     struct store_buffer *buffer,
                     struct errmsg *msg)
{
    return read_file(store, name, *range, false, buffer, msg);
}

/* One bad inode must not hide the others, so it counts as empty. */
static int find_size(const struct local_dir *dir, uint64_t *ret_size)
{
    struct stat status;

    *ret_size = 0;
    if (fstatat(dir->fd, dir->name, &status, AT_SYMLINK_NOFOLLOW) == 0) {
        *ret_size = (uint64_t)status.st_size;
        return 0;
    }
    return errno == EIO || errno == EUCLEAN || errno == EBADMSG ||
                   errno == ENOTCONN || errno == ESTALE
               ? 0
               : -errno;
}

static int list_folder(struct store *store,
                       const char *folder,
                       store_entry_cb *visit,
                       void *context,
                       struct errmsg *msg)
{
    int fd = openat(top_of(store), *folder != '\0' ? folder : ".", OPEN_FOLDER);
    int rc = 0;

    if (fd < 0) {
        return errno == ENOENT ? 0
                               : describe(store, "list", folder, -errno, msg);
    }
    LOCAL_DIR(dir, fd, ".");

    (void)close(fd);
    while (rc == 0 && local_dir_next(&dir)) {
        uint64_t size;

        rc = find_size(&dir, &size);
        rc = rc == 0         ? visit(context, dir.name, size)
             : rc == -ENOENT ? 0
                             : describe(store, "list", folder, rc, msg);
    }
    return rc != 0 ? rc : describe(store, "list", folder, dir.rc, msg);
}

static int remove_entry(int dir, const char *name)
{
    char temporary[NAME_MAX + sizeof TEMPORARY];

    (void)snprintf(temporary, sizeof temporary, "%s" TEMPORARY, name);
    (void)unlinkat(dir, temporary, 0);
    if (unlinkat(dir, name, 0) == 0 ||
        (errno == EISDIR && unlinkat(dir, name, AT_REMOVEDIR) == 0)) {
        return 0;
    }
    return -errno;
}

static int remove_file(struct store *store,
                       const char *name,
                       struct errmsg *msg)
{
    int dir = open_parent(store, name, false);
    int rc = dir;

    if (dir >= 0) {
        rc = remove_entry(dir, path_last_name(name));
        if (rc == 0 && strchr(name, '/') == nullptr) {
            rc = sync_folder(dir);
        }
        (void)close(dir);
    }
    return rc == -ENOENT ? 0 : describe(store, "remove", name, rc, msg);
}

static void destroy(struct store *store)
{
    if (top_of(store) >= 0) {
        (void)close(top_of(store));
    }
    free(CONTAINER_OF(store, struct folder_store, store));
}

static int open_top(struct folder_store *folder,
                    const struct store_config *config)
{
    bool is_new = config->creates && mkdir(config->location, 0700) == 0;
    int rc;

    if (config->creates && !is_new && errno != EEXIST) {
        return -errno;
    }
    folder->store.location = realpath(config->location, nullptr);
    if (folder->store.location == nullptr) {
        return -errno;
    }
    folder->fd = open(folder->store.location, OPEN_FOLDER);
    if (folder->fd < 0) {
        return -errno;
    }
    rc = is_new ? fd_sync_parent(folder->store.location) : 0;
    return rc == -EINVAL ? 0 : rc;
}

int folder_store_new(const struct store_config *config,
                     struct store **ret_store,
                     struct errmsg *msg)
{
    struct folder_store *folder = malloc(sizeof *folder);
    int rc;

    if (folder == nullptr) {
        return -ENOMEM;
    }
    folder->store = (struct store){ .put = put_file,
                                    .get = get_file,
                                    .get_range = get_range,
                                    .list = list_folder,
                                    .remove = remove_file,
                                    .destroy = destroy };
    folder->fd = -1;
    *ret_store = &folder->store;
    rc = open_top(folder, config);
    if (rc != 0) {
        errmsg_set(msg, "cannot %s the folder %s: %s",
                   config->creates ? "create" : "open", config->location,
                   strerrordesc_np(-rc));
    }
    return rc;
}
