/* The immutable and append-only flags, with the rules of ext4. The kernel
 * enforces none of them for FUSE.
 *
 * F1. A protected inode gains and loses no name, and keeps its attributes and
 *     xattrs. A protected directory loses no entry.
 * F2. An immutable file keeps its bytes, and an immutable directory gains no
 *     entry. An append-only file changes only beyond its end.
 * F3. An inode gains such a flag only while no client has buffered changes of
 *     it, except late ones.
 * F4. No mount owns a protected inode. Only an append-only file has a range
 *     lease, and that covers all bytes, so commits arrive in order.
 *
 * Where the data is stored remains the shard's matter, and that of the policy.
 */
#include "storaged/meta/apply/apply_flags.h"

#include <errno.h>

#include "cluster/meta/name_order.h"
#include "cluster/meta/property_table.h"
#include "cluster/validate/validate.h"
#include "common/op_flags.h"
#include "proto/wire.h"
#include "storaged/meta/apply/apply_file.h"

PROPERTY_ASSERT(PROTECTION, PRUNE, REFUSE);
PROPERTY_ASSERT(PROTECTION, RENAME, REFUSE);
PROPERTY_ASSERT(PROTECTION, LINK, REFUSE);
PROPERTY_ASSERT(PROTECTION, TRASH, REFUSE);

static bool is_immutable(const struct meta_inode *inode)
{
    return (inode->file_flags & FILE_FLAG_IMMUTABLE) != 0;
}

/* ------------------------------------------------------------ setting them */

/* F3. Under the lease of its directory, a mount may own the file, or have
 * deferred its removal. Across shards it would need the file's own lease. */
static int check_unbuffered(struct apply *apply,
                            const Gabion__SetAttr *op,
                            const struct meta_inode *inode)
{
    struct meta_inode parent;
    int rc = 0;

    if (S_ISREG(inode->mode) && meta_db_owns(apply->db, inode->parent)) {
        rc = meta_inode_get(apply->db, inode->parent, &parent);
        rc = rc == 0 ? apply_check_lease(apply, &parent) : rc;
    }
    if (rc == 0 || rc == -ENOENT) {
        rc = apply_check_no_appends(apply, inode->ino);
    }
    return rc == 0 && (inode->lease != 0 || op->has_announced_writer) ? -EBUSY
                                                                      : rc;
}

int apply_flags_set(struct apply *apply, const Gabion__SetAttr *op)
{
    uint32_t added = op->file_flags & op->flags_mask;
    struct meta_inode inode;
    int rc = apply_get_inode(apply, op->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    if (op->valid != 0 || (op->flags_mask & ~FILE_FLAGS_ALL) != 0 ||
        (!S_ISREG(inode.mode) && !S_ISDIR(inode.mode))) {
        return -EINVAL;
    }
    if (meta_inode_is_sealed(&inode)) {
        return -EROFS;
    }
    if (is_immutable(&inode) && (op->flags_mask & FILE_FLAG_IMMUTABLE) == 0) {
        return -EPERM;
    }
    if (file_flags_protect(added & ~inode.file_flags)) {
        rc = check_unbuffered(apply, op, &inode);
    }
    if (rc != 0) {
        return rc;
    }
    inode.file_flags = (inode.file_flags & ~op->flags_mask) | added;
    inode.ctime_ns = apply->op->now_ns;
    apply_mark_set(apply, &inode);
    return apply_file_finish(apply, &inode);
}

/* ---------------------------------------------------------- enforcing them */

/* touch(1), and the removal of set-ID bits that precedes a write. */
static bool is_like_write(const Gabion__SetAttr *set,
                          int64_t now_ns,
                          const struct meta_inode *inode)
{
    if (set->valid == SET_ATTR_MODE) {
        return (set->mode | (inode->mode & (S_ISUID | S_ISGID))) ==
               (inode->mode & ALLPERMS);
    }
    return set->valid == (SET_ATTR_ATIME | SET_ATTR_MTIME) &&
           set->atime_ns == now_ns && set->mtime_ns == now_ns;
}

static bool may_set(const Gabion__Op *op, const struct meta_inode *inode)
{
    return op->set_attr->birth_ns == 0 &&
           (op->set_attr->valid == SET_ATTR_POLICY ||
            (!is_immutable(inode) &&
             is_like_write(op->set_attr, op->now_ns, inode)));
}

/* A gateway still records a bucket's settings, and an object's storage class.
 */
static bool may_annotate(const Gabion__Op *op, const struct meta_inode *inode)
{
    return op->manages_retention && op->annotate->set == nullptr &&
           (S_ISDIR(inode->mode) || op->annotate->keeps_ctime);
}

/* An append may need these: more room, and the removal of capabilities. */
static bool serves_append(const Gabion__Op *op)
{
    const ProtobufCBinaryData capability = wire_text("security.capability");

    if (op->body_case == GABION__OP__BODY_ALLOCATE) {
        return op->allocate->how == ALLOCATE_EXTEND ||
               op->allocate->how == ALLOCATE_KEEP;
    }
    return op->body_case == GABION__OP__BODY_REMOVE_XATTR &&
           name_order_compare(&op->remove_xattr->name, &capability) == 0;
}

int apply_flags_check_op(const Gabion__Op *op, const struct meta_inode *inode)
{
    if (!file_flags_protect(inode->file_flags) || op->ignores_flags) {
        return 0;
    }
    if (op->body_case == GABION__OP__BODY_SET_ATTR) {
        return may_set(op, inode) ? 0 : -EPERM;
    }
    if (op->body_case == GABION__OP__BODY_ANNOTATE) {
        return may_annotate(op, inode) ? 0 : -EPERM;
    }
    return !is_immutable(inode) && serves_append(op) ? 0 : -EPERM;
}

static int check_entry(const struct meta_inode *directory, uint64_t old_ino)
{
    return is_immutable(directory) ||
                   (old_ino != 0 && file_flags_protect(directory->file_flags))
               ? -EPERM
               : 0;
}

int apply_flags_check_entry(const Gabion__Op *op,
                            const struct meta_inode *directory,
                            uint64_t old_ino)
{
    return op->ignores_flags ? 0 : check_entry(directory, old_ino);
}

int apply_flags_check_step(const Gabion__TxnStep *step,
                           const struct meta_inode *inode)
{
    if (!file_flags_protect(inode->file_flags) || step->ignores_flags) {
        return 0;
    }
    return step->kind == TXN_STEP_NAME ? check_entry(inode, step->old_ino)
                                       : -EPERM;
}

static bool is_append(const Gabion__FileWrite *file, uint64_t size)
{
    return file->n_hole == 0 && !file->sets_size &&
           (file->n_extent > 0 ? file->extent[0]->offset : file->end) >= size;
}

/* Older mounts would retry for ever after any other error. */
int apply_flags_check_write(const Gabion__Op *op,
                            const Gabion__FileWrite *file,
                            const struct meta_inode *inode)
{
    if (!file_flags_protect(inode->file_flags) || op->ignores_flags ||
        (!is_immutable(inode) && is_append(file, inode->size))) {
        return 0;
    }
    return file->is_late && op->writer != 0 ? -EUCLEAN : -ESTALE;
}
