/* The calls that open, create, rename and remove files. Each process runs as
 * root, in the directory "/". */
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/disk/file_io.h"
#include "tests/sim/cluster/disk/journal.h"
#include "tests/sim/cluster/durable/hooks.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned UMASK = 022;

REPLACE(open64);
REPLACE(mkdir);
REPLACE(mkdirat);
REPLACE(mkdtemp);
REPLACE(symlink);
REPLACE(symlinkat);
REPLACE(link);
REPLACE(linkat);
REPLACE(unlink);
REPLACE(unlinkat);
REPLACE(rmdir);
REPLACE(rename);
REPLACE(renameat);

/* Resolve a name that is about to change. The caller must not wait again. */
static int begin_change(int dir,
                        const char *path,
                        int flags,
                        struct place *ret_place)
{
    int rc;

    thread_point(POINT_WRITE);
    rc = descriptor_resolve(dir, path, flags, ret_place);
    if (rc == 0 && ret_place->dir->volume->disk->n_faults[DISK_HUNG] > 0) {
        device_wait_while_hung(ret_place->dir->volume);
        rc = descriptor_resolve(dir, path, flags, ret_place);
    }
    return rc;
}

/* On a full disk, ext4 still has inodes, but no block for a directory. */
static int check_new(const struct place *place, mode_t mode)
{
    const struct disk *disk = place->dir->volume->disk;

    if (place->vnode != nullptr) {
        return -EEXIST;
    }
    if (place->dir->n_links == 0) {
        return -ENOENT;
    }
    if (disk_available(disk) < SECTOR_SIZE && (disk->is_xfs || S_ISDIR(mode))) {
        return -ENOSPC;
    }
    return io_check_writable(place->dir->volume);
}

static int create(struct place *place, mode_t mode)
{
    int rc = check_new(place, mode);

    if (rc == 0) {
        place->vnode =
            journal_create(place, mode & ~(UMASK | process_self()->umask));
    }
    return rc;
}

/* ------------------------------------------------------------------ opening */

static int check_open(const struct vnode *vnode, int flags)
{
    if ((flags & O_DIRECTORY) != 0 && !S_ISDIR(vnode->mode)) {
        return -ENOTDIR;
    }
    if (S_ISLNK(vnode->mode) && (flags & O_PATH) == 0) {
        return -ELOOP;
    }
    if ((flags & O_DIRECT) != 0 && !vnode->volume->disk->has_direct_io) {
        return -EINVAL;
    }
    if ((flags & O_ACCMODE) == O_RDONLY) {
        return 0;
    }
    return S_ISDIR(vnode->mode) ? -EISDIR : io_check_writable(vnode->volume);
}

static int open_vnode(struct vnode *vnode, int flags)
{
    int rc = check_open(vnode, flags);

    if (rc != 0) {
        return rc;
    }
    if (vnode->generate != nullptr) {
        char *text = vnode->generate(vnode->context);

        vnode = vnode_new(vnode->volume, vnode->mode);
        pages_write(vnode, text, strlen(text), 0);
        free(text);
    } else if ((flags & O_TRUNC) != 0) {
        pages_truncate(vnode, 0);
    }
    return descriptor_open(vnode, flags);
}

/* A power cut can bring back a second name. The checks of a database need the
 * final one. */
static void prefer_name(struct vnode *vnode, const char *path)
{
    const char *name = strrchr(path, '/');
    const struct entry *entry =
        name != nullptr && S_ISREG(vnode->mode) && vnode->n_links > 1
            ? vnode_entry(vnode->parent, name + 1)
            : nullptr;

    if (entry != nullptr && entry->vnode == vnode &&
        strstr(name, ".new") == nullptr) {
        free(vnode->name);
        vnode->name = sim_format("%s", entry->name);
    }
}

static int open_path(int dir, const char *path, int flags, va_list args)
{
    int at_flags =
        (flags & (O_NOFOLLOW | O_EXCL)) != 0 ? AT_SYMLINK_NOFOLLOW : 0;
    struct place place;
    int rc;

    if ((flags & O_CREAT) == 0) {
        rc = descriptor_find(dir, path, at_flags, &place.vnode);
    } else {
        rc = begin_change(dir, path, at_flags, &place);
        if (rc == 0 && (place.vnode == nullptr || (flags & O_EXCL) != 0)) {
            rc = create(&place, S_IFREG | va_arg(args, mode_t));
        }
    }
    if (rc == 0) {
        prefer_name(place.vnode, path);
    }
    return call_result("open", path,
                       rc == 0 ? open_vnode(place.vnode, flags) : rc);
}

int sim_openat64(int dir, const char *path, int flags, ...)
{
    va_list args;
    int fd;

    va_start(args, flags);
    fd = open_path(dir, path, flags, args);
    va_end(args);
    return fd;
}

int sim_open64(const char *path, int flags, ...)
{
    va_list args;
    int fd;

    va_start(args, flags);
    fd = open_path(AT_FDCWD, path, flags, args);
    va_end(args);
    return fd;
}

