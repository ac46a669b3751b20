/* The operations of libfuse's low-level API. Each decodes a request, calls
 * client/api/fs.h and replies.
 *
 * A worker thread serves one request, from ops_begin() to the single reply, to
 * which it passes the request through ops_end(). Some replies come from a
 * callback on another thread. */
#pragma once

#include <stdint.h>

#include <fuse_lowlevel.h>

#include "fusefs/ops/alias.h"
#include "fusefs/ops/channel.h"
#include "fusefs/ops/handles.h"
#include "fusefs/ops/saver.h"

#include "client/api/fs_cache.h"
#include "client/api/fs_snapshot.h"

/* The user data of the FUSE session. */
struct ops_context {
    struct client *client;                /* borrowed */
    struct fuse_session *session REBUILT; /* borrowed: for notifications */
    struct channel channel;
    struct saver saver REBUILT;
    struct writebacks *writebacks REBUILT; /* owned; the channel borrows it */
    int64_t timeout_ms REBUILT; /* of statfs(2), also on a hard mount */
    dev_t device REBUILT;       /* see ops_attach_cache() */
    bool checks_chattr REBUILT; /* the kernel checks who may change flags */
    /* Of ops_n_losses(), by syncfs(2). */
    _Atomic uint64_t n_losses_reported RECOVERED;
    /* An earlier process had a loss that no syncfs(2) has reported. */
    bool has_inherited_loss SAVED_AS(has_unreported_loss) RECOVERED;
    /* Serve and reply to the request of upgrade_request.h, with
     * channel.context. `changes_fd` is the caller's, or -1. */
    void (*upgrade)(void *context, fuse_req_t req, int changes_fd);
    /* umount(8) is about to unmount. It gets channel.context too. */
    void (*expect_unmount)(void *context);
    /* Its flush has failed with `rc`. This too gets channel.context. */
    void (*refuse_unmount)(void *context, int rc);
    /* Whether a bind mount shows this path from the root. Likewise. */
    bool (*is_bound)(void *context, const char *path);
    /* The reply of options_request.h, in the arena. Likewise. */
    const char *(*describe)(void *context, struct arena *arena);
    struct ledger *ledger REBUILT; /* borrowed; may be NULL */
    /* The monitor has found that the client waits for the cluster. */
    _Atomic bool is_cut_off HINT;
    struct errmsg damage; /* why a crash has lost changes; or empty */
    /* That crash may have left requests without a reply. */
    _Atomic bool has_unknown_requests REBUILT;
};

static inline bool ops_has_damage(const struct ops_context *ops)
{
    return ops->damage.text[0] != '\0';
}

/* NULL unless ops_has_damage(). */
Gabion__SavedDamage *ops_save_damage(const struct ops_context *ops,
                                     struct arena *arena);

static inline uint64_t ops_n_losses(const struct ops_context *ops)
{
    return fs_n_losses(ops->client) + ops->has_inherited_loss;
}

/* Give the channel its table of fusefs/ops/writebacks.h, once it has the
 * others. INIT takes it away if the kernel needs none. Errors: -ENOMEM */
MUST_CHECK int ops_order_writebacks(struct ops_context *context, int device);

/* All operations. */
extern const struct fuse_lowlevel_ops ops_table;

/* Register the kernel's caches with the client, once the session exists.
 * `context` is borrowed until fs_cache_detach(). `device`: see fs_cache_hooks.
 * Errors: those of fs_cache_attach() */
MUST_CHECK int ops_attach_cache(struct ops_context *context, dev_t device);

/* Whether this thread should stop waiting on behalf of its request: the caller
 * has been killed, or it waits for a lock and has received any signal. */
bool ops_is_interrupted(void);

/* Let that also be true from this time of clock_mono_ms() on; 0: never. */
void ops_set_deadline(int64_t deadline_ms);

/* Make all changes durable: in the cluster, or during an outage in the journal.
 * Errors, described in `msg`: -EINTR; -EAGAIN no thread; those of fs_syncfs()
 */
MUST_CHECK int ops_make_durable(struct ops_context *ops, struct errmsg *msg);

/* fs_save() after channel_pause(), and fs_load(), each with the front end's own
 * state. */
MUST_CHECK int ops_save(struct ops_context *ops,
                        struct arena *arena,
                        Gabion__SavedMount *saved);
MUST_CHECK int ops_load(struct ops_context *ops,
                        const Gabion__SavedMount *saved,
                        struct arena *arena,
                        struct errmsg *msg);

/* ------------------------------------------------- for the operations only */

/* The thread serves the request until ops_end(). Call this before the request's
 * inodes or handle are used: see inflight_enter(). */
struct client *ops_begin(fuse_req_t req);
fuse_req_t ops_end(fuse_req_t req);

/* ops_begin(), and describe the process that has made the request. The context
 * of its callbacks is the request. */
struct fs_caller ops_begin_caller(fuse_req_t req);

/* With `allow_idmap`, only requests that create an inode carry the caller's
 * IDs. The others have -1, which has no rights. This looks the IDs up, which
 * takes longer than most requests, so call it only where they matter. */
