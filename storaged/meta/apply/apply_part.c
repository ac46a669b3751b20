/* Checks and executes the steps that one shard has in a transaction.
 *
 * Take an unlink whose file is in this shard, and whose directory is in
 * another. This shard's part is one step, a drop. When the Prepare is applied,
 * part_check_prefix() calls go_through() for a *trial*. do_drop() reads the
 * inode with get_target(), checks that it may lose a name, and has name_edit.c
 * unlink a copy in memory. Later steps see that copy, and answer() reports it
 * for the client's result. No row has changed. apply_intent.c then stores the
 * steps and locks the inode. After the commit, part_execute() goes through the
 * same steps again. This time the edits write their rows, and write_inode()
 * writes each changed inode after the last step of its op.
 *
 * The coordinator's own part of a batch, and a Publish or Remove within one
 * shard, have both passes in one log entry, and so need no locks.
 *
 * What can go wrong:
 *
 * - Another transaction has a lock, or another session a lease. The trial fails
 *   with EINPROGRESS, and the coordinator aborts and tries again.
 * - A name no longer refers to the inode that the plan expects. The trial fails
 *   with EAGAIN, and the op is planned again. If the client has stated the
 *   inode, the op fails with TxnStep.mismatch instead (do_step()).
 * - A later op of a batch is refused. Only the ops before it are prepared.
 * - The execution fails. It must not refuse, because other shards may have
 *   executed their parts, and the locks have preserved what the trial found. So
 *   a failure means a damaged database or disk, and stops the replica.
 *
 * Steps come from peers and from stored intents, so no assertion depends on
 * what they contain. */
#include "storaged/meta/apply/apply_part.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "storaged/meta/apply/apply_encryption.h"
#include "storaged/meta/apply/apply_feed.h"
#include "storaged/meta/apply/apply_flags.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/apply/name_edit.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_retention.h"

/* An inode that steps change: in memory until all have been gone through. */
struct work_inode {
    struct meta_inode inode;
    const Gabion__TxnInode *inserted; /* borrowed; NULL it was there */
    bool is_dropped;                  /* has lost a name */
    bool is_changed;
};

/* A part being gone through. */
struct work {
    struct apply *apply; /* borrowed */
    struct meta_part_id id;
    struct work_inode *inodes; /* owned: room for one per step */
    size_t n;
    const Gabion__TxnPrepare *prepare; /* borrowed */
    size_t n_earlier; /* steps of the batch's ops before the current one */
};

/* ------------------------------------------------------------------ inodes */

static struct work_inode *find(struct work *work, uint64_t ino)
{
    for (size_t i = 0; i < work->n; i++) {
        if (work->inodes[i].inode.ino == ino) {
            return &work->inodes[i];
        }
    }
    return nullptr;
}

/* Each step adds at most one inode. */
static struct work_inode *add(struct work *work, struct meta_inode inode)
{
    assert(work->n < work->prepare->n_step);
    work->inodes[work->n] = (struct work_inode){ .inode = inode };
    return &work->inodes[work->n++];
}

/* The inode as earlier steps have left it. Errors: -ENOENT, -EINPROGRESS */
static int get(struct work *work, uint64_t ino, struct work_inode **ret_inode)
{
    struct apply *apply = work->apply;
    struct meta_inode inode;
    int rc;

    *ret_inode = find(work, ino);
    if (*ret_inode != nullptr) {
        return 0;
    }
    if (apply->is_trial && meta_lock_on_inode(apply->db, ino, &work->id)) {
        return -EINPROGRESS;
    }
    rc = meta_inode_get(apply->db, ino, &inode);
    if (rc == 0 && apply->is_trial) {
        rc = apply_check_lease(apply, &inode);
    }
    if (rc == 0) {
        *ret_inode = add(work, inode);
    }
    return rc;
}

/* As get(), for an inode that the plan has found under a name. No name in it
 * may be locked, so that the reported attributes stay right. Errors:
 * -EINPROGRESS, -EUCLEAN; -EAGAIN it has no name any more */
static int get_target(struct work *work,
                      uint64_t ino,
                      struct work_inode **ret_inode)
{
    int rc = get(work, ino, ret_inode);

