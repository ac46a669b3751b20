#include "fusefs/ops/ops.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fusefs/ops/inflight.h"
#include "fusefs/ops/ops_fence.h"
#include "proto/ino.h"
#include "proto/validate.h"
#include "proto/wire.h"

#define NS_PER_S INT64_C(1000000000)

/* Groups of a caller that are looked at. */
#define GROUPS_MAX 1024

/* Read-ahead and asynchronous direct I/O requests in flight. */
#define BACKGROUND_MAX 64u

#define READAHEAD_MAX (1u << 20)

/* The request that the thread serves, for ops_is_interrupted(). */
static _Thread_local fuse_req_t current;
static _Thread_local bool is_lock_wait;

struct ops_context *ops_context(fuse_req_t req)
{
    return fuse_req_userdata(req);
}

struct client *ops_begin(fuse_req_t req)
{
    inflight_enter(ops_context(req)->channel.inflight, req);
    current = req;
    is_lock_wait = false;
    return ops_context(req)->client;
}

struct client *ops_begin_lock_wait(fuse_req_t req)
{
    struct client *client = ops_begin(req);

    is_lock_wait = true;
    return client;
}

fuse_req_t ops_end(fuse_req_t req)
{
    current = NULL;
    return req;
}

bool ops_is_interrupted(void)
{
    struct inflight *inflight;

    if (current == NULL) {
        return false;
    }
    inflight = ops_context(current)->channel.inflight;
    return is_lock_wait ? inflight_is_signaled(inflight, current)
                        : inflight_is_cancelled(inflight, current);
}

void ops_reply_error(fuse_req_t req, int rc)
{
    switch (rc) {
    case -EHOSTUNREACH:
        rc = -ETIMEDOUT;
        break;
    case -EBADMSG:
    case -EPROTO:
    case -EAGAIN:
        rc = -EIO;
        break;
    case -ECANCELED:
        rc = -EINTR;
        break;
    default:
        break;
    }
    (void)fuse_reply_err(ops_end(req), -rc);
}

uint64_t ops_ino(const struct client *client, fuse_ino_t node)
{
    return node == FUSE_ROOT_ID ? client->root : node;
}

fuse_ino_t ops_node(const struct client *client, uint64_t ino)
{
    return ino == client->root ? FUSE_ROOT_ID : ino;
}

ino_t ops_st_ino(const struct client *client, uint64_t ino)
{
    return client->config.legacy_inode_numbers ? ino : ino_to_st_ino(ino);
}

int ops_invalidate(void *context, uint64_t ino)
{
    const struct ops_context *ops = context;

    return fuse_lowlevel_notify_inval_inode(ops->session,
                                            ops_node(ops->client, ino), -1, 0);
}

int ops_check_name(const char *name)
{
    return strlen(name) <= NAME_LENGTH_MAX ? 0 : -ENAMETOOLONG;
}

/* -------------------------------------------------------------- attributes */

void ops_file_attr(const Gabion__Attr *attr, struct file_attr *ret_attr)
{
    ret_attr->size = attr->size;
    ret_attr->allocated = attr->allocated;
    ret_attr->mtime_ns = attr->mtime_ns;
    ret_attr->data_version = attr->data_version;
}

/* Let the inode's bytes, if any are known here, be no older than the
 * attributes. `is_kept`: no change of this mount has overtaken those. */
static void revalidate(struct inode *inode,
                       const Gabion__Attr *attr,
                       bool is_kept)
{
    struct file *file = S_ISREG(attr->mode) ? inode_file_pin(inode) : NULL;
    struct file_attr bytes;

    if (file != NULL) {
        ops_file_attr(attr, &bytes);
        file_revalidate(file, &bytes);
        if (is_kept) {
            file_set_policy(file, attr->policy);
        }
        inode_file_unpin(inode);
    }
}

