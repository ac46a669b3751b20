/* Changing attributes. A change is buffered with the data of a new file,
 * deferred for an owned inode, or else submitted to the shard. */
#include <assert.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/timespec.h"

#include "client/fs/fs_confined.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_name.h"
#include "client/inode/inode_size.h"
#include "client/quota/quotas.h"

constexpr int64_t NS_PER_S = 1000000000;

/* The attributes that one SetAttr op changes. Its `valid` has the same bits. */
constexpr unsigned OP_BITS =
    FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_ATIME | FS_SET_MTIME;
constexpr unsigned NOW_BITS = FS_SET_ATIME_NOW | FS_SET_MTIME_NOW;

static_assert(FS_SET_MODE == SET_ATTR_MODE && FS_SET_UID == SET_ATTR_UID &&
                  FS_SET_GID == SET_ATTR_GID &&
                  FS_SET_ATIME == SET_ATTR_ATIME &&
                  FS_SET_MTIME == SET_ATTR_MTIME,
              "FS_SET_* are the bits of metadata.proto's SetAttr.valid");

/* Clamps the time to what 64 bits hold: the years 1677 to 2262. */
static int64_t to_ns(struct timespec time)
{
    int64_t last_s = INT64_MAX / NS_PER_S - 1;

    return MAX(MIN(time.tv_sec, last_s), -last_s) * NS_PER_S + time.tv_nsec;
}

static int truncate_file(const struct fs_caller *caller,
                         struct inode *inode,
                         const struct fs_setattr *set)
{
    struct file *file;
    int rc =
        set->file == nullptr ? fs_check_not_running(caller->client, inode) : 0;

    assert((set->valid & FS_SET_SIZE) != 0);
    if (rc == 0) {
        rc = fs_drop_privileges(caller, inode, !caller->keeps_setid);
    }
    if (rc == 0) {
        rc = inode_open(inode, &file);
    }
    if (rc == 0) {
        rc = fs_truncate_data(caller->client, inode, file, set->size);
        if (rc == 0 && set->file == nullptr && inode_info(inode).is_owned) {
            inode_name_set_origin(inode, file);
            rc = file_close(file); /* no close(2) follows */
        }
        inode_close(inode);
    }
    return rc;
}

/* chown(2) clears set-user-ID and set-group-ID, except on directories. */
static int drop_privileges_for_chown(const struct fs_caller *caller,
                                     struct inode *inode,
                                     unsigned valid)
{
    Gabion__Attr attr;
    int rc;

    if ((valid & (FS_SET_UID | FS_SET_GID)) == 0 ||
        (valid & FS_SET_MODE) != 0) {
        return 0;
    }
    rc = fs_attr_get(caller->client, inode, &attr);
    if (rc != 0 || S_ISDIR(attr.mode)) {
        return rc;
    }
    return fs_drop_privileges(caller, inode, true);
}

static void fill_body(const struct fs_setattr *set,
                      int64_t now_ns,
                      Gabion__SetAttr *body)
{
    body->valid = set->valid & OP_BITS;
    body->mode = set->mode & 07777u;
    body->uid = set->uid;
    body->gid = set->gid;
    body->atime_ns = to_ns(set->atime);
    body->mtime_ns = to_ns(set->mtime);
    if ((set->valid & FS_SET_ATIME_NOW) != 0) {
        body->valid |= FS_SET_ATIME;
        body->atime_ns = now_ns;
    }
    if ((set->valid & FS_SET_MTIME_NOW) != 0) {
        body->valid |= FS_SET_MTIME;
        body->mtime_ns = now_ns;
    }
}

/* Try to buffer the change until the first commit of a new file. Set-ID bits
 * are not buffered, because later calls may have to clear them. Nor is an mtime
 * of 0, which in a commit means "unchanged". */
static bool buffer_change(struct inode *inode,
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
    bool sets_privileges = (body->valid & FS_SET_MODE) != 0 &&
                           (body->mode & (S_ISUID | S_ISGID)) != 0;
    bool sets_zero = (body->valid & FS_SET_MTIME) != 0 && body->mtime_ns == 0;
    struct file *file =
        sets_privileges || sets_zero ? nullptr : inode_find_file(inode);
    bool is_buffered = false;

    if (file != nullptr) {
        bool is_owned = inode_begin_owned(inode);

        is_buffered = file_defer_attr(file, &set, is_owned);
        if (is_owned) {
            inode_end_owned(inode);
        }
        file_put(file);
    }
    return is_buffered;
}

