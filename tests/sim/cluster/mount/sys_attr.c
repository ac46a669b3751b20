/* The system calls for attributes and extended attributes. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "tests/sim/cluster/mount/program.h"

static int get_attr(struct program *program,
                    const char *path,
                    struct fuse_attr *ret_attr)
{
    struct knode *knode;
    int rc = walk_path(program, path, &knode);

    return rc < 0 ? rc
                  : walk_refresh(program, knode, STALE_ALL, nullptr, ret_attr);
}

static struct stat stat_of(const struct fuse_attr *attr)
{
    return (struct stat){
        .st_ino = attr->ino,
        .st_mode = attr->mode,
        .st_nlink = attr->nlink,
        .st_uid = attr->uid,
        .st_gid = attr->gid,
        .st_size = (off_t)attr->size,
        .st_blocks = (blkcnt_t)attr->blocks,
        .st_atim = { (time_t)attr->atime, attr->atimensec },
        .st_mtim = { (time_t)attr->mtime, attr->mtimensec },
        .st_ctim = { (time_t)attr->ctime, attr->ctimensec },
    };
}

int sys_stat(struct program *program, const char *path, struct stat *ret_stat)
{
    struct fuse_attr attr = { 0 };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = get_attr(program, path, &attr);
    }
    *ret_stat = stat_of(&attr);
    return syscall_end(
        program, "stat %s {ino=%" PRIu64 " mode=%o links=%u size=%" PRIu64 "}",
        path, attr.ino, attr.mode, attr.nlink, attr.size);
}

static struct fuse_attr attr_of(const struct statx *stat)
{
    return (struct fuse_attr){
        .ino = stat->stx_ino,
        .mode = stat->stx_mode,
        .nlink = stat->stx_nlink,
        .uid = stat->stx_uid,
        .gid = stat->stx_gid,
        .size = stat->stx_size,
        .blocks = stat->stx_blocks,
        .atime = (uint64_t)stat->stx_atime.tv_sec,
        .atimensec = stat->stx_atime.tv_nsec,
        .mtime = (uint64_t)stat->stx_mtime.tv_sec,
        .mtimensec = stat->stx_mtime.tv_nsec,
        .ctime = (uint64_t)stat->stx_ctime.tv_sec,
        .ctimensec = stat->stx_ctime.tv_nsec,
    };
}

static int get_statx(struct program *program,
                     const char *path,
                     struct statx *ret_stat)
{
    const struct {
        struct fuse_getattr_in getattr;
        uint32_t flags;
        uint32_t mask;
    } in = { .mask = STATX_BASIC_STATS | STATX_BTIME };
    struct {
        uint64_t valid_s;
        uint32_t valid_ns;
        uint32_t unused[5];
        struct statx stat;
    } out = { 0 };
    struct request request = { .in = { PART(in) }, .out = PART(out) };
    struct knode *knode;
    int rc = walk_path(program, path, &knode);

    rc = rc < 0 ? rc : syscall_request(program, knode, OPCODE_STATX, &request);
    if (rc < 0) {
        return rc;
    }
    *ret_stat = out.stat;
    (void)knode_update(knode, &request,
                       &(struct fuse_attr_out){ .attr_valid = out.valid_s,
                                                .attr_valid_nsec = out.valid_ns,
                                                .attr = attr_of(&out.stat) });
    return 0;
}

int sys_statx(struct program *program,
              const char *path,
              struct stat *ret_stat,
              int64_t *ret_birth_ns)
{
    struct statx stat = { 0 };
    struct fuse_attr attr;

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = get_statx(program, path, &stat);
    }
    attr = attr_of(&stat);
    *ret_stat = stat_of(&attr);
    *ret_birth_ns = stat.stx_btime.tv_sec * SECOND + stat.stx_btime.tv_nsec;
    return syscall_end(program, "statx %s", path);
}

static int prepare_truncation(const struct program *program,
                              int fd,
                              struct knode *knode,
                              struct fuse_setattr_in *in)
{
    if (!S_ISREG(knode->attr.mode)) {
        return S_ISDIR(knode->attr.mode) && fd < 0 ? -EISDIR : -EINVAL;
    }
    in->valid |= program->uid != 0 ? FATTR_KILL_SUIDGID : 0;
    if (fd < 0) {
        return walk_permit(program, knode);
    }
    in->valid |= FATTR_FH;
    in->fh = program->files[fd].opened.fh;
    return (program->files[fd].flags & O_ACCMODE) == O_RDONLY ? -EINVAL : 0;
}

static int set_attr(struct program *program,
                    const char *path,
                    struct fuse_setattr_in in)
{
    bool truncates = (in.valid & FATTR_SIZE) != 0;
    struct fuse_attr_out out;
    struct request request = { .in = { PART(in) }, .out = PART(out) };
    struct knode *knode;
    int rc = walk_path(program, path, &knode);

    if (rc == 0 && truncates) {
        rc = prepare_truncation(program, walk_descriptor(path), knode, &in);
    }
    if (rc < 0) {
        return rc;
    }
    in.mode |= knode->attr.mode & S_IFMT;
    if ((in.valid & (FATTR_UID | FATTR_GID)) != 0 && !S_ISDIR(in.mode)) {
        in.valid |= FATTR_KILL_SUIDGID;
    }
    syscall_lock(program, knode, nullptr);
    knode->is_resizing = truncates;
    rc = syscall_request(program, knode, FUSE_SETATTR, &request);
    knode->is_resizing = false;
    if (rc < 0) {
        return rc;
    }
    /* Linux always takes these attributes, and keeps the pages for any mtime.
     */
    request.attr_version = UINT64_MAX;
    knode->attr.mtime = out.attr.mtime;
    knode->attr.mtimensec = out.attr.mtimensec;
    (void)knode_update(knode, &request, &out);
    return 0;
}