    if (rc == 0 && (*ret_inode)->inode.nlink == 0) {
        rc = -ENOENT;
    }
    if (rc == 0 && work->apply->is_trial &&
        meta_lock_below(work->apply->db, ino, &work->id)) {
        rc = -EINPROGRESS;
    }
    if (rc == 0) {
        rc = apply_check_late(work->apply, &(*ret_inode)->inode);
    }
    return rc == -ENOENT ? -EAGAIN : rc;
}

/* ------------------------------------------------------------------ steps */

bool part_is_same_name(const Gabion__TxnStep *a, const Gabion__TxnStep *b)
{
    return a->kind == TXN_STEP_NAME && b->kind == TXN_STEP_NAME &&
           a->ino == b->ino && a->name.len == b->name.len &&
           memcmp(a->name.data, b->name.data, a->name.len) == 0;
}

/* The step's entry as the earlier ops of a batch leave it. If there is none,
 * `ret_dentry->ino` is 0. */
static int get_entry(const struct work *work,
                     const Gabion__TxnStep *step,
                     struct meta_dentry *ret_dentry)
{
    assert(work->apply->is_trial || work->n_earlier == 0);
    for (size_t i = work->n_earlier; i-- > 0;) {
        const Gabion__TxnStep *earlier = work->prepare->step[i];

        if (part_is_same_name(earlier, step)) {
            *ret_dentry = (struct meta_dentry){ .ino = earlier->new_ino,
                                                .type = earlier->new_type };
            return 0;
        }
    }
    return name_edit_get_entry(work->apply, step->ino, &step->name, ret_dentry);
}

/* The other names of a directory can change while a part is prepared. Its times
 * must not go back when the part is executed after such an op. */
static int set_entry(const struct apply *apply,
                     const Gabion__TxnStep *step,
                     const struct meta_dentry *old,
                     struct meta_inode *directory)
{
    int64_t ctime_ns = directory->ctime_ns;
    int rc;

    assert(old->ino == step->old_ino && step->refuse == 0);
    rc = name_edit_set_entry(apply, directory, old, step->new_ino,
                             step->new_type);
    if (step->prepared_ctime_ns != 0 && step->prepared_ctime_ns != ctime_ns &&
        ctime_ns > directory->ctime_ns) {
        directory->mtime_ns = ctime_ns;
        directory->ctime_ns = ctime_ns;
    }
    return rc;
}

static int do_name(struct work *work, const Gabion__TxnStep *step)
{
    struct apply *apply = work->apply;
    struct meta_dentry dentry;
    struct work_inode *directory;
    int rc = get(work, step->ino, &directory);

    if (rc == 0 && !meta_inode_is_directory(&directory->inode)) {
        rc = -ENOTDIR;
    }
    if (rc == 0 && directory->inode.nlink == 0) {
        rc = -ENOENT;
    }
    if (rc == 0 && work->apply->is_trial &&
        meta_lock_on_name(apply->db, step->ino, &step->name, &work->id)) {
        rc = -EINPROGRESS;
    }
    if (rc == 0) {
        rc = get_entry(work, step, &dentry);
    }
    if (rc != 0) {
        return rc;
    }
    if (dentry.ino != step->old_ino) {
        if (step->mismatch == EEXIST && dentry.ino == step->new_ino) {
            apply->result->ino = dentry.ino; /* the op was applied before */
        }
        return -EAGAIN;
    }
    if (step->refuse != 0 || step->old_ino == step->new_ino) {
        return -(int)step->refuse;
    }
    directory->is_changed = true;
    rc = apply_flags_check_step(step, &directory->inode);
    return rc != 0 ? rc : set_entry(apply, step, &dentry, &directory->inode);
}

