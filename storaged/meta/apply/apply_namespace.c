/* Namespace ops: create, link, unlink, rename (POSIX.1-2017 mkdir(), link(),
 * unlink(), rmdir(), rename(); Linux renameat2(2)). The kernel checks
 * permissions and sticky bits (default_permissions). */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/initial_attr.h"
#include "cluster/meta/property_table.h"
#include "cluster/validate/validate.h"
#include "common/op_flags.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_extra.h"
#include "storaged/meta/db/meta_retention.h"
#include "storaged/meta/trash/rows/trash_rows.h"
#include "storaged/meta/usage/rows/parents.h"

PROPERTY_ASSERT(RETENTION, RENAME, REFUSE);
PROPERTY_ASSERT(RETENTION, LINK, REFUSE);
PROPERTY_ASSERT(LEGAL_HOLD, RENAME, REFUSE);
PROPERTY_ASSERT(LEGAL_HOLD, LINK, REFUSE);

/* A depth that no valid tree reaches. */
#define DEPTH_MAX 1000000u

void apply_count_entry(const struct apply *apply,
                       struct meta_inode *directory,
                       bool is_directory,
                       int change)
{
    directory->size += (uint64_t)(int64_t)change;
    if (is_directory) {
        directory->nlink += (uint32_t)change;
    }
    directory->mtime_ns = apply->op->now_ns;
    directory->ctime_ns = apply->op->now_ns;
}

static int add_attrs(struct apply *apply,
                     const struct meta_inode *inode,
                     const struct meta_inode *directory)
{
    int rc = apply_add_attr(apply, inode);

    return rc != 0 ? rc : apply_add_attr(apply, directory);
}

/* An entry of a directory, to be changed. Errors: -ENOENT, -EINPROGRESS */
static int get_entry(struct apply *apply,
                     uint64_t parent,
                     const ProtobufCBinaryData *name,
                     struct meta_dentry *ret_dentry)
{
    if (meta_lock_on_name(apply->db, parent, name, NULL)) {
        return -EINPROGRESS;
    }
    return meta_dentry_get(apply->db, parent, name, ret_dentry);
}

/* Check that the entry refers to `ino` (0: any). Errors: -ENOENT */
static int check_meant(const struct meta_dentry *dentry, uint64_t ino)
{
    return ino == 0 || dentry->ino == ino ? 0 : -ENOENT;
}

/* Add a name for the inode, and write the directory. */
static int add_name(struct apply *apply,
                    struct meta_inode *directory,
                    const ProtobufCBinaryData *name,
                    const struct meta_inode *inode)
{
    struct meta_dentry dentry = { .parent = directory->ino,
                                  .name = *name,
                                  .ino = inode->ino,
                                  .type = inode->mode & S_IFMT,
                                  .cookie = directory->next_cookie };
    int rc = meta_dentry_insert(apply->db, &dentry);

    directory->next_cookie++;
    apply_count_entry(apply, directory, meta_inode_is_directory(inode), 1);
    return rc != 0 ? rc : meta_inode_put(apply->db, directory);
}

/* ---------------------------------------------------------------- create */

/* The op's inode already exists or has the name, which the result indicates: a
 * mount that has lost its session repeats the ops whose outcome it does not
 * know. */
static int done_before(const struct apply *apply, uint64_t ino)
{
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

    above.ino = parent->ino;
    above.mode = parent->mode;
    above.gid = parent->gid;
    above.policy = parent->policy;
    initial_attr(op, &above, apply->op->now_ns, &attr);
    return (struct meta_inode){ .ino = attr.ino,
                                .mode = attr.mode,
                                .nlink = attr.nlink,
                                .uid = attr.uid,
                                .gid = attr.gid,
                                .rdev = attr.rdev,
                                .size = attr.size,
                                .atime_ns = attr.atime_ns,
                                .mtime_ns = attr.mtime_ns,
                                .ctime_ns = attr.ctime_ns,
                                .data_version = attr.data_version,
                                .parent = attr.parent,
                                .policy = attr.policy,
                                .next_cookie = S_ISDIR(attr.mode),
                                .lease = S_ISDIR(attr.mode) && op->lease
                                             ? apply->op->session
                                             : 0 };
}

static int insert_symlink(struct meta_db *db, const Gabion__Create *op)
{
    sqlite3_stmt *insert = meta_db_statement(db, META_SYMLINK_INSERT);

    meta_sql_bind(insert, (int64_t[]){ (int64_t)op->ino }, 1);
    meta_sql_bind_bytes(insert, 2, op->target.data, op->target.len);
    return meta_sql_run(insert);
}

