/* Changing the attributes and extended attributes of owned inodes. Each change
 * must have the same effect here as in storaged/meta/apply/. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "common/acl.h"

#include "client/lease/leases_internal.h"

/* An inode with this many xattrs is left to the shard, which has the limit. */
constexpr unsigned XATTRS_MANY = 128;

/* --------------------------------------------------------------- attributes */

int lease_set_attr(struct leases *leases, Gabion__Op op, Gabion__Attr *ret_attr)
{
    const struct inode_edit edit = { .ctime_ns = op.now_ns,
                                     .set = *op.set_attr };
    int rc = lease_own_attr(leases, edit.set.ino, ret_attr);

    if (rc == 0) {
        rc = lease_defer(leases, &op, &edit.set.ino, 1);
    }
    if (rc == 0) {
        inode_edit_apply(&edit, ret_attr);
        inode_edit(leases->config.inodes, edit.set.ino, &edit);
    }
    return rc;
}

/* ------------------------------------------------------------------- xattrs */

/* A change of one extended attribute. */
struct xattr_change {
    const char *name;     /* borrowed */
    bool exists;          /* before the change */
    size_t n_names;       /* of all attributes before the change */
    const uint8_t *value; /* borrowed: afterwards; NULL: it does not exist */
    size_t size;
    uint32_t mode; /* of the inode afterwards */
    bool sets_mode;
};

static void count_name(void *context, const char *name)
{
    struct xattr_change *change = context;

    change->n_names++;
    change->exists = change->exists || strcmp(name, change->name) == 0;
}

/* An access ACL sets the mode, and is stored only if it says more than that.
 * Errors: -ERR_NEEDS_SHARD the ACL is invalid, which the shard reports */
static int plan_acl(struct xattr_change *change, bool is_access)
{
    if (S_ISLNK(change->mode)) {
        return -ERR_NEEDS_SHARD;
    }
    if (acl_is_empty(change->value, change->size)) {
        change->value = nullptr;
        return 0;
    }
    if (acl_check(change->value, change->size) != 0 ||
        (!is_access && !S_ISDIR(change->mode))) {
        return -ERR_NEEDS_SHARD;
    }
    change->sets_mode = is_access;
    if (is_access) {
        change->mode =
            (change->mode & ~0777u) | acl_mode(change->value, change->size);
    }
    if (is_access && acl_is_minimal(change->value, change->size)) {
        change->value = nullptr;
    }
    return 0;
}

/* Errors: -EEXIST, -ENODATA, -ERR_NEEDS_SHARD */
static int plan_set(struct xattr_change *change, const Gabion__SetXattr *body)
{
    bool is_access = strcmp(change->name, ACL_XATTR_ACCESS) == 0;

    if (body->value.len > INODE_XATTR_VALUE_MAX ||
        change->n_names >= XATTRS_MANY || body->flags > XATTR_REPLACE) {
        return -ERR_NEEDS_SHARD;
    }
    change->size = body->value.len;
    change->value = change->size > 0 ? body->value.data : (const uint8_t *)"";
    if (is_access || strcmp(change->name, ACL_XATTR_DEFAULT) == 0) {
        return plan_acl(change, is_access);
    }
    if (change->exists) {
        return body->flags == XATTR_CREATE ? -EEXIST : 0;
    }
    return body->flags == XATTR_REPLACE ? -ENODATA : 0;
}

int lease_change_xattr(struct leases *leases, Gabion__Op op)
{
    bool is_set = op.body_case == GABION__OP__BODY_SET_XATTR;
    uint64_t ino = is_set ? op.set_xattr->ino : op.remove_xattr->ino;
    struct xattr_change change = {
        .name =
            (char *)(is_set ? op.set_xattr->name : op.remove_xattr->name).data
    };
    struct inode *inode = inode_find(leases->config.inodes, ino);
    Gabion__SetXattr body;
    Gabion__Attr attr;
    int rc = -ERR_NEEDS_SHARD;

    if (inode != nullptr && lease_own_attr(leases, ino, &attr) == 0 &&
        inode_list_xattrs(inode, count_name, &change)) {
        change.mode = attr.mode;
        rc = is_set || change.exists ? 0 : -ENODATA;
    }
    if (rc == 0 && is_set) {
        rc = plan_set(&change, op.set_xattr);
        body = *op.set_xattr;
        body.flags = 0; /* they have been checked, and would fail a replay */
        op.set_xattr = &body;
    }
    if (rc == 0) {
        rc = lease_defer(leases, &op, &ino, 1);
    }
    if (rc == 0) {
        /* A commit may have brought a buffered mode since `attr` was read. */
        const struct inode_edit edit = {
            .ctime_ns = op.now_ns,
            .set = { .valid = change.sets_mode ? SET_ATTR_MODE : 0,
                     .mode = change.mode },
        };

        inode_edit_xattr(inode, change.name, change.value,
                         change.value != nullptr ? change.size : 0);
        inode_edit(leases->config.inodes, ino, &edit);
    }
    inode_put(inode);
    return rc;
}