static int do_insert(struct work *work, const Gabion__TxnStep *step)
{
    struct work_inode *inode;
    int rc = get(work, step->ino, &inode);

    if (rc != -ENOENT) {
        return rc == 0 ? -EEXIST : rc;
    }
    if (work->apply->is_trial &&
        !apply_is_reserved(work->apply->db, step->ino)) {
        return -EINVAL;
    }
    inode = add(work, apply_inode_of_attr(step->inode->attr));
    inode->inode.n_xattrs = (uint32_t)(step->inode->access_acl.len > 0) +
                            (uint32_t)(step->inode->default_acl.len > 0);
    inode->inode.next_cookie = 1;
    inode->inode.birth_ns =
        meta_inode_birth(work->apply->db, inode->inode.birth_ns);
    inode->inserted = step->inode;
    inode->is_changed = true;
    return meta_inode_is_directory(&inode->inode)
               ? parents_add(work->apply->db, &inode->inode,
                             inode->inode.parent, nullptr)
               : 0;
}

/* This step writes its inode itself. The previous one has named it, unless a
 * move of slots has separated the two since the op was deferred. */
static int do_mkdir(struct work *work, const Gabion__TxnStep *step)
{
    struct apply *apply = work->apply;
    const struct work_inode *parent = find(work, step->create->parent);
    struct work_inode *made;
    int rc = get(work, step->ino, &made);

    if (rc == 0) {
        apply->result->ino = step->ino; /* the op was applied before */
        return -EEXIST;
    }
    if (rc != -ENOENT || parent == nullptr) {
        return rc != -ENOENT ? rc : -ERR_SLOT_MOVED;
    }
    made = add(work, apply_new_inode(apply, step->create, &parent->inode));
    if (apply->is_trial) {
        return apply_is_reserved(apply->db, step->ino) ? 0 : -EINVAL;
    }
    if (meta_db_session(apply->db, apply->op->session) == nullptr) {
        made->inode.lease = 0; /* it has ended since the part was prepared */
    }
    return apply_insert_inode(apply, step->create, &parent->inode,
                              &made->inode);
}

/* No check of a later step depends on these attributes, so a trial omits them.
 */
static int do_set_attr(struct work *work, const Gabion__TxnStep *step)
{
    struct apply *apply = work->apply;
    struct work_inode *inode;
    int rc = get_target(work, step->ino, &inode);

    if (rc != 0 || apply->is_trial) {
        return rc != 0 ? rc : apply_flags_check_step(step, &inode->inode);
    }
    inode->is_changed = true;
    inode->inode.ctime_ns = apply->op->now_ns;
    return apply_set_plain(apply, step->set_attr, &inode->inode);
}

/* The step gives the inode a name in `to`, and takes one in `from` unless that
 * is 0. */
static int enter_directory(struct work *work,
                           const Gabion__TxnStep *step,
                           struct meta_inode *inode,
                           uint64_t from,
                           uint64_t to)
{
    const struct work_inode *known = find(work, to);
    uint32_t policy = known != nullptr ? known->inode.policy : 0;
    int rc = 0;

    if (from == to) {
        return 0;
    }
    if (known == nullptr) {
        rc = apply_encryption_find(work->apply, step, to, &policy);
    }
    if (rc == 0 && from != 0 && work->apply->is_trial) {
        rc = apply_encryption_check_move(work->apply, inode, policy);
    }
    return rc != 0 ? rc : apply_encryption_follow(work->apply, inode, policy);
}

/* The name must not appear without the data, whose commit may have failed.
 * Errors: -EUCLEAN */
static int check_version(const struct apply *apply,
                         const Gabion__TxnStep *step,
                         const struct meta_inode *inode)
{
    return apply->is_trial && inode->data_version < step->data_version
               ? -EUCLEAN
               : 0;
}

static int take_lease(struct apply *apply,
                      const Gabion__TxnStep *step,
                      struct meta_inode *inode)
{
    return step->takes_lease && !apply->is_trial
               ? apply_add_file_lease(apply, inode)
               : 0;
}

static int check_link(const struct apply *apply,
                      const Gabion__TxnStep *step,
                      const struct work_inode *inode)
{
    if (meta_retention_bars_link(apply->db, &inode->inode)) {
        return -EPERM;
    }
    if (step->restores.len > 0 && !apply->is_trial) {
        return 0; /* the inode's lock has kept its entry in the trash */
    }
    if (step->restores.len > 0 && inode->is_dropped) {
        return -ENOENT; /* that earlier op of the batch might free the inode */
    }
    return name_edit_check_link(apply, &inode->inode, &step->restores);
}