struct fs_caller ops_identify(struct fs_caller caller);

/* As ops_begin_caller(), for a lock request that any signal interrupts. */
struct fs_caller ops_begin_lock_wait(fuse_req_t req);

/* The thread no longer serves its request, whose reply is left to a callback.
 */
void ops_leave(void);

struct ops_context *ops_context(fuse_req_t req);

static inline struct fs_file *ops_handle(const struct fuse_file_info *fi)
{
    return handles_get(fi->fh);
}

/* Give the handle to the kernel, with the `entry` of a CREATE or NULL. Returns
 * false if the caller must close it instead. */
bool ops_reply_open(fuse_req_t req,
                    struct fs_handle handle,
                    const struct fuse_entry_param *entry,
                    struct fuse_file_info *fi);

/* Convert between FUSE node ids and inode numbers. The root of the mount is
 * always node 1. A request may change an inode through an alias, so ops_end()
 * invalidates the attributes of those that ops_ino() has converted. */
uint64_t ops_ino(const struct client *client, fuse_ino_t node);
fuse_ino_t ops_node(const struct client *client, uint64_t ino);

/* Convert to the timeouts and entries of libfuse. */
double ops_seconds(int64_t ms);
struct fuse_entry_param ops_entry(const struct client *client,
                                  const struct fs_entry *entry);

/* Map a negative errno of client/api/fs.h to one that applications expect. */
int ops_errno(int rc);

/* Reply with 0 or such an errno, which is mapped. */
void ops_reply_error(fuse_req_t req, int rc);

/* Whether the node is one of client/api/fs_snapshot.h. */
bool ops_is_snapshot(fuse_req_t req, fuse_ino_t node);

/* If it is, reply with `rc` and return true. */
bool ops_end_in_snapshot(fuse_req_t req, fuse_ino_t node, int rc);

/* OPEN and OPENDIR of such a node, after ops_begin(). */
void ops_snapshot_open(fuse_req_t req,
                       const struct fs_caller *caller,
                       uint64_t id,
                       struct fuse_file_info *fi);
void ops_snapshot_opendir(fuse_req_t req,
                          uint64_t id,
                          struct fuse_file_info *fi);

/* Drop references to a live inode or to one of a snapshot. */
void ops_forget_ino(struct client *client, uint64_t ino, uint64_t n);

/* Serve SYNCFS: see channel_is_syncfs(). */
void ops_syncfs(fuse_req_t req);

/* The members of ops_table, each with the type that libfuse gives it. */
#define OPS_TYPE(member) typeof(*ops_table.member)

/* ops_name.c */
OPS_TYPE(lookup) ops_lookup;
OPS_TYPE(forget) ops_forget;
OPS_TYPE(forget_multi) ops_forget_multi;
OPS_TYPE(mknod) ops_mknod;
OPS_TYPE(mkdir) ops_mkdir;
OPS_TYPE(symlink) ops_symlink;
OPS_TYPE(readlink) ops_readlink;
OPS_TYPE(link) ops_link;
OPS_TYPE(unlink) ops_unlink;
OPS_TYPE(rmdir) ops_rmdir;
OPS_TYPE(rename) ops_rename;

/* ops_attr.c */
OPS_TYPE(getattr) ops_getattr;
OPS_TYPE(setattr) ops_setattr;
OPS_TYPE(statfs) ops_statfs;

/* statx.c: fs_attr_cb for a STATX request. The kernel does not cache the reply
 * for an alias. */
fs_attr_cb ops_reply_statx;
fs_attr_cb ops_reply_alias_statx;

/* ops_ioctl.c */
OPS_TYPE(ioctl) ops_ioctl;

/* ops_xattr.c */
OPS_TYPE(setxattr) ops_setxattr;
OPS_TYPE(getxattr) ops_getxattr;
OPS_TYPE(listxattr) ops_listxattr;
OPS_TYPE(removexattr) ops_removexattr;

/* ops_dir.c */
OPS_TYPE(opendir) ops_opendir;
OPS_TYPE(readdir) ops_readdir;
OPS_TYPE(readdirplus) ops_readdirplus;
OPS_TYPE(fsyncdir) ops_fsyncdir;
OPS_TYPE(releasedir) ops_releasedir;

/* ops_file.c */
OPS_TYPE(open) ops_open;
OPS_TYPE(create) ops_create;
OPS_TYPE(read) ops_read;
OPS_TYPE(write) ops_write;
OPS_TYPE(fallocate) ops_fallocate;
OPS_TYPE(lseek) ops_lseek;
OPS_TYPE(copy_file_range) ops_copy_file_range;
OPS_TYPE(flush) ops_flush;
OPS_TYPE(fsync) ops_fsync;
OPS_TYPE(release) ops_release;

/* ops_lock.c */
OPS_TYPE(getlk) ops_getlk;
OPS_TYPE(setlk) ops_setlk;
OPS_TYPE(flock) ops_flock;
