/* Changing the attributes of owned inodes. */
#include <errno.h>
#include <sys/stat.h>

#include "client/lease/leases_internal.h"

#define VALID_MODE  1u
#define VALID_UID   2u
#define VALID_GID   4u
#define VALID_SIZE  8u
#define VALID_ATIME 16u
#define VALID_MTIME 32u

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
    leased_dirs_lock(leases->dirs);
    rc = lease_own_attr(leases, body->ino, ret_attr);
    if (rc == 0) {
        rc = lease_defer(leases, &op, &body->ino, 1);
    }
    if (rc == 0) {
        set_attr(ret_attr, &op);
        lease_edit(leases, body->ino, set_attr, &op);
    }
    leased_dirs_unlock(leases->dirs);
    return rc;
}

/* No lease is released while leased_dirs is locked, so the commit that precedes
 * a release includes the buffered attributes. */
bool leases_defer_attr(struct leases *leases,
                       struct inode *inode,
                       struct file *file,
                       const struct file_set *set)
{
    bool is_held;

    if (!leases_are_valid(leases)) {
        return false;
    }
    leased_dirs_lock(leases->dirs);
    is_held = inode_is_owned(inode) && file_defer_attr(file, set, true);
    leased_dirs_unlock(leases->dirs);
    return is_held;
}
