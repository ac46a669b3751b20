/* Create, Link, Unlink and Rename within one shard (POSIX.1-2017 mkdir(),
 * link(), unlink(), rmdir(), rename(); Linux renameat2(2)). The kernel has
 * checked permissions and sticky bits. This file decides which edits an op
 * needs, and name_edit.c makes them, as it does for transactions.
 *
 * Take a rename over an existing file. apply_rename() reads both directories,
 * and get_end() reads each name with its inode. rename_if_expected() checks
 * what a mount assumed when it deferred the op, and check_rename() checks the
 * rules of POSIX. Nothing has changed so far, and from here on nothing can
 * refuse the op. replace() removes the old entry, points the new one to the
 * file, and unlinks the replaced inode. rename_ends() then moves the file's
 * link, writes the file and the directories, and adds their attributes to the
 * result.
 *
 * What can go wrong:
 *
 * - An inode is in another shard, or check_ring() cannot rule out a cycle
 *   within this one. The op gets ERR_CROSS_SHARD, and the leader plans a
 *   transaction.
 * - A transaction has locked a name or inode, or another session has leased it.
 *   The op gets EINPROGRESS, and the leader submits it again later.
 * - A mount repeats the op in a new session. It recognizes its earlier success
 *   by the error (done_before()). If another client has changed the inode
 *   since, a late Unlink or Rename fails with EUCLEAN.
 * - An entry refers to a missing inode, or SQLite fails. The replica stops
 *   without committing the log entry.
 *
 * The order of the checks and of the writes is frozen, and differs from that of
 * a transaction. The first failed check is the stored result, and snapshots and
 * moves of slots number rows as they are written. test_apply_releases.c pins
 * both. */
#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/initial_attr.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_encryption.h"
#include "storaged/meta/apply/apply_flags.h"
#include "storaged/meta/apply/apply_privileges.h"
#include "storaged/meta/apply/name_edit.h"
#include "storaged/meta/db/meta_extra.h"

/* A depth that no valid tree reaches. */
constexpr unsigned DEPTH_MAX = 1000000;

static int add_attrs(struct apply *apply,
                     const struct meta_inode *inode,
                     const struct meta_inode *directory)
{
    int rc = apply_add_attr(apply, inode);

    assert(rc != 0 || apply->result->n_attr == 1); /* clients go by position */
    return rc != 0 ? rc : apply_add_attr(apply, directory);
}

/* Read an entry in order to change it. If the name is unused, its `ino` is 0.
 * Errors: -EINPROGRESS */
static int get_entry(struct apply *apply,
                     const struct meta_inode *directory,
                     const ProtobufCBinaryData *name,
                     struct meta_dentry *ret_dentry)
{
    assert(meta_inode_is_directory(directory) && directory->nlink > 0);
    if (meta_lock_on_name(apply->db, directory->ino, name, nullptr)) {
        return -EINPROGRESS;
    }
    return name_edit_get_entry(apply, directory->ino, name, ret_dentry);
}

static struct entry_name name_of(const struct meta_dentry *dentry)
{
    return (struct entry_name){ dentry->parent, &dentry->name };
}

/* Check that the entry refers to `ino` (0: any). Errors: -ENOENT */
static int check_meant(const struct meta_dentry *dentry, uint64_t ino)
{
    return dentry->ino != 0 && (ino == 0 || dentry->ino == ino) ? 0 : -ENOENT;
}

/* Add the entry of a written inode, write the directory and set the result. */
static int add_entry(struct apply *apply,
                     struct meta_inode *directory,
                     const struct meta_dentry *unused,
                     const struct meta_inode *inode)
{
    int rc;

    assert(unused->ino == 0 && inode->nlink > 0);
    rc = name_edit_set_entry(apply, directory, unused, inode->ino, inode->mode);
    if (rc == 0) {
        rc = meta_inode_put(apply->db, directory);
    }
    return rc != 0 ? rc : add_attrs(apply, inode, directory);
}

/* ---------------------------------------------------------------- create */

/* The op's inode already exists or has the name, which the result indicates: a
 * mount that has lost its session repeats the ops whose outcome it does not
 * know. */
static int done_before(const struct apply *apply, uint64_t ino)
{
    assert(ino != 0);
    apply->result->ino = ino;
    return -EEXIST;
}

