/* The calls on the attributes of files and filesystems. All files belong to
 * root. A change of an attribute is durable at once. */
#include <assert.h>
#include <errno.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>

#include "tests/sim/cluster/disk/file_io.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned N_INODES = 1000000;

/* The newest of a name comes first, and hides the others. */
struct xattr {
    struct xattr *next; /* owned */
    char *name;         /* owned */
    size_t size;
    char value[];
};

REPLACE(fstat64);
REPLACE(fstatat64);
REPLACE(statx);
REPLACE(access);
REPLACE(faccessat);
REPLACE(fchmod);
REPLACE(fchown);
REPLACE(futimens);
REPLACE(getxattr);
REPLACE(setxattr);
REPLACE(readlink);
REPLACE(readlinkat);
REPLACE(realpath);
REPLACE(getcwd);
REPLACE(statvfs64);
REPLACE(fstatvfs64);
REPLACE(fstatfs64);

int sim_fstatat64(int dir,
                  const char *path,
                  struct stat64 *ret_status,
                  int flags)
{
    struct vnode *vnode;
    int rc = descriptor_find(dir, path, flags, &vnode);

    if (rc == 0) {
        const struct timespec time = { vnode->changed_ns / SECOND,
                                       vnode->changed_ns % SECOND };
        const struct timespec given = { vnode->given_mtime_ns / SECOND,
                                        vnode->given_mtime_ns % SECOND };

        *ret_status = (struct stat64){
            .st_dev = vnode->volume->disk->device,
            .st_ino = vnode->ino,
            .st_mode = vnode->mode,
            .st_nlink = vnode->n_links,
            .st_size = (off_t)vnode->size,
            .st_blksize = SECTOR_SIZE,
            .st_blocks = (blkcnt_t)vnode->n_allocated * (SECTOR_SIZE / 512),
            .st_atim = time,
            .st_mtim = vnode->given_mtime_ns != 0 ? given : time,
            .st_ctim = time,
        };
    }
    return call_result("stat", path, rc);
}

int sim_stat64(const char *path, struct stat64 *ret_status)
{
    return sim_fstatat64(AT_FDCWD, path, ret_status, 0);
}

int sim_lstat64(const char *path, struct stat64 *ret_status)
{
    return sim_fstatat64(AT_FDCWD, path, ret_status, AT_SYMLINK_NOFOLLOW);
}

int sim_fstat64(int fd, struct stat64 *ret_status)
{
    if (fd >= SOCKET_FD_MIN) {
        return socket_fstat(fd, ret_status);
    }
    return sim_fstatat64(fd, "", ret_status, AT_EMPTY_PATH);
}

int sim_statx(int dir,
              const char *path,
              int flags,
              unsigned mask,
              struct statx *ret_status)
{
    struct vnode *vnode;
    int rc = descriptor_find(dir, path, flags, &vnode);

    if (rc == 0) {
        *ret_status = (struct statx){
            .stx_mask = mask & (STATX_INO | STATX_BTIME),
            .stx_ino = vnode->ino,
            .stx_btime = { .tv_sec = vnode->born_ns / SECOND,
                           .tv_nsec = (uint32_t)(vnode->born_ns % SECOND) },
        };
    }
    return call_result("statx", path, rc);
}

static int find_writable(int dir,
                         const char *path,
                         int flags,
                         struct vnode **ret_vnode)
{
    int rc = descriptor_find(dir, path, flags, ret_vnode);

    return rc == 0 ? io_check_writable((*ret_vnode)->volume) : rc;
}

int sim_faccessat(int dir, const char *path, int mode, int flags)
{
    struct vnode *vnode;

    return call_result("access", path,
                       (mode & W_OK) != 0
                           ? find_writable(dir, path, flags, &vnode)
                           : descriptor_find(dir, path, flags, &vnode));
}

int sim_access(const char *path, int mode)
{
    return sim_faccessat(AT_FDCWD, path, mode, 0);
}

int sim_fchmod(int fd, mode_t mode)
{
    struct vnode *vnode;
    int rc = find_writable(fd, "", AT_EMPTY_PATH, &vnode);

    if (rc == 0) {
        vnode->mode = (vnode->mode & S_IFMT) | (mode & ALLPERMS);
    }
    return call_result("chmod", "", rc);
}

int sim_futimens(int fd, const struct timespec times[2])
{
    struct vnode *vnode;
    int rc = find_writable(fd, "", AT_EMPTY_PATH, &vnode);

    if (rc == 0) {
        vnode->given_mtime_ns = times[1].tv_sec * SECOND + times[1].tv_nsec;
    }
    return call_result("utimens", "", rc);
}

int sim_fchown(int fd, uid_t uid, gid_t gid)
{
    assert(uid == 0 && gid == 0);
    return call_result("chown", "",
                       io_check_writable(descriptor_get(fd)->vnode->volume));
}

