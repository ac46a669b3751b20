/* The whole-file ops: CreateDraft, Publish, Remove and Annotate. Publish and
 * Remove run as the steps of a transaction (whole_steps.h), here without locks
 * or an intent. */
#include <errno.h>

#include "storaged/meta/apply/apply_part.h"
#include "storaged/meta/apply/whole_steps.h"
#include "storaged/meta/db/meta_extra.h"

int apply_create_draft(struct apply *apply, const Gabion__CreateDraft *op)
{
    struct meta_inode inode = apply_new_file(apply, op->ino, op->policy);
    const struct meta_extra extra = { .content_version = inode.data_version,
                                      .draft = META_DRAFT_OPEN };
    int rc;

    if (!apply_is_reserved(apply->db, op->ino)) {
        return -EINVAL;
    }
    if (meta_lock_on_inode(apply->db, op->ino, NULL)) {
        return -EINPROGRESS;
    }
    rc = meta_inode_insert(apply->db, &inode);
    if (rc == 0) {
        rc = apply_make_orphan(apply, &inode);
    }
    if (rc == 0) {
        rc = meta_extra_put(apply->db, &inode, &extra);
    }
    return rc != 0 ? rc : apply_add_attr(apply, &inode);
}

/* Read an entry, regardless of locks and leases, which the steps check. If the
 * name does not exist, `ret_dentry->ino` is 0. */
static int peek(struct apply *apply,
                uint64_t parent,
                const ProtobufCBinaryData *name,
                struct meta_dentry *ret_dentry)
{
    int rc = meta_dentry_get(apply->db, parent, name, ret_dentry);

    if (rc == -ENOENT) {
        *ret_dentry = (struct meta_dentry){ .ino = 0 };
        return 0;
    }
    return rc;
}

/* Errors: -EREMOTE a step belongs to another shard; those of part_check() */
static int run_steps(struct apply *apply, struct whole_steps *steps)
{
    Gabion__TxnStep *pointers[WHOLE_STEPS_MAX];
    Gabion__TxnPrepare part;
    struct part_attrs answers;
    int rc;

    for (size_t i = 0; i < steps->n; i++) {
        if (!meta_db_owns(apply->db, steps->steps[i].ino)) {
            return -EREMOTE;
        }
        pointers[i] = &steps->steps[i];
    }
    /* No transaction has number 0, so all locks count as foreign. */
    part = part_of_op(apply, 0, pointers, steps->n);
    rc = part_check(apply, &part, &answers);
    if (rc == 0) {
        rc = part_execute(apply, &part, &answers);
    }
    return rc != 0 ? rc : part_add_attrs(apply, &answers, false);
}

int apply_publish(struct apply *apply, Gabion__Publish *op)
{
    struct whole_steps steps;
    struct meta_dentry dentry;
    int rc = peek(apply, op->parent, &op->name, &dentry);

    if (rc != 0) {
        return rc;
    }
    whole_steps_of_publish(op, dentry.ino, dentry.type, &steps);
    return run_steps(apply, &steps);
}

int apply_remove(struct apply *apply, const Gabion__Remove *op)
{
    struct whole_steps steps;
    struct meta_dentry dentry;
    int rc = peek(apply, op->parent, &op->name, &dentry);

    if (rc != 0) {
        return rc;
    }
    whole_steps_of_remove(op, dentry.ino, dentry.type, &steps);
    return run_steps(apply, &steps);
}

int apply_annotate(struct apply *apply, const Gabion__Annotate *op)
{
    struct meta_inode inode;
    int rc = apply_get_inode(apply, op->ino, &inode);

    if (rc != 0 || inode.nlink == 0) {
        return rc != 0 ? rc : -ENOENT;
    }
    rc = meta_extra_check_annotation(apply->db, op->ino, &op->expected);
    if (rc == 0) {
        rc = meta_extra_annotate(apply->db, op->ino, &op->annotation);
    }
    if (rc == 0 && op->set != NULL) {
        rc = apply_set_plain(apply, op->set, &inode);
    }
    if (rc != 0) {
        return rc;
    }
    inode.ctime_ns = apply->op->now_ns;
    rc = meta_inode_put(apply->db, &inode);
    return rc != 0 ? rc : apply_add_attr(apply, &inode);
}
