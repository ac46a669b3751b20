#include "storaged/meta/apply/apply_part.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/trash/rows/trash_rows.h"
#include "storaged/meta/usage/rows/parents.h"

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
    bool is_execution;         /* locks and conditions hold; write */
    struct work_inode *inodes; /* owned: room for one per step */
    size_t n;
    Gabion__TxnStep *const *steps; /* borrowed */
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
    return NULL;
}

/* The inode as earlier steps have left it. Errors: -ENOENT, -EINPROGRESS */
static int get(struct work *work, uint64_t ino, struct work_inode **ret_inode)
{
    struct meta_db *db = work->apply->db;
    struct work_inode *inode = find(work, ino);
    int rc;

    if (inode != NULL) {
        *ret_inode = inode;
        return 0;
    }
    if (!work->is_execution && meta_lock_on_inode(db, ino, &work->id)) {
        return -EINPROGRESS;
    }
    inode = &work->inodes[work->n];
    *inode = (struct work_inode){ .is_changed = false };
    rc = meta_inode_get(db, ino, &inode->inode);
    if (rc == 0 && !work->is_execution) {
        rc = apply_check_lease(work->apply, &inode->inode);
    }
    if (rc == 0) {
        work->n++;
        *ret_inode = inode;
    }
    return rc;
}

/* The same of an inode that a name leads to, so that it is there: else the plan
 * is out of date. While it is locked no name in it can be, too: what is
 * reported about it stays right. */
static int get_target(struct work *work,
                      uint64_t ino,
                      struct work_inode **ret_inode)
{
    int rc = get(work, ino, ret_inode);

    if (rc == 0 && (*ret_inode)->inode.nlink == 0) {
        rc = -ENOENT;
    }
    if (rc == 0 && !work->is_execution &&
        meta_lock_below(work->apply->db, ino, &work->id)) {
        rc = -EINPROGRESS;
    }
    if (rc == 0) {
        rc = apply_check_late(work->apply, &(*ret_inode)->inode);
    }
    return rc == -ENOENT ? -EAGAIN : rc;
}

static struct meta_inode inode_of_attr(const Gabion__TxnInode *inserted)
{
    const Gabion__Attr *attr = inserted->attr;

    return (struct meta_inode){
        .ino = attr->ino,
        .mode = attr->mode,
        .nlink = attr->nlink,
        .uid = attr->uid,
        .gid = attr->gid,
        .rdev = attr->rdev,
        .atime_ns = attr->atime_ns,
        .mtime_ns = attr->mtime_ns,
        .ctime_ns = attr->ctime_ns,
        .data_version = attr->data_version,
        .n_xattrs = (uint32_t)(inserted->access_acl.len > 0) +
                    (uint32_t)(inserted->default_acl.len > 0),
        .parent = attr->parent,
        .policy = attr->policy,
        .next_cookie = 1,
    };
}

/* ------------------------------------------------------------------ steps */

static int write_entry(struct work *work,
                       const Gabion__TxnStep *step,
                       struct meta_inode *directory,
                       struct meta_dentry *dentry)
{
    struct meta_db *db = work->apply->db;

    if (step->new_ino == 0) {
        return meta_dentry_delete(db, dentry);
    }
    dentry->ino = step->new_ino;
    dentry->type = step->new_type;
    if (step->old_ino != 0) {
        return meta_dentry_put(db, dentry);
    }
    dentry->parent = directory->ino;
    dentry->name = step->name;
    dentry->cookie = directory->next_cookie++;
    return meta_dentry_insert(db, dentry);
}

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
    int rc;

    *ret_dentry = (struct meta_dentry){ .ino = 0 };
    for (size_t i = work->n_earlier; i-- > 0;) {
        if (part_is_same_name(work->steps[i], step)) {
            ret_dentry->ino = work->steps[i]->new_ino;
            ret_dentry->type = work->steps[i]->new_type;
            return 0;
        }
    }
    rc = meta_dentry_get(work->apply->db, step->ino, &step->name, ret_dentry);
    return rc == -ENOENT ? 0 : rc;
}