/* open(2) with O_CREAT opens an existing regular file. */
static int create_existing(struct apply *apply,
                           const Gabion__Create *op,
                           const struct meta_inode *parent,
                           const struct meta_dentry *dentry)
{
    struct meta_inode inode;
    int rc;

    if (op->exclusive || !S_ISREG(op->mode) || !S_ISREG(dentry->type)) {
        return dentry->ino == op->ino || apply_is_late(apply)
                   ? done_before(apply, dentry->ino)
                   : -EEXIST;
    }
    if (meta_db_owns(apply->db, dentry->ino)) {
        rc = apply_get_inode(apply, dentry->ino, &inode);
        if (rc != 0) {
            return rc == -ENOENT ? -EBADMSG : rc;
        }
    } else { /* the client queries the inode's shard for the rest */
        inode = (struct meta_inode){ .ino = dentry->ino, .mode = dentry->type };
    }
    apply->result->existed = true;
    return add_attrs(apply, &inode, parent);
}

bool apply_is_reserved(const struct meta_db *db, uint64_t ino)
{
    uint64_t sequence = ino & META_SEQUENCE_MAX;

    return meta_db_owns(db, ino) && sequence > 0 &&
           sequence < db->counters.next_sequence;
}

static int check_create(const struct apply *apply, const Gabion__Create *op)
{
    if (!meta_db_owns(apply->db, op->ino) && S_ISDIR(op->mode)) {
        return -ERR_CROSS_SHARD;
    }
    if (!apply_is_reserved(apply->db, op->ino)) { /* duplicates fail later */
        return -EINVAL;
    }
    /* A prepared mkdir cannot fail, so its number must stay free. */
    if (meta_db_feature_level(apply->db) >= FEATURE_LEVEL_FULL_BATCHES &&
        meta_lock_on_inode(apply->db, op->ino, nullptr)) {
        return -EINPROGRESS;
    }
    switch (op->mode & S_IFMT) {
    case S_IFLNK:
        return op->target.len > 0 ? 0 : -EINVAL;
    case S_IFREG:
    case S_IFDIR:
    case S_IFCHR:
    case S_IFBLK:
    case S_IFIFO:
    case S_IFSOCK:
        return 0;
    default:
        return -EINVAL;
    }
}

struct meta_inode apply_new_inode(const struct apply *apply,
                                  const Gabion__Create *op,
                                  const struct meta_inode *parent)
{
    Gabion__Attr above = GABION__ATTR__INIT;
    Gabion__Attr attr;
    struct meta_inode inode;

    above.ino = parent->ino;
    above.mode = parent->mode;
    above.gid = parent->gid;
    above.policy = parent->policy;
    above.file_flags = parent->file_flags;
    initial_attr(op, &above, apply->op->now_ns, &attr);
    inode = apply_inode_of_attr(&attr);
    inode.birth_ns = meta_inode_birth(apply->db, inode.birth_ns);
    if (meta_inode_is_directory(&inode)) {
        inode.next_cookie = 1;
        inode.lease = op->lease ? apply->op->session : 0;
    }
    return inode;
}

static int insert_symlink(struct meta_db *db, const Gabion__Create *op)
{
    sqlite3_stmt *insert = meta_db_statement(db, META_SYMLINK_INSERT);

    assert(op->target.len > 0); /* check_create() */
    meta_sql_bind(insert, SQL_VALUES(op->ino));
    meta_sql_bind_bytes(insert, 2, op->target.data, op->target.len);
    return meta_sql_run(insert);
}

int apply_insert_inode(struct apply *apply,
                       const Gabion__Create *op,
                       const struct meta_inode *parent,
                       struct meta_inode *inode)
{
    struct apply_acl acl;
    int rc = apply_privileges_check(apply, inode);

    if (rc == 0) {
        rc = apply_privileges_strip(apply, inode);
    }
    if (rc == 0) {
        rc = apply_inherit_acl(apply, parent, op->umask, inode, &acl);
    }
    if (rc != 0) {
        return rc;
    }
    if (S_ISREG(inode->mode) &&
        meta_db_feature_level(apply->db) >= FEATURE_LEVEL_WHOLE_FILES) {
        inode->parent = parent->ino;
    }
    if (!op->is_draft) {
        rc = parents_add(apply->db, inode, parent->ino, &op->name);
    }
    if (rc == 0) {
        rc = meta_inode_insert(apply->db, inode);
    }
    if (rc == 0) {
        rc = apply_write_acl(apply, inode->ino, &acl);
    }
    apply_acl_close(&acl);
    return rc;
}

