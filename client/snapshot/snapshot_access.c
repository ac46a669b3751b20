/* What the kernel's permission checks miss below .snapshots: the directories
 * that were above the live one, and privileges that have been withdrawn since.
 * The superuser sees all attributes as they were, so its copies are exact. In a
 * mounted snapshot, the mount's options decide. */
#include <stdlib.h>

#include "common/acl.h"

#include "client/snapshot/snapshot_impl.h"

/* Parents from different moments may form a cycle. */
#define DEPTH_MAX 65536u

static bool is_in_group(const void *caller, uint32_t gid)
{
    return fs_is_in_group(caller, gid);
}

/* With snapshot 0, the directory is a live one. Errors: -EACCES */
static int check_search(const struct fs_caller *caller,
                        const struct snapshot_inode *directory)
{
    const Gabion__Attr *attr = &directory->attr;
    const struct acl_request request = { caller->uid, is_in_group, caller,
                                         attr->uid,   attr->gid,   attr->mode };
    struct xattr_output acl = { caller, malloc(XATTR_SIZE_MAX), XATTR_SIZE_MAX,
                                0 };
    int rc = acl.data != NULL ? -ENODATA : -ENOMEM;

    if (acl.data != NULL && attr->has_xattrs) {
        rc = directory->snapshot != 0
                 ? snapshot_file_xattr(&acl, ACL_XATTR_ACCESS, directory)
                 : fs_getxattr(caller, attr->ino, ACL_XATTR_ACCESS, acl.data,
                               acl.size, &acl.length);
    }
    if (rc == 0) {
        rc = acl.length <= acl.size ? acl_check((uint8_t *)acl.data, acl.length)
                                    : -E2BIG;
    }
    if (rc == 0 || rc == -ENODATA) {
        rc = acl_allows_search((uint8_t *)acl.data, acl.length, &request)
                 ? 0
                 : -EACCES;
    }
    free(acl.data);
    return rc;
}

/* `live` is the directory in the same place of the live path, or is zeroed. If
 * that denies the caller just as before, the caller has another way past it: a
 * bind mount, a capability, or a group that this process cannot see. */
static int check_ancestor(const struct fs_caller *caller,
                          const struct snapshot_inode *old,
                          const struct snapshot_inode *live)
{
    int rc = check_search(caller, old);

    if (rc != -EACCES || live->attr.mode != old->attr.mode ||
        live->attr.uid != old->attr.uid || live->attr.gid != old->attr.gid) {
        return rc;
    }
    rc = check_search(caller, live);
    if (rc == 0) {
        return -EACCES;
    }
    return rc == -EACCES ? 0 : rc;
}

/* Above the snapshot's volume, only the present permissions are known.
 * Errors: -ENOENT such a directory has been removed */
static int climb(struct client *client, struct snapshot_inode *inode)
{
    uint64_t ino = inode->attr.ino = inode->attr.parent;
    int rc =
        inode->snapshot != 0 ? snapshot_find_attr(client->meta, inode) : -EXDEV;

    if (rc == -EXDEV) {
        inode->snapshot = 0;
        rc = ino != 0 ? fs_attr_pending(client, ino, &inode->attr) : -ENOENT;
    }
    return rc;
}

int snapshot_access_check_path(const struct fs_caller *caller,
                               const struct snapshot_node *node)
{
    struct client *client = caller->client;
    struct snapshot_inode old = node->inode;
    struct snapshot_inode live = { 0 };
    int rc;

    if (fs_is_privileged(caller) || node->top == client->root) {
        return 0;
    }
    /* An unknown user may be one who had fewer rights than "others". */
    if (caller->uid == (uid_t)-1) {
        return -EACCES;
    }
    rc = fs_attr_pending(client, node->top, &live.attr);
    for (unsigned i = 0; rc == 0 && old.attr.ino != client->root &&
                         old.attr.ino != FILESYSTEM_ROOT;
         i++) {
        if (live.attr.parent == old.attr.parent) {
            rc = climb(client, &live);
        } else {
            live = (struct snapshot_inode){ 0 };
        }
        if (rc == 0) {
            rc = i < DEPTH_MAX ? climb(client, &old) : -ELOOP;
        }
        if (rc == 0) {
            rc = check_ancestor(caller, &old, &live);
        }
    }
    /* If the old path is unknown, only the owner is likely to have had access.
     */
    if (rc == -ENOENT) {
        return caller->uid == node->inode.attr.uid ? 0 : -EACCES;
    }
    return rc == -ESTALE ? -ENOENT : rc;
}

/* The kernel opens a device without a request. */
bool snapshot_access_is_restricted(const struct client *client,
                                   const Gabion__Attr *attr)
{
    return client->config.snapshot == NULL &&
           (S_ISCHR(attr->mode) || S_ISBLK(attr->mode));
}

int fs_snapshot_check_exec(const struct fs_caller *caller, uint64_t id)
{
    const uint32_t sets_group = S_ISGID | S_IXGRP;
    struct xattr_output none = { .caller = caller };
    struct snapshot_node node;
    const Gabion__Attr *attr = &node.inode.attr;
    int rc = snapshot_node_get(caller->client, id, &node);

    if (rc != 0 || fs_is_privileged(caller) ||
        caller->client->config.snapshot != NULL) {
        return rc;
    }
    if (((attr->mode & S_ISUID) != 0 && attr->uid != caller->uid) ||
        ((attr->mode & sets_group) == sets_group &&
         !fs_is_in_group(caller, attr->gid))) {
        return -EACCES;
    }
    rc = attr->has_xattrs
             ? snapshot_file_xattr(&none, FS_XATTR_CAPABILITY, &node.inode)
             : -ENODATA;
    if (rc == 0) {
        return -EACCES;
    }
    return rc == -ENODATA ? 0 : rc;
}
