/* The system calls of programs on a mount. They behave as on Linux, and return
 * a negative errno for a failure. Each is traced, hashed and counted.
 *
 * A path is "/a/b" from the root of the mount, "@3/a/b" from the directory with
 * descriptor 3, or "@3" for that open file itself, as in fstat(2). Its names
 * are looked up one by one. Symbolic links are not followed, permissions are
 * not checked, and the umask is 0.
 *
 * While the mount is not up, calls fail with -ENOTCONN. So do those in progress
 * at a loss, which may have taken effect, and all calls on the descriptors from
 * before it, which must still be closed. */
#pragma once

#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "tests/sim/cluster/mount/mount.h"

/* A process with one thread: it has descriptors, and owns fcntl(2) locks. One
 * of the simulation's own threads at a time uses it. */
struct program;

/* Its group has the number of its user. */
struct program *program_new(struct mount *mount, uid_t uid);
void program_set_user(struct program *program, uid_t uid);
void program_set_group(struct program *program, gid_t gid);

/* The cached number, mode and group of an open file, without a request. */
void program_peek(const struct program *program, int fd, struct stat *ret_stat);

/* Close its descriptors, and free it. */
void program_free(struct program *program);

/* From this time on, a caught signal ends its waits for locks with -EINTR.
 * The default is NEVER. */
void program_set_alarm(struct program *program, int64_t at_ns);

/* -------------------------------------------------------------------- names */

int sys_mkdir(struct program *program, const char *path, mode_t mode);
int sys_mknod(struct program *program, const char *path, mode_t mode);
int sys_symlink(struct program *program, const char *target, const char *path);
int sys_readlink(struct program *program,
                 const char *path,
                 char ret_target[PATH_MAX]); /* returns 0 */
int sys_link(struct program *program, const char *from, const char *to);
int sys_unlink(struct program *program, const char *path);
int sys_rmdir(struct program *program, const char *path);
int sys_rename(struct program *program,
               const char *from,
               const char *to,
               unsigned flags); /* RENAME_NOREPLACE or RENAME_EXCHANGE */

struct sys_entry {
    char name[NAME_MAX + 1];
    ino_t ino;
    mode_t type; /* such as S_IFREG */
};

/* Open a directory, read it and close it. Returns the number of entries, which
 * are sorted by name and lack "." and "..". The caller frees `*ret_entries`,
 * which is NULL after a failure. */
int sys_list(struct program *program,
             const char *path,
             struct sys_entry **ret_entries);

/* --------------------------------------------------------------- attributes */

int sys_stat(struct program *program, const char *path, struct stat *ret_stat);
int sys_chmod(struct program *program, const char *path, mode_t mode);
int sys_chown(struct program *program, const char *path, uid_t uid, gid_t gid);
int sys_truncate(struct program *program, const char *path, uint64_t size);

/* statx(2) with STATX_BTIME and AT_STATX_FORCE_SYNC. Only for MOUNT_BY_SEED. */
int sys_statx(struct program *program,
              const char *path,
              struct stat *ret_stat,
              int64_t *ret_birth_ns);

/* Set atime and mtime. NULL: to the current time. */
int sys_utimens(struct program *program,
                const char *path,
                const struct timespec times[2]);
int sys_statfs(struct program *program,
               const char *path,
               struct statvfs *ret_stat);

/* ACLs are the attributes "system.posix_acl_access" and "..._default". */
int sys_setxattr(struct program *program,
                 const char *path,
                 const char *name,
                 const void *value,
                 size_t size,
                 int flags);
int sys_getxattr(struct program *program,
                 const char *path,
                 const char *name,
                 void *ret_value,
                 size_t size);
int sys_listxattr(struct program *program,
                  const char *path,
                  char *ret_list,
                  size_t size);
int sys_removexattr(struct program *program,
                    const char *path,
                    const char *name);

/* -------------------------------------------------------------------- files */

/* Returns a descriptor. Flags: the access mode, O_CREAT, O_EXCL, O_TRUNC,
 * O_APPEND, O_SYNC, O_DIRECT (with any alignment), O_DIRECTORY, O_PATH and
 * O_TMPFILE. */
int sys_open(struct program *program, const char *path, int flags, mode_t mode);

/* The last part, which ends a flock(2) lock, runs in the background. */
int sys_close(struct program *program, int fd);

/* close(dup(fd)) */
int sys_close_copy(struct program *program, int fd);

/* The kernel splits these at some page boundaries, so they are not atomic. If a
 * later part of a write fails, it returns a short count, and that part may have
 * taken effect. A read is short only at the end of the file. With O_APPEND, the
 * offset of a write is ignored. */
int sys_pread(struct program *program,
              int fd,
              void *ret_data,
              size_t size,
              uint64_t offset);
int sys_pwrite(struct program *program,
               int fd,
               const void *data,
               size_t size,
               uint64_t offset);

/* chattr(1) and lsattr(1), of a file or a directory. */
int sys_set_flags(struct program *program, int fd, uint32_t flags);
int sys_get_flags(struct program *program, int fd);

int sys_fallocate(struct program *program,
                  int fd,
                  int mode,
                  uint64_t offset,
                  uint64_t length);

/* SEEK_DATA or SEEK_HOLE. */
int64_t sys_lseek(struct program *program, int fd, uint64_t offset, int whence);

/* The kernel first updates the size of the source, as fstat(2) does. */
int sys_copy_range(struct program *program,
                   int from_fd,
                   uint64_t from_offset,
                   int to_fd,
                   uint64_t to_offset,
                   size_t length);

/* Of a file or a directory. */
int sys_fsync(struct program *program, int fd);
int sys_syncfs(struct program *program);

/* F_GETLK, F_SETLK or F_SETLKW. The range counts from the start of the file. */
int sys_fcntl(struct program *program, int fd, int command, struct flock *lock);
int sys_flock(struct program *program, int fd, int operation);