int fs_unbuffer_attr(struct client *client, struct inode *inode)
{
    struct file *file = inode_find_file(inode);
    Gabion__SetAttr body;
    struct file_set set;
    int rc = 0;

    if (file == nullptr) {
        return 0;
    }
    file_deferred_attr(file, &set);
    body = file_meta_encode_set(inode_number(inode), &set);
    if (body.valid != 0) {
        Gabion__Op op = session_op(&body.base);
        Gabion__Attr attr;

        op.now_ns = set.ctime_ns;
        rc = leases_apply(client->leases, op, &attr);
    }
    if (rc == 0 && !file_stop_deferring_attr(file)) {
        rc = file_flush_keep_errors(file);
    }
    file_put(file);
    return rc;
}

/* The commit of pending data sets the mtime, and may be sent before or after an
 * op that is deferred now. So a new mtime travels with that data, and is then
 * removed from `body`. In a commit, 0 means "unchanged". */
static int order_mtime(struct inode *inode,
                       Gabion__SetAttr *body,
                       int64_t now_ns)
{
    struct file *file =
        (body->valid & FS_SET_MTIME) != 0 ? inode_find_file(inode) : nullptr;
    int rc = 0;

    if (file == nullptr) {
        return 0;
    }
    if (body->mtime_ns != 0 && file_defer_mtime(file, body->mtime_ns, now_ns)) {
        body->valid &= ~FS_SET_MTIME;
    } else {
        rc = file_flush_keep_errors(file);
    }
    file_put(file);
    return rc;
}

/* Errors: -ERR_NEEDS_SHARD the inode is not owned */
static int defer_change(struct client *client,
                        struct inode *inode,
                        Gabion__Op op,
                        Gabion__Attr *ret_attr)
{
    Gabion__SetAttr body = *op.set_attr;
    int rc;

    if (!fs_acquire_attr(client, inode) || !inode_begin_owned(inode)) {
        return -ERR_NEEDS_SHARD;
    }
    rc = fs_unbuffer_attr(client, inode);
    if (rc == 0) {
        rc = order_mtime(inode, &body, op.now_ns);
    }
    if (rc == 0 && body.valid != 0) {
        op.set_attr = &body;
        call_step_set(STEP_SET_ATTR);
        rc = call_step_end(leases_apply(client->leases, op, ret_attr));
    }
    inode_end_owned(inode);
    return rc == 0 && body.valid == 0 ? fs_attr_get(client, inode, ret_attr)
                                      : rc;
}

static int submit_change(struct client *client,
                         struct inode *inode,
                         Gabion__Op *op,
                         Gabion__Attr *ret_attr)
{
    bool sets_mtime = (op->set_attr->valid & FS_SET_MTIME) != 0;
    struct file *file = sets_mtime ? inode_find_file(inode) : nullptr;
    int rc;

    /* Before the op, so that a concurrent flush does not change the mtime. */
    if (file != nullptr) {
        file_mtime_was_set(file);
    }
    call_step_set(STEP_SET_ATTR);
    rc = call_step_end(fs_submit_change(client, inode, op, ret_attr));
    file_put(file);
    return rc;
}

/* Set everything but the size. */
static int set_metadata(const struct fs_caller *caller,
                        struct inode *inode,
                        const struct fs_setattr *set,
                        Gabion__Attr *ret_attr)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    struct client *client = caller->client;
    int rc = call_step_begin(client->session, STEP_SET_ATTR);

    call_step_set(STEP_NONE); /* other SetAttr ops may come first */
    if (rc == STEP_WAS_DONE) {
        return fs_attr_get(client, inode, ret_attr);
    }
    rc = rc != 0 ? rc : drop_privileges_for_chown(caller, inode, set->valid);
    if (rc != 0) {
        return rc;
    }
    op.now_ns = clock_real_ns();
    body.ino = inode_number(inode);
    fill_body(set, op.now_ns, &body);
    assert(body.valid != 0);
    if (!client->config.sync_data && buffer_change(inode, &body, op.now_ns)) {
        return fs_attr_get(client, inode, ret_attr);
    }
    rc = defer_change(client, inode, op, ret_attr);
    return rc == -ERR_NEEDS_SHARD ? submit_change(client, inode, &op, ret_attr)
                                  : rc;
}