static int create_new(struct apply *apply,
                      const Gabion__Create *op,
                      struct meta_inode *parent)
{
    struct meta_inode inode = apply_new_inode(apply, op, parent);
    struct apply_acl acl;
    int rc = apply_inherit_acl(apply, parent, op->umask, &inode, &acl);

    if (rc != 0) {
        return rc;
    }
    if (S_ISREG(inode.mode) &&
        meta_db_feature_level(apply->db) >= FEATURE_LEVEL_WHOLE_FILES) {
        inode.parent = parent->ino;
    }
    rc = parents_add(apply->db, &inode, parent->ino, &op->name);
    if (rc == 0) {
        rc = meta_inode_insert(apply->db, &inode);
    }
    if (rc == 0) {
        rc = apply_write_acl(apply, inode.ino, &acl);
    }
    apply_acl_close(&acl);
    if (rc == -EEXIST) {
        return done_before(apply, op->ino);
    }
    if (rc == 0 && S_ISLNK(inode.mode)) {
        rc = insert_symlink(apply->db, op);
    }
    if (rc == 0 && op->presets != NULL && op->presets->annotation.len > 0) {
        rc = meta_extra_annotate(apply->db, &inode, &op->presets->annotation);
    }
    if (rc == 0) {
        rc = add_name(apply, parent, &op->name, &inode);
    }
    return rc != 0 ? rc : add_attrs(apply, &inode, parent);
}

int apply_create(struct apply *apply, const Gabion__Create *op)
{
    struct meta_inode parent;
    struct meta_dentry dentry;
    int rc = apply_get_directory(apply, op->parent, &parent);

    if (rc != 0) {
        return rc;
    }
    rc = get_entry(apply, op->parent, &op->name, &dentry);
    if (rc == 0) {
        return create_existing(apply, op, &parent, &dentry);
    }
    if (rc != -ENOENT) {
        return rc;
    }
    rc = check_create(apply, op);
    return rc != 0 ? rc : create_new(apply, op, &parent);
}

/* ---------------------------------------------------------------- link */

int apply_check_link(const struct meta_inode *inode)
{
    if (meta_inode_is_directory(inode)) {
        return -EPERM;
    }
    if (inode->nlink == 0) {
        return -ENOENT;
    }
    return inode->nlink < LINKS_MAX ? 0 : -EMLINK;
}

void apply_add_link(const struct apply *apply,
                    struct meta_inode *inode,
                    uint64_t parent)
{
    meta_inode_note_arrival(apply->db, inode, apply->op->now_ns);
    if (inode->nlink == 0) {
        inode->flags &= ~META_INODE_SEALS;
    }
    if (meta_inode_is_directory(inode)) {
        assert(inode->nlink == 0 && inode->size == 0);
        meta_retention_unpin(apply->db, inode);
        inode->nlink = 2;
        inode->parent = parent;
    } else {
        inode->nlink++;
    }
}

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
    if (rc != 0) {
        return rc;
    }
    rc = get_entry(apply, op->parent, &op->name, &dentry);
    if (rc == 0) {
        return dentry.ino == op->ino ? done_before(apply, op->ino) : -EEXIST;
    }
    if (rc != -ENOENT) {
        return rc;
    }
    rc = op->restores.len > 0
             ? trash_check_restore(apply->db, &inode, &op->restores)
             : apply_check_link(&inode);
    if (rc == 0 && op->restores.len > 0) {
        rc = trash_take(apply->db, op->ino, &op->restores);
    }
    if (rc != 0) {
        return rc;
    }
    apply_add_link(apply, &inode, op->parent);
    rc = parents_add(apply->db, &inode, op->parent, &op->name);
    if (rc == 0) {
        rc = meta_inode_put(apply->db, &inode);
    }
    if (rc == 0) {
        rc = add_name(apply, &parent, &op->name, &inode);
    }
    return rc != 0 ? rc : add_attrs(apply, &inode, &parent);
}

/* ---------------------------------------------------------------- unlink */

/* Read a dentry's inode, which must exist. Errors: -ERR_CROSS_SHARD it is in
 * another shard; -EPERM it is a retained file */
static int get_target(struct apply *apply,
                      const struct meta_dentry *dentry,
                      struct meta_inode *ret_inode)
{
    int rc;

    if (!meta_db_owns(apply->db, dentry->ino)) {
        return -ERR_CROSS_SHARD;
    }
    rc = apply_get_mutable(apply, dentry->ino, ret_inode);
    return rc == -ENOENT ? -EBADMSG : rc;
}

