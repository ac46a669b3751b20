/* GETATTR, SETATTR and STATFS. */
#include <errno.h>

#include "common/clock.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/echo_gate.h"
#include "fusefs/ops/echo_reply.h"
#include "fusefs/ops/history_guard.h"
#include "fusefs/ops/ops.h"

#include "client/api/fs_grants.h"
#include "client/api/fs_outage.h"
#include "client/api/fs_versions.h"

static_assert(FS_SET_MODE == FUSE_SET_ATTR_MODE &&
                  FS_SET_UID == FUSE_SET_ATTR_UID &&
                  FS_SET_GID == FUSE_SET_ATTR_GID &&
                  FS_SET_SIZE == FUSE_SET_ATTR_SIZE &&
                  FS_SET_ATIME == FUSE_SET_ATTR_ATIME &&
                  FS_SET_MTIME == FUSE_SET_ATTR_MTIME &&
                  FS_SET_ATIME_NOW == FUSE_SET_ATTR_ATIME_NOW &&
                  FS_SET_MTIME_NOW == FUSE_SET_ATTR_MTIME_NOW,
              "fs_setattr.valid has the bits of FUSE");

/* An fs_attr_cb. */
static void reply_attr(void *req, int rc, const struct fs_attr *attr)
{
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    (void)fuse_reply_attr(ops_end(req), &attr->stat,
                          ops_seconds(echo_gate_cache_ms(attr)));
}

/* An fs_attr_cb. No invalidation reaches an alias. */
static void reply_alias_attr(void *req, int rc, const struct fs_attr *attr)
{
    reply_attr(req, rc,
               rc == 0 ? &(struct fs_attr){ .stat = attr->stat } : nullptr);
}

/* Whether the root of a bind mount gets the same replies in an outage as the
 * root of the mount itself. */
static bool is_cut_off_bind(fuse_req_t req, uint64_t ino)
{
    const struct ops_context *ops = ops_context(req);
    char path[PATH_MAX];

    return fs_outage_covers(ops->client, ino, path) &&
           ops->is_bound(ops->channel.context, path);
}

/* An outage may become known while the call waits. */
static void stat_by_name(fuse_req_t req, uint64_t ino, fs_attr_cb *reply)
{
    struct client *client = ops_context(req)->client;
    uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;

    if (!is_cut_off_bind(req, ino)) {
        fs_cache_note_use(client, thread, ino);
        if (fs_outage_try_stat(client, thread, ino, reply, req)) {
            return;
        }
        if (!is_cut_off_bind(req, ino)) {
            fs_cache_stat(client, thread, ino, reply, req);
            return;
        }
    }
    fs_outage_stat_last(client, ino, reply, req);
}

/* The kernel passes a handle when it is about to read or seek. */
void ops_getattr(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    uint64_t ino = ops_ino(client, node);
    uint32_t thread = (uint32_t)fuse_req_ctx(req)->pid;
    fs_attr_cb *reply = alias_is(node) ? reply_alias_attr : reply_attr;
    struct fs_attr attr;

    if (channel_is_statx()) {
        reply = alias_is(node) ? ops_reply_alias_statx : ops_reply_statx;
    }
    if (fs_is_snapshot(ino) && node != FUSE_ROOT_ID) {
        reply(req, fs_snapshot_getattr(client, ino, &attr), &attr);
        return;
    }
    if (!fs_is_snapshot(ino) && echo_reply_serve(req, ino)) {
        return;
    }
    if (fi == nullptr) {
        echo_gate_wait(client, thread, ino);
    }
    if (node == FUSE_ROOT_ID) {
        fs_outage_stat_root(client, thread, reply, req);
    } else if (fi == nullptr) {
        stat_by_name(req, ino, reply);
    } else {
        fs_cache_getattr(ops_handle(fi), thread, reply, req);
    }
    ops_leave();
}

struct setattr_request {
    fuse_req_t req;
    uint64_t ino;
    bool is_alias;
    struct fs_setattr set;
};

/* A SETATTR without attributes comes from chown(2) with -1 for both IDs. One
 * also precedes a write that clears set-ID bits, and can be left to that. */
static void complete_empty(struct fs_caller *caller, struct fs_setattr *set)
{
    enum system_call_kind kind = caller_system_call((uint32_t)caller->pid).kind;

    caller->keeps_setid = kind != SYSTEM_CALL_CHOWN;
    if (kind != SYSTEM_CALL_WRITE) {
        set->valid = FS_SET_CTIME;
    }
}