/* ----------------------------------------------------------------- creating */

int sim_mkdirat(int dir, const char *path, mode_t mode)
{
    struct place place;
    int rc = begin_change(dir, path, AT_SYMLINK_NOFOLLOW, &place);

    return call_result("mkdir", path,
                       rc == 0 ? create(&place, S_IFDIR | mode) : rc);
}

int sim_mkdir(const char *path, mode_t mode)
{
    return sim_mkdirat(AT_FDCWD, path, mode);
}

char *sim_mkdtemp(char *pattern)
{
    static unsigned n;

    (void)snprintf(pattern + strlen(pattern) - strlen("XXXXXX"),
                   sizeof "XXXXXX", "%06u", ++n % 1000000);
    return sim_mkdir(pattern, 0700) == 0 ? pattern : nullptr;
}

int sim_symlinkat(const char *target, int dir, const char *path)
{
    struct place place;
    int rc = begin_change(dir, path, AT_SYMLINK_NOFOLLOW, &place);

    if (rc == 0) {
        rc = create(&place, S_IFLNK | 0777);
    }
    if (rc == 0) {
        place.vnode->target = sim_format("%s", target);
    }
    return call_result("symlink", path, rc);
}

int sim_symlink(const char *target, const char *path)
{
    return sim_symlinkat(target, AT_FDCWD, path);
}

/* Resolve the existing name of a file that is to get the name `to`. */
static int find_source(int dir,
                       const char *path,
                       const struct place *to,
                       struct place *ret_from)
{
    int rc = descriptor_resolve(dir, path, AT_SYMLINK_NOFOLLOW, ret_from);

    if (rc != 0) {
        return rc;
    }
    if (ret_from->dir->volume != to->dir->volume) {
        return -EXDEV;
    }
    return ret_from->vnode != nullptr ? 0 : -ENOENT;
}

int sim_linkat(int from_dir,
               const char *from_path,
               int to_dir,
               const char *to_path,
               int flags)
{
    struct place from;
    struct place to;
    int rc = flags == 0
                 ? begin_change(to_dir, to_path, AT_SYMLINK_NOFOLLOW, &to)
                 : -EINVAL;

    if (rc == 0) {
        rc = find_source(from_dir, from_path, &to, &from);
    }
    if (rc == 0) {
        rc = S_ISDIR(from.vnode->mode) ? -EPERM : check_new(&to, S_IFREG);
    }
    if (rc == 0) {
        durable_before_rename(&from, &to);
        journal_link(&to, from.vnode);
    }
    return call_result("link", to_path, rc);
}

int sim_link(const char *from, const char *to)
{
    return sim_linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}

/* ---------------------------------------------------- removing and renaming */

static int check_removal(const struct place *place, bool is_dir)
{
    int rc = io_check_writable(place->dir->volume);

    if (rc != 0 || place->vnode == nullptr) {
        return rc != 0 ? rc : -ENOENT;
    }
    if (S_ISDIR(place->vnode->mode) != is_dir) {
        return is_dir ? -ENOTDIR : -EISDIR;
    }
    if (place->vnode->volume != place->dir->volume) {
        return -EBUSY;
    }
    return place->vnode->entries == nullptr ? 0 : -ENOTEMPTY;
}

int sim_unlinkat(int dir, const char *path, int flags)
{
    struct place place;
    int rc = begin_change(dir, path, AT_SYMLINK_NOFOLLOW, &place);

    if (rc == 0) {
        rc = check_removal(&place, flags == AT_REMOVEDIR);
    }
    if (rc == 0) {
        journal_link(&place, nullptr);
    }
    return call_result("remove", path, rc);
}

int sim_unlink(const char *path)
{
    return sim_unlinkat(AT_FDCWD, path, 0);
}

int sim_rmdir(const char *path)
{
    return sim_unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}

static int move(const struct place *from, const struct place *to)
{
    int rc;

    if (from->vnode == to->vnode) {
        return 0;
    }
    if (from->vnode->volume != from->dir->volume) {
        return -EBUSY;
    }
    rc = to->vnode != nullptr ? check_removal(to, S_ISDIR(from->vnode->mode))
                              : io_check_writable(to->dir->volume);
    if (rc == 0) {
        durable_before_rename(from, to);
        journal_rename(from, to);
    }
    return rc;
}

int sim_renameat(int from_dir,
                 const char *from_path,
                 int to_dir,
                 const char *to_path)
{
    struct place from;
    struct place to;
    int rc = begin_change(to_dir, to_path, AT_SYMLINK_NOFOLLOW, &to);

    if (rc == 0) {
        rc = find_source(from_dir, from_path, &to, &from);
    }
    return call_result("rename to", to_path, rc == 0 ? move(&from, &to) : rc);
}

int sim_rename(const char *from, const char *to)
{
    return sim_renameat(AT_FDCWD, from, AT_FDCWD, to);
}
