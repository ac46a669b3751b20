/* The filesystem as a library. A *front end*, such as the FUSE daemon, connects
 * to a cluster and then works on inodes by number, starting from fs_root().
 * docs/design/client.md describes the design.
 *
 * Threads. All functions are thread-safe, and block until they are done unless
 * they take a callback. The front end must not change one directory from two
 * threads at once, nor rename between directories from two threads at once.
 *
 * References. Each `struct fs_entry` that a function returns carries one
 * reference to its inode, which the front end drops with fs_forget(). While an
 * inode is referenced or open, the client keeps its cached state. Only an open
 * file is certain to outlive its last name.
 *
 * Permissions. The library does not check modes or ACLs; the front end must.
 *
 * Errors. Functions return 0 or a negative errno. Besides those of the system
 * call that it is named after, any function may return:
 *   -ETIMEDOUT, -EHOSTUNREACH  The cluster did not reply within the timeout.
 *   -EINTR, -ECANCELED         The call was interrupted: see fs_connect().
 *   -ESTALE                    The inode no longer exists.
 *   -EIO                       Data is unreadable or was lost, or a lock on the
 *                              file expired with the session.
 *   -EPROTO, -EBADMSG, -EAGAIN An invalid reply, or too many retries.
 *   -ENOMEM
 *
 * A front end that caches file data or metadata itself, as the kernel does,
 * also needs client/api/fs_cache.h. That header has the calls that read and
 * append.
 */
#pragma once

#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/types.h>

#include "common/err.h"

#include "client/api/client_config.h"

struct client;  /* a connection to a cluster, with its session and caches */
struct fs_file; /* an open regular file */
struct fs_dir;  /* an open directory */

/* Of a user or group without any rights. */
constexpr uint32_t FS_UNKNOWN_ID = UINT32_MAX;

/* The user on whose behalf a call is made. Borrowed during the call. */
struct fs_caller {
    struct client *client;
    uid_t uid; /* 0 is the superuser */
    gid_t gid;
    pid_t pid; /* identifies the caller for "gabion.policy.refusal" */
    mode_t umask;
    /* Writes and truncation leave set-user-ID and set-group-ID alone, as for a
     * process with CAP_FSETID. If `uid` is unknown, so does setting an ACL. */
    bool keeps_setid;
    bool opens_to_write;   /* set by fs_create() */
    bool renames_in_alias; /* the cache has a parent as an alias: fs_cache.h */
    /* Tries to replace FS_UNKNOWN_ID in `uid` and `gid`. It is slow, so it is
     * called only if the result depends on them. May be NULL. */
    struct fs_caller (*identify)(struct fs_caller caller);
    /* Whether the user has this supplementary group. NULL: it has none. */
    bool (*is_in_group)(void *context, gid_t gid);
    /* Called with `context` by a background thread before it retries a lock for
     * this call, and with NULL when the wait ends. It lets the `is_interrupted`
     * callback find the request that the thread works for. May be NULL. */
    void (*bind_thread)(void *context);
    void *context;
};

/* An inode's attributes, including this client's uncommitted changes. */
struct fs_attr {
    struct stat stat;    /* st_ino is for applications: use fs_entry.ino here */
    int64_t cache_ms;    /* how long the front end may cache them */
    int64_t birth_ns;    /* 0: unknown */
    uint32_t file_flags; /* see common/file_flags.h */
};

/* A name's inode, with a reference to it. */
struct fs_entry {
    uint64_t ino;
    uint32_t generation; /* if it changes, a cached inode must be replaced */
    struct fs_attr attr;
    int64_t cache_ms; /* how long the front end may cache the name */
};

/* The result of an operation that may finish on another thread. */
typedef void fs_done_cb(void *context, int rc);

/* ------------------------------------------------------------------ client */

/* Connect to the cluster, open a session and look up the root directory. This
 * starts gRPC and threads, so daemonize first. The strings of `config` are
 * borrowed until fs_disconnect().
 *
 * A thread that waits for the cluster polls `is_interrupted`, and fails its
 * call with -EINTR once that returns true. It may be NULL.
 * Errors: described in `msg` */
MUST_CHECK int fs_connect(const struct client_config *config,
                          bool (*is_interrupted)(void),
                          struct client **ret_client,
                          struct errmsg *msg);

/* Write back all changes, close the session and free the client, with any
 * remaining references. No call may be in progress. If changes cannot be
 * written back, logs how much was lost and returns the error. NULL is allowed.
 */