static int create_new(struct apply *apply,
                      const Gabion__Create *op,
                      struct meta_inode *parent,
                      const struct meta_dentry *unused)
{
    struct meta_inode inode = apply_new_inode(apply, op, parent);
    int rc;

    assert(apply_is_reserved(apply->db, op->ino));
    rc = apply_insert_inode(apply, op, parent, &inode);
    if (rc == -EEXIST) {
        return done_before(apply, op->ino);
    }
    if (rc == 0 && op->is_draft) {
        rc = name_edit_begin_draft(apply, &inode);
        return rc != 0 ? rc : add_attrs(apply, &inode, parent);
    }
    if (rc == 0 && S_ISLNK(inode.mode)) {
        rc = insert_symlink(apply->db, op);
    }
    if (rc == 0 && op->presets != nullptr && op->presets->annotation.len > 0) {
        rc = meta_extra_annotate(apply->db, &inode, &op->presets->annotation);
    }
    return rc != 0 ? rc : add_entry(apply, parent, unused, &inode);
}

int apply_create(struct apply *apply, const Gabion__Create *op)
{
    struct meta_inode parent;
    struct meta_dentry dentry = { .ino = 0 };
    int rc = apply_get_directory(apply, op->parent, &parent);

    if (rc == 0 && !op->is_draft) {
        rc = get_entry(apply, &parent, &op->name, &dentry);
    }
    if (rc != 0) {
        return rc;
    }
    if (dentry.ino != 0) {
        return create_existing(apply, op, &parent, &dentry);
    }
    rc = apply_flags_check_entry(apply->op, &parent, 0);
    if (rc == 0) {
        rc = check_create(apply, op);
    }
    return rc != 0 ? rc : create_new(apply, op, &parent, &dentry);
}

/* ---------------------------------------------------------------- link */

int apply_link(struct apply *apply, const Gabion__Link *op)
{
    struct meta_inode inode;
    struct meta_inode parent;
    struct meta_dentry dentry;
    int rc = apply_get_directory(apply, op->parent, &parent);

    if (rc == 0 && !meta_db_owns(apply->db, op->ino)) {
        rc = -ERR_CROSS_SHARD;
    }
    if (rc == 0) {
        rc = apply_get_mutable(apply, op->ino, &inode);
    }
    if (rc == 0) {
        rc = get_entry(apply, &parent, &op->name, &dentry);
    }
    if (rc != 0) {
        return rc;
    }
    if (dentry.ino != 0) {
        return dentry.ino == op->ino ? done_before(apply, op->ino) : -EEXIST;
    }
    if (inode.data_version < op->draft_version) {
        return -EUCLEAN;
    }
    rc = apply_flags_check_entry(apply->op, &parent, 0);
    if (rc == 0) {
        rc = name_edit_check_link(apply, &inode, &op->restores);
    }
    if (rc == 0) {
        rc = apply_privileges_check(apply, &inode);
    }
    if (rc == 0) {
        rc = name_edit_link(apply, &inode, name_of(&dentry), &op->restores,
                            true);
    }
    if (rc == 0) {
        rc = apply_encryption_follow(apply, &inode, parent.policy);
    }
    if (rc == 0) {
        rc = name_edit_end_draft(apply, &inode, false);
    }
    if (rc == 0) {
        rc = meta_inode_put(apply->db, &inode);
    }
    return rc != 0 ? rc : add_entry(apply, &parent, &dentry, &inode);
}

/* ---------------------------------------------------------------- unlink */

/* Read a dentry's inode, which must exist. Errors: -ERR_CROSS_SHARD it is in
 * another shard; -EPERM it is retained or protected */
static int get_target(struct apply *apply,
                      const struct meta_dentry *dentry,
                      struct meta_inode *ret_inode)
{
    int rc;

    assert(dentry->ino != 0);
    if (!meta_db_owns(apply->db, dentry->ino)) {
        return -ERR_CROSS_SHARD;
    }
    rc = apply_get_mutable(apply, dentry->ino, ret_inode);
    return rc == -ENOENT ? -EBADMSG : rc;
}