bool ops_fresh_attr(struct inode *inode, Gabion__Attr *ret_attr)
{
    bool is_fresh = inode_attr(inode, ret_attr);

    if (is_fresh && !inode_is_own(inode)) {
        revalidate(inode, ret_attr, true);
    }
    return is_fresh;
}

void ops_learn(struct inode *inode,
               inode_stamp asked,
               const Gabion__Attr *attr,
               Gabion__Attr *ret_attr)
{
    /* A shard knows less of an inode of this mount than is known here. */
    if (inode_is_own(inode) && inode_attr(inode, ret_attr)) {
        return;
    }
    revalidate(inode, attr, inode_attr_answer(inode, asked, attr));
    *ret_attr = *attr;
}

int ops_get_attr(struct client *client,
                 struct inode *inode,
                 bool ask,
                 Gabion__Attr *ret_attr)
{
    Gabion__Attr attr;
    inode_stamp asked;
    int rc;

    if (!ask && ops_fresh_attr(inode, ret_attr)) {
        return 0;
    }
    rc = leases_settle_inode(client->leases, inode_number(inode));
    if (rc != 0) {
        return rc;
    }
    asked = inode_table_now(client->inodes);
    rc = meta_client_get_attr(client->meta, inode_number(inode), &attr);
    if (rc == 0) {
        ops_learn(inode, asked, &attr, ret_attr);
    }
    return rc;
}

static struct timespec to_timespec(int64_t ns)
{
    struct timespec time = { .tv_sec = ns / NS_PER_S,
                             .tv_nsec = ns % NS_PER_S };

    if (time.tv_nsec < 0) {
        time.tv_nsec += NS_PER_S;
        time.tv_sec--;
    }
    return time;
}

static void overlay_set(const struct file_set *set, struct stat *stat)
{
    if ((set->valid & FILE_SET_MODE) != 0) {
        stat->st_mode = (stat->st_mode & S_IFMT) | set->mode;
    }
    if ((set->valid & FILE_SET_UID) != 0) {
        stat->st_uid = set->uid;
    }
    if ((set->valid & FILE_SET_GID) != 0) {
        stat->st_gid = set->gid;
    }
    if ((set->valid & FILE_SET_ATIME) != 0) {
        stat->st_atim = to_timespec(set->atime_ns);
    }
}

/* What is pending of a file, as this mount's programs must see it. */
static void overlay(struct file *file,
                    const Gabion__Attr *attr,
                    struct stat *stat)
{
    struct file_set set;
    struct file_attr bytes;

    ops_file_attr(attr, &bytes);
    file_overlay_attr(file, &bytes);
    file_held(file, &set);
    stat->st_size = (off_t)bytes.size;
    stat->st_blocks = (blkcnt_t)((bytes.allocated + 511) / 512);
    stat->st_mtim = to_timespec(bytes.mtime_ns);
    if (set.ctime_ns > attr->ctime_ns) {
        stat->st_ctim = to_timespec(set.ctime_ns);
    }
    overlay_set(&set, stat);
}

static void fill_known(const Gabion__Attr *attr, struct stat *ret_stat)
{
    memset(ret_stat, 0, sizeof *ret_stat);
    ret_stat->st_mode = attr->mode;
    ret_stat->st_nlink = attr->nlink;
    ret_stat->st_uid = attr->uid;
    ret_stat->st_gid = attr->gid;
    ret_stat->st_rdev = attr->rdev;
    ret_stat->st_size = (off_t)attr->size;
    ret_stat->st_blksize = FILE_BLOCK_SIZE;
    ret_stat->st_blocks = (blkcnt_t)((attr->allocated + 511) / 512);
    ret_stat->st_atim = to_timespec(attr->atime_ns);
    ret_stat->st_mtim = to_timespec(attr->mtime_ns);
    ret_stat->st_ctim = to_timespec(attr->ctime_ns);
}

/* A read of this mount's, unless somebody has set the time since. */
static void overlay_read(struct inode *inode,
                         const Gabion__Attr *attr,
                         struct stat *stat)
{
    int64_t read_ns = inode_last_read(inode);

