/* What the kernel's permission checks miss below .snapshots: the directories
 * that were above the live one, and privileges that have been withdrawn since.
 * The superuser sees all attributes as they were, so its copies are exact. In a
 * mounted snapshot, the mount's options decide. */
#include <stdlib.h>
#include <string.h>

#include "common/acl.h"

#include "client/snapshot/snapshot_impl.h"

/* Parents from different moments may form a cycle. */
constexpr unsigned DEPTH_MAX = 65536;

static bool is_in_group(const void *caller, uint32_t gid)
{
    return fs_is_in_group(caller, gid);
}

/* Read the access ACL, which is empty if there is none. With snapshot 0, the
 * directory is a live one. The caller frees `ret_acl->data`, also after an
 * error. */
static int read_acl(const struct fs_caller *caller,
                    const struct snapshot_inode *directory,
                    struct xattr_output *ret_acl)
{
    struct xattr_output acl = { caller, malloc(XATTR_SIZE_MAX), XATTR_SIZE_MAX,
                                0 };
    int rc = acl.data != nullptr ? -ENODATA : -ENOMEM;

    if (acl.data != nullptr && directory->attr.has_xattrs) {
        rc = directory->snapshot != 0
                 ? snapshot_file_xattr(&acl, ACL_XATTR_ACCESS, directory)
                 : fs_getxattr(caller, directory->attr.ino, ACL_XATTR_ACCESS,
                               acl.data, acl.size, &acl.length);
    }
    if (rc == 0) {
        rc = acl.length <= acl.size ? acl_check((uint8_t *)acl.data, acl.length)
                                    : -E2BIG;
    }
    *ret_acl = acl;
    return rc == -ENODATA ? 0 : rc;
}

/* Errors: -EACCES */
static int check_search(const struct fs_caller *caller,
                        const struct snapshot_inode *directory)
{
    const Gabion__Attr *attr = &directory->attr;
    const struct acl_request request = { caller->uid, is_in_group, caller,
                                         attr->uid,   attr->gid,   attr->mode };
    struct xattr_output acl;
    int rc = read_acl(caller, directory, &acl);

    if (rc == 0 &&
        !acl_allows((uint8_t *)acl.data, acl.length, &request, S_IXOTH)) {
        rc = -EACCES;
    }
    free(acl.data);
    return rc;
}

int fs_check_search(const struct fs_caller *caller, uint64_t directory)
{
    const struct fs_caller user = fs_identify(caller);
    struct snapshot_inode live = { .snapshot = 0 };
    int rc = fs_attr_pending(caller->client, directory, &live.attr);

    return rc != 0 ? rc : check_search(&user, &live);
}

static bool has_same_mode_and_owner(const Gabion__Attr *a,
                                    const Gabion__Attr *b)
{
    return a->mode == b->mode && a->uid == b->uid && a->gid == b->gid;
}

/* As check_ancestor(), for every possible user: the directory was open to all,
 * or its permissions have not changed. */
static int check_ancestor_for_all(const struct fs_caller *caller,
                                  const struct snapshot_inode *old,
                                  const struct snapshot_inode *live)
{
    const uint32_t all = S_IXUSR | S_IXGRP | S_IXOTH;
    struct xattr_output before;
    struct xattr_output now = { .data = nullptr };
    int rc = read_acl(caller, old, &before);

    if (rc == 0 && (before.length > 0 || (old->attr.mode & all) != all)) {
        rc = has_same_mode_and_owner(&old->attr, &live->attr)
                 ? read_acl(caller, live, &now)
                 : -EACCES;
        if (rc == 0 && (now.length != before.length ||
                        memcmp(now.data, before.data, now.length) != 0)) {
            rc = -EACCES;
        }
    }
    free(before.data);
    free(now.data);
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

    if (rc != -EACCES || !has_same_mode_and_owner(&old->attr, &live->attr)) {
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
            rc = caller->uid == FS_UNKNOWN_ID
                     ? check_ancestor_for_all(caller, &old, &live)
                     : check_ancestor(caller, &old, &live);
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
    return client->config.snapshot == nullptr &&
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
        caller->client->config.snapshot != nullptr) {
        return rc;
    }
    if (((attr->mode & S_ISUID) != 0 && attr->uid != fs_identify(caller).uid) ||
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