/* The other names of a directory can change while a part is prepared. Its times
 * must not go back when the part is executed after such an op. */
static void count_entry(const struct apply *apply,
                        const Gabion__TxnStep *step,
                        uint32_t old_type,
                        struct meta_inode *directory)
{
    int64_t ctime_ns = directory->ctime_ns;

    if (step->old_ino != 0) {
        apply_count_entry(apply, directory, S_ISDIR(old_type), -1);
    }
    if (step->new_ino != 0) {
        apply_count_entry(apply, directory, S_ISDIR(step->new_type), 1);
    }
    if (step->prepared_ctime_ns != 0 && step->prepared_ctime_ns != ctime_ns &&
        ctime_ns > directory->ctime_ns) {
        directory->mtime_ns = ctime_ns;
        directory->ctime_ns = ctime_ns;
    }
}

static int do_name(struct work *work, const Gabion__TxnStep *step)
{
    struct apply *apply = work->apply;
    struct meta_dentry dentry;
    struct work_inode *directory;
    uint32_t old_type;
    int rc = get(work, step->ino, &directory);

    if (rc == 0 && !meta_inode_is_directory(&directory->inode)) {
        rc = -ENOTDIR;
    }
    if (rc == 0 && directory->inode.nlink == 0) {
        rc = -ENOENT;
    }
    if (rc == 0 && !work->is_execution &&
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
    old_type = dentry.type;
    if (work->is_execution) {
        rc = write_entry(work, step, &directory->inode, &dentry);
    }
    count_entry(apply, step, old_type, &directory->inode);
    directory->is_changed = true;
    return rc;
}

static int do_insert(struct work *work, const Gabion__TxnStep *step)
{
    struct work_inode *inode;
    int rc = get(work, step->ino, &inode);

    if (rc != -ENOENT) {
        return rc == 0 ? -EEXIST : rc;
    }
    if (!work->is_execution && !apply_is_reserved(work->apply->db, step->ino)) {
        return -EINVAL;
    }
    inode = &work->inodes[work->n++];
    *inode = (struct work_inode){ .inode = inode_of_attr(step->inode),
                                  .inserted = step->inode,
                                  .is_changed = true };
    return meta_inode_is_directory(&inode->inode)
               ? parents_add(work->apply->db, &inode->inode,
                             inode->inode.parent, NULL)
               : 0;
}

/* The inode's lock keeps the entry until the step is executed. An earlier op of
 * the batch that drops a name might free the inode. */
static int leave_trash(const struct work *work,
                       const Gabion__TxnStep *step,
                       const struct work_inode *inode)
{
    struct meta_db *db = work->apply->db;

    if (work->is_execution) {
        return trash_take(db, step->ino, &step->restores);
    }
    return inode->is_dropped
               ? -ENOENT
               : trash_check_restore(db, &inode->inode, &step->restores);
}

static int do_link(struct work *work, const Gabion__TxnStep *step)
{
    struct work_inode *inode;
    int rc = get(work, step->ino, &inode);

    if (rc == 0) {
        rc = meta_retention_bars_link(work->apply->db, &inode->inode) ? -EPERM
             : step->restores.len > 0 ? leave_trash(work, step, inode)
                                      : apply_check_link(&inode->inode);
    }
    if (rc == 0) {
        apply_add_link(work->apply, &inode->inode, step->gained_parent);
        inode->is_changed = true;
    }
    return rc == 0 && work->is_execution
               ? parents_add(work->apply->db, &inode->inode,
                             step->gained_parent, &step->gained_name)
               : rc;
}

/* Whether the directory is empty, the entry that leaves it with this very
 * transaction counted. */
static int check_empty(const struct work_inode *inode)
{
    return inode->is_changed || inode->inode.size > 0 ? -ENOTEMPTY : 0;
}

static int do_drop(struct work *work, const Gabion__TxnStep *step)
{
    struct work_inode *inode;
    int rc = get_target(work, step->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    if (step->condition != NULL && !work->is_execution) {
        rc = apply_check_condition(work->apply, &inode->inode, step->condition);
    }
    if (rc == 0 && !work->is_execution) {
        rc = meta_inode_is_directory(&inode->inode)
                 ? check_empty(inode)
                 : meta_retention_check_drop(work->apply->db, &inode->inode,
                                             step->parent);
    }
    if (rc == 0) {
        rc = apply_check_late_removal(work->apply, &inode->inode);
    }
    if (rc != 0) {
        return rc;
    }
    apply_drop_link(work->apply, &inode->inode);
    apply_mark_removal(work->apply, &inode->inode, step->n_seen > 0);
    inode->is_changed = true;
    inode->is_dropped = true;
    if (!work->is_execution) {
        return 0;
    }
    rc = parents_drop(work->apply->db, &inode->inode, step->lost_parent,
                      &step->lost_name);
    return rc != 0 ? rc
                   : trash_record(work->apply->db, &inode->inode,
                                  step->lost_parent, &step->lost_name,
                                  work->apply->op->now_ns, step->series_ns);
}

static int do_move(struct work *work, const Gabion__TxnStep *step)
{
    const struct entry_name lost = { step->lost_parent, &step->lost_name };
    const struct entry_name gained = { step->gained_parent,
                                       &step->gained_name };
    struct work_inode *inode;
    int rc = get_target(work, step->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    if (meta_inode_is_retained(&inode->inode)) {
        return -EPERM;
    }
    if (work->is_execution) {
        rc = trash_note_move(work->apply->db, &inode->inode, step->parent,
                             work->apply->op->now_ns);
    }
    meta_inode_note_arrival(work->apply->db, &inode->inode,
                            work->apply->op->now_ns);
    if (meta_inode_is_directory(&inode->inode)) {
        inode->inode.parent = step->parent;
    }
    inode->is_changed = true;
    return rc == 0 && work->is_execution
               ? parents_move(work->apply->db, &inode->inode, lost, gained)
               : rc;
}

/* Add the new file of a Publish. An earlier step must have named it, in the
 * coordinator's first part, which part_check_again() covers. */
static int add_new_file(struct work *work,
                        const Gabion__Publish *op,
                        struct work_inode **ret_file)
{
    const struct work_inode *parent = find(work, op->parent);

    if (parent == NULL || work->id.part != 0 ||
        work->id.coordinator != work->apply->db->id.shard) {
        return -EINVAL;
    }
    *ret_file = &work->inodes[work->n++];
    **ret_file = (struct work_inode){ .inode = apply_new_file(
                                          work->apply, op->ino,
                                          op->properties->policy != 0
                                              ? op->properties->policy
                                              : parent->inode.policy) };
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

    if (rc == 0 && !work->is_execution) {
        rc = apply_publish_check(work->apply, op, &file->inode);
    }
    if (rc != 0 || step->refuse != 0) {
        return rc != 0 ? rc : -(int)step->refuse;
    }
    apply_publish_update(work->apply, op, &file->inode);
    return work->is_execution
               ? apply_publish_write(work->apply, op, &file->inode)
               : 0;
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
    struct work_inode *inode;
    int rc = step->mismatch != 0 && step->kind != TXN_STEP_NAME
                 ? check_type(work, step)
                 : 0;

    if (rc == 0) {
        rc = do_kind(work, step);
    }
    inode = rc == 0 && !work->is_execution ? find(work, step->ino) : NULL;
    if (inode != NULL && apply_seal_bars_step(&inode->inode, step)) {
        return -EROFS;
    }
    return step->mismatch != 0 &&
                   (rc == -EAGAIN || rc == -ENOENT || rc == -ENOTDIR)
               ? -(int)step->mismatch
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
                   const Gabion__TxnPrepare *prepare,
                   size_t first,
                   size_t end,
                   struct part_attrs *ret_answers)
{
    bool is_own = prepare->coordinator == work->apply->db->id.shard;

    for (size_t i = first; i < end; i++) {
        const Gabion__TxnStep *step = prepare->step[i];
        const struct work_inode *inode =
            step->place != 0 ? find(work, step->ino) : NULL;

        if (step->place > TXN_RESULTS_MAX || inode == NULL) {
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
            inserted->access_acl.len > 0 ? inserted->access_acl.data : NULL,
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
    if (!work->is_changed) {
        return 0;
    }
    if (work->inserted != NULL) {
        return write_inserted(apply, work);
    }
    return work->is_dropped ? apply_put_dropped(apply, &work->inode)
                            : meta_inode_put(apply->db, &work->inode);
}

/* Go through the steps from `first` to before `end`, which are those of one op.
 * A check keeps its inodes for the next op, because it writes nothing. */
static int go_through_op(struct work *work,
                         const Gabion__TxnPrepare *prepare,
                         size_t first,
                         size_t end,
                         struct part_attrs *ret_answers)
{
    int rc = 0;

    work->n = work->is_execution ? 0 : work->n;
    work->n_earlier = work->is_execution ? 0 : first;
    for (size_t i = 0; i < work->n; i++) {
        work->inodes[i].is_changed = false;
    }
    for (size_t i = first; rc == 0 && i < end; i++) {
        rc = do_step(work, prepare->step[i]);
    }
    for (size_t i = 0; work->is_execution && rc == 0 && i < work->n; i++) {
        rc = write_inode(work->apply, &work->inodes[i]);
    }
    if (rc == 0) {
        answer(work, prepare, first, end, ret_answers);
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
                      bool is_execution,
                      struct part_attrs *ret_answers,
                      size_t *ret_n_passed)
{
    struct work work = {
        .apply = apply,
        .id = part_id(prepare),
        .is_execution = is_execution,
        .inodes = calloc(prepare->n_step + 1, sizeof(struct work_inode)),
        .steps = prepare->step,
    };
    const Gabion__Op *op = apply->op;
    Gabion__Op header = GABION__OP__INIT;
    size_t first = 0;
    int rc = work.inodes != NULL ? 0 : -ENOMEM;

    memset(ret_answers, 0, sizeof *ret_answers);
    header.session = prepare->session;
    apply->op = &header;
    while (rc == 0 && first < prepare->n_step) {
        const Gabion__TxnStep *step = prepare->step[first];
        size_t end = part_count_steps(prepare, step->op);

        header.now_ns = step->op != 0 ? step->now_ns : prepare->now_ns;
        header.held_open = step->op != 0 ? step->held_open : prepare->held_open;
        header.writer = step->writer;
        header.is_late = step->n_seen > 0 && !is_execution;
        header.seen = step->seen;
        header.n_seen = step->n_seen;
        rc = go_through_op(&work, prepare, first, end, ret_answers);
        first = rc == 0 ? end : first;
    }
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

    return go_through(apply, prepare, false, ret_answers, &n_passed);
}

int part_check_prefix(struct apply *apply,
                      Gabion__TxnPrepare *prepare,
                      struct part_attrs *ret_answers)
{
    size_t n_passed;
    int rc = go_through(apply, prepare, false, ret_answers, &n_passed);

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
    int rc = go_through(apply, prepare, true, ret_answers, &n_passed);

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

    if (with_places) {
        result->place = calloc(TXN_RESULTS_MAX, sizeof result->place[0]);
        if (result->place == NULL) {
            return -ENOMEM;
        }
    }
    for (uint32_t place = 1; rc == 0 && place <= TXN_RESULTS_MAX; place++) {
        const struct meta_inode *inode = &answers->inodes[place];

        if (!answers->is_set[place]) {
            continue;
        }
        rc = apply_add_attr(apply, inode->ino != 0 ? inode : NULL);
        if (rc == 0 && with_places) {
            result->place[result->n_place++] = place;
        }
    }
    return rc;
}