int sys_chmod(struct program *program, const char *path, mode_t mode)
{
    const struct fuse_setattr_in in = { .valid = FATTR_MODE,
                                        .mode = mode & ALLPERMS };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = set_attr(program, path, in);
    }
    return syscall_end(program, "chmod %s %o", path, mode);
}

int sys_chown(struct program *program, const char *path, uid_t uid, gid_t gid)
{
    const struct fuse_setattr_in in = {
        .valid = (uid != (uid_t)-1 ? FATTR_UID : 0) |
                 (gid != (gid_t)-1 ? FATTR_GID : 0),
        .uid = uid,
        .gid = gid,
    };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = set_attr(program, path, in);
    }
    return syscall_end(program, "chown %s %d:%d", path, (int)uid, (int)gid);
}

int sys_truncate(struct program *program, const char *path, uint64_t size)
{
    const struct fuse_setattr_in in = { .valid = FATTR_SIZE, .size = size };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = set_attr(program, path, in);
    }
    return syscall_end(program, "truncate %s %" PRIu64, path, size);
}

int sys_utimens(struct program *program,
                const char *path,
                const struct timespec times[2])
{
    struct fuse_setattr_in in = { .valid = FATTR_ATIME | FATTR_MTIME };

    if (times == nullptr) {
        in.valid |= FATTR_ATIME_NOW | FATTR_MTIME_NOW;
    } else {
        in.atime = (uint64_t)times[0].tv_sec;
        in.atimensec = (uint32_t)times[0].tv_nsec;
        in.mtime = (uint64_t)times[1].tv_sec;
        in.mtimensec = (uint32_t)times[1].tv_nsec;
    }
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = set_attr(program, path, in);
    }
    return syscall_end(program, "utimens %s %" PRIu64, path, in.mtime);
}

static int query(struct program *program,
                 const char *path,
                 uint32_t opcode,
                 struct request *request)
{
    struct knode *knode;
    int rc = walk_path(program, path, &knode);

