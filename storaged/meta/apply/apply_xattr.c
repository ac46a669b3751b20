/* Extended attributes, including the two that store ACLs. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "cluster/meta/xattr_limits.h"
#include "common/acl.h"
#include "common/feature.h"
#include "proto/wire.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/db/meta_xattr.h"

enum xattr_kind {
    XATTR_PLAIN,
    XATTR_ACL_ACCESS,
    XATTR_ACL_DEFAULT,
    XATTR_UNKNOWN /* of the system's namespace, but none of ours */
};

static const ProtobufCBinaryData access_name = {
    sizeof ACL_XATTR_ACCESS - 1, (uint8_t *)(uintptr_t)ACL_XATTR_ACCESS
};
static const ProtobufCBinaryData default_name = {
    sizeof ACL_XATTR_DEFAULT - 1, (uint8_t *)(uintptr_t)ACL_XATTR_DEFAULT
};

static enum xattr_kind kind_of(const ProtobufCBinaryData *name)
{
    static const char system[] = "system.";

    if (wire_equals(name, &access_name)) {
        return XATTR_ACL_ACCESS;
    }
    if (wire_equals(name, &default_name)) {
        return XATTR_ACL_DEFAULT;
    }
    if (name->len >= sizeof system - 1 &&
        memcmp(name->data, system, sizeof system - 1) == 0) {
        return XATTR_UNKNOWN;
    }
    return XATTR_PLAIN;
}

static int is_there(struct meta_db *db,
                    const struct meta_inode *inode,
                    const ProtobufCBinaryData *name,
                    bool *ret_there)
{
    sqlite3_stmt *row;
    int rc;

    *ret_there = false;
    if (inode->n_xattrs == 0) {
        return 0;
    }
    rc = meta_xattr_find(db, inode->ino, name, &row);
    *ret_there = rc == 0;
    (void)sqlite3_reset(row);
    return rc == -ENOENT ? 0 : rc;
}