/* Older kernels accept the attributes in this reply even if they have been
 * invalidated in the meantime, so they must not be cached. */
static void serve_setattr(const void *argument)
{
    const struct setattr_request *request = argument;
    struct fs_caller caller = ops_begin_caller(request->req);
    struct fs_setattr set = request->set;
    bool truncates = (set.valid & FUSE_SET_ATTR_SIZE) != 0;
    struct fs_attr attr;
    int rc = 0;

    if (set.valid == 0) {
        complete_empty(&caller, &set);
    }
    if (truncates && set.file == nullptr) {
        rc = history_guard_check_write(caller.client, (uint32_t)caller.pid,
                                       request->ino, false);
        rc = rc != 0
                 ? rc
                 : fs_versions_keep(caller.client, request->ino, set.size == 0);
    }
    rc = rc != 0 ? rc : fs_grants_setattr(&caller, request->ino, &set, &attr);
    if (truncates && (rc != 0 || request->is_alias)) {
        fs_cache_miss_truncation(caller.client, request->ino);
    }
    if (rc != 0) {
        ops_reply_error(request->req, rc);
        return;
    }
    if (S_ISDIR(attr.stat.st_mode)) {
        echo_gate_note_own(request->ino, nullptr);
    }
    rc = fuse_reply_attr(ops_end(request->req), &attr.stat, 0);
    if (rc == 0 && !request->is_alias) {
        fs_cache_note_attr(caller.client, request->ino, &attr.stat);
    } else if (rc != 0 && truncates) {
        fs_cache_miss_truncation(caller.client, request->ino);
    }
}

/* Dirty pages of mappings are written back before an mtime is set, or they
 * would change it later. During a truncation the kernel writes no pages. */
void ops_setattr(fuse_req_t req,
                 fuse_ino_t node,
                 struct stat *stat,
                 int to_set,
                 struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    bool truncates = (to_set & FUSE_SET_ATTR_SIZE) != 0;
    const struct setattr_request request = {
        .req = req,
        .ino = ops_ino(client, node),
        .is_alias = alias_is(node),
        .set = { .valid = (unsigned)to_set,
                 .mode = stat->st_mode,
                 .uid = stat->st_uid,
                 .gid = stat->st_gid,
                 .size = (uint64_t)stat->st_size,
                 .atime = stat->st_atim,
                 .mtime = stat->st_mtim,
                 .file =
                     truncates && fi != nullptr ? ops_handle(fi) : nullptr },
    };

    if (ops_end_in_snapshot(req, node, -EROFS)) {
        return;
    }
    if (truncates || (to_set & FUSE_SET_ATTR_MTIME) == 0) {
        serve_setattr(&request);
        return;
    }
    ops_leave();
    fs_cache_write_mapped(client, request.ino, serve_setattr, &request,
                          sizeof request);
}

/* umount(8) calls statfs(2) only to learn the type of the filesystem. The
 * kernel reports "fuse" without the subtype, so umount.fuse.gabion would not
 * run. If the call fails, umount(8) reads the full type from the mount table.
 */
void ops_statfs(fuse_req_t req, fuse_ino_t node)
{
    const struct fs_caller caller = ops_begin_caller(req);
    struct client *client = caller.client;
    struct statvfs stat;
    uint64_t ino = ops_ino(client, node);
    int rc = -EOPNOTSUPP;

    ops_set_deadline(clock_mono_ms() + ops_context(req)->timeout_ms);
    if (caller_is_umount((uint32_t)fuse_req_ctx(req)->pid)) {
        ops_context(req)->expect_unmount(ops_context(req)->channel.context);
    } else if (node == FUSE_ROOT_ID) {
        rc = fs_outage_statfs_root(client, &stat);
    } else if (is_cut_off_bind(req, ino)) {
        rc = fs_outage_statfs_last(client, ino, &stat);
    } else {
        rc = fs_statfs(client, fs_is_snapshot(ino) ? 0 : ino, &stat);
        if (rc != 0 && is_cut_off_bind(req, ino)) {
            rc = fs_outage_statfs_last(client, ino, &stat);
        }
    }
    if (rc == 0) {
        fs_outage_limit_statfs(&caller, &stat);
    }
    ops_set_deadline(0);
    if (rc != 0) {
        ops_reply_error(req, rc == -EINTR ? -ETIMEDOUT : rc);
        return;
    }
    (void)fuse_reply_statfs(ops_end(req), &stat);
}