static int do_link(struct work *work, const Gabion__TxnStep *step)
{
    const struct entry_name gained = { step->gained_parent,
                                       &step->gained_name };
    struct work_inode *inode;
    int rc = get(work, step->ino, &inode);

    if (rc == 0) {
        rc = check_version(work->apply, step, &inode->inode);
    }
    if (rc == 0) {
        rc = check_link(work->apply, step, inode);
    }
    if (rc == 0 && work->apply->is_trial) { /* the level may rise afterwards */
        rc = apply_privileges_check(work->apply, &inode->inode);
    }
    if (rc == 0) {
        rc = apply_flags_check_step(step, &inode->inode);
    }
    if (rc == 0) {
        rc = enter_directory(work, step, &inode->inode, 0, gained.parent);
    }
    if (rc != 0) {
        return rc;
    }
    inode->is_changed = true;
    rc = name_edit_link(work->apply, &inode->inode, gained, &step->restores,
                        true);
    if (rc == 0) {
        rc = name_edit_end_draft(work->apply, &inode->inode, false);
    }
    return rc != 0 ? rc : take_lease(work->apply, step, &inode->inode);
}

static int check_drop(struct apply *apply,
                      const Gabion__TxnStep *step,
                      const struct work_inode *inode)
{
    int rc = 0;

    assert(apply->is_trial && inode->inode.nlink > 0);
    if (step->condition != nullptr) {
        rc = apply_check_condition(apply, &inode->inode, step->condition);
    }
    if (rc == 0) {
        rc = apply_flags_check_step(step, &inode->inode);
    }
    if (rc == 0 && inode->is_changed && S_ISDIR(inode->inode.mode)) {
        rc = -ENOTEMPTY; /* an entry that leaves with this op still counts */
    }
    if (rc == 0) {
        rc = name_edit_check_unlink(apply, &inode->inode, step->parent);
    }
    return rc != 0 ? rc : apply_check_late_removal(apply, &inode->inode);
}

static int do_drop(struct work *work, const Gabion__TxnStep *step)
{
    const struct entry_name lost = { step->lost_parent, &step->lost_name };
    struct work_inode *inode;
    int rc = get_target(work, step->ino, &inode);

    if (rc == 0 && work->apply->is_trial) {
        rc = check_drop(work->apply, step, inode);
    }
    if (rc != 0) {
        return rc;
    }
    inode->is_changed = true;
    inode->is_dropped = true;
    return name_edit_unlink(work->apply, &inode->inode, lost, step->series_ns,
                            step->n_seen > 0);
}

static int do_move(struct work *work, const Gabion__TxnStep *step)
{
    const struct entry_name lost = { step->lost_parent, &step->lost_name };
    const struct entry_name gained = { step->gained_parent,
                                       &step->gained_name };
    struct work_inode *inode;
    int rc = get_target(work, step->ino, &inode);

    if (rc == 0) {
        rc = check_version(work->apply, step, &inode->inode);
    }
    if (rc == 0) {
        rc = name_edit_check_move(&inode->inode);
    }
    if (rc == 0) {
        rc = apply_flags_check_step(step, &inode->inode);
    }
    if (rc == 0) {
        rc = enter_directory(work, step, &inode->inode, lost.parent,
                             gained.parent);
    }
    if (rc != 0) {
        return rc;
    }
    inode->is_changed = true;
    rc = name_edit_move(work->apply, &inode->inode, step->parent, lost, gained);
    return rc != 0 ? rc : take_lease(work->apply, step, &inode->inode);
}

/* Add the new file of a Publish. An earlier step must have named it, in the
 * coordinator's first part, which part_check_again() covers. */
static int add_new_file(struct work *work,
                        const Gabion__Publish *op,
                        struct work_inode **ret_file)
{
    const struct work_inode *parent = find(work, op->parent);
    uint32_t policy = op->properties->policy;

    assert(find(work, op->ino) == nullptr);
    if (parent == nullptr || work->id.part != 0 ||
        work->id.coordinator != work->apply->db->id.shard) {
        return -EINVAL;
    }
    policy = policy != 0 ? policy : parent->inode.policy;
    *ret_file = add(work, apply_new_file(work->apply, op->ino, policy));
    return 0;
}

