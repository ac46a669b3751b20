/* Ranges of files: fallocate(2) and clones. */
#include "storaged/meta/apply/apply_file.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/bounds.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/db/meta_cut.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_prealloc.h"
#include "storaged/meta/db/meta_rewrite.h"

int apply_file_touch(const struct apply *apply, struct meta_inode *inode)
{
    inode->data_version++;
    apply_mark_write(apply, inode);
    inode->mtime_ns = apply->op->now_ns;
    inode->ctime_ns = apply->op->now_ns;
    return apply_privileges_strip(apply, inode);
}

int apply_file_punch(struct apply *apply,
                     struct meta_inode *inode,
                     uint64_t from,
                     uint64_t to)
{
    uint64_t budget = META_CUT_ROWS_MAX;

    return meta_cut_punch(apply->db, inode, from, to, &budget);
}

int apply_file_insert(struct apply *apply,
                      struct meta_inode *inode,
                      const struct meta_extent *extent)
{
    int rc = meta_extent_insert(apply->db, inode->ino, extent);

    inode->allocated += extent->length;
    return rc != 0 ? rc
                   : meta_prealloc_note_extent(apply->db, inode, extent->offset,
                                               extent->offset + extent->length);
}

int apply_file_finish(struct apply *apply, const struct meta_inode *inode)
{
    int rc = meta_inode_put(apply->db, inode);

    return rc != 0 ? rc : apply_add_attr(apply, inode);
}

int apply_file_check_regular(const struct meta_inode *inode, int other)
{
    if (S_ISREG(inode->mode)) {
        return 0;
    }
    return meta_inode_is_directory(inode) ? -EISDIR : other;
}

bool apply_file_is_void_truncation(const struct apply *apply,
                                   const struct meta_inode *inode,
                                   uint64_t size)
{
    return size == inode->size &&
           meta_db_feature_level(apply->db) >= FEATURE_LEVEL_GRANTS;
}

/* ---------------------------------------------------------------- allocate */

static int check_allocate(const Gabion__Allocate *op,
                          const struct meta_inode *inode)
{
    if (op->how < ALLOCATE_EXTEND || op->how > ALLOCATE_KEEP ||
        op->length == 0) {
        return -EINVAL;
    }
    if (!bounds_contain(FILE_SIZE_MAX, op->offset, op->length)) {
        return -EFBIG;
    }
    return apply_file_check_regular(inode, -ENODEV);
}

int apply_allocate(struct apply *apply, const Gabion__Allocate *op)
{
    bool extends =
        op->how == ALLOCATE_EXTEND || op->how == ALLOCATE_ZERO_EXTEND;
    uint64_t end = op->offset + op->length;
    struct meta_inode inode;
    int rc = apply_get_mutable(apply, op->ino, &inode);

    if (rc == 0) {
        rc = check_allocate(op, &inode);
    }
    if (rc == 0) {
        rc = apply_check_no_appends(apply, inode.ino);
    }
    if (rc == 0 && op->how != ALLOCATE_EXTEND && op->how != ALLOCATE_KEEP) {
        rc = apply_file_punch(apply, &inode, op->offset, end);
    } else if (rc == 0 && (!extends || end <= inode.size)) {
        rc = meta_extra_keep_version(apply->db, inode.ino, 1);
    }
    /* As on ext4, a punched hole ends with the file. */
    if (rc == 0) {
        rc = op->how == ALLOCATE_PUNCH
                 ? meta_prealloc_remove(apply->db, &inode, op->offset,
                                        MIN(end, inode.size))
                 : meta_prealloc_add(apply->db, &inode, op->offset, end,
                                     op->reserves);
    }
    if (rc != 0) {
        return rc;
    }
    if (extends && end > inode.size) {
        inode.size = end;
    }
    rc = apply_file_touch(apply, &inode);
    return rc != 0 ? rc : apply_file_finish(apply, &inode);
}

/* ---------------------------------------------------------------- clone */

