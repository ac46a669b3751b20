/* Changing the attributes and extended attributes of owned inodes. Each change
 * must have the same effect here as in storaged/meta/apply/. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "common/acl.h"
#include "common/clock.h"

#include "client/lease/leases_internal.h"

#define VALID_MODE  1u
#define VALID_UID   2u
#define VALID_GID   4u
#define VALID_SIZE  8u
#define VALID_ATIME 16u
#define VALID_MTIME 32u

/* An inode with this many xattrs is left to the shard, which has the limit. */
#define XATTRS_MANY 128u

/* --------------------------------------------------------------- attributes */

static void set_attr(Gabion__Attr *attr, const void *context)
{
    const Gabion__Op *op = context;
    const Gabion__SetAttr *body = op->set_attr;

    if ((body->valid & VALID_MODE) != 0) {
        attr->mode = (attr->mode & S_IFMT) | (body->mode & 07777u);
    }
    if ((body->valid & VALID_UID) != 0) {
        attr->uid = body->uid;
    }
    if ((body->valid & VALID_GID) != 0) {
        attr->gid = body->gid;
    }
    if ((body->valid & VALID_ATIME) != 0) {
        attr->atime_ns = body->atime_ns;
    }
    if ((body->valid & VALID_MTIME) != 0) {
        attr->mtime_ns = body->mtime_ns;
    }
    attr->ctime_ns = op->now_ns;
}

int leases_set_attr(struct leases *leases,
                    const Gabion__SetAttr *body,
                    int64_t now_ns,
                    Gabion__Attr *ret_attr)
{
    Gabion__SetAttr copy = *body;
    Gabion__Op op = GABION__OP__INIT;
    int rc = -EREMOTE;

    op.now_ns = now_ns;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &copy;
    if (!leases_are_valid(leases) || (body->valid & VALID_SIZE) != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&leases->change_lock);
    rc = lease_own_attr(leases, body->ino, ret_attr);
    if (rc == 0) {
        rc = lease_defer(leases, &op, &body->ino, 1);
    }
    if (rc == 0) {
        set_attr(ret_attr, &op);
        lease_edit(leases, body->ino, set_attr, &op);
    }
    (void)pthread_mutex_unlock(&leases->change_lock);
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
    int64_t now_ns;
};

static void count_name(void *context, const char *name)
{
    struct xattr_change *change = context;

    change->n_names++;
    change->exists = change->exists || strcmp(name, change->name) == 0;
}

/* An access ACL sets the mode, and is stored only if it says more than that.
 * Errors: -EREMOTE the ACL is invalid, which the shard reports */
static int plan_acl(struct xattr_change *change, bool is_access)
{
    if (S_ISLNK(change->mode)) {
        return -EREMOTE;
    }
    if (acl_is_empty(change->value, change->size)) {
        change->value = NULL;
        return 0;
    }
    if (acl_check(change->value, change->size) != 0 ||
        (!is_access && !S_ISDIR(change->mode))) {
        return -EREMOTE;
    }
    if (is_access) {
        change->mode =
            (change->mode & ~0777u) | acl_mode(change->value, change->size);
    }
    if (is_access && acl_is_minimal(change->value, change->size)) {
        change->value = NULL;
    }
    return 0;
}

/* Errors: -EEXIST, -ENODATA, -EREMOTE */
static int plan_set(struct xattr_change *change, const Gabion__SetXattr *body)
{
    bool is_access = strcmp(change->name, ACL_XATTR_ACCESS) == 0;

    if (body->value.len > INODE_XATTR_VALUE_MAX ||
        change->n_names >= XATTRS_MANY || body->flags > XATTR_REPLACE) {
        return -EREMOTE;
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

/* The flags have been checked here, and would make a replay fail. */
static int defer_xattr(const struct leases *leases,
                       uint64_t ino,
                       const Gabion__Op *op,
                       int64_t now_ns)
{
    Gabion__Op copy = *op;
    Gabion__SetXattr body;

    if (op->body_case == GABION__OP__BODY_SET_XATTR) {
        body = *op->set_xattr;
        body.flags = 0;
        copy.set_xattr = &body;
    }
    copy.now_ns = now_ns;
    return lease_defer(leases, &copy, &ino, 1);
}

static void set_mode_and_ctime(Gabion__Attr *attr, const void *context)
{
    const struct xattr_change *change = context;

    attr->mode = change->mode;
    attr->ctime_ns = change->now_ns;
}

static int change_xattr_locked(const struct leases *leases,
                               struct inode *inode,
                               const char *name,
                               const Gabion__Op *op)
{
    struct xattr_change change = { .name = name, .now_ns = clock_real_ns() };
    uint64_t ino = inode_number(inode);
    Gabion__Attr attr;
    int rc = lease_own_attr(leases, ino, &attr);

    if (rc != 0 || !inode_list_xattrs(inode, count_name, &change)) {
        return -EREMOTE;
    }
    change.mode = attr.mode;
    if (op->body_case == GABION__OP__BODY_SET_XATTR) {
        rc = plan_set(&change, op->set_xattr);
    } else if (!change.exists) {
        rc = -ENODATA;
    }
    if (rc == 0) {
        rc = defer_xattr(leases, ino, op, change.now_ns);
    }
    if (rc == 0) {
        inode_edit_xattr(inode, name, change.value,
                         change.value != NULL ? change.size : 0);
        lease_edit(leases, ino, set_mode_and_ctime, &change);
    }
    return rc;
}

int leases_change_xattr(struct leases *leases,
                        struct inode *inode,
                        const char *name,
                        const Gabion__Op *op)
{
    int rc = -EREMOTE;

    if (leases_are_valid(leases)) {
        (void)pthread_mutex_lock(&leases->change_lock);
        rc = change_xattr_locked(leases, inode, name, op);
        (void)pthread_mutex_unlock(&leases->change_lock);
    }
    return rc;
}
