/* The whole-file ops: CreateDraft, Publish, Remove, Annotate and SetRetention.
 * Publish and Remove run as the steps of a transaction (whole_steps.h), here
 * without locks or an intent. */
#include <errno.h>
#include <sys/stat.h>

#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/apply/apply_flags.h"
#include "storaged/meta/apply/apply_part.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/apply/name_edit.h"
#include "storaged/meta/apply/whole_steps.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_purge.h"
#include "storaged/meta/db/meta_retention.h"

int apply_create_draft(struct apply *apply, const Gabion__CreateDraft *op)
{
    struct meta_inode inode = apply_new_file(apply, op->ino, op->policy);
    int rc;

    if (!apply_is_reserved(apply->db, op->ino)) {
        return -EINVAL;
    }
    if (meta_lock_on_inode(apply->db, op->ino, nullptr)) {
        return -EINPROGRESS;
    }
    rc = meta_inode_insert(apply->db, &inode);
    if (rc == 0) {
        rc = name_edit_begin_draft(apply, &inode);
    }
    return rc != 0 ? rc : apply_add_attr(apply, &inode);
}

/* Errors: -ERR_CROSS_SHARD a step belongs to another shard; those of
 * part_check() */
static int run_steps(struct apply *apply, struct whole_steps *steps)
{
    Gabion__TxnStep *pointers[WHOLE_STEPS_MAX];
    Gabion__TxnPrepare part;
    struct part_attrs answers;
    int rc;

    whole_steps_set_rights(steps, apply->op);
    for (size_t i = 0; i < steps->n; i++) {
        if (!meta_db_owns(apply->db, steps->steps[i].ino)) {
            return -ERR_CROSS_SHARD;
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

int apply_publish(struct apply *apply, const Gabion__Publish *op)
{
    struct whole_steps steps;
    struct meta_dentry dentry;
    int rc = name_edit_get_entry(apply, op->parent, &op->name, &dentry);

    if (rc != 0) {
        return rc;
    }
    whole_steps_of_publish(apply->op->publish, dentry.ino, dentry.type, &steps);
    return run_steps(apply, &steps);
}

int apply_remove(struct apply *apply, const Gabion__Remove *op)
{
    struct whole_steps steps;
    struct meta_dentry dentry;
    int rc = name_edit_get_entry(apply, op->parent, &op->name, &dentry);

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

    if (rc == 0 && meta_purge_is_sealing(op) &&
        meta_db_feature_level(apply->db) >= FEATURE_LEVEL_DORMANCY) {
        rc = meta_purge_seal(apply->db, op);
        return rc != 0 ? rc : apply_add_attr(apply, &inode);
    }
    /* A file from O_TMPFILE gets its xattrs before its name. */
    if (rc == 0 && inode.nlink == 0) {
        rc = inode.parent != 0 ? name_edit_check_draft(apply, &inode) : -ENOENT;
    }
    if (rc != 0) {
        return rc;
    }
    if (meta_inode_is_sealed(&inode)) {
        return -EROFS;
    }
    if (meta_inode_is_retained(&inode) && !apply->op->manages_retention) {
        return -EPERM;
    }
    rc = apply_flags_check_op(apply->op, &inode);
    if (rc == 0 && op->set != nullptr) {
        rc = apply_privileges_check(apply, &inode);
    }
    if (rc == 0) {
        rc = meta_extra_check_annotation(apply->db, op->ino, &op->expected);
    }
    if (rc == 0) {
        rc = meta_extra_annotate(apply->db, &inode, &op->annotation);
    }
    if (rc == 0 && op->set != nullptr) {
        rc = apply_set_plain(apply, op->set, &inode);
    }
    if (rc != 0) {
        return rc;
    }
    if (!op->keeps_ctime || op->set != nullptr) {
        inode.ctime_ns = apply->op->now_ns;
        apply_feed_mark(apply, &inode, RECORD_HAS_ATTR);
    }
    rc = meta_inode_put(apply->db, &inode);
    return rc != 0 ? rc : apply_add_attr(apply, &inode);
}

static int change_seal(struct meta_inode *inode, Gabion__PinChange change)
{
    inode->flags &= ~META_INODE_SEALS;
    if (change == GABION__PIN_CHANGE__PIN_UNSEAL) {
        return 0;
    }
    inode->flags |= change == GABION__PIN_CHANGE__PIN_RETIRE
                        ? META_INODE_SEALS
                        : META_INODE_SEALED;
    return meta_inode_is_retained(inode) ? -EPERM : 0;
}

static int mark_replaced(struct meta_inode *inode, Gabion__PinChange change)
{
    uint32_t replaced = change == GABION__PIN_CHANGE__PIN_REPLACE
                            ? GABION__REPLACED__REPLACED_ITSELF
                            : GABION__REPLACED__REPLACED_IF_PARENT;

    inode->flags &= ~META_INODE_REPLACED;
    inode->flags |= replaced << META_INODE_REPLACED_SHIFT;
    return meta_inode_is_directory(inode) ? 0 : -EINVAL;
}

bool apply_seal_bars_step(const struct meta_inode *inode,
                          const Gabion__TxnStep *step)
{
    if (!meta_inode_is_sealed(inode) || step->kind == TXN_STEP_READ) {
        return false;
    }
    if (meta_inode_must_stay(inode)) {
        return true;
    }
    switch (step->kind) {
    case TXN_STEP_NAME:
        return step->new_ino != 0;
    case TXN_STEP_MOVE:
        return step->lost_parent != step->gained_parent;
    default:
        return step->kind != TXN_STEP_DROP;
    }
}

/* Errors: -EINVAL the op is for another type of inode; -EIDRM, -EPERM, -EROFS
 */
static int retain(struct apply *apply,
                  const Gabion__SetRetention *op,
                  struct meta_inode *inode)
{
    int rc;

    if (op->pin >= GABION__PIN_CHANGE__PIN_REPLACE) {
        return mark_replaced(inode, op->pin);
    }
    if (op->pin >= GABION__PIN_CHANGE__PIN_SEAL) {
        return change_seal(inode, op->pin);
    }
    if (meta_inode_is_sealed(inode)) {
        return -EROFS;
    }
    if (op->retention == nullptr && meta_inode_is_directory(inode)) {
        meta_retention_change_pin(apply->db, inode, op);
        return 0;
    }
    if (op->retention == nullptr || !S_ISREG(inode->mode)) {
        return -EINVAL;
    }
    rc = apply_check_version(apply, inode, op->content_version);
    return rc != 0 ? rc : meta_retention_change(apply->db, inode, op);
}

int apply_set_retention(struct apply *apply, const Gabion__SetRetention *op)
{
    struct meta_inode inode;
    int rc = apply_get_inode(apply, op->ino, &inode);

    if (rc != 0 || inode.nlink == 0) {
        return rc != 0 ? rc : -ENOENT;
    }
    rc = inode.lease == 0 ? retain(apply, op, &inode) : -EBUSY;
    if (rc == 0 && op->pin == GABION__PIN_CHANGE__PIN_SEAL) {
        rc = apply_feed_seal(apply, &inode);
    }
    if (rc == 0) {
        rc = meta_inode_put(apply->db, &inode);
    }
    return rc != 0 ? rc : apply_add_attr(apply, &inode);
}

/* ---------------------------------------- steps, also those of transactions */

constexpr unsigned FIRST_VERSION = 1;

struct meta_inode apply_new_file(const struct apply *apply,
                                 uint64_t ino,
                                 uint32_t policy)
{
    return (struct meta_inode){ .ino = ino,
                                .mode = S_IFREG | 0600u,
                                .atime_ns = apply->op->now_ns,
                                .mtime_ns = apply->op->now_ns,
                                .ctime_ns = apply->op->now_ns,
                                .birth_ns = meta_inode_birth(apply->db,
                                                             apply->op->now_ns),
                                .data_version = FIRST_VERSION,
                                .policy = policy };
}

/* -------------------------------------------------------------- conditions */

int apply_check_version(struct apply *apply,
                        const struct meta_inode *inode,
                        uint64_t content_version)
{
    struct meta_extra extra;
    int rc;

    if (content_version == 0) {
        return 0;
    }
    rc = meta_extra_get(apply->db, inode, &extra);
    return rc == 0 && extra.content_version != content_version ? -EIDRM : rc;
}

int apply_check_condition(struct apply *apply,
                          const struct meta_inode *inode,
                          const Gabion__Condition *condition)
{
    int rc = apply_check_version(apply, inode, condition->content_version);

    if (rc == 0 && condition->attr_version_below != 0 &&
        inode->last_set.version >= condition->attr_version_below) {
        return -EUCLEAN;
    }
    if (rc == 0 && condition->checks_annotation) {
        rc = meta_extra_check_annotation(apply->db, inode->ino,
                                         &condition->annotation);
    }
    return rc == -EIDRM ? -EUCLEAN : rc;
}

/* -------------------------------------------------------------- publishing */

static int check_new(struct apply *apply, const Gabion__Publish *op)
{
    if (!apply_is_reserved(apply->db, op->ino)) {
        return -EINVAL;
    }
    return op->content != nullptr ? apply_check_content(apply, op->content) : 0;
}

static int check_draft(struct apply *apply, const struct meta_inode *inode)
{
    struct meta_extra extra;
    int rc = meta_extra_get(apply->db, inode, &extra);

    if (rc != 0 || extra.draft == META_DRAFT_OPEN) {
        return rc;
    }
    return extra.draft == META_DRAFT_NO ? -EEXIST : -EIDRM;
}

static int check_linked(struct apply *apply,
                        const Gabion__Publish *op,
                        const struct meta_inode *inode)
{
    int rc;

    if (!S_ISREG(inode->mode)) {
        return -EINVAL;
    }
    if (inode->nlink == 0) {
        return -EIDRM;
    }
    if (meta_inode_is_retained(inode) && op->properties != nullptr) {
        return -EPERM;
    }
    rc = op->from_parent != 0 ? name_edit_check_move(inode) : 0;
    if (rc == 0) {
        rc = apply_check_version(apply, inode, op->content_version);
    }
    return rc != 0 || op->from_parent != 0
               ? rc
               : name_edit_check_link(apply, inode, nullptr);
}

int apply_publish_check(struct apply *apply,
                        const Gabion__Publish *op,
                        const struct meta_inode *inode)
{
    switch (op->source) {
    case GABION__PUBLISH_SOURCE__PUBLISH_NEW:
        return check_new(apply, op);
    case GABION__PUBLISH_SOURCE__PUBLISH_DRAFT:
        return check_draft(apply, inode);
    default:
        return check_linked(apply, op, inode);
    }
}

static int write_new(struct apply *apply,
                     const Gabion__Publish *op,
                     struct meta_inode *inode)
{
    int rc = 0;

    if (op->content != nullptr) {
        rc = apply_write_content(apply, op->content, inode);
    }
    inode->parent = op->parent;
    return rc != 0 ? rc : meta_inode_insert(apply->db, inode);
}

static int write_draft(struct apply *apply, struct meta_inode *inode)
{
    int rc = name_edit_end_draft(apply, inode, true);

    return rc != 0 ? rc : meta_inode_put(apply->db, inode);
}

static int write_inode(struct apply *apply,
                       const Gabion__Publish *op,
                       struct meta_inode *inode)
{
    switch (op->source) {
    case GABION__PUBLISH_SOURCE__PUBLISH_NEW:
        return write_new(apply, op, inode);
    case GABION__PUBLISH_SOURCE__PUBLISH_DRAFT:
        return write_draft(apply, inode);
    default:
        return meta_inode_put(apply->db, inode);
    }
}

/* Give a new file its ACL, before its inode is written. */
static int write_acl(struct apply *apply,
                     const Gabion__Publish *op,
                     struct meta_inode *inode)
{
    struct apply_acl acl = { 0 };

    if (op->source == GABION__PUBLISH_SOURCE__PUBLISH_LINKED ||
        op->properties == nullptr || op->properties->access_acl.len == 0 ||
        inode->n_xattrs > 0) {
        return 0;
    }
    acl.access = op->properties->access_acl.data;
    acl.size = op->properties->access_acl.len;
    inode->n_xattrs = 1;
    return apply_write_acl(apply, inode->ino, &acl);
}

static int write_published(struct apply *apply,
                           const Gabion__Publish *op,
                           struct meta_inode *inode)
{
    int rc = write_acl(apply, op, inode);

    if (rc == 0 && op->properties != nullptr &&
        op->properties->retention != nullptr) {
        rc = meta_retention_begin(apply->db, inode, op->properties->retention);
    }
    if (rc == 0) {
        rc = write_inode(apply, op, inode);
    }
    if (rc != 0 || op->properties == nullptr) {
        return rc;
    }
    rc = apply_chmod_acl(apply, inode);
    return rc != 0 ? rc
                   : meta_extra_annotate(apply->db, inode,
                                         &op->properties->annotation);
}

int apply_publish_file(struct apply *apply,
                       const Gabion__Publish *op,
                       struct meta_inode *inode)
{
    const struct entry_name from = { op->from_parent, &op->from_name };
    const struct entry_name to = { op->parent, &op->name };
    int rc = from.parent != 0
                 ? name_edit_move(apply, inode, to.parent, from, to)
                 : name_edit_link(apply, inode, to, nullptr, op->arrives);

    if (op->properties != nullptr) {
        inode->mode = S_IFREG | op->properties->mode;
        inode->uid = op->properties->uid;
        inode->gid = op->properties->gid;
        inode->mtime_ns = apply->op->now_ns;
        rc = rc != 0 ? rc : apply_privileges_strip(apply, inode);
    }
    return rc != 0 || apply->is_trial ? rc : write_published(apply, op, inode);
}