int fs_disconnect(struct client *client);

/* The two halves of fs_disconnect(), for a process that is about to exit. After
 * an error it should omit the second, which could take another timeout. Until
 * that, other threads may call fs_outage_find() and fs_outage_log_unsaved(). */
int fs_finish(struct client *client);
void fs_free(struct client *client);

/* Fail all waiting lock requests with -EINTR. No other call may be in progress,
 * and no lock request or append may follow. fs_disconnect() does this, too. */
void fs_cancel_waits(struct client *client);

/* Make all data and metadata changes durable. Changes that cannot be written
 * back stay pending. An earlier loss is no error, and is still reported to
 * fs_fsync(). Errors: those of fs_fsync() */
MUST_CHECK int fs_sync(struct client *client);

/* A count that grows whenever a change that had succeeded is lost. */
uint64_t fs_n_losses(struct client *client);

/* As fs_sync(), but also report a lost change that no fs_fsync() has reported.
 * Errors: described in `msg`, with their amount */
MUST_CHECK int fs_syncfs(struct client *client, struct errmsg *msg);

/* statvfs(3), for the classes and the directory quotas of `ino`, unless 0. */
MUST_CHECK int fs_statfs(struct client *client,
                         uint64_t ino,
                         struct statvfs *ret_stat);

/* The inode number of the root directory, which needs no reference. */
uint64_t fs_root(const struct client *client);

/* Whether the cluster grants this client read access only. */
bool fs_is_read_only(const struct client *client);

/* Write the client's metrics to a metrics page (common/metrics.h). */
void fs_write_metrics(struct client *client, FILE *page);

/* ------------------------------------------------------------------- names */

/* A name has 1 to 255 bytes and no slash. Only fs_lookup() accepts "." and
 * "..". Errors of all these functions: -ENAMETOOLONG, -EINVAL */

/* Look up a name in a directory. "." works for an inode of any type, and so
 * gets a reference by number. After -ENOENT, `ret_entry->cache_ms` is how long
 * the front end may cache that result. */
MUST_CHECK int fs_lookup(struct client *client,
                         uint64_t parent,
                         const char *name,
                         struct fs_entry *ret_entry);

/* Drop `n` references to the inode. */
void fs_forget(struct client *client, uint64_t ino, uint64_t n);

/* mknod(2), mkdir(2) and symlink(2). */
MUST_CHECK int fs_mknod(const struct fs_caller *caller,
                        uint64_t parent,
                        const char *name,
                        mode_t mode,
                        dev_t rdev,
                        struct fs_entry *ret_entry);
MUST_CHECK int fs_mkdir(const struct fs_caller *caller,
                        uint64_t parent,
                        const char *name,
                        mode_t mode,
                        struct fs_entry *ret_entry);
MUST_CHECK int fs_symlink(const struct fs_caller *caller,
                          uint64_t parent,
                          const char *name,
                          const char *target,
                          struct fs_entry *ret_entry);

/* Get the target of a symbolic link, NUL-terminated. */
MUST_CHECK int fs_readlink(struct client *client,
                           uint64_t ino,
                           char ret_target[PATH_MAX + 1]);

/* link(2). Errors: -EXDEV the directory is in another realm than the inode, or
 * under a separate quota, or it is encrypted and the file is not */
MUST_CHECK int fs_link(struct client *client,
                       uint64_t ino,
                       uint64_t parent,
                       const char *name,
                       struct fs_entry *ret_entry);

/* unlink(2) and rmdir(2). */
MUST_CHECK int fs_unlink(struct client *client,
                         uint64_t parent,
                         const char *name);
MUST_CHECK int fs_rmdir(struct client *client,
                        uint64_t parent,
                        const char *name);

/* fs_unlink() or fs_rmdir() for the thread `pid`. The trash can then restore
 * together what one process has removed. */
MUST_CHECK int fs_remove(struct client *client,
                         pid_t pid,
                         uint64_t parent,
                         const char *name,
                         bool is_directory);

/* renameat2(2), with its RENAME_* `flags`. A file's data is made durable before
 * the file replaces another. The front end must refuse to move a directory into
 * itself. Errors: -EXDEV as in fs_link(), also for any file below a moved
 * directory */
MUST_CHECK int fs_rename(const struct fs_caller *caller,
                         uint64_t parent,
                         const char *name,
                         uint64_t new_parent,
                         const char *new_name,
                         unsigned flags);

/* -------------------------------------------------------------- attributes */

