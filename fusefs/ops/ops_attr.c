/* getattr and setattr. */
#include <errno.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/ops_fence.h"

#include "client/inode/inode_pages.h"

#define NS_PER_S INT64_C(1000000000)

/* SetAttr.valid has the kernel's bits for these. */
#define PLAIN_BITS                                                         \
    (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID |          \
     FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_ATIME_NOW | \
     FUSE_SET_ATTR_MTIME_NOW)

_Static_assert(FUSE_SET_ATTR_MODE == 1 && FUSE_SET_ATTR_UID == 2 &&
                   FUSE_SET_ATTR_GID == 4 && FUSE_SET_ATTR_SIZE == 8 &&
                   FUSE_SET_ATTR_ATIME == 16 && FUSE_SET_ATTR_MTIME == 32,
               "metadata.proto's SetAttr.valid has the bits of FUSE");

/* Older kernels take the attributes that answer a change even if they have been
 * invalidated meanwhile: those are not to be kept. */
static void reply_attr(fuse_req_t req,
                       struct inode *inode,
                       const Gabion__Attr *attr,
                       bool is_change)
{
    struct stat stat;
    double timeout =
        ops_fill_stat(ops_context(req)->client, inode, attr, &stat);

    (void)fuse_reply_attr(ops_end(req), &stat, is_change ? 0 : timeout);
}

/* An inode that is gone although the kernel has it: its name has to be looked
 * up again. */
static int stale(int rc)
{
    return rc == -ENOENT ? -ESTALE : rc;
}

struct getattr_reply {
    fuse_req_t req;
    struct inode *inode; /* borrowed */
    Gabion__Attr attr;
};

static void finish_getattr(const void *argument)
{
    const struct getattr_reply *reply = argument;

    reply_attr(reply->req, reply->inode, &reply->attr, false);
}

/* The reply waits until stale pages are gone. A change of size is the
 * exception: the kernel drops its pages when it sees the new size, whereas
 * after an invalidation it would ignore the reply and keep the old size. */
static void reply_before_read(fuse_req_t req,
                              struct inode *inode,
                              const Gabion__Attr *attr)
{
    const struct getattr_reply reply = { ops_end(req), inode, *attr };

    if (inode_pages_check(inode, attr->data_version) ||
        inode_pages_are_resized(inode, attr)) {
        finish_getattr(&reply);
    } else {
        inode_pages_sync(inode, finish_getattr, &reply, sizeof reply);
    }
}

/* The kernel names a handle when it is about to read or seek. */
void ops_getattr(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    Gabion__Attr attr;
    struct inode *inode;
    int rc = inode_get(client->inodes, ops_ino(client, node), &inode);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    if (fi != NULL) {
        inode_pages_begin_read(inode);
    }
    rc = ops_get_attr(client, inode, false, &attr);
    if (rc != 0) {
        ops_reply_error(req, stale(rc));
    } else if (fi != NULL) {
        reply_before_read(req, inode, &attr);
    } else {
        reply_attr(req, inode, &attr, false);
    }
    if (fi != NULL) {
        inode_pages_end_read(inode);
    }
    inode_put(inode);
}

/* The nearest time that 64 bits hold, which are those of 1677 to 2262. */
static int64_t to_ns(struct timespec time)
{
    int64_t last_s = INT64_MAX / NS_PER_S - 1;
    int64_t s = time.tv_sec;

    s = s > last_s ? last_s : s;
    s = s < -last_s ? -last_s : s;
    return s * NS_PER_S + time.tv_nsec;
}

static int truncate_file(fuse_req_t req, struct inode *inode, uint64_t size)
{
    struct file *file;
    int rc = ops_kill_priv(req, inode, channel_must_kill_suidgid());

    if (rc == 0) {
        rc = inode_open(inode, true, &file);
    }
    if (rc == 0) {
        rc = file_truncate(file, size, clock_real_ns());
        inode_close(inode);
    }
    return rc;
}

/* A change of the owner takes set-user-ID and set-group-ID along: the kernel
 * leaves it to us. */