    if (read_ns > attr->ctime_ns && read_ns > attr->atime_ns) {
        stat->st_atim = to_timespec(read_ns);
    }
}

double ops_fill_stat(const struct client *client,
                     struct inode *inode,
                     const Gabion__Attr *attr,
                     struct stat *ret_stat)
{
    struct file *file = S_ISREG(attr->mode) ? inode_file_pin(inode) : NULL;
    Gabion__Attr latest = *attr;
    int64_t keep_ms = inode_tell_attr(inode, &latest);

    /* Bytes that are not pending any more may have been when `attr` was asked
     * for: their commit has told what the file is like now. */
    inode_later_attr(inode, &latest);
    fill_known(&latest, ret_stat);
    ret_stat->st_ino = ops_st_ino(client, latest.ino);
    overlay_read(inode, &latest, ret_stat);
    if (file != NULL) {
        overlay(file, &latest, ret_stat);
        inode_file_unpin(inode);
    }
    return (double)keep_ms / 1000;
}

void ops_fill_entry(const struct client *client,
                    struct inode *inode,
                    const Gabion__Attr *attr,
                    int64_t name_ms,
                    struct fuse_entry_param *ret_entry)
{
    int64_t anyway_ms = client->config.entry_ms;

    memset(ret_entry, 0, sizeof *ret_entry);
    ret_entry->ino = ops_node(client, attr->ino);
    ret_entry->attr_timeout =
        ops_fill_stat(client, inode, attr, &ret_entry->attr);
    ret_entry->entry_timeout =
        (double)(name_ms > anyway_ms ? name_ms : anyway_ms) / 1000;
}

void ops_send_entry(fuse_req_t req,
                    struct inode *inode,
                    const struct fuse_entry_param *entry)
{
    struct client *client = ops_context(req)->client;

    inode_lookup_add(inode);
    if (fuse_reply_entry(ops_end(req), entry) != 0) {
        inode_forget(client->inodes, inode_number(inode), 1);
    }
}

void ops_reply_entry(fuse_req_t req,
                     struct inode *inode,
                     const Gabion__Attr *attr,
                     int64_t name_ms)
{
    struct fuse_entry_param entry;

    ops_fill_entry(ops_context(req)->client, inode, attr, name_ms, &entry);
    ops_send_entry(req, inode, &entry);
}

/* ----------------------------------------------------------------- changes */

int ops_settle(struct inode *inode)
{
    struct file *file = inode_file_pin(inode);
    int rc = 0;

    if (file != NULL) {
        rc = file_settle(file);
        inode_file_unpin(inode);
    }
    return rc;
}

uint64_t ops_known_ino(struct client *client, uint64_t parent, const char *name)
{
    uint64_t ino = 0;

    if (leases_find(client->leases, parent, name, &ino) == -EREMOTE &&
        !name_hints_get(client->hints, parent, name, &ino)) {
        ino = 0;
    }
    return ino;
}

void ops_doubt_name(struct client *client,
                    uint64_t parent,
                    const char *name,
                    uint64_t ino)
{
    name_hints_set(client->hints, parent, name, 0,
                   inode_table_now(client->inodes));
    leases_doubt(client->leases, parent, ino);
}

void ops_doubt_others(struct client *client,
                      const Gabion__OpResult *result,
                      const uint64_t *expected,
                      size_t n)
{
    for (size_t i = 0; i < result->n_attr; i++) {
        uint64_t ino = result->attr[i]->ino;
        bool is_expected = ino == 0;
        struct inode_change change;

        for (size_t j = 0; j < n; j++) {
            is_expected = is_expected || expected[j] == ino;
        }
        if (!is_expected) {
            inode_change_begin(client->inodes, ino, &change);
            inode_change_end(&change, NULL);
            inode_recall(client->inodes, ino);
        }
    }
}