/* stat(2). */
MUST_CHECK int fs_getattr(struct client *client,
                          uint64_t ino,
                          struct fs_attr *ret_attr);

constexpr unsigned FS_SET_MODE = 0x001;
constexpr unsigned FS_SET_UID = 0x002;
constexpr unsigned FS_SET_GID = 0x004;
constexpr unsigned FS_SET_SIZE = 0x008;
constexpr unsigned FS_SET_ATIME = 0x010;
constexpr unsigned FS_SET_MTIME = 0x020;

/* The current time instead of `atime`. */
constexpr unsigned FS_SET_ATIME_NOW = 0x080;

/* The current time instead of `mtime`. */
constexpr unsigned FS_SET_MTIME_NOW = 0x100;

/* Alone: only update the ctime. Unless the caller `keeps_setid`, also clear the
 * set-ID bits, which needs the owner. That is chown(2) with -1 for both IDs. */
constexpr unsigned FS_SET_CTIME = 0x400;

struct fs_setattr {
    unsigned valid; /* FS_SET_*: which members apply */
    mode_t mode;
    uid_t uid;
    gid_t gid;
    uint64_t size; /* regular files only */
    struct timespec atime;
    struct timespec mtime;
    struct fs_file *file; /* borrowed: the file of ftruncate(2), or NULL */
};

/* truncate(2), then chmod(2), chown(2) and utimensat(2) in one step. Returns
 * the new attributes. */
MUST_CHECK int fs_setattr(const struct fs_caller *caller,
                          uint64_t ino,
                          const struct fs_setattr *set,
                          struct fs_attr *ret_attr);

/* Replace the flags of chattr(1) of a regular file or directory. Changes that
 * clients have buffered are committed before the inode becomes protected.
 * Errors: -EOPNOTSUPP an unknown flag; -EPERM the change needs root, or the
 * inode stays immutable; -EBUSY the inode stays leased */
MUST_CHECK int fs_set_flags(const struct fs_caller *caller,
                            uint64_t ino,
                            uint32_t flags);

/* The system calls for extended attributes, including POSIX ACLs and the
 * storage policy "gabion.policy". If `size` is 0, the last two only return the
 * length. Errors: -ENODATA; -ERANGE `size` is too small; -EOPNOTSUPP unknown
 * namespace */
MUST_CHECK int fs_setxattr(const struct fs_caller *caller,
                           uint64_t ino,
                           const char *name,
                           const void *value,
                           size_t size,
                           int flags);
MUST_CHECK int fs_removexattr(const struct fs_caller *caller,
                              uint64_t ino,
                              const char *name);
MUST_CHECK int fs_getxattr(const struct fs_caller *caller,
                           uint64_t ino,
                           const char *name,
                           void *value,
                           size_t size,
                           size_t *ret_length);
MUST_CHECK int fs_listxattr(const struct fs_caller *caller,
                            uint64_t ino,
                            void *list,
                            size_t size,
                            size_t *ret_length);

/* ------------------------------------------------------------- directories */

/* Open a directory; close it with fs_closedir(). */
MUST_CHECK int fs_opendir(struct client *client,
                          uint64_t ino,
                          struct fs_dir **ret_dir);
void fs_closedir(struct fs_dir *dir);

/* A directory entry. It is valid during the callback only. */
struct fs_dirent {
    const char *name;
    ino_t st_ino;    /* as in struct stat */
    mode_t mode;     /* only the file type is valid */
    uint64_t offset; /* where to continue after this entry */
    /* NULL if attributes were not requested or would need an RPC. The reference
     * is taken only if the callback returns true. */
    const struct fs_entry *entry;
};

/* Returns true to accept the entry, or false to stop before it. Must not use
 * the `struct fs_dir` that is being read. */
typedef bool fs_dirent_cb(void *context, const struct fs_dirent *dirent);

/* Pass some of the entries after `offset` (0: the start) to `add`, "." and ".."
 * first. The listing is complete when a call passes no entry. Names that exist
 * throughout are listed exactly once, and those created after the start are
 * omitted. Additional error, in place of the end: -ESTALE the directory has
 * been replaced (docs/design/client.md) */
MUST_CHECK int fs_readdir(struct fs_dir *dir,
                          uint64_t offset,
                          bool with_attr,
                          fs_dirent_cb *add,
                          void *context);

/* fsync(2) of a directory: make this client's namespace changes durable. */
MUST_CHECK int fs_fsyncdir(struct fs_dir *dir);

/* ------------------------------------------------------------------- files */

