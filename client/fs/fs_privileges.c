/* Removes set-ID bits and capabilities from a file that is being changed. */
#include "cluster/meta/root_only.h"
#include "proto/wire.h"

#include "client/fs/fs_confined.h"
#include "client/fs/fs_impl.h"

int fs_remove_capability(struct client *client, struct inode *inode)
{
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    struct xattr_output none = { .size = 0 };
    Gabion__Attr attr;
    int rc = fs_xattr_get(client, inode, FS_XATTR_CAPABILITY, &none);

    body.ino = inode_number(inode);
    body.name = wire_text(FS_XATTR_CAPABILITY);
    if (rc == 0) {
        rc = fs_submit_change(client, inode, &op, &attr);
    }
    return rc == -ENODATA ? 0 : rc;
}

static int submit_mode(struct client *client,
                       struct inode *inode,
                       uint32_t mode)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    Gabion__Attr attr;

    body.ino = inode_number(inode);
    body.valid = FS_SET_MODE;
    body.mode = mode & 07777u;
    return fs_submit_change(client, inode, &op, &attr);
}

int fs_clear_mode(struct client *client, struct inode *inode, uint32_t bits)
{
    return submit_mode(client, inode, inode_info(inode).mode & ~bits);
}

/* Get at least `mode` and `has_xattrs`, which another client may have changed
 * since the file was opened. A caller that may keep the set-ID bits gains
 * nothing from old values, and so need not wait for the end of an outage. */
static int get_privileges(struct client *client,
                          struct inode *inode,
                          bool setid,
                          Gabion__Attr *ret_attr)
{
    enum inode_cover cover = inode_cover(inode);
    struct inode_info info = inode_info(inode);

    if (cover == INODE_COVERED ||
        leases_has_ranges(client->leases, inode_number(inode)) ||
        (!setid && (cover == INODE_OVERDUE ||
                    session_has_unreachable_shard(client->session)))) {
        ret_attr->mode = info.mode;
        ret_attr->has_xattrs = info.has_xattrs;
        return 0;
    }
    return fs_stale_if_missing(fs_attr_get(client, inode, ret_attr));
}

/* For a set-group-ID file that is not group-executable. */
static bool must_drop_sgid(const struct fs_caller *caller, struct inode *inode)
{
    Gabion__Attr attr;

    if (fs_is_privileged(caller)) {
        return false;
    }
    return fs_attr_get(caller->client, inode, &attr) != 0 ||
           !fs_is_in_group(caller, attr.gid);
}

int fs_drop_privileges(const struct fs_caller *caller,
                       struct inode *inode,
                       bool setid)
{
    struct client *client = caller->client;
    Gabion__Attr attr = GABION__ATTR__INIT;
    int rc = get_privileges(client, inode, setid, &attr);
    bool is_confined = fs_confined_applies(client);
    uint32_t mode = setid || is_confined ? attr.mode : 0;
    uint32_t bits = mode & (S_ISUID | (is_confined ? root_only_bits(mode) : 0));

    if (rc != 0) {
        return rc;
    }
    if ((mode & S_ISGID) != 0 &&
        ((mode & S_IXGRP) != 0 || must_drop_sgid(caller, inode))) {
        bits |= S_ISGID;
    }
    if (bits != 0) {
        rc = submit_mode(client, inode, mode & ~bits);
        if (rc != 0) {
            return rc;
        }
        /* After a direct write the kernel would keep the old mode. */
        fs_cache_invalidate_attr(client, inode_number(inode));
    }
    return attr.has_xattrs ? fs_remove_capability(client, inode) : 0;
}

/* The caller is not identified if the file is known to have no set-ID bits. */
int fs_drop_privileges_by_user(const struct fs_caller *caller,
                               struct inode *inode)
{
    bool is_plain = inode_cover(inode) == INODE_COVERED &&
                    (inode_info(inode).mode & (S_ISUID | S_ISGID)) == 0;

    return fs_drop_privileges(
        caller, inode, is_plain ? caller->uid != 0 : !fs_is_privileged(caller));
}
