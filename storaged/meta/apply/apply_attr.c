/* The attributes of inodes: setattr, truncation and access times. */
#include <errno.h>
#include <sys/stat.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_file.h"
#include "storaged/meta/apply/apply_flags.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_prealloc.h"
#include "storaged/meta/db/meta_rewrite.h"
#include "storaged/meta/usage/rows/parents.h"

/* The attributes that decide who gains what from a privileged inode. */
constexpr unsigned SET_ATTR_PRIVILEGES =
    SET_ATTR_MODE | SET_ATTR_UID | SET_ATTR_GID | SET_ATTR_SIZE;

static int check_set_attr(const Gabion__SetAttr *op,
                          const struct meta_inode *inode)
{
    if ((op->valid & ~SET_ATTR_ALL) != 0 ||
        ((op->valid & SET_ATTR_POLICY) != 0 && !S_ISREG(inode->mode) &&
         !meta_inode_is_directory(inode))) {
        return -EINVAL;
    }
    if ((op->valid & SET_ATTR_SIZE) == 0) {
        return 0;
    }
    if (op->size > FILE_SIZE_MAX) {
        return -EFBIG;
    }
    return apply_file_check_regular(inode, -EINVAL);
}

static int set_size(struct apply *apply,
                    struct meta_inode *inode,
                    uint64_t size)
{
    int rc = apply_check_no_appends(apply, inode->ino);

    if (rc == 0 && size <= inode->size) {
        rc = meta_prealloc_remove(apply->db, inode, size, FILE_SIZE_MAX);
    }
    if (rc != 0) {
        return rc;
    }
    if (size < inode->size) {
        rc = apply_file_punch(apply, inode, size, inode->size);
    }
    if (apply_file_is_void_truncation(apply, inode, size)) {
        rc = meta_extra_keep_version(apply->db, inode->ino, 1);
    }
    if (size != inode->size ||
        apply_file_is_void_truncation(apply, inode, size)) {
        inode->data_version++;
        apply_mark_write(apply, inode);
    }
    inode->size = size;
    inode->mtime_ns = apply->op->now_ns;
    return rc;
}

static int set_mode(struct apply *apply,
                    struct meta_inode *inode,
                    uint32_t mode)
{
    inode->mode = (inode->mode & S_IFMT) | (mode & 07777u);
    return apply_chmod_acl(apply, inode);
}

int apply_set_plain(struct apply *apply,
                    const Gabion__SetAttr *op,
                    struct meta_inode *inode)
{
    int rc = meta_inode_set_birth(apply->db, inode, op->birth_ns);

    if (rc == 0 && (op->valid & SET_ATTR_MODE) != 0) {
        rc = set_mode(apply, inode, op->mode);
    }
    if ((op->valid & SET_ATTR_UID) != 0) {
        inode->uid = op->uid;
    }
    if ((op->valid & SET_ATTR_GID) != 0) {
        inode->gid = op->gid;
    }
    if ((op->valid & SET_ATTR_ATIME) != 0) {
        inode->atime_ns = op->atime_ns;
    }
    if ((op->valid & SET_ATTR_MTIME) != 0) {
        inode->mtime_ns = op->mtime_ns;
    }
    apply_mark_set(apply, inode);
    return rc == 0 && (op->valid & SET_ATTR_PRIVILEGES) != 0
               ? apply_privileges_strip(apply, inode)
               : rc;
}

/* Existing data is re-encoded in the background. The default may have changed
 * since a file that follows it was written. */
static int set_policy(struct apply *apply,
                      struct meta_inode *inode,
                      uint32_t policy)
{
    bool renews_default = policy == 0 && meta_db_feature_level(apply->db) >=
                                             FEATURE_LEVEL_COHERENCE;
    bool is_other =
        (inode->policy != policy || renews_default) && inode->allocated > 0;

    inode->policy = policy;
    return is_other ? meta_rewrite_enqueue(apply->db, inode->ino,
                                           META_REWRITE_CODING)
                    : 0;
}

/* No attribute changes, so a retained file allows it too. */
static int count_in(struct apply *apply, const Gabion__SetAttr *op)
{
    struct meta_inode inode;
    int rc = op->valid == 0 ? apply_get_inode(apply, op->ino, &inode) : -EINVAL;

    if (rc == 0) {
        rc = parents_count_in(apply->db, &inode, op->counts_in);
    }
    return rc != 0 ? rc : apply_file_finish(apply, &inode);
}

int apply_set_attr(struct apply *apply, const Gabion__SetAttr *op)
{
    struct meta_inode inode;
    int rc;

    if (op->flags_mask != 0) {
        return apply_flags_set(apply, op);
    }
    if (op->counts_in != 0) {
        return count_in(apply, op);
    }
    rc = apply_get_mutable(apply, op->ino, &inode);
    /* What a conversion has left in the trash can still be encrypted. */
    if (rc == -EROFS && inode.nlink == 0 && op->valid == SET_ATTR_POLICY) {
        rc = 0;
    }
    if (rc == 0) {
        rc = check_set_attr(op, &inode);
    }
    if (rc == 0 && (op->valid & SET_ATTR_PRIVILEGES) != 0) {
        rc = apply_privileges_check(apply, &inode);
    }
    if (rc == 0) {
        rc = apply_check_late(apply, &inode);
    }
    if (rc == 0 && (op->valid & SET_ATTR_SIZE) != 0) {
        rc = set_size(apply, &inode, op->size);
    }
    if (rc == 0) {
        rc = apply_set_plain(apply, op, &inode);
    }
    if (rc == 0 && (op->valid & SET_ATTR_POLICY) != 0) {
        rc = set_policy(apply, &inode, op->policy);
    }
    if (rc != 0) {
        return rc;
    }
    if (op->valid != 0) {
        inode.ctime_ns = apply->op->now_ns;
    }
    return apply_file_finish(apply, &inode);
}

int apply_note_reads(struct apply *apply, const Gabion__NoteReads *op)
{
    struct meta_inode inode;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_ino; i++) {
        rc = meta_inode_get(apply->db, op->ino[i], &inode);
        if (rc == 0 && inode.atime_ns < op->atime_ns[i] &&
            inode.ctime_ns < op->atime_ns[i]) {
            inode.atime_ns = op->atime_ns[i];
            rc = meta_inode_put_atime(apply->db, &inode);
        }
        if (rc == 0 && op->tier != GABION__TIER__TIER_NONE &&
            policy_has_tiers(inode.policy) && inode.allocated > 0) {
            rc = meta_rewrite_enqueue_tier(apply->db, inode.ino,
                                           op->tier == GABION__TIER__TIER_HOT
                                               ? META_REWRITE_HOT
                                               : META_REWRITE_COLD);
        }
        rc = rc == -ENOENT ? 0 : rc;
    }
    return rc;
}