/* A flag of fs_open(): the file runs as a program until it is closed. This is
 * Linux's __FMODE_EXEC. */
constexpr int FS_OPEN_EXEC = 040;

/* Open a regular file. It has at least the data that any client had closed
 * before (close-to-open consistency). Of the `flags` of open(2), the access
 * mode, O_TRUNC, O_SYNC and O_DSYNC apply.
 * Errors: -EISDIR; -EINVAL any other type of file; -ETXTBSY it is to be
 * written, and another client runs it */
MUST_CHECK int fs_open(const struct fs_caller *caller,
                       uint64_t ino,
                       int flags,
                       struct fs_file **ret_file);

struct fs_created {
    struct fs_entry entry;
    struct fs_file *file;
};

/* Create and open a regular file. If `name` is NULL, the file has none until
 * fs_link(), as with O_TMPFILE. Errors: -EEXIST, even without O_EXCL */
MUST_CHECK int fs_create(const struct fs_caller *caller,
                         uint64_t parent,
                         const char *name,
                         mode_t mode,
                         int flags,
                         struct fs_created *ret_created);

/* pwrite(2), all or nothing. The data is buffered: a failure to store it is
 * reported by a later write, flush, fsync or close. Errors: -EBADF, -EFBIG */
MUST_CHECK int fs_write(const struct fs_caller *caller,
                        struct fs_file *file,
                        uint64_t offset,
                        const void *data,
                        size_t size);

/* fallocate(2), with its FALLOC_FL_* `mode`. The range counts towards
 * st_blocks, and its holes are reserved. Errors: -EOPNOTSUPP any mode but
 * allocating, punching a hole or zeroing; -ENOSPC, -EDQUOT data for the holes
 * in the range would not fit now */
MUST_CHECK int fs_fallocate(const struct fs_caller *caller,
                            struct fs_file *file,
                            int mode,
                            uint64_t offset,
                            uint64_t length);

/* lseek(2) with SEEK_DATA or SEEK_HOLE. Errors: -ENXIO, -EINVAL */
MUST_CHECK int fs_seek(struct fs_file *file,
                       uint64_t offset,
                       int whence,
                       uint64_t *ret_offset);

/* copy_file_range(2), which shares extents where it can. `*length` is the
 * number of bytes to copy, and on return the number copied. */
MUST_CHECK int fs_copy_range(const struct fs_caller *caller,
                             struct fs_file *source,
                             uint64_t source_offset,
                             struct fs_file *target,
                             uint64_t target_offset,
                             uint64_t *length);

/* close(2) of one descriptor, while the file stays open: make the written data
 * visible to other clients, then release the fcntl(2) locks of `lock_owner`.
 * The locks are released even after an error. */
MUST_CHECK int fs_flush(struct fs_file *file, uint64_t lock_owner);

/* fsync(2): make the file durable, and the names that lead to it. */
MUST_CHECK int fs_fsync(struct fs_file *file);

/* Make the written data visible to other clients, release all locks taken
 * through the file, and free it, even after an error. `closed`, unless NULL,
 * gets the result early, before housekeeping that may take some time. */
int fs_close(struct fs_file *file, fs_done_cb *closed, void *context);

/* ------------------------------------------------------------------- locks */

struct fs_lock {
    int type;       /* F_RDLCK, F_WRLCK or F_UNLCK */
    bool is_flock;  /* a flock(2) lock, which has no range; else fcntl(2) */
    uint64_t owner; /* any number that is unique within this client */
    uint64_t start;
    uint64_t length; /* 0: to the end of the file, however it grows */
    pid_t pid;       /* reported by fs_getlk(); 0 for other clients' locks */
};

/* Acquire, change or release an advisory lock. The next holder, on any client,
 * sees all data written under it. If that data cannot be committed, an unlock
 * fails and the lock is kept.
 *
 * `done` is called once with `caller->context`: before the function returns,
 * unless it waits for the lock or for the invalidation of a front end's cache.
 * The file must stay open until then.
 * Errors: -EBUSY a conflict, and `may_wait` is false; -EDEADLK; -ENOLCK */
void fs_setlk(const struct fs_caller *caller,
              struct fs_file *file,
              const struct fs_lock *lock,
              bool may_wait,
              fs_done_cb *done);

/* Find a lock that conflicts with `lock`. Its type is F_UNLCK if none does. */
MUST_CHECK int fs_getlk(struct fs_file *file,
                        const struct fs_lock *lock,
                        struct fs_lock *ret_conflict);
