/* Creating inodes in leased directories. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/initial_attr.h"
#include "common/acl.h"

#include "client/lease/leases_internal.h"

/* A copy of a directory's default ACL. */
struct default_acl {
    uint8_t value[INODE_XATTR_VALUE_MAX];
    size_t size; /* 0: it has none */
};

/* Errors: -ERR_NEEDS_SHARD it is not cached */
static int get_default_acl(const struct leases *leases,
                           uint64_t directory,
                           struct default_acl *ret_acl)
{
    struct inode *inode = inode_find(leases->config.inodes, directory);
    int rc = inode != nullptr ? inode_xattr(inode, ACL_XATTR_DEFAULT,
                                            ret_acl->value, &ret_acl->size)
                              : -EAGAIN;

    inode_put(inode);
    if (rc == -ENODATA) {
        ret_acl->size = 0;
        return 0;
    }
    return rc == 0 && acl_check(ret_acl->value, ret_acl->size) == 0
               ? 0
               : -ERR_NEEDS_SHARD;
}

/* Mark the new inode as owned. Its parent's default ACL, or else the umask,
 * decides its mode and ACLs as in apply_inherit_acl(). */
static int own_inode(const struct leases *leases,
                     const Gabion__Create *body,
                     const struct default_acl *acl,
                     Gabion__Attr *attr)
{
    bool inherits = acl->size > 0 && !S_ISLNK(body->mode);
    uint8_t access[INODE_XATTR_VALUE_MAX];
    struct inode *inode;
    int rc = inode_get(leases->config.inodes, attr->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    if (inherits) {
        memcpy(access, acl->value, acl->size);
        attr->mode = acl_inherit(access, acl->size, attr->mode);
    } else if (!S_ISLNK(body->mode)) {
        attr->mode &= ~(body->umask & 0777u);
    }
    inode_own(inode, attr, false);
    if (inherits && !acl_is_minimal(access, acl->size)) {
        inode_edit_xattr(inode, ACL_XATTR_ACCESS, access, acl->size);
        attr->has_xattrs = true;
    }
    if (inherits && S_ISDIR(body->mode)) {
        inode_edit_xattr(inode, ACL_XATTR_DEFAULT, acl->value, acl->size);
        attr->has_xattrs = true;
    }
    inode_put(inode);
    return 0;
}

static int create_draft(struct leases *leases,
                        Gabion__Op op,
                        Gabion__Attr *ret_attr)
{
    const Gabion__Create *body = op.create;
    struct default_acl acl;
    Gabion__Attr parent;
    int rc;

    if (!name_cache_is_leased(leases->config.names, body->parent) ||
        lease_own_attr(leases, body->parent, &parent) != 0 ||
        get_default_acl(leases, body->parent, &acl) != 0) {
        return -ERR_NEEDS_SHARD;
    }
    initial_attr(body, &parent, op.now_ns, ret_attr);
    rc = own_inode(leases, body, &acl, ret_attr);
    if (rc == 0) {
        rc = lease_defer(leases, &op, (uint64_t[]){ body->parent, body->ino },
                         2);
    }
    if (rc != 0) {
        (void)inode_disown(leases->config.inodes, body->ino);
        return rc;
    }
    (void)lease_table_use(leases->table, body->parent, true);
    return 0;
}

static int create_named(struct leases *leases,
                        Gabion__Op op,
                        Gabion__Attr *ret_attr)
{
    const Gabion__Create *body = op.create;
    const char *name = (char *)body->name.data;
    const struct name_target what = { body->ino, body->mode & S_IFMT };
    struct name_target old;
    struct default_acl acl;
    Gabion__Attr parent;
    int rc = lease_find_locked(leases, body->parent, name, &old);

    if (rc != -ENOENT) {
        return rc == 0 ? -EEXIST : rc;
    }
    rc = lease_own_attr(leases, body->parent, &parent);
    if (rc == 0) {
        rc = get_default_acl(leases, body->parent, &acl);
    }
    if (rc != 0) {
        return rc;
    }
    initial_attr(body, &parent, op.now_ns, ret_attr);
    rc = name_cache_put(leases->config.names, body->parent, name, what);
    if (rc == 0 && S_ISDIR(body->mode)) {
        rc = name_cache_lease(leases->config.names, body->ino, 0, 0);
    }
    if (rc == 0) {
        rc = own_inode(leases, body, &acl, ret_attr);
    }
    if (rc == 0) {
        Gabion__Create create = *body;

        create.lease = S_ISDIR(body->mode);
        op.create = &create;
        rc = lease_defer(leases, &op, (uint64_t[]){ body->parent, body->ino },
                         2);
    }
    if (rc != 0) {
        name_cache_release(leases->config.names, body->ino, nullptr, nullptr);
        (void)name_cache_put(leases->config.names, body->parent, name,
                             NAME_REMOVED);
        (void)inode_disown(leases->config.inodes, body->ino);
        return rc;
    }
    if (S_ISDIR(body->mode)) {
        lease_table_add(leases->table, body->ino,
                        meta_client_shard(leases->config.meta, body->ino));
    }
    lease_count_entry(leases, body->parent, body->mode, 1, op.now_ns);
    return 0;
}

int lease_create(struct leases *leases, Gabion__Op op, Gabion__Attr *ret_attr)
{
    return op.create->is_draft ? create_draft(leases, op, ret_attr)
                               : create_named(leases, op, ret_attr);
}

/* Cache the default ACL of an owned directory. After a failure the shard
 * creates the inode. */
void lease_load_default_acl(const struct leases *leases, uint64_t directory)
{
    struct inode *inode = inode_find(leases->config.inodes, directory);
    struct default_acl acl;

    if (inode != nullptr && inode_info(inode).has_xattrs &&
        inode_info(inode).is_owned &&
        inode_xattr(inode, ACL_XATTR_DEFAULT, acl.value, &acl.size) ==
            -EAGAIN) {
        (void)inode_fetch_xattr(inode, leases->config.meta, ACL_XATTR_DEFAULT,
                                nullptr);
    }
    inode_put(inode);
}
