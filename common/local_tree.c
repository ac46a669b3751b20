#include "common/local_tree.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"

constexpr int DIRECTORY_FLAGS = O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;

struct local_flags {
    char *path; /* owned */
    uint32_t flags;
};

/* Of a system call: its value, or a negative errno. */
static int result(int value)
{
    return value >= 0 ? value : -errno;
}

static const char *name_of(const char *path)
{
    assert(path[0] == '/');
    return strrchr(path, '/') + 1;
}

static void leave(struct local_tree *tree)
{
    if (tree->entered != nullptr) {
        (void)close(tree->dir);
        free(tree->entered);
        tree->entered = nullptr;
    }
}

void local_tree_close(struct local_tree *tree)
{
    leave(tree);
    while (tree->n_deferred > 0) {
        free(tree->deferred[--tree->n_deferred].path);
    }
    free(tree->deferred);
    tree->deferred = nullptr;
}

/* Enter a child of the last directory: the first `length` bytes of `path`. */
static int descend(struct local_tree *tree, const char *path, size_t length)
{
    int parent = tree->entered != nullptr ? tree->dir : tree->root;
    char *child = strndup(path, length);
    int dir;

    if (child == nullptr) {
        return -ENOMEM;
    }
    dir = local_tree_open_directory(parent, name_of(child));
    if (dir == -EACCES) { /* its final mode may still allow a link to a file */
        dir = result(openat(parent, name_of(child), O_PATH | DIRECTORY_FLAGS));
    }
    if (dir < 0) {
        free(child);
        return dir;
    }
    leave(tree);
    tree->entered = child;
    tree->dir = dir;
    return dir;
}

/* Open the directory in the first `length` bytes of `path`. Returns a
 * descriptor that is valid until the next call, or an error. */
static int enter(struct local_tree *tree, const char *path, size_t length)
{
    size_t done = tree->entered != nullptr ? strlen(tree->entered) : 0;
    int dir = tree->dir;

    if (done == 0 || done > length || memcmp(tree->entered, path, done) != 0 ||
        (done < length && path[done] != '/')) {
        leave(tree);
        done = 0;
        dir = tree->root;
    }
    while (dir >= 0 && done < length) {
        done += 1 + strcspn(path + done + 1, "/");
        dir = descend(tree, path, done);
    }
    return dir;
}

static int enter_parent(struct local_tree *tree, const char *path)
{
    return enter(tree, path, (size_t)(name_of(path) - 1 - path));
}

int local_tree_create(struct local_tree *tree,
                      const char *path,
                      mode_t mode,
                      dev_t rdev,
                      const char *target)
{
    int dir = enter_parent(tree, path);
    int rc;

    if (dir < 0) {
        return dir;
    }
    if (S_ISDIR(mode)) {
        rc = mkdirat(dir, name_of(path), 0700);
    } else if (S_ISLNK(mode)) {
        rc = symlinkat(target, dir, name_of(path));
    } else {
        rc = mknodat(dir, name_of(path), (mode & S_IFMT) | 0600, rdev);
    }
    return result(rc);
}

int local_tree_open_file(struct local_tree *tree, const char *path, bool is_new)
{
    int flags = O_NOFOLLOW | O_CLOEXEC |
                (is_new ? O_WRONLY | O_CREAT | O_EXCL : O_RDWR);
    int dir = enter_parent(tree, path);

    return dir < 0 ? dir : result(openat(dir, name_of(path), flags, 0600));
}

int local_tree_link(struct local_tree *tree,
                    const char *first,
                    const char *path)
{
    int dir = enter_parent(tree, first);
    int from = dir < 0 ? dir : result(fcntl(dir, F_DUPFD_CLOEXEC, 0));
    int rc;

    if (from < 0) {
        return from;
    }
    dir = enter_parent(tree, path);
    rc = dir < 0 ? dir
                 : result(linkat(from, name_of(first), dir, name_of(path), 0));
    (void)close(from);
    return rc;
}

int local_tree_remove(struct local_tree *tree, const char *path, int flags)
{
    int dir = enter_parent(tree, path);

    return dir < 0 ? dir : result(unlinkat(dir, name_of(path), flags));
}

int local_tree_rename(struct local_tree *tree,
                      const char *path,
                      const char *name)
{
    int dir = enter_parent(tree, path);

    return dir < 0 ? dir : local_tree_move(dir, name_of(path), dir, name);
}

int local_tree_find(struct local_tree *tree,
                    const char *path,
                    struct local_inode *inode)
{
    inode->name = "";
    if (S_ISDIR(inode->mode)) {
        inode->fd = enter(tree, path, strlen(path));
    } else if (!S_ISREG(inode->mode)) {
        inode->fd = enter_parent(tree, path);
        inode->name = name_of(path);
    }
    return inode->fd < 0 ? inode->fd : 0;
}

int local_tree_defer_flags(struct local_tree *tree,
                           const char *path,
                           uint32_t flags)
{
    char *copy;

    if (flags == 0) {
        return 0;
    }
    if (ARRAY_GROW(&tree->deferred, tree->n_deferred) != 0 ||
        (copy = strdup(path)) == nullptr) {
        return -ENOMEM;
    }
    tree->deferred[tree->n_deferred].path = copy;
    tree->deferred[tree->n_deferred++].flags = flags;
    return 0;
}

static int set_flags(struct local_tree *tree, const struct local_flags *wanted)
{
    int fd = enter_parent(tree, wanted->path);
    int rc;

    if (fd >= 0) {
        fd = result(openat(fd, name_of(wanted->path),
                           O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    }
    if (fd < 0) {
        return fd == -ENOENT ? 0 : fd;
    }
    rc = local_inode_add_flags(fd, wanted->flags);
    (void)close(fd);
    return rc;
}

size_t local_tree_set_flags(struct local_tree *tree)
{
    size_t n_refused = 0;

    for (size_t i = 0; i < tree->n_deferred; i++) {
        n_refused += set_flags(tree, &tree->deferred[i]) != 0;
    }
    local_tree_close(tree);
    return n_refused;
}

int local_tree_move(int dir,
                    const char *name,
                    int new_dir,
                    const char *new_name)
{
    int rc = result(renameat2(dir, name, new_dir, new_name, RENAME_NOREPLACE));

    if (rc != -EINVAL) { /* NFS lacks the flag */
        return rc;
    }
    return faccessat(new_dir, new_name, F_OK, AT_SYMLINK_NOFOLLOW) == 0
               ? -EEXIST
               : result(renameat(dir, name, new_dir, new_name));
}

int local_tree_open_directory(int dir, const char *name)
{
    return result(openat(dir, name, O_RDONLY | DIRECTORY_FLAGS));
}