    return rc < 0 ? rc : syscall_request(program, knode, opcode, request);
}

int sys_statfs(struct program *program,
               const char *path,
               struct statvfs *ret_stat)
{
    struct fuse_kstatfs out = { 0 };
    struct request request = { .out = PART(out) };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        int rc = query(program, path, FUSE_STATFS, &request);

        program->result = rc < 0 ? rc : 0;
    }
    *ret_stat = (struct statvfs){ .f_bsize = out.bsize,
                                  .f_frsize = out.frsize,
                                  .f_blocks = out.blocks,
                                  .f_bfree = out.bfree,
                                  .f_bavail = out.bavail,
                                  .f_files = out.files,
                                  .f_ffree = out.ffree,
                                  .f_namemax = out.namelen };
    return syscall_end(program, "statfs %s", path);
}

/* ------------------------------------------------------ extended attributes */

static int change_xattr(struct program *program,
                        const char *path,
                        const char *name,
                        uint32_t opcode,
                        struct request *request)
{
    bool is_acl = strstr(name, "system.posix_acl_") == name;
    struct knode *knode;
    int rc = walk_path(program, path, &knode);

    if (rc < 0) {
        return rc;
    }
    if (strstr(name, "user.") == name && !S_ISREG(knode->attr.mode) &&
        !S_ISDIR(knode->attr.mode)) {
        return -EPERM;
    }
    syscall_lock(program, knode, nullptr);
    rc = is_acl ? 0 : walk_permit(program, knode);
    rc = rc < 0 ? rc : syscall_request(program, knode, opcode, request);
    if (rc == 0 || is_acl) {
        knode->stale |= is_acl ? STALE_ALL : STALE_OTHER;
    }
    return rc;
}

int sys_setxattr(struct program *program,
                 const char *path,
                 const char *name,
                 const void *value,
                 size_t size,
                 int flags)
{
    const struct fuse_setxattr_in in = { .size = (uint32_t)size,
                                         .flags = (uint32_t)flags };
    struct request request = { .in = { part(&in, FUSE_COMPAT_SETXATTR_IN_SIZE),
                                       TEXT(name), part(value, size) } };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result =
            change_xattr(program, path, name, FUSE_SETXATTR, &request);
    }
    return syscall_end(program, "setxattr %s %s size=%zu flags=%d", path, name,
                       size, flags);
}

int sys_removexattr(struct program *program, const char *path, const char *name)
{
    struct request request = { .in = { TEXT(name) } };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result =
            change_xattr(program, path, name, FUSE_REMOVEXATTR, &request);
    }
    return syscall_end(program, "removexattr %s %s", path, name);
}

/* Without a name, this lists them. */
static int read_xattr(struct program *program,
                      const char *path,
                      struct iovec name,
                      struct iovec room)
{
    const struct fuse_getxattr_in in = { .size = (uint32_t)room.iov_len };
    struct fuse_getxattr_out out = { 0 };
    struct request request = { .in = { PART(in), name },
                               .out = in.size > 0 ? room : PART(out) };
    int rc = query(program, path,
                   name.iov_len > 0 ? FUSE_GETXATTR : FUSE_LISTXATTR, &request);

    return rc >= 0 && in.size == 0 ? (int)out.size : rc;
}

int sys_getxattr(struct program *program,
                 const char *path,
                 const char *name,
                 void *ret_value,
                 size_t size)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result =
            read_xattr(program, path, TEXT(name), part(ret_value, size));
    }
    return syscall_end(program, "getxattr %s %s", path, name);
}

int sys_listxattr(struct program *program,
                  const char *path,
                  char *ret_list,
                  size_t size)
{
    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result =
            read_xattr(program, path, part(nullptr, 0), part(ret_list, size));
    }
    return syscall_end(program, "listxattr %s", path);
}