int ops_change(struct client *client,
               struct inode *inode,
               Gabion__Op *op,
               Gabion__Attr *ret_attr)
{
    uint64_t ino = inode_number(inode);
    struct inode_change change;
    struct session_result result;
    const Gabion__Attr *attr;
    int rc = leases_settle(client->leases);

    if (rc == 0) {
        rc = ops_settle(inode);
    }
    if (rc != 0) {
        return rc;
    }
    inode_change_begin(client->inodes, ino, &change);
    rc = session_submit(client->session, ino, op, &result);
    attr = session_result_attr(&result, ino);
    inode_change_end(&change, attr);
    if (rc == 0 && attr == NULL) {
        rc = -EPROTO;
    }
    if (rc == 0 && !ops_fresh_attr(inode, ret_attr)) {
        *ret_attr = *attr;
    }
    session_result_clear(&result);
    return rc;
}

static int remove_capability(struct client *client, struct inode *inode)
{
    static const char name[] = "security.capability";
    uint8_t value[INODE_XATTR_VALUE_MAX];
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Attr attr;
    inode_stamp asked;
    size_t size;
    int rc = inode_xattr(inode, name, value, &size);

    if (rc == -ENODATA) {
        return 0;
    }
    body.ino = inode_number(inode);
    body.name = wire_text(name);
    op.body_case = GABION__OP__BODY_REMOVE_XATTR;
    op.remove_xattr = &body;
    rc = ops_change(client, inode, &op, &attr);
    if (rc != -ENODATA) {
        return rc;
    }
    rc = ops_get_attr(client, inode, false, &attr);
    if (rc == 0) {
        asked = inode_table_now(client->inodes);
        inode_xattr_answer(inode, asked, name, NULL, 0);
    }
    return rc;
}

bool ops_is_privileged(fuse_req_t req)
{
    return fuse_req_ctx(req)->uid == 0;
}

bool ops_is_in_group(fuse_req_t req, gid_t gid)
{
    gid_t groups[GROUPS_MAX];
    int n;

    if (fuse_req_ctx(req)->gid == gid) {
        return true;
    }
    /* Fails when the caller's process is not to be seen from here. */
    n = fuse_req_getgroups(req, GROUPS_MAX, groups);
    for (int i = 0; i < n && i < GROUPS_MAX; i++) {
        if (groups[i] == gid) {
            return true;
        }
    }
    return false;
}

int ops_clear_mode(struct client *client, struct inode *inode, uint32_t bits)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Attr attr;

    body.ino = inode_number(inode);
    body.valid = FUSE_SET_ATTR_MODE;
    body.mode = inode_mode(inode) & 07777u & ~bits;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    return ops_change(client, inode, &op, &attr);
}

/* Of a file with set-group-ID that its group may not execute. */
static bool must_drop_sgid(fuse_req_t req, struct inode *inode)
{
    Gabion__Attr attr;

    if (ops_is_privileged(req)) {
        return false;
    }
    return ops_get_attr(ops_context(req)->client, inode, false, &attr) != 0 ||
           !ops_is_in_group(req, attr.gid);
}

int ops_kill_priv(fuse_req_t req, struct inode *inode, bool suidgid)
{
    struct client *client = ops_context(req)->client;
    uint32_t mode = suidgid ? inode_mode(inode) : 0;
    uint32_t kill = mode & S_ISUID;

    if ((mode & S_ISGID) != 0 &&
        ((mode & S_IXGRP) != 0 || must_drop_sgid(req, inode))) {
        kill |= S_ISGID;
    }
    if (kill != 0) {
        int rc = ops_clear_mode(client, inode, kill);

        if (rc != 0) {
            return rc;
        }
        /* After a direct write the kernel would go on believing the mode. */
        (void)fuse_lowlevel_notify_inval_inode(
            ops_context(req)->session, ops_node(client, inode_number(inode)),
            -1, 0);
    }
    return inode_has_xattrs(inode) ? remove_capability(client, inode) : 0;
}