/* Put the collected extents of a range that began at `source_offset` into the
 * range of the same length at `offset`. */
static int put_clone(struct apply *apply,
                     const Gabion__Clone *op,
                     const struct meta_extent_list *list,
                     uint64_t length,
                     struct meta_inode *inode)
{
    uint64_t end = op->offset + length;
    int rc = meta_cut_clear(apply->db, inode, op->offset, end);

    for (size_t i = 0; rc == 0 && i < list->n; i++) {
        struct meta_extent extent = list->extents[i];

        extent.offset = extent.offset - op->source_offset + op->offset;
        rc = apply_file_insert(apply, inode, &extent);
    }
    inode->size = end > inode->size ? end : inode->size;
    rc = rc != 0 ? rc : apply_file_touch(apply, inode);
    return rc != 0 ? rc : meta_inode_put(apply->db, inode);
}

static int clone_range(struct apply *apply,
                       const Gabion__Clone *op,
                       uint64_t *length,
                       struct meta_inode *inode)
{
    struct meta_extent_list list = { 0 };
    uint64_t end = op->offset + *length;
    uint64_t to;
    int rc = meta_cut_limit(apply->db, op->ino, op->offset, &end);

    if (rc == 0) {
        rc = meta_cut_collect(apply->db, op->source, op->source_offset,
                              op->source_offset + (end - op->offset), &list,
                              &to);
    }
    if (rc == 0) {
        *length = to - op->source_offset;
        rc = put_clone(apply, op, &list, *length, inode);
    }
    if (rc == 0) {
        rc = meta_rewrite_enqueue_copy(apply->db, op->source, op->ino);
    }
    meta_extent_list_close(&list);
    return rc;
}

/* Errors: -EISDIR, -EINVAL, -EFBIG; -EOPNOTSUPP the policies differ.
 * `*ret_length` is cut at the source's end. */
static int check_clone(const Gabion__Clone *op,
                       const struct meta_inode *source,
                       const struct meta_inode *inode,
                       uint64_t *ret_length)
{
    uint64_t length = op->length;
    int rc = apply_file_check_regular(source, -EINVAL);

    if (rc == 0) {
        rc = apply_file_check_regular(inode, -EINVAL);
    }
    if (rc != 0) {
        return rc;
    }
    if (source->policy != inode->policy) {
        return -EOPNOTSUPP;
    }
    if (op->source_offset >= source->size) {
        length = 0;
    } else if (length > source->size - op->source_offset) {
        length = source->size - op->source_offset;
    }
    if (!bounds_contain(FILE_SIZE_MAX, op->offset, length)) {
        return -EFBIG;
    }
    if (op->source == op->ino && op->offset < op->source_offset + length &&
        op->source_offset < op->offset + length) {
        return -EINVAL;
    }
    *ret_length = length;
    return 0;
}

int apply_clone_local(struct apply *apply, const Gabion__Clone *op)
{
    struct meta_inode source;
    struct meta_inode inode;
    uint64_t length = 0;
    int rc = meta_db_owns(apply->db, op->source)
                 ? apply_get_inode(apply, op->source, &source)
                 : -EXDEV; /* that needs loans: apply_loan.c */

    if (rc == 0) {
        rc = apply_get_mutable(apply, op->ino, &inode);
    }
    if (rc == 0) {
        rc = apply_check_version(apply, &source, op->source_version);
    }
    if (rc == 0) {
        rc = check_clone(op, &source, &inode, &length);
    }
    if (rc == 0) {
        rc = apply_check_no_appends(apply, inode.ino);
    }
    if (rc == 0 && length > 0) {
        rc = clone_range(apply, op, &length, &inode);
    }
    if (rc != 0) {
        return rc;
    }
    apply->result->length = length;
    rc = apply_add_attr(apply, &inode);
    if (rc == 0) {
        rc = apply_add_attr(apply, op->source == op->ino ? &inode : &source);
    }
    return rc;
}
