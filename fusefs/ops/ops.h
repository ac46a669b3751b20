/* The operations of libfuse's low-level API, and what they share.
 *
 * A worker thread serves one request from decoding to its single reply. It
 * begins with ops_begin() and passes the request to its reply through
 * ops_end(). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <fuse_lowlevel.h>

#include "common/log.h"
#include "fusefs/ops/channel.h"

#include "client/client.h"

/* The user data of the FUSE session. */
struct ops_context {
    struct client *client;        /* borrowed */
    struct fuse_session *session; /* borrowed: for notifications */
    struct channel channel;
    struct log_limit io_errors; /* failed reads and writes are logged here */
    struct append_turn *parked_turns; /* owned; see ops_append.c */
    bool has_turn_timer;              /* see ops_append.c */
};

/* An open regular file: fuse_file_info.fh. */
struct handle {
    struct inode *inode; /* pinned by inode_open() */
    struct file *file;   /* borrowed from inode */
    bool is_writable; /* saved because FLUSH, unlike RELEASE, does not carry the
                         open flags */
    bool is_read_write;   /* opened with O_RDWR */
    bool is_direct;       /* the kernel keeps no pages for it */
    uint64_t losses_told; /* for leases_sync() */
    uint64_t file_losses; /* for file_check_losses() */
    struct file_lock_holder locks;
};

/* All operations. */
extern const struct fuse_lowlevel_ops ops_table;

static inline struct handle *ops_handle(const struct fuse_file_info *fi)
{
    return (struct handle *)(uintptr_t)fi->fh;
}

/* Commit the data written through the handle, so that other mounts see it. If
 * this mount owns the inode, no other mount can read it, and file_close() is
 * called instead. */
MUST_CHECK int ops_show(const struct handle *handle);

/* An inode_invalidate; `context` is the struct ops_context. */
int ops_invalidate(void *context, uint64_t ino);

/* Whether this thread should stop waiting on behalf of its request: the caller
 * has been killed, or it waits for a lock and has received any signal. */
bool ops_is_interrupted(void);

/* ------------------------------------------------------- for the ops only */

/* The thread serves the request until ops_end(). Call one of these before the
 * request's inodes or handle are used: see inflight_enter(). */
struct client *ops_begin(fuse_req_t req);
struct client *ops_begin_lock_wait(fuse_req_t req);
fuse_req_t ops_end(fuse_req_t req);
struct ops_context *ops_context(fuse_req_t req);

/* Reply with 0 or an internal negative errno, which is mapped to one that
 * applications expect. */
void ops_reply_error(fuse_req_t req, int rc);

/* Convert between FUSE node ids and inode numbers. The root of the mount is
 * always node 1. */
uint64_t ops_ino(const struct client *client, fuse_ino_t node);
fuse_ino_t ops_node(const struct client *client, uint64_t ino);

/* The inode number that applications see, in st_ino and d_ino. */
ino_t ops_st_ino(const struct client *client, uint64_t ino);

/* Errors: -ENAMETOOLONG */
MUST_CHECK int ops_check_name(const char *name);

/* Extract the attributes that describe the file's data. */
void ops_file_attr(const Gabion__Attr *attr, struct file_attr *ret_attr);

/* As inode_attr(), and also revalidate the inode's cached data against the
 * attributes. */
bool ops_fresh_attr(struct inode *inode, Gabion__Attr *ret_attr);

/* Update the inode's caches with `attr`, the shard's reply to a request stamped
 * `asked`. `*ret_attr` receives the attributes to use. */
void ops_learn(struct inode *inode,
               inode_stamp asked,
               const Gabion__Attr *attr,
               Gabion__Attr *ret_attr);

/* Get the inode's attributes: from the cache if they are fresh and `ask` is
 * false, otherwise from the shard. */
MUST_CHECK int ops_get_attr(struct client *client,
                            struct inode *inode,
                            bool ask,
                            Gabion__Attr *ret_attr);

/* Fill in a stat for the kernel from `attr` and the pending local changes.
 * Returns for how many seconds the kernel may cache it. */
double ops_fill_stat(const struct client *client,
                     struct inode *inode,
                     const Gabion__Attr *attr,
                     struct stat *ret_stat);

/* As ops_fill_stat(), for a directory entry whose name the kernel may cache for
 * `name_ms`. */