static int get_file(struct work *work,
                    const Gabion__Publish *op,
                    struct work_inode **ret_file)
{
    int rc = get(work, op->ino, ret_file);

    if (op->source != GABION__PUBLISH_SOURCE__PUBLISH_NEW) {
        return rc == -ENOENT ? -EIDRM : rc;
    }
    if (rc == -ENOENT) {
        return add_new_file(work, op, ret_file);
    }
    return rc == 0 ? -EEXIST : rc;
}

/* Unlike the other steps, this one writes its inode itself. */
static int do_publish(struct work *work, const Gabion__TxnStep *step)
{
    const Gabion__Publish *op = step->publish;
    struct work_inode *file;
    int rc = get_file(work, op, &file);

    if (rc == 0 && work->apply->is_trial) {
        rc = apply_publish_check(work->apply, op, &file->inode);
    }
    if (rc == 0) {
        rc = apply_flags_check_step(step, &file->inode);
    }
    if (rc != 0 || step->refuse != 0) {
        return rc != 0 ? rc : -(int)step->refuse;
    }
    rc = enter_directory(work, step, &file->inode, op->from_parent, op->parent);
    return rc != 0 ? rc : apply_publish_file(work->apply, op, &file->inode);
}

static int do_kind(struct work *work, const Gabion__TxnStep *step)
{
    struct work_inode *inode;

    switch (step->kind) {
    case TXN_STEP_NAME:
        return do_name(work, step);
    case TXN_STEP_INSERT:
        return do_insert(work, step);
    case TXN_STEP_LINK:
        return do_link(work, step);
    case TXN_STEP_DROP:
        return do_drop(work, step);
    case TXN_STEP_MOVE:
        return do_move(work, step);
    case TXN_STEP_READ:
        return get_target(work, step->ino, &inode);
    case TXN_STEP_MOVES:
        return meta_lock_on_inode(work->apply->db, 0, &work->id) ? -EINPROGRESS
                                                                 : 0;
    case TXN_STEP_PUBLISH:
        return do_publish(work, step);
    case TXN_STEP_MKDIR:
        return do_mkdir(work, step);
    case TXN_STEP_SET_ATTR:
        return do_set_attr(work, step);
    default:
        return -EINVAL;
    }
}

/* The type comes from a client, and other steps write it to entries. */
static int check_type(struct work *work, const Gabion__TxnStep *step)
{
    struct work_inode *inode;
    int rc = get(work, step->ino, &inode);
    uint32_t type = rc == 0 ? inode->inode.mode & S_IFMT : 0;

    if (rc != 0 || type == step->new_type ||
        (step->new_type == 0 && !S_ISDIR(type))) {
        return rc;
    }
    return -ENOENT;
}

/* With `mismatch`, the step was planned without reading its name, directory or
 * inode, so their absence is the op's result. */
static int do_step(struct work *work, const Gabion__TxnStep *step)
{
    struct work_inode *inode = find(work, step->ino);
    /* Only a rename within a directory changes two of its names. */
    bool may_enter =
        step->kind == TXN_STEP_NAME && (inode == nullptr || !inode->is_changed);
    int rc = step->mismatch != 0 && step->kind != TXN_STEP_NAME
                 ? check_type(work, step)
                 : 0;

    if (rc == 0) {
        rc = do_kind(work, step);
    }
    inode = rc == 0 && work->apply->is_trial ? find(work, step->ino) : nullptr;
    if (inode != nullptr && apply_seal_bars_step(&inode->inode, step)) {
        return -EROFS;
    }
    if (inode != nullptr && may_enter) {
        return apply_encryption_check_step(work->apply, step,
                                           inode->inode.policy);
    }
    return step->mismatch != 0 &&
                   (rc == -EAGAIN || rc == -ENOENT || rc == -ENOTDIR)
               ? -(int)step->mismatch
               : rc;
}

static int do_recorded_step(struct work *work, const Gabion__TxnStep *step)
{
    const struct work_inode *inode;
    int rc;

    apply_feed_begin_step(work->apply, &work->id, step);
    rc = do_step(work, step);
    inode = rc == 0 && !work->apply->is_trial ? find(work, step->ino) : nullptr;
    return inode != nullptr
               ? apply_feed_end_step(work->apply, step, &inode->inode)
               : rc;
}