static int drop_link(struct apply *apply,
                     struct meta_inode *inode,
                     const struct meta_dentry *dentry,
                     int64_t series_ns)
{
    int rc;

    assert(!meta_inode_is_retained_file(inode));
    assert(!meta_inode_is_directory(inode) || inode->size == 0);
    rc = name_edit_unlink(apply, inode, name_of(dentry), series_ns,
                          apply_is_late(apply));
    return rc != 0 ? rc : name_edit_put_unlinked(apply, inode);
}

static int check_unlink(const struct apply *apply,
                        const struct meta_inode *victim,
                        bool expects_directory)
{
    int rc = -(int)name_edit_type_error(expects_directory, victim->mode);

    /* Otherwise a transaction might be about to fill an empty directory. */
    assert(!meta_lock_below(apply->db, victim->ino, nullptr));
    return rc != 0 ? rc : name_edit_check_unlink(apply, victim, 0);
}

int apply_unlink(struct apply *apply, const Gabion__Unlink *op)
{
    struct meta_inode parent;
    struct meta_inode victim;
    struct meta_dentry dentry;
    int rc = apply_get_directory(apply, op->parent, &parent);

    if (rc == 0) {
        rc = get_entry(apply, &parent, &op->name, &dentry);
    }
    if (rc == 0) {
        rc = check_meant(&dentry, op->ino);
    }
    if (rc == 0) {
        rc = apply_flags_check_entry(apply->op, &parent, dentry.ino);
    }
    if (rc == 0) {
        rc = get_target(apply, &dentry, &victim);
    }
    if (rc == 0) {
        rc = check_unlink(apply, &victim, op->directory);
    }
    if (rc == 0) {
        rc = apply_check_late_removal(apply, &victim);
    }
    if (rc != 0) {
        return rc;
    }
    rc = name_edit_set_entry(apply, &parent, &dentry, 0, 0);
    if (rc == 0) {
        rc = meta_inode_put(apply->db, &parent);
    }
    if (rc == 0) {
        rc = drop_link(apply, &victim, &dentry, op->series_ns);
    }
    return rc != 0 ? rc : add_attrs(apply, &victim, &parent);
}

/* ---------------------------------------------------------------- rename */

/* The source or target of a rename: a name, its directory and its inode. */
struct rename_end {
    struct meta_inode *directory; /* borrowed: both ends' may be the same */
    struct meta_dentry dentry;
    bool exists; /* the name is in use, and `inode` is set */
    struct meta_inode inode;
};

static int get_end(struct apply *apply,
                   const ProtobufCBinaryData *name,
                   struct rename_end *end)
{
    int rc = get_entry(apply, end->directory, name, &end->dentry);

    end->exists = rc == 0 && end->dentry.ino != 0;
    return end->exists ? get_target(apply, &end->dentry, &end->inode) : rc;
}

enum walk {
    WALK_MEETS_SOUGHT,
    WALK_MEETS_FRIEND,
    WALK_ENDS,
    WALK_LEAVES
};

/* Walk up from `directory` until it is `sought`, or `friend`, or the root, or
 * the walk leaves the shard. */
static int walk_up(struct apply *apply,
                   const struct meta_inode *directory,
                   uint64_t sought,
                   uint64_t friend,
                   enum walk *ret_walk)
{
    struct meta_inode inode = *directory;

    for (unsigned depth = 0; depth < DEPTH_MAX; depth++) {
        int rc;

        if (inode.ino == sought || inode.ino == friend) {
            *ret_walk =
                inode.ino == sought ? WALK_MEETS_SOUGHT : WALK_MEETS_FRIEND;
            return 0;
        }
        if (inode.ino == META_ROOT_INO ||
            !meta_db_owns(apply->db, inode.parent)) {
            *ret_walk = inode.ino == META_ROOT_INO ? WALK_ENDS : WALK_LEAVES;
            return 0;
        }
        rc = apply_get_unlocked(apply, inode.parent, &inode);
        if (rc != 0) {
            return rc == -ENOENT ? -EBADMSG : rc;
        }
    }
    return -EBADMSG; /* a cycle */
}

/* A directory must not become its own descendant. Three walks decide that
 * within the shard: from the new parent to the moved directory (a cycle), from
 * there to the old parent or to the root, and from the old parent to the new
 * one. A transaction that moves a directory holds its lock during its own walk,
 * and these walks stop at locks, so neither invalidates the other's result. */