/* A copy of the value, owned by the caller; NULL when there is none. */
static int get_copy(struct meta_db *db,
                    const struct meta_inode *inode,
                    const ProtobufCBinaryData *name,
                    uint8_t **ret_value,
                    size_t *ret_size)
{
    sqlite3_stmt *row;
    int rc;

    *ret_value = nullptr;
    *ret_size = 0;
    if (inode->n_xattrs == 0) {
        return 0;
    }
    rc = meta_xattr_find(db, inode->ino, name, &row);
    if (rc == 0) {
        size_t size = (size_t)sqlite3_column_bytes(row, 0);

        *ret_value = malloc(size > 0 ? size : 1);
        if (*ret_value == nullptr) {
            rc = -ENOMEM;
        } else if (size > 0) {
            memcpy(*ret_value, sqlite3_column_blob(row, 0), size);
            *ret_size = size;
        }
        (void)sqlite3_reset(row);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Whether the inode can take the attribute, which replaces one if `there`.
 * Errors: -EDQUOT, because ENOSPC would be the database's */
static int check_limits(struct meta_db *db,
                        const struct meta_inode *inode,
                        const Gabion__SetXattr *op,
                        bool there)
{
    struct meta_xattr_totals others;
    int rc;

    if (inode->n_xattrs < XATTRS_LARGE_MAX) {
        return 0;
    }
    if (meta_db_feature_level(db) < FEATURE_LEVEL_COHERENCE) {
        return there || kind_of(&op->name) != XATTR_PLAIN ? 0 : -EDQUOT;
    }
    rc = meta_xattr_sum_others(db, inode->ino, &op->name, &others);
    if (rc != 0) {
        return rc;
    }
    if (!there &&
        (inode->n_xattrs >= XATTRS_MAX ||
         others.names_size + op->name.len + 1 > XATTR_NAMES_SIZE_MAX)) {
        return -EDQUOT;
    }
    return op->value.len > XATTR_SMALL_MAX && others.n_large >= XATTRS_LARGE_MAX
               ? -EDQUOT
               : 0;
}

/* Write an inode whose xattrs have changed, and answer with it. */
static int finish(struct apply *apply, struct meta_inode *inode)
{
    int rc = apply_privileges_strip(apply, inode);

    if (rc == 0) {
        rc = meta_xattr_usage(apply->db, inode->ino, &inode->xattr_usage);
    }
    if (rc != 0) {
        return rc;
    }
    inode->ctime_ns = apply->op->now_ns;
    apply_mark_set(apply, inode);
    rc = meta_inode_put(apply->db, inode);
    return rc != 0 ? rc : apply_add_attr(apply, inode);
}

/* Check an ACL for the inode. Errors: -EINVAL malformed; -EOPNOTSUPP symlinks;
 * -EACCES a default ACL, but no directory */
static int check_acl(const Gabion__SetXattr *op,
                     enum xattr_kind kind,
                     const struct meta_inode *inode)
{
    if (S_ISLNK(inode->mode)) {
        return -EOPNOTSUPP;
    }
    if (acl_is_empty(op->value.data, op->value.len)) {
        return 0;
    }
    if (kind == XATTR_ACL_DEFAULT && !meta_inode_is_directory(inode)) {
        return -EACCES;
    }
    return acl_check(op->value.data, op->value.len);
}

/* An access ACL sets the mode as well, and is kept only if it says more than
 * the mode. One without entries takes the ACL away. */
static int set_acl(struct apply *apply,
                   const Gabion__SetXattr *op,
                   enum xattr_kind kind,
                   struct meta_inode *inode)
{
    bool store = !acl_is_empty(op->value.data, op->value.len);
    bool there;
    int rc = check_acl(op, kind, inode);

    if (rc == 0) {
        rc = is_there(apply->db, inode, &op->name, &there);
    }
    if (rc != 0) {
        return rc;
    }
    if (store && kind == XATTR_ACL_ACCESS) {
        inode->mode =
            (inode->mode & ~0777u) | acl_mode(op->value.data, op->value.len);
        store = !acl_is_minimal(op->value.data, op->value.len);
    }
    rc = store ? check_limits(apply->db, inode, op, there) : 0;
    if (rc != 0) {
        return rc;
    }
    if (store) {
        rc = meta_xattr_put(apply->db, inode->ino, &op->name, op->value.data,
                            op->value.len);
        inode->n_xattrs += !there;
    } else if (there) {
        rc = meta_xattr_delete(apply->db, inode->ino, &op->name);
        inode->n_xattrs--;
    }
    return rc != 0 ? rc : finish(apply, inode);
}

static int set_plain(struct apply *apply,
                     const Gabion__SetXattr *op,
                     struct meta_inode *inode)
{
    bool there;
    int rc;

    if (op->flags > XATTR_REPLACE) {
        return -EINVAL;
    }
    rc = is_there(apply->db, inode, &op->name, &there);
    if (rc != 0) {
        return rc;
    }
    if (there && op->flags == XATTR_CREATE) {
        return -EEXIST;
    }
    if (!there && op->flags == XATTR_REPLACE) {
        return -ENODATA;
    }
    rc = check_limits(apply->db, inode, op, there);
    if (rc != 0) {
        return rc;
    }
    rc = meta_xattr_put(apply->db, inode->ino, &op->name, op->value.data,
                        op->value.len);
    inode->n_xattrs += !there;
    return rc != 0 ? rc : finish(apply, inode);
}

/* Errors: those of apply_get_mutable(), apply_privileges_check() and
 * apply_check_late() */
static int get_inode(struct apply *apply,
                     uint64_t ino,
                     struct meta_inode *ret_inode)
{
    int rc = apply_get_mutable(apply, ino, ret_inode);

    if (rc == 0) {
        rc = apply_privileges_check(apply, ret_inode);
    }
    return rc != 0 ? rc : apply_check_late(apply, ret_inode);
}

int apply_set_xattr(struct apply *apply, const Gabion__SetXattr *op)
{
    enum xattr_kind kind = kind_of(&op->name);
    struct meta_inode inode;
    int rc = get_inode(apply, op->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    switch (kind) {
    case XATTR_ACL_ACCESS:
    case XATTR_ACL_DEFAULT:
        return set_acl(apply, op, kind, &inode);
    case XATTR_PLAIN:
        return set_plain(apply, op, &inode);
    default:
        return -EOPNOTSUPP;
    }
}

int apply_remove_xattr(struct apply *apply, const Gabion__RemoveXattr *op)
{
    struct meta_inode inode;
    bool there;
    int rc = get_inode(apply, op->ino, &inode);

    if (rc == 0) {
        rc = is_there(apply->db, &inode, &op->name, &there);
    }
    if (rc != 0) {
        return rc;
    }
    if (!there) {
        return -ENODATA;
    }
    rc = meta_xattr_delete(apply->db, inode.ino, &op->name);
    inode.n_xattrs--;
    return rc != 0 ? rc : finish(apply, &inode);
}

int apply_inherit_acl(struct apply *apply,
                      const struct meta_inode *parent,
                      uint32_t umask,
                      struct meta_inode *inode,
                      struct apply_acl *ret_acl)
{
    int rc;

    *ret_acl = (struct apply_acl){ 0 };
    if (S_ISLNK(inode->mode)) {
        return 0;
    }
    rc = get_copy(apply->db, parent, &default_name, &ret_acl->bytes,
                  &ret_acl->size);
    if (rc != 0) {
        return rc;
    }
    if (ret_acl->bytes == nullptr || ret_acl->size == 0) {
        inode->mode &= ~(umask & 0777u);
        return 0;
    }
    ret_acl->access = malloc(ret_acl->size);
    if (ret_acl->access == nullptr) {
        apply_acl_close(ret_acl);
        return -ENOMEM;
    }
    memcpy(ret_acl->access, ret_acl->bytes, ret_acl->size);
    inode->mode = acl_inherit(ret_acl->access, ret_acl->size, inode->mode);
    if (acl_is_minimal(ret_acl->access, ret_acl->size)) {
        free(ret_acl->access);
        ret_acl->access = nullptr;
    }
    ret_acl->store_default = S_ISDIR(inode->mode);
    inode->n_xattrs +=
        (uint32_t)(ret_acl->access != nullptr) + ret_acl->store_default;
    return 0;
}

int apply_write_acl(struct apply *apply,
                    uint64_t ino,
                    const struct apply_acl *acl)
{
    int rc = 0;

    if (acl->access != nullptr) {
        rc = meta_xattr_put(apply->db, ino, &access_name, acl->access,
                            acl->size);
    }
    if (rc == 0 && acl->store_default) {
        rc = meta_xattr_put(apply->db, ino, &default_name, acl->bytes,
                            acl->size);
    }
    return rc;
}

void apply_acl_close(struct apply_acl *acl)
{
    free(acl->bytes);
    free(acl->access);
    *acl = (struct apply_acl){ 0 };
}

int apply_chmod_acl(struct apply *apply, const struct meta_inode *inode)
{
    uint8_t *value;
    size_t size;
    int rc = get_copy(apply->db, inode, &access_name, &value, &size);

    if (rc == 0 && value != nullptr) {
        acl_chmod(value, size, inode->mode);
        rc = meta_xattr_put(apply->db, inode->ino, &access_name, value, size);
    }
    free(value);
    return rc;
}