/* ------------------------------------------------------------------ parts */

struct meta_part_id part_id(const Gabion__TxnPrepare *prepare)
{
    return (struct meta_part_id){ .coordinator = prepare->coordinator,
                                  .part = prepare->part,
                                  .number = prepare->number };
}

static void answer(struct work *work,
                   size_t first,
                   size_t end,
                   struct part_attrs *ret_answers)
{
    bool is_own = work->id.coordinator == work->apply->db->id.shard;

    for (size_t i = first; i < end; i++) {
        const Gabion__TxnStep *step = work->prepare->step[i];
        const struct work_inode *inode =
            step->place != 0 ? find(work, step->ino) : nullptr;

        if (step->place > TXN_RESULTS_MAX || inode == nullptr) {
            continue;
        }
        ret_answers->is_set[step->place] = true;
        if (is_own || step->kind != TXN_STEP_NAME) {
            ret_answers->inodes[step->place] = inode->inode;
        }
    }
}

static int write_inserted(struct apply *apply, struct work_inode *work)
{
    const Gabion__TxnInode *inserted = work->inserted;
    struct apply_acl acl = {
        .bytes = inserted->default_acl.data,
        .access =
            inserted->access_acl.len > 0 ? inserted->access_acl.data : nullptr,
        .size = inserted->access_acl.len > 0 ? inserted->access_acl.len
                                             : inserted->default_acl.len,
        .store_default = inserted->default_acl.len > 0,
    };
    int rc = meta_inode_insert(apply->db, &work->inode);

    if (rc == 0 && inserted->annotation.len > 0) {
        rc =
            meta_extra_annotate(apply->db, &work->inode, &inserted->annotation);
    }
    return rc != 0 ? rc : apply_write_acl(apply, work->inode.ino, &acl);
}

static int write_inode(struct apply *apply, struct work_inode *work)
{
    assert(!apply->is_trial);
    if (!work->is_changed) {
        return 0;
    }
    if (work->inserted != nullptr) {
        return write_inserted(apply, work);
    }
    return work->is_dropped ? name_edit_put_unlinked(apply, &work->inode)
                            : meta_inode_put(apply->db, &work->inode);
}

/* Go through the steps from `first` to before `end`, which are those of one op.
 * A trial keeps its inodes for the next op, because it writes nothing. */
static int go_through_op(struct work *work,
                         size_t first,
                         size_t end,
                         struct part_attrs *ret_answers)
{
    bool is_trial = work->apply->is_trial;
    int rc = 0;

    assert(first < end && end <= work->prepare->n_step);
    work->n = is_trial ? work->n : 0;
    work->n_earlier = is_trial ? first : 0;
    for (size_t i = 0; i < work->n; i++) {
        work->inodes[i].is_changed = false;
    }
    for (size_t i = first; rc == 0 && i < end; i++) {
        rc = do_recorded_step(work, work->prepare->step[i]);
    }
    for (size_t i = 0; !is_trial && rc == 0 && i < work->n; i++) {
        rc = write_inode(work->apply, &work->inodes[i]);
    }
    if (rc == 0) {
        answer(work, first, end, ret_answers);
    }
    return rc;
}

size_t part_count_steps(const Gabion__TxnPrepare *prepare, uint32_t n_ops)
{
    size_t n = 0;

    while (n < prepare->n_step && prepare->step[n]->op <= n_ops) {
        n++;
    }
    return n;
}

/* Go through all steps as ops of the client, at their times. `*ret_n_passed` is
 * the number of steps of the ops that have succeeded. */