static int kill_for_chown(fuse_req_t req, struct inode *inode, int to_set)
{
    Gabion__Attr attr;
    int rc;

    if ((to_set & (FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) == 0 ||
        (to_set & FUSE_SET_ATTR_MODE) != 0) {
        return 0;
    }
    rc = ops_get_attr(ops_context(req)->client, inode, false, &attr);
    if (rc != 0 || S_ISDIR(attr.mode)) {
        return rc;
    }
    return ops_kill_priv(req, inode, true);
}

static void fill_times(const struct stat *stat, int to_set, Gabion__Op *op)
{
    Gabion__SetAttr *body = op->set_attr;

    body->atime_ns = to_ns(stat->st_atim);
    body->mtime_ns = to_ns(stat->st_mtim);
    if ((to_set & FUSE_SET_ATTR_ATIME_NOW) != 0) {
        body->valid |= FUSE_SET_ATTR_ATIME;
        body->atime_ns = op->now_ns;
    }
    if ((to_set & FUSE_SET_ATTR_MTIME_NOW) != 0) {
        body->valid |= FUSE_SET_ATTR_MTIME;
        body->mtime_ns = op->now_ns;
    }
}

/* Privileges are not held: what becomes of them hangs on what is done next. An
 * mtime of 0 has no place in a commit. */
static bool hold(struct client *client,
                 struct inode *inode,
                 const Gabion__SetAttr *body,
                 int64_t now_ns)
{
    const struct file_set set = { .valid = body->valid,
                                  .mode = body->mode,
                                  .uid = body->uid,
                                  .gid = body->gid,
                                  .atime_ns = body->atime_ns,
                                  .mtime_ns = body->mtime_ns,
                                  .ctime_ns = now_ns };
    bool sets_privileges = (body->valid & FUSE_SET_ATTR_MODE) != 0 &&
                           (body->mode & (S_ISUID | S_ISGID)) != 0;
    bool sets_zero =
        (body->valid & FUSE_SET_ATTR_MTIME) != 0 && body->mtime_ns == 0;
    struct file *file =
        sets_privileges || sets_zero ? NULL : inode_file_pin(inode);
    bool is_held = false;

    if (file != NULL) {
        is_held = file_hold(file, &set, false) ||
                  leases_hold(client->leases, inode, file, &set);
        inode_file_unpin(inode);
    }
    return is_held;
}

/* Pending bytes may be committed ahead of whatever was deferred after the first
 * of them. A write that follows new attributes must not: it sets times. */
static int commit_pending(struct inode *inode)
{
    struct file *file = inode_file_pin(inode);
    int rc = 0;

    if (file != NULL) {
        rc = file_show(file);
        inode_file_unpin(inode);
    }
    return rc;
}

/* Here if the inode is this mount's own, else in its shard. */
static int change_plain(struct client *client,
                        struct inode *inode,
                        Gabion__Op *op,
                        Gabion__Attr *ret_attr)
{
    int rc = inode_is_own(inode) ? commit_pending(inode) : -EREMOTE;

    if (rc == 0) {
        rc =
            leases_set_attr(client->leases, op->set_attr, op->now_ns, ret_attr);
    }
    return rc == -EREMOTE ? ops_change(client, inode, op, ret_attr) : rc;
}

static int set_plain(fuse_req_t req,
                     struct inode *inode,
                     const struct stat *stat,
                     int to_set,
                     Gabion__Attr *ret_attr)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct client *client = ops_context(req)->client;
    struct file *file;
    int rc = kill_for_chown(req, inode, to_set);

    if (rc != 0) {
        return rc;
    }
    op.now_ns = clock_real_ns();
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    body.ino = inode_number(inode);
    body.valid = (uint32_t)to_set & (PLAIN_BITS & 63);
    body.mode = stat->st_mode & 07777u;
    body.uid = stat->st_uid;
    body.gid = stat->st_gid;
    fill_times(stat, to_set, &op);
    if (body.valid != 0 && hold(client, inode, &body, op.now_ns)) {
        return ops_get_attr(client, inode, false, ret_attr);
    }

    /* Before the op: bytes that are flushed meanwhile must not move the time
     * again. */
    file =
        (body.valid & FUSE_SET_ATTR_MTIME) != 0 ? inode_file_pin(inode) : NULL;
    if (file != NULL) {
        file_mtime_was_set(file);
    }
    rc = change_plain(client, inode, &op, ret_attr);
    if (file != NULL) {
        inode_file_unpin(inode);
    }
    return rc;
}

int ops_chmod(fuse_req_t req, struct inode *inode, mode_t mode)
{
    const struct stat stat = { .st_mode = mode };
    Gabion__Attr attr;

    return set_plain(req, inode, &stat, FUSE_SET_ATTR_MODE, &attr);
}

static int set_attr(fuse_req_t req,
                    struct inode *inode,
                    const struct stat *stat,
                    int to_set,
                    Gabion__Attr *ret_attr)
{
    int rc = 0;

    if ((to_set & FUSE_SET_ATTR_SIZE) != 0) {
        rc = truncate_file(req, inode, (uint64_t)stat->st_size);
    }
    if (rc == 0 && (to_set & PLAIN_BITS) != 0) {
        return set_plain(req, inode, stat, to_set, ret_attr);
    }
    return rc != 0
               ? rc
               : ops_get_attr(ops_context(req)->client, inode, false, ret_attr);
}

struct setattr_request {
    fuse_req_t req;
    struct inode *inode; /* borrowed */
    struct stat stat;
    int to_set;
    const struct fuse_file_info *fi; /* borrowed: of ftruncate(2), or NULL */
};

static void serve_setattr(const void *argument)
{
    const struct setattr_request *set = argument;
    Gabion__Attr attr;
    struct file *file;
    int rc;

    if (!ops_fence_begin(set->req, inode_number(set->inode), set->fi, &file)) {
        return;
    }
    rc = set_attr(set->req, set->inode, &set->stat, set->to_set, &attr);
    ops_fence_end(file);
    if (rc == 0) {
        reply_attr(set->req, set->inode, &attr, true);
    } else {
        ops_reply_error(set->req, stale(rc));
    }
}

/* Dirty pages of mappings are written back before an mtime is set, or they
 * would move it later. During a truncation the kernel writes no pages. */
void ops_setattr(fuse_req_t req,
                 fuse_ino_t node,
                 struct stat *stat,
                 int to_set,
                 struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    struct setattr_request set = { req, NULL, *stat, to_set,
                                   (to_set & FUSE_SET_ATTR_SIZE) != 0 ? fi
                                                                      : NULL };
    int rc = inode_get(client->inodes, ops_ino(client, node), &set.inode);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    if ((to_set & (FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_SIZE)) ==
            FUSE_SET_ATTR_MTIME &&
        inode_pages_mark_mapped(set.inode)) {
        (void)ops_end(req);
        inode_pages_sync(set.inode, serve_setattr, &set, sizeof set);
    } else {
        serve_setattr(&set);
    }
    inode_put(set.inode);
}