void apply_drop_link(const struct apply *apply, struct meta_inode *inode)
{
    inode->ctime_ns = apply->op->now_ns;
    if (meta_inode_is_directory(inode)) {
        inode->nlink = 0;
        inode->parent = 0;
    } else {
        inode->nlink--;
    }
}

int apply_put_dropped(struct apply *apply, struct meta_inode *inode)
{
    int rc = 0;

    if (inode->nlink > 0) {
        return meta_inode_put(apply->db, inode);
    }
    if (inode->lease != 0 && meta_inode_is_directory(inode)) {
        rc = meta_inode_lease(apply->db, inode, 0);
    }
    if (rc == 0) {
        rc = trash_check_kept(apply->db, inode->ino);
    }
    if (rc == -ENOENT) {
        return apply_release(apply, inode);
    }
    return rc != 0 ? rc : meta_inode_put(apply->db, inode);
}

static int drop_link(struct apply *apply,
                     struct meta_inode *inode,
                     const struct meta_dentry *dentry,
                     int64_t series_ns)
{
    int rc;

    apply_drop_link(apply, inode);
    apply_mark_removal(apply, inode, apply_is_late(apply));
    rc = parents_drop(apply->db, inode, dentry->parent, &dentry->name);
    if (rc == 0) {
        rc = trash_record(apply->db, inode, dentry->parent, &dentry->name,
                          apply->op->now_ns, series_ns);
    }
    return rc != 0 ? rc : apply_put_dropped(apply, inode);
}

/* Check that a directory is empty. That is undecided while a transaction adds
 * or removes a name in it. */
static int check_empty(const struct apply *apply,
                       const struct meta_inode *directory)
{
    if (meta_lock_below(apply->db, directory->ino, NULL)) {
        return -EINPROGRESS;
    }
    return directory->size > 0 ? -ENOTEMPTY : 0;
}

static int check_unlink(const struct apply *apply,
                        const struct meta_inode *victim,
                        bool directory)
{
    if (directory && !meta_inode_is_directory(victim)) {
        return -ENOTDIR;
    }
    if (!directory && meta_inode_is_directory(victim)) {
        return -EISDIR;
    }
    return directory ? check_empty(apply, victim) : 0;
}