static int go_through(struct apply *apply,
                      const Gabion__TxnPrepare *prepare,
                      bool is_trial,
                      struct part_attrs *ret_answers,
                      size_t *ret_n_passed)
{
    struct work work = {
        .apply = apply,
        .id = part_id(prepare),
        .inodes = calloc(prepare->n_step + 1, sizeof(struct work_inode)),
        .prepare = prepare,
    };
    const Gabion__Op *op = apply->op;
    int64_t n_changes = sqlite3_total_changes64(apply->db->writer.handle);
    Gabion__Op header = GABION__OP__INIT;
    size_t first = 0;
    int rc = work.inodes != nullptr ? 0 : -ENOMEM;

    assert(!apply->is_trial);
    memset(ret_answers, 0, sizeof *ret_answers);
    header.session = prepare->session;
    apply->op = &header;
    apply->is_trial = is_trial;
    while (rc == 0 && first < prepare->n_step) {
        const Gabion__TxnStep *step = prepare->step[first];
        size_t end = part_count_steps(prepare, step->op);

        header.now_ns = step->op != 0 ? step->now_ns : prepare->now_ns;
        header.held_open = step->op != 0 ? step->held_open : prepare->held_open;
        header.writer = step->writer;
        header.given_uid = step->given_uid;
        header.given_gid = step->given_gid;
        header.is_late = step->n_seen > 0 && is_trial;
        header.seen = step->seen;
        header.n_seen = step->n_seen;
        rc = go_through_op(&work, first, end, ret_answers);
        first = rc == 0 ? end : first;
    }
    assert(!is_trial ||
           sqlite3_total_changes64(apply->db->writer.handle) == n_changes);
    apply->is_trial = false;
    apply->op = op;
    free(work.inodes);
    *ret_n_passed = first;
    return rc;
}

Gabion__TxnPrepare part_of_op(const struct apply *apply,
                              uint64_t number,
                              Gabion__TxnStep **steps,
                              size_t n_steps)
{
    Gabion__TxnPrepare prepare = GABION__TXN_PREPARE__INIT;

    prepare.coordinator = apply->db->id.shard;
    prepare.number = number;
    prepare.session = apply->op->session;
    prepare.now_ns = apply->op->now_ns;
    prepare.held_open = apply->op->held_open;
    prepare.n_step = n_steps;
    prepare.step = steps;
    return prepare;
}

int part_check(struct apply *apply,
               const Gabion__TxnPrepare *prepare,
               struct part_attrs *ret_answers)
{
    size_t n_passed;

    return go_through(apply, prepare, true, ret_answers, &n_passed);
}

int part_check_prefix(struct apply *apply,
                      Gabion__TxnPrepare *prepare,
                      struct part_attrs *ret_answers)
{
    size_t n_passed;
    int rc = go_through(apply, prepare, true, ret_answers, &n_passed);

    assert(rc != 0 || n_passed == prepare->n_step);
    if (n_passed == 0 || rc == -EINPROGRESS || apply_is_fatal(rc)) {
        return rc;
    }
    prepare->n_step = n_passed;
    return 0;
}

int part_execute(struct apply *apply,
                 const Gabion__TxnPrepare *prepare,
                 struct part_attrs *ret_answers)
{
    size_t n_passed;
    int rc = go_through(apply, prepare, false, ret_answers, &n_passed);

    return rc == 0 || apply_is_fatal(rc) ? rc : -EBADMSG;
}

int part_check_again(struct apply *apply, const Gabion__TxnPrepare *prepare)
{
    struct part_attrs answers;

    for (size_t i = 0; i < prepare->n_step; i++) {
        if (prepare->step[i]->kind == TXN_STEP_PUBLISH) {
            return part_check(apply, prepare, &answers);
        }
    }
    return 0;
}

int part_add_attrs(struct apply *apply,
                   const struct part_attrs *answers,
                   bool with_places)
{
    Gabion__OpResult *result = apply->result;
    int rc = 0;

    assert(result->n_attr == 0 && result->n_place == 0);
    if (with_places) {
        result->place = calloc(TXN_RESULTS_MAX, sizeof result->place[0]);
        if (result->place == nullptr) {
            return -ENOMEM;
        }
    }
    for (uint32_t place = 1; rc == 0 && place <= TXN_RESULTS_MAX; place++) {
        const struct meta_inode *inode = &answers->inodes[place];

        if (!answers->is_set[place]) {
            continue;
        }
        rc = apply_add_attr(apply, inode->ino != 0 ? inode : nullptr);
        if (rc == 0 && with_places) {
            result->place[result->n_place++] = place;
        }
    }
    return rc;
}