static int check_ring(struct apply *apply,
                      const struct rename_end *moved,
                      const struct rename_end *to)
{
    enum walk walk;
    int rc;

    assert(moved->exists);
    if (!meta_inode_is_directory(&moved->inode) ||
        moved->directory == to->directory) {
        return 0;
    }
    rc = walk_up(apply, to->directory, moved->inode.ino, moved->directory->ino,
                 &walk);
    if (rc != 0) {
        return rc;
    }
    if (walk != WALK_LEAVES) {
        return walk == WALK_MEETS_SOUGHT ? -EINVAL : 0;
    }
    rc = walk_up(apply, moved->directory, 0, to->directory->ino, &walk);
    return rc == 0 && walk != WALK_MEETS_FRIEND ? -ERR_CROSS_SHARD : rc;
}

/* The policy that the inode of `from` meets under the name of `to`. */
static uint32_t entered_policy(const struct rename_end *from,
                               const struct rename_end *to)
{
    return from->directory != to->directory ? to->directory->policy : 0;
}

/* Check that the inode of `from` may go to the directory of `to`. */
static int check_entering(struct apply *apply,
                          const struct rename_end *from,
                          const struct rename_end *to)
{
    int rc = check_ring(apply, from, to);

    return rc != 0 ? rc
                   : apply_encryption_check_move(apply, &from->inode,
                                                 entered_policy(from, to));
}

static int check_rename(struct apply *apply,
                        uint32_t flags,
                        const struct rename_end *from,
                        const struct rename_end *to)
{
    int rc;

    assert(from->exists && flags <= RENAME_FLAG_EXCHANGE);
    if (flags == RENAME_FLAG_NOREPLACE && to->exists) {
        return -EEXIST;
    }
    if (flags == RENAME_FLAG_EXCHANGE && !to->exists) {
        return -ENOENT;
    }
    rc = name_edit_check_move(&from->inode);
    if (rc == 0) {
        rc = apply_flags_check_entry(apply->op, from->directory,
                                     from->dentry.ino);
    }
    if (rc == 0) {
        rc = apply_flags_check_entry(apply->op, to->directory, to->dentry.ino);
    }
    if (rc == 0 && flags == RENAME_FLAG_EXCHANGE) {
        rc = name_edit_check_move(&to->inode);
    }
    if (rc == 0) {
        rc = apply_check_late(apply, &from->inode);
    }
    if (rc == 0 && to->exists) {
        rc = apply_check_late_removal(apply, &to->inode);
    }
    if (rc == 0) {
        rc = check_entering(apply, from, to);
    }
    if (rc != 0 || !to->exists || to->inode.ino == from->inode.ino) {
        return rc;
    }
    return flags == RENAME_FLAG_EXCHANGE
               ? check_entering(apply, to, from)
               : check_unlink(apply, &to->inode, S_ISDIR(from->inode.mode));
}

/* The two halves of giving the inode of `from` the name of `to`. */
static int move_link(const struct apply *apply,
                     struct rename_end *from,
                     const struct rename_end *to)
{
    int rc =
        apply_encryption_follow(apply, &from->inode, entered_policy(from, to));

    assert(!meta_inode_is_retained(&from->inode));
    return rc != 0
               ? rc
               : name_edit_move(apply, &from->inode, to->directory->ino,
                                name_of(&from->dentry), name_of(&to->dentry));
}

static int point_entry(const struct apply *apply,
                       const struct rename_end *from,
                       const struct rename_end *to)
{
    assert(from->exists);
    return name_edit_set_entry(apply, to->directory, &to->dentry,
                               from->dentry.ino, from->inode.mode);
}

static int exchange(struct apply *apply,
                    struct rename_end *first,
                    struct rename_end *second)
{
    int rc = move_link(apply, second, first);

    if (rc == 0) {
        rc = point_entry(apply, first, second);
    }
    if (rc == 0) {
        rc = point_entry(apply, second, first);
    }
    return rc != 0 ? rc : meta_inode_put(apply->db, &second->inode);
}

static int replace(struct apply *apply,
                   const struct rename_end *from,
                   struct rename_end *to)
{
    int rc = name_edit_set_entry(apply, from->directory, &from->dentry, 0, 0);

    if (rc == 0) {
        rc = point_entry(apply, from, to);
    }
    return rc == 0 && to->exists ? drop_link(apply, &to->inode, &to->dentry, 0)
                                 : rc;
}