int fs_chmod(const struct fs_caller *caller, struct inode *inode, mode_t mode)
{
    const struct fs_setattr set = { .valid = FS_SET_MODE, .mode = mode };
    Gabion__Attr attr;

    return set_metadata(caller, inode, &set, &attr);
}

/* No op changes only the ctime, so this sets the access time that the inode
 * has. An append-only inode does not allow that. */
static int touch_ctime(const struct fs_caller *caller,
                       struct inode *inode,
                       Gabion__Attr *ret_attr)
{
    struct fs_setattr set = { .valid = FS_SET_ATIME };
    int64_t read_ns = inode_info(inode).read_ns;
    int rc = fs_attr_pending(caller->client, inode_number(inode), ret_attr);

    if (rc != 0 || file_flags_protect(ret_attr->file_flags)) {
        return rc;
    }
    set.atime = timespec_of_ns(read_ns > ret_attr->ctime_ns
                                   ? MAX(read_ns, ret_attr->atime_ns)
                                   : ret_attr->atime_ns);
    if (!caller->keeps_setid && !S_ISDIR(ret_attr->mode) &&
        ((ret_attr->mode & S_ISUID) != 0 ||
         (ret_attr->mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP))) {
        uid_t uid = fs_identify(caller).uid;

        rc = uid == 0 || uid == ret_attr->uid
                 ? fs_drop_privileges(caller, inode, true)
                 : -EPERM;
    }
    return rc != 0 ? rc : set_metadata(caller, inode, &set, ret_attr);
}

/* An append-only inode can still be touched. */
static uint32_t forbidding_flags(unsigned valid)
{
    unsigned others = FS_SET_MODE | FS_SET_UID | FS_SET_GID | FS_SET_SIZE;

    if ((valid & (OP_BITS | NOW_BITS | FS_SET_SIZE)) == 0) {
        return valid == FS_SET_CTIME ? FILE_FLAG_IMMUTABLE : 0;
    }
    return (valid & (NOW_BITS | others)) == NOW_BITS ? FILE_FLAG_IMMUTABLE
                                                     : FILE_FLAGS_PROTECTING;
}

int fs_setattr(const struct fs_caller *caller,
               uint64_t ino,
               const struct fs_setattr *set,
               struct fs_attr *ret_attr)
{
    struct client *client = caller->client;
    Gabion__Attr attr;
    struct inode *inode;
    struct quota_charge charge = { 0 };
    struct file *file = nullptr;
    int rc = inode_get(client->inodes, ino, &inode);

    if (rc != 0) {
        return rc;
    }
    announcer_before_change(&client->announcer, ino);
    rc = meta_client_is_mirrored(client->meta, ino)
             ? -EROFS
             : fs_check_flags(client, ino, forbidding_flags(set->valid));
    if (rc == 0 &&
        (set->valid & (FS_SET_MODE | FS_SET_UID | FS_SET_GID)) != 0) {
        rc = fs_confined_check(client, ino);
    }
    if (rc == 0) {
        rc = fs_charge_chown(client, ino, set, &charge);
    }
    if (rc == 0) {
        rc = fs_change_begin(client, ino, set->file, &file);
    }
    if (rc == 0 && (set->valid & FS_SET_SIZE) != 0) {
        rc = truncate_file(caller, inode, set);
    }
    if (rc == 0 && set->valid == FS_SET_CTIME) {
        rc = touch_ctime(caller, inode, &attr);
    } else if (rc == 0) {
        rc = (set->valid & (OP_BITS | NOW_BITS)) != 0
                 ? set_metadata(caller, inode, set, &attr)
                 : fs_attr_get(client, inode, &attr);
    }
    fs_change_end(file);
    quota_charge_end(&charge);
    if (rc == 0 && (set->valid & FS_SET_SIZE) != 0) {
        fs_cache_expect_growth(client, inode, set->size);
        inode_size_extended(inode, set->size);
    }
    if (rc == 0) {
        fs_fill_attr(client, inode, &attr, ATTR_INCIDENTAL, ret_attr);
    }
    if (rc == 0 && (set->valid & FS_SET_SIZE) != 0) {
        inode_size_truncated(inode);
    }
    inode_put(inode);
    return fs_stale_unless_directory(client, ino, rc);
}