/* ------------------------------------------------------------ life and rest */

static void want(struct fuse_conn_info *conn, unsigned capability)
{
    conn->want |= conn->capable & capability;
}

static void ops_init(void *userdata, struct fuse_conn_info *conn)
{
    (void)userdata;
    want(conn, FUSE_CAP_ASYNC_READ);
    want(conn, FUSE_CAP_ATOMIC_O_TRUNC);
    want(conn, FUSE_CAP_DONT_MASK);
    want(conn, FUSE_CAP_AUTO_INVAL_DATA);
    want(conn, FUSE_CAP_READDIRPLUS);
    want(conn, FUSE_CAP_READDIRPLUS_AUTO);
    want(conn, FUSE_CAP_ASYNC_DIO);
    want(conn, FUSE_CAP_PARALLEL_DIROPS);
    want(conn, FUSE_CAP_POSIX_ACL);
    want(conn, FUSE_CAP_CACHE_SYMLINKS);
    want(conn, FUSE_CAP_EXPORT_SUPPORT);
    /* What the first version of it asks of a filesystem is vague; the second
     * one is agreed on by the channel. */
    conn->want &= ~(unsigned)FUSE_CAP_HANDLE_KILLPRIV;
    if (conn->max_readahead < READAHEAD_MAX) {
        conn->max_readahead = READAHEAD_MAX;
    }
    conn->max_background = BACKGROUND_MAX;
    conn->congestion_threshold = BACKGROUND_MAX * 3 / 4;
}

static void ops_forget(fuse_req_t req, fuse_ino_t node, uint64_t n)
{
    struct client *client = ops_context(req)->client;

    inode_forget(client->inodes, ops_ino(client, node), n);
    fuse_reply_none(req);
}

static void ops_forget_multi(fuse_req_t req,
                             size_t n,
                             struct fuse_forget_data *forgets)
{
    struct client *client = ops_context(req)->client;

    for (size_t i = 0; i < n; i++) {
        inode_forget(client->inodes, ops_ino(client, forgets[i].ino),
                     forgets[i].nlookup);
    }
    fuse_reply_none(req);
}

static void ops_statfs(fuse_req_t req, fuse_ino_t node)
{
    struct client *client = ops_begin(req);
    struct statvfs stat;
    int rc = statfs_cache_get(client->statfs, &stat);

    (void)node;
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    (void)fuse_reply_statfs(ops_end(req), &stat);
}

const struct fuse_lowlevel_ops ops_table = {
    .init = ops_init,
    .lookup = ops_lookup,
    .forget = ops_forget,
    .forget_multi = ops_forget_multi,
    .getattr = ops_getattr,
    .setattr = ops_setattr,
    .readlink = ops_readlink,
    .mknod = ops_mknod,
    .mkdir = ops_mkdir,
    .unlink = ops_unlink,
    .rmdir = ops_rmdir,
    .symlink = ops_symlink,
    .rename = ops_rename,
    .link = ops_link,
    .open = ops_fence_open,
    .create = ops_create_file,
    .read = ops_read,
    .write = ops_fence_write,
    .flush = ops_flush,
    .release = ops_release,
    .fsync = ops_fsync,
    .opendir = ops_opendir,
    .readdir = ops_readdir,
    .readdirplus = ops_readdirplus,
    .fsyncdir = ops_fsyncdir,
    .releasedir = ops_releasedir,
    .statfs = ops_statfs,
    .setxattr = ops_fence_setxattr,
    .getxattr = ops_getxattr,
    .listxattr = ops_listxattr,
    .removexattr = ops_fence_removexattr,
    .getlk = ops_getlk,
    .setlk = ops_setlk,
    .flock = ops_flock,
    .fallocate = ops_fence_fallocate,
    .lseek = ops_lseek,
    .copy_file_range = ops_fence_copy_file_range,
};