int apply_unlink(struct apply *apply, const Gabion__Unlink *op)
{
    struct meta_inode parent;
    struct meta_inode victim;
    struct meta_dentry dentry;
    int rc = apply_get_directory(apply, op->parent, &parent);

    if (rc == 0) {
        rc = get_entry(apply, op->parent, &op->name, &dentry);
    }
    if (rc == 0) {
        rc = check_meant(&dentry, op->ino);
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
    rc = meta_dentry_delete(apply->db, &dentry);
    if (rc == 0) {
        apply_count_entry(apply, &parent, meta_inode_is_directory(&victim), -1);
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
    const ProtobufCBinaryData *name;
    bool exists; /* dentry and inode are set */
    struct meta_dentry dentry;
    struct meta_inode inode;
};

static int get_end(struct apply *apply, struct rename_end *end)
{
    int rc = get_entry(apply, end->directory->ino, end->name, &end->dentry);

    if (rc == -ENOENT) {
        end->exists = false;
        return 0;
    }
    end->exists = true;
    return rc != 0 ? rc : get_target(apply, &end->dentry, &end->inode);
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

static int check_replace(const struct apply *apply,
                         const struct meta_inode *moved,
                         const struct meta_inode *victim)
{
    if (meta_inode_is_directory(moved)) {
        if (!meta_inode_is_directory(victim)) {
            return -ENOTDIR;
        }
        return check_empty(apply, victim);
    }
    return meta_inode_is_directory(victim) ? -EISDIR : 0;
}

static int check_rename(struct apply *apply,
                        uint32_t flags,
                        const struct rename_end *from,
                        const struct rename_end *to)
{
    int rc;

    if (!from->exists) {
        return -ENOENT;
    }
    if (flags == RENAME_FLAG_NOREPLACE && to->exists) {
        return -EEXIST;
    }
    if (flags == RENAME_FLAG_EXCHANGE && !to->exists) {
        return -ENOENT;
    }
    if (meta_inode_is_retained(&from->inode) ||
        (flags == RENAME_FLAG_EXCHANGE && meta_inode_is_retained(&to->inode))) {
        return -EPERM;
    }
    rc = apply_check_late(apply, &from->inode);
    if (rc == 0 && to->exists) {
        rc = apply_check_late_removal(apply, &to->inode);
    }
    if (rc == 0) {
        rc = check_ring(apply, from, to);
    }
    if (rc != 0 || !to->exists || to->inode.ino == from->inode.ino) {
        return rc;
    }
    return flags == RENAME_FLAG_EXCHANGE
               ? check_ring(apply, to, from)
               : check_replace(apply, &from->inode, &to->inode);
}

/* Update the inode of `from`, which gets the name of `to`. */
static int move_inode(const struct apply *apply,
                      struct rename_end *from,
                      const struct rename_end *to)
{
    int rc = trash_note_move(apply->db, &from->inode, to->directory->ino,
                             apply->op->now_ns);

    if (rc != 0) {
        return rc;
    }
    meta_inode_note_arrival(apply->db, &from->inode, apply->op->now_ns);
    if (meta_inode_is_directory(&from->inode)) {
        from->inode.parent = to->directory->ino;
    }
    return parents_move(apply->db, &from->inode,
                        (struct entry_name){ from->directory->ino, from->name },
                        (struct entry_name){ to->directory->ino, to->name });
}

/* Point the existing dentry to the inode, keeping its readdir cookie. */
static int repoint(struct apply *apply,
                   struct rename_end *end,
                   const struct meta_inode *inode)
{
    end->dentry.ino = inode->ino;
    end->dentry.type = inode->mode & S_IFMT;
    return meta_dentry_put(apply->db, &end->dentry);
}

static int exchange(struct apply *apply,
                    struct rename_end *from,
                    struct rename_end *to)
{
    bool from_is_directory = meta_inode_is_directory(&from->inode);
    bool to_is_directory = meta_inode_is_directory(&to->inode);
    int rc;

    apply_count_entry(apply, from->directory, from_is_directory, -1);
    apply_count_entry(apply, from->directory, to_is_directory, 1);
    apply_count_entry(apply, to->directory, to_is_directory, -1);
    apply_count_entry(apply, to->directory, from_is_directory, 1);
    rc = move_inode(apply, to, from);
    if (rc == 0) {
        rc = repoint(apply, to, &from->inode);
    }
    if (rc == 0) {
        rc = repoint(apply, from, &to->inode);
    }
    return rc != 0 ? rc : meta_inode_put(apply->db, &to->inode);
}

static int replace(struct apply *apply,
                   struct rename_end *from,
                   struct rename_end *to)
{
    bool is_directory = meta_inode_is_directory(&from->inode);
    int rc;

    apply_count_entry(apply, from->directory, is_directory, -1);
    apply_count_entry(apply, to->directory, is_directory, 1);
    rc = meta_dentry_delete(apply->db, &from->dentry);
    if (rc != 0) {
        return rc;
    }
    if (!to->exists) {
        struct meta_dentry dentry = { .parent = to->directory->ino,
                                      .name = *to->name,
                                      .ino = from->inode.ino,
                                      .type = from->dentry.type,
                                      .cookie = to->directory->next_cookie };

        to->directory->next_cookie++;
        return meta_dentry_insert(apply->db, &dentry);
    }
    apply_count_entry(apply, to->directory, meta_inode_is_directory(&to->inode),
                      -1);
    rc = repoint(apply, to, &from->inode);
    return rc != 0 ? rc : drop_link(apply, &to->inode, &to->dentry, 0);
}

static int rename_ends(struct apply *apply,
                       uint32_t flags,
                       struct rename_end *from,
                       struct rename_end *to)
{
    int rc = check_rename(apply, flags, from, to);
    bool same;

    if (rc != 0) {
        return rc;
    }
    same = to->exists && to->inode.ino == from->inode.ino;
    if (!same) {
        rc = flags == RENAME_FLAG_EXCHANGE ? exchange(apply, from, to)
                                           : replace(apply, from, to);
        if (rc == 0) {
            rc = move_inode(apply, from, to);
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
    if (from->exists && to->exists && op->replaces != 0 &&
        to->inode.ino != op->replaces) {
        return op->is_repeated ? drop_source(apply, op) : -EEXIST;
    }
    if (from->exists && from->inode.data_version < op->data_version) {
        return -EUCLEAN;
    }
    if (from->exists && op->is_repeated && !to->exists) {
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
    struct rename_end from = { .directory = &directories[0],
                               .name = &op->name };
    struct rename_end to = { .directory = &directories[1],
                             .name = &op->new_name };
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
        rc = get_end(apply, &from);
    }
    if (rc == 0 && from.exists) {
        rc = check_meant(&from.dentry, op->ino);
    }
    if (rc == 0) {
        rc = get_end(apply, &to);
    }
    return rc != 0 ? rc : rename_if_expected(apply, op, &from, &to);
}