static int rename_ends(struct apply *apply,
                       uint32_t flags,
                       struct rename_end *from,
                       struct rename_end *to)
{
    int rc = check_rename(apply, flags, from, to);
    bool same = to->dentry.ino == from->dentry.ino;

    /* Two copies of one directory would overwrite each other's changes. */
    assert(from->directory == to->directory ||
           from->directory->ino != to->directory->ino);
    if (rc == 0 && !same) {
        rc = flags == RENAME_FLAG_EXCHANGE ? exchange(apply, from, to)
                                           : replace(apply, from, to);
        if (rc == 0) {
            rc = move_link(apply, from, to);
        }
        if (rc == 0) {
            rc = meta_inode_put(apply->db, &from->inode);
        }
        if (rc == 0) {
            rc = meta_inode_put(apply->db, from->directory);
        }
        if (rc == 0 && to->directory != from->directory) {
            rc = meta_inode_put(apply->db, to->directory);
        }
    }
    if (rc == 0) {
        rc = add_attrs(apply, &from->inode, from->directory);
    }
    if (rc == 0) {
        rc = apply_add_attr(apply, to->directory);
    }
    return rc == 0 && to->exists && !same ? apply_add_attr(apply, &to->inode)
                                          : rc;
}

/* The op's rename has been overwritten by a later one: see Rename.is_repeated.
 */
static int drop_source(struct apply *apply, const Gabion__Rename *op)
{
    Gabion__Unlink unlink = GABION__UNLINK__INIT;

    assert(op->is_repeated);
    unlink.parent = op->parent;
    unlink.name = op->name;
    return apply_unlink(apply, &unlink);
}

/* Whether the target of a repeated rename has been removed since. Errors: those
 * of SQLite */
static int is_target_removed(struct apply *apply,
                             const Gabion__Rename *op,
                             const struct meta_inode *moved,
                             bool *ret_is)
{
    struct meta_inode victim = { .nlink = 0 };
    int rc;

    /* The repeated commit has found its objects deleted: see is_past(). */
    *ret_is = op->data_version != 0 && moved->data_version > op->data_version;
    if (!apply_is_late(apply)) {
        return 0;
    }
    rc = meta_inode_get(apply->db, op->replaces, &victim);
    *ret_is = victim.nlink == 0;
    return rc == -ENOENT ? 0 : rc;
}

/* Rename if the conditions of a deferred rename hold. */
static int rename_if_expected(struct apply *apply,
                              const Gabion__Rename *op,
                              struct rename_end *from,
                              struct rename_end *to)
{
    if (!from->exists) {
        return -ENOENT;
    }
    if (to->exists && op->replaces != 0 && to->inode.ino != op->replaces) {
        return op->is_repeated ? drop_source(apply, op) : -EEXIST;
    }
    if (from->inode.data_version < op->data_version) {
        return -EUCLEAN;
    }
    if (op->is_repeated && !to->exists) {
        bool is_removed;
        int rc = is_target_removed(apply, op, &from->inode, &is_removed);

        if (rc != 0 || is_removed) {
            return rc != 0 ? rc : drop_source(apply, op);
        }
    }
    return rename_ends(apply, op->flags, from, to);
}

int apply_rename(struct apply *apply, const Gabion__Rename *op)
{
    struct meta_inode directories[2];
    struct rename_end from = { .directory = &directories[0] };
    struct rename_end to = { .directory = &directories[1] };
    int rc;

    if (op->flags > RENAME_FLAG_EXCHANGE) {
        return -EINVAL;
    }
    rc = apply_get_directory(apply, op->parent, from.directory);
    if (rc == 0 && op->parent == op->new_parent) {
        to.directory = from.directory;
    } else if (rc == 0) {
        rc = meta_db_owns(apply->db, op->new_parent)
                 ? apply_get_directory(apply, op->new_parent, to.directory)
                 : -ERR_CROSS_SHARD;
    }
    if (rc == 0) {
        rc = get_end(apply, &op->name, &from);
    }
    if (rc == 0 && from.exists) {
        rc = check_meant(&from.dentry, op->ino);
    }
    if (rc == 0) {
        rc = get_end(apply, &op->new_name, &to);
    }
    return rc != 0 ? rc : rename_if_expected(apply, op, &from, &to);
}