void ops_fill_entry(const struct client *client,
                    struct inode *inode,
                    const Gabion__Attr *attr,
                    int64_t name_ms,
                    struct fuse_entry_param *ret_entry);

/* Reply with the inode's entry and increment its lookup count. The increment is
 * undone if the kernel does not accept the reply. */
void ops_send_entry(fuse_req_t req,
                    struct inode *inode,
                    const struct fuse_entry_param *entry);

/* ops_fill_entry() followed by ops_send_entry(). */
void ops_reply_entry(fuse_req_t req,
                     struct inode *inode,
                     const Gabion__Attr *attr,
                     int64_t name_ms);

/* Create the inode and name specified by `body`. This function fills in its
 * `ino`, `umask`, `uid`, `gid` and `exclusive`. On success the caller owns a
 * reference to `*ret_inode`. */
MUST_CHECK int ops_create(fuse_req_t req,
                          Gabion__Create *body,
                          const char *name,
                          struct inode **ret_inode,
                          Gabion__Attr *ret_attr);

/* Remove a name, as rmdir(2) does if `is_directory`, else as unlink(2). */
int ops_remove(struct client *client,
               uint64_t parent,
               const char *name,
               bool is_directory);

/* Commit the attributes that file_hold() has buffered for the inode. Call
 * before an op that changes the inode or gives it a name. */
MUST_CHECK int ops_settle(struct inode *inode);

/* The inode that the name refers to, as far as is known without an RPC; 0 if
 * the name does not exist or is not cached. */
uint64_t ops_known_ino(struct client *client,
                       uint64_t parent,
                       const char *name);

/* Invalidate everything cached about the name, after a shard was sent a change
 * of it and did not confirm it. `ino` is the name's inode, or 0 if unknown. */
void ops_doubt_name(struct client *client,
                    uint64_t parent,
                    const char *name,
                    uint64_t ino);

/* Invalidate the cached state of the inodes in `result`, except the `n`
 * expected ones. Needed because a name may have referred to a different inode
 * than the cache indicated. */
void ops_doubt_others(struct client *client,
                      const Gabion__OpResult *result,
                      const uint64_t *expected,
                      size_t n);

/* Submit an op that changes only this inode, and cache the new attributes. */
MUST_CHECK int ops_change(struct client *client,
                          struct inode *inode,
                          Gabion__Op *op,
                          Gabion__Attr *ret_attr);

/* Whether the caller is privileged to keep set-user-ID and set-group-ID
 * (CAP_FSETID). A FUSE server can only check for the superuser. */
bool ops_is_privileged(fuse_req_t req);

/* Whether the caller is a member of the group. */
bool ops_is_in_group(fuse_req_t req, gid_t gid);

/* Clear the privileges that must not survive a change of the inode's data or
 * owner. With `suidgid`, also clear set-user-ID and set-group-ID. Set-group-ID
 * is kept if the file is not group-executable and the caller is in the group
 * (Linux's setattr_should_drop_sgid()). */
MUST_CHECK int ops_kill_priv(fuse_req_t req, struct inode *inode, bool suidgid);

/* Clear these bits of the inode's mode. */
MUST_CHECK int ops_clear_mode(struct client *client,
                              struct inode *inode,
                              uint32_t bits);

/* ops_attr.c */
void ops_getattr(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi);
void ops_setattr(fuse_req_t req,
                 fuse_ino_t node,
                 struct stat *stat,
                 int to_set,
                 struct fuse_file_info *fi);

/* chmod(2), locally or at the shard, as ops_setattr() would do it. */
MUST_CHECK int ops_chmod(fuse_req_t req, struct inode *inode, mode_t mode);

/* ops_lookup.c */
void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);

/* ops_dots.c: test for "." and "..", and handle ops_lookup() of those names. */
bool ops_is_dots(const char *name);
void ops_look_up_dots(fuse_req_t req, fuse_ino_t node, const char *name);

/* ops_name.c */
void ops_mknod(fuse_req_t req,
               fuse_ino_t parent,
               const char *name,
               mode_t mode,
               dev_t rdev);
void ops_mkdir(fuse_req_t req,
               fuse_ino_t parent,
               const char *name,
               mode_t mode);
void ops_symlink(fuse_req_t req,
                 const char *target,
                 fuse_ino_t parent,
                 const char *name);