static int read_xattr(const struct vnode *vnode,
                      const char *name,
                      void *ret_value,
                      size_t size)
{
    for (const struct xattr *x = vnode->xattrs; x != nullptr; x = x->next) {
        if (strcmp(x->name, name) == 0) {
            if (size > 0) {
                memcpy(ret_value, x->value, MIN(size, x->size));
            }
            return size == 0 || size >= x->size ? (int)x->size : -ERANGE;
        }
    }
    return -ENODATA;
}

ssize_t sim_getxattr(const char *path,
                     const char *name,
                     void *ret_value,
                     size_t size)
{
    struct vnode *vnode;
    int rc = descriptor_find(AT_FDCWD, path, 0, &vnode);

    return call_result("getxattr", path,
                       rc == 0 ? read_xattr(vnode, name, ret_value, size) : rc);
}

int sim_setxattr(const char *path,
                 const char *name,
                 const void *value,
                 size_t size,
                 int flags)
{
    struct vnode *vnode;
    int rc = find_writable(AT_FDCWD, path, 0, &vnode);

    assert(flags == 0);
    if (rc == 0) {
        struct xattr *xattr = sim_alloc(sizeof *xattr + size);

        xattr->next = vnode->xattrs;
        xattr->name = sim_format("%s", name);
        xattr->size = size;
        memcpy(xattr->value, value, size);
        vnode->xattrs = xattr;
    }
    return call_result("setxattr", path, rc);
}

/* -------------------------------------------------------------------- paths */

ssize_t sim_readlinkat(int dir, const char *path, char *ret_target, size_t size)
{
    bool is_descriptor = strncmp(path, FD_LINKS, strlen(FD_LINKS)) == 0;
    struct vnode *vnode;
    int rc = descriptor_find(dir, path, AT_SYMLINK_NOFOLLOW, &vnode);

    if (rc == 0 && !is_descriptor && !S_ISLNK(vnode->mode)) {
        rc = -EINVAL;
    }
    if (rc == 0) {
        char *target =
            is_descriptor ? vnode_path(vnode) : sim_format("%s", vnode->target);

        rc = (int)strnlen(target, size);
        memcpy(ret_target, target, rc);
        free(target);
    }
    return call_result("readlink", path, rc);
}

ssize_t sim_readlink(const char *path, char *ret_target, size_t size)
{
    return sim_readlinkat(AT_FDCWD, path, ret_target, size);
}

char *sim_realpath(const char *path, char *ret_real)
{
    struct vnode *vnode;
    char *real;

    if (call_result("realpath", path,
                    descriptor_find(AT_FDCWD, path, 0, &vnode)) != 0) {
        return nullptr;
    }
    real = vnode_path(vnode);
    if (ret_real == nullptr) {
        return real;
    }
    (void)snprintf(ret_real, PATH_MAX, "%s", real);
    free(real);
    return ret_real;
}

char *sim_getcwd(char *ret_path, size_t size)
{
    assert(ret_path == nullptr || size >= sizeof "/");
    return ret_path != nullptr ? memcpy(ret_path, "/", sizeof "/")
                               : sim_format("/");
}

/* -------------------------------------------------------------- filesystems */

static struct statvfs64 space_of(const struct volume *volume)
{
    return (struct statvfs64){
        .f_bsize = SECTOR_SIZE,
        .f_frsize = SECTOR_SIZE,
        .f_blocks = volume->disk->capacity / SECTOR_SIZE,
        .f_bfree = disk_available(volume->disk) / SECTOR_SIZE,
        .f_bavail = disk_available(volume->disk) / SECTOR_SIZE,
        .f_files = N_INODES,
        .f_ffree = N_INODES,
        .f_favail = N_INODES,
        .f_fsid = volume->id,
        .f_flag = io_check_writable(volume) == -EROFS ? ST_RDONLY : 0,
        .f_namemax = NAME_MAX,
    };
}

int sim_statvfs64(const char *path, struct statvfs64 *ret_space)
{
    struct vnode *vnode;
    int rc = descriptor_find(AT_FDCWD, path, 0, &vnode);

    if (rc == 0) {
        *ret_space = space_of(vnode->volume);
    }
    return call_result("statvfs", path, rc);
}

int sim_fstatvfs64(int fd, struct statvfs64 *ret_space)
{
    *ret_space = space_of(descriptor_get(fd)->vnode->volume);
    return 0;
}

int sim_fstatfs64(int fd, struct statfs64 *ret_status)
{
    const struct volume *volume = descriptor_get(fd)->vnode->volume;
    const struct statvfs64 space = space_of(volume);

    *ret_status = (struct statfs64){
        .f_type = volume->disk->is_xfs ? XFS_SUPER_MAGIC : EXT4_SUPER_MAGIC,
        .f_bsize = SECTOR_SIZE,
        .f_frsize = SECTOR_SIZE,
        .f_blocks = space.f_blocks,
        .f_bfree = space.f_bfree,
        .f_bavail = space.f_bavail,
    };
    memcpy(&ret_status->f_fsid, &volume->id, sizeof volume->id);
    return 0;
}