void ops_readlink(fuse_req_t req, fuse_ino_t node);
void ops_link(fuse_req_t req,
              fuse_ino_t node,
              fuse_ino_t new_parent,
              const char *new_name);
void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);

/* ops_rename.c */
void ops_rename(fuse_req_t req,
                fuse_ino_t parent,
                const char *name,
                fuse_ino_t new_parent,
                const char *new_name,
                unsigned flags);

/* ops_file.c */
void ops_create_file(fuse_req_t req,
                     fuse_ino_t parent,
                     const char *name,
                     mode_t mode,
                     struct fuse_file_info *fi);
void ops_open(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi);
void ops_read(fuse_req_t req,
              fuse_ino_t node,
              size_t size,
              off_t offset,
              struct fuse_file_info *fi);
void ops_write(fuse_req_t req,
               fuse_ino_t node,
               const char *data,
               size_t size,
               off_t offset,
               struct fuse_file_info *fi);
void ops_flush(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi);
void ops_release(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi);
void ops_fsync(fuse_req_t req,
               fuse_ino_t node,
               int datasync,
               struct fuse_file_info *fi);

/* ops_lock.c */

/* The byte that is locked to serialize O_APPEND writes. flock(2) locks cover
 * only the bytes after it. */
#define OPS_APPEND_BYTE 0u

void ops_getlk(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               struct flock *flock);
void ops_setlk(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               struct flock *flock,
               int sleep);
void ops_flock(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               int operation);

/* ops_range.c */
void ops_fallocate(fuse_req_t req,
                   fuse_ino_t node,
                   int mode,
                   off_t offset,
                   off_t length,
                   struct fuse_file_info *fi);
void ops_lseek(fuse_req_t req,
               fuse_ino_t node,
               off_t offset,
               int whence,
               struct fuse_file_info *fi);
void ops_copy_file_range(fuse_req_t req,
                         fuse_ino_t node_in,
                         off_t offset_in,
                         struct fuse_file_info *fi_in,
                         fuse_ino_t node_out,
                         off_t offset_out,
                         struct fuse_file_info *fi_out,
                         size_t length,
                         int flags);

/* ops_dir.c */

/* Fetch the entries after the cookie `after`, with attributes, from the
 * directory's shard. The caller and dir_ahead each get a reference to the
 * page. */
MUST_CHECK int ops_list(struct client *client,
                        uint64_t ino,
                        uint64_t after,
                        struct dir_page **ret_page);
void ops_opendir(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi);
void ops_readdir(fuse_req_t req,
                 fuse_ino_t node,
                 size_t size,
                 off_t offset,
                 struct fuse_file_info *fi);
void ops_readdirplus(fuse_req_t req,
                     fuse_ino_t node,
                     size_t size,
                     off_t offset,
                     struct fuse_file_info *fi);
void ops_fsyncdir(fuse_req_t req,
                  fuse_ino_t node,
                  int datasync,
                  struct fuse_file_info *fi);
void ops_releasedir(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi);

/* ops_xattr.c */
void ops_setxattr(fuse_req_t req,
                  fuse_ino_t node,
                  const char *name,
                  const char *value,
                  size_t size,
                  int flags);
void ops_getxattr(fuse_req_t req,
                  fuse_ino_t node,
                  const char *name,
                  size_t size);
void ops_listxattr(fuse_req_t req, fuse_ino_t node, size_t size);
void ops_removexattr(fuse_req_t req, fuse_ino_t node, const char *name);

/* Reply to getxattr(2) or listxattr(2). If `size` is 0, return only the
 * length. */
void ops_reply_value(fuse_req_t req,
                     const void *value,
                     size_t length,
                     size_t size);

/* ops_saved.c: test for the read-only extended attribute of saved.h, and handle
 * getxattr(2) of it. */
bool ops_is_saved(const char *name);
void ops_get_saved(fuse_req_t req, size_t size);

/* ops_policy.c: test for the policy extended attributes, and handle them for
 * ops_xattr.c. Removing one is equivalent to setting it to "default". */
bool ops_is_policy(const char *name);
void ops_set_policy(fuse_req_t req,
                    fuse_ino_t node,
                    const char *name,
                    const char *value,
                    size_t size);
void ops_get_policy(fuse_req_t req,
                    fuse_ino_t node,
                    const char *name,
                    size_t size);
