/* Local changes in directories that this mount has leased.
 *
 * leased_dirs stays locked from the lookup of a name until its op is deferred.
 * That keeps two threads from creating the same name, and excludes changes in a
 * directory whose lease is being released. The locks of the inode table and the
 * session are taken inside it. */
#include <errno.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "proto/initial_attr.h"
#include "proto/wire.h"

#include "client/lease/leases_internal.h"

#define FLAG_NOREPLACE 1u

/* ----------------------------------------------------------------- helpers */

/* Defer the op. Errors: -EREMOTE submit it instead; -ENOMEM */
static int defer(const struct leases *leases,
                 const Gabion__Op *op,
                 const uint64_t *inos,
                 size_t n_inos)
{
    int rc = inode_defer(leases->config.inodes, inos, n_inos);

    if (rc != 0) {
        return rc;
    }
    rc = session_defer(leases->config.session, op, inos, n_inos);
    if (rc != 0) {
        inode_deferred_done(leases->config.inodes, inos, n_inos);
        return rc == -EAGAIN ? -EREMOTE : rc;
    }
    inode_deferred(leases->config.inodes, inos, n_inos,
                   session_last_deferred(leases->config.session));
    return 0;
}

/* Get the attributes of an owned inode.
 * Errors: -EREMOTE they are not cached, or the inode has xattrs */
static int get_own_attr(const struct leases *leases,
                        uint64_t ino,
                        Gabion__Attr *ret_attr)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is_known =
        inode != NULL && inode_is_owned(inode) && inode_attr(inode, ret_attr);

    inode_put(inode);
    return is_known && !ret_attr->has_xattrs ? 0 : -EREMOTE;
}

/* The effect of adding or removing a name on its directory. */
struct entry_change {
    int64_t now_ns;
    int change; /* 1 or -1 */
    bool is_directory;
};

static void count_entry(Gabion__Attr *attr, const void *context)
{
    const struct entry_change *change = context;

    attr->size += (uint64_t)(int64_t)change->change;
    attr->nlink += change->is_directory ? (uint32_t)change->change : 0;
    attr->mtime_ns = change->now_ns;
    attr->ctime_ns = change->now_ns;
}

/* Apply a local change to the inode. If it is no longer owned, its cached state
 * is invalidated instead. */
static void edit(const struct leases *leases,
                 uint64_t ino,
                 void (*how)(Gabion__Attr *attr, const void *context),
                 const void *context)
{
    struct inode_change change;

    if (!inode_edit_owned(leases->config.inodes, ino, how, context)) {
        inode_change_begin(leases->config.inodes, ino, &change);
        inode_change_end(&change, NULL);
    }
}

/* Update the directory's attributes for an added or removed name. */
static void change_directory(const struct leases *leases,
                             uint64_t directory,
                             uint32_t type,
                             int change,
                             int64_t now_ns)
{
    const struct entry_change entry = { now_ns, change, S_ISDIR(type) };

    edit(leases, directory, count_entry, &entry);
}

static void set_ctime(Gabion__Attr *attr, const void *context)
{
    attr->ctime_ns = *(const int64_t *)context;
}

/* ---------------------------------------------------------------- creating */

/* Mark the inode as owned, with these attributes. */
static int own_inode(const struct leases *leases, const Gabion__Attr *attr)
{
    struct inode *inode;
    int rc = inode_get(leases->config.inodes, attr->ino, &inode);

    if (rc == 0) {
        inode_own(inode, attr);
        inode_put(inode);
    }
    return rc;
}

static int defer_create(const struct leases *leases,
                        const Gabion__Create *body,
                        const char *name,
                        int64_t now_ns)
{
    Gabion__Create create = *body;
    Gabion__Op op = GABION__OP__INIT;

    create.name = wire_text(name);
    create.lease = S_ISDIR(body->mode);
    op.now_ns = now_ns;
    op.body_case = GABION__OP__BODY_CREATE;
    op.create = &create;
    return defer(leases, &op, (const uint64_t[]){ body->parent, body->ino }, 2);
}

static int create_locked(struct leases *leases,
                         const Gabion__Create *body,
                         const char *name,
                         Gabion__Attr *ret_attr)
{
    const struct leased_name what = { body->ino, body->mode & S_IFMT };
    struct leased_name old;
    Gabion__Attr parent;
    int64_t now_ns = clock_real_ns();
    int rc = leased_dirs_find(leases->dirs, body->parent, name, &old);

    if (rc != -ENOENT) {
        return rc == 0 ? -EEXIST : rc;
    }
    rc = get_own_attr(leases, body->parent, &parent);
    if (rc != 0) {
        return rc;
    }
    initial_attr(body, &parent, now_ns, ret_attr);
    if (!S_ISLNK(body->mode)) {
        ret_attr->mode &= ~(body->umask & 0777u);
    }
    rc = leased_dirs_put(leases->dirs, body->parent, name, &what);
    if (rc == 0 && S_ISDIR(body->mode)) {
        rc = leased_dirs_add(leases->dirs, body->ino);
    }
    if (rc == 0) {
        rc = own_inode(leases, ret_attr);
    }
    if (rc == 0) {
        rc = defer_create(leases, body, name, now_ns);
    }
    if (rc != 0) {
        (void)leased_dirs_remove(leases->dirs, body->ino, NULL, NULL);
        leased_dirs_unlink(leases->dirs, body->parent, name);
        (void)inode_disown(leases->config.inodes, body->ino);
        return rc;
    }
    change_directory(leases, body->parent, body->mode, 1, now_ns);
    return 0;
}

int leases_create(struct leases *leases,
                  const Gabion__Create *body,
                  const char *name,
                  Gabion__Attr *ret_attr)
{
    int rc = -EREMOTE;

    if (leases_are_valid(leases) &&
        lease_is_same_shard(leases, body->parent, body->ino)) {
        leased_dirs_lock(leases->dirs);
        rc = create_locked(leases, body, name, ret_attr);
        leased_dirs_unlock(leases->dirs);
    }
    return rc;
}

/* ----------------------------------------------------------------- linking */

static void add_link(Gabion__Attr *attr, const void *context)
{
    attr->nlink++;
    attr->ctime_ns = *(const int64_t *)context;
}

static int link_locked(struct leases *leases,
                       uint64_t ino,
                       uint64_t parent,
                       const char *name,
                       Gabion__Attr *ret_attr)
{
    struct leased_name what = { .ino = ino };
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;
    int rc = leased_dirs_find(leases->dirs, parent, name, &what);

    if (rc != -ENOENT) {
        return rc == 0 ? -EEXIST : rc;
    }
    rc = get_own_attr(leases, ino, ret_attr);
    if (rc != 0 || S_ISDIR(ret_attr->mode) || ret_attr->nlink == 0 ||
        ret_attr->nlink >= LINKS_MAX) {
        return -EREMOTE;
    }
    what.type = ret_attr->mode & S_IFMT;
    body.ino = ino;
    body.parent = parent;
    body.name = wire_text(name);
    op.now_ns = clock_real_ns();
    op.body_case = GABION__OP__BODY_LINK;
    op.link = &body;
    rc = leased_dirs_put(leases->dirs, parent, name, &what);
    if (rc == 0) {
        rc = defer(leases, &op, (const uint64_t[]){ parent, ino }, 2);
    }
    if (rc != 0) {
        leased_dirs_unlink(leases->dirs, parent, name);
        return rc;
    }
    add_link(ret_attr, &op.now_ns);
    edit(leases, ino, add_link, &op.now_ns);
    change_directory(leases, parent, what.type, 1, op.now_ns);
    return 0;
}

int leases_link(struct leases *leases,
                uint64_t ino,
                uint64_t parent,
                const char *name,
                Gabion__Attr *ret_attr)
{
    int rc = -EREMOTE;

    if (leases_are_valid(leases) && lease_is_same_shard(leases, parent, ino)) {
        leased_dirs_lock(leases->dirs);
        rc = link_locked(leases, ino, parent, name, ret_attr);
        leased_dirs_unlock(leases->dirs);
    }
    return rc;
}

/* ---------------------------------------------------------------- removing */

/* Whether other mounts can access the inode by another name. */
static bool is_seen_elsewhere(const struct leases *leases, uint64_t ino)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is_seen =
        inode != NULL && !inode_is_owned(inode) && inode_n_links(inode) > 1;

    inode_put(inode);
    return is_seen;
}

/* Errors: as leases_remove() */
static int check_victim(const struct leases *leases,
                        uint64_t parent,
                        const struct leased_name *victim,
                        bool is_directory)
{
    if (is_directory != S_ISDIR(victim->type)) {
        return is_directory ? -ENOTDIR : -EISDIR;
    }
    if (!lease_is_same_shard(leases, parent, victim->ino) ||
        (is_directory ? !leased_dirs_has(leases->dirs, victim->ino)
                      : is_seen_elsewhere(leases, victim->ino))) {
        return -EREMOTE;
    }
    return is_directory && leased_dirs_count(leases->dirs, victim->ino) > 0
               ? -ENOTEMPTY
               : 0;
}

/* The inode has lost a name. Update its cached attributes, if any. */
static void end_victim(struct inode_change *victim, int64_t now_ns)
{
    Gabion__Attr attr;

    if (victim->inode == NULL || !inode_attr(victim->inode, &attr)) {
        inode_change_end(victim, NULL);
        return;
    }
    attr.nlink = S_ISDIR(attr.mode) ? 0 : attr.nlink - 1;
    attr.ctime_ns = now_ns;
    inode_change_end(victim, &attr);
}

static int remove_locked(struct leases *leases,
                         uint64_t parent,
                         const char *name,
                         bool is_directory,
                         uint64_t *ret_file)
{
    Gabion__Unlink body = GABION__UNLINK__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct inode_change change;
    struct leased_name victim;
    int rc = leased_dirs_find(leases->dirs, parent, name, &victim);

    if (rc == 0) {
        rc = check_victim(leases, parent, &victim, is_directory);
    }
    if (rc != 0) {
        return rc;
    }
    inode_removal_begin(leases->config.inodes, victim.ino, &change);
    body.parent = parent;
    body.name = wire_text(name);
    body.directory = is_directory;
    body.ino = victim.ino;
    op.held_open = inode_is_referenced(leases->config.inodes, victim.ino);
    op.now_ns = clock_real_ns();
    op.body_case = GABION__OP__BODY_UNLINK;
    op.unlink = &body;
    rc = defer(leases, &op, (const uint64_t[]){ parent, victim.ino }, 2);
    if (rc != 0) {
        inode_change_end(&change, NULL);
        return rc;
    }
    end_victim(&change, op.now_ns);
    leased_dirs_unlink(leases->dirs, parent, name);
    if (is_directory) {
        (void)leased_dirs_remove(leases->dirs, victim.ino, NULL, NULL);
    }
    change_directory(leases, parent, victim.type, -1, op.now_ns);
    *ret_file = S_ISREG(victim.type) ? victim.ino : 0;
    return 0;
}

int leases_remove(struct leases *leases,
                  uint64_t parent,
                  const char *name,
                  bool is_directory)
{
    uint64_t file = 0; /* the victim, if it is a regular file */
    Gabion__Attr attr;
    int rc;

    if (!leases_are_valid(leases)) {
        return -EREMOTE;
    }
    leased_dirs_lock(leases->dirs);
    rc = remove_locked(leases, parent, name, is_directory, &file);
    leased_dirs_unlock(leases->dirs);
    if (file != 0 && get_own_attr(leases, file, &attr) == 0 &&
        attr.nlink == 0 &&
        !inode_discard_on_forget(leases->config.inodes, file)) {
        file_store_discard(leases->config.files, file);
    }
    return rc;
}

/* ---------------------------------------------------------------- renaming */

static int rename_locked(struct leases *leases,
                         Gabion__Rename *body,
                         const char *name,
                         const char *new_name)
{
    Gabion__Op op = GABION__OP__INIT;
    struct leased_name what;
    struct leased_name old;
    int rc = leased_dirs_find(leases->dirs, body->parent, name, &what);

    if (rc == 0) {
        rc = leased_dirs_find(leases->dirs, body->new_parent, new_name, &old);
        rc = rc == -ENOENT ? 0 : -EREMOTE;
    }
    if (rc != 0) {
        return rc;
    }
    if (!lease_is_same_shard(leases, body->parent, body->new_parent) ||
        !lease_is_same_shard(leases, body->parent, what.ino) ||
        (!S_ISDIR(what.type) && is_seen_elsewhere(leases, what.ino)) ||
        (S_ISDIR(what.type) && (body->parent != body->new_parent ||
                                !leased_dirs_has(leases->dirs, what.ino)))) {
        return -EREMOTE;
    }
    body->ino = what.ino;
    body->flags = FLAG_NOREPLACE;
    op.now_ns = clock_real_ns();
    op.body_case = GABION__OP__BODY_RENAME;
    op.rename = body;
    rc = leased_dirs_put(leases->dirs, body->new_parent, new_name, &what);
    if (rc == 0) {
        rc = defer(
            leases, &op,
            (const uint64_t[]){ body->parent, body->new_parent, what.ino }, 3);
    }
    if (rc != 0) {
        leased_dirs_unlink(leases->dirs, body->new_parent, new_name);
        return rc;
    }
    leased_dirs_unlink(leases->dirs, body->parent, name);
    change_directory(leases, body->parent, what.type, -1, op.now_ns);
    change_directory(leases, body->new_parent, what.type, 1, op.now_ns);
    edit(leases, what.ino, set_ctime, &op.now_ns);
    return 0;
}

int leases_rename(struct leases *leases,
                  uint64_t parent,
                  const char *name,
                  uint64_t new_parent,
                  const char *new_name)
{
    Gabion__Rename body = GABION__RENAME__INIT;
    int rc;

    if (!leases_are_valid(leases)) {
        return -EREMOTE;
    }
    body.parent = parent;
    body.name = wire_text(name);
    body.new_parent = new_parent;
    body.new_name = wire_text(new_name);
    leased_dirs_lock(leases->dirs);
    rc = rename_locked(leases, &body, name, new_name);
    leased_dirs_unlock(leases->dirs);
    return rc;
}

/* -------------------------------------------------------------- attributes */

#define VALID_MODE  1u
#define VALID_UID   2u
#define VALID_GID   4u
#define VALID_SIZE  8u
#define VALID_ATIME 16u
#define VALID_MTIME 32u

static void set_attr(Gabion__Attr *attr, const void *context)
{
    const Gabion__Op *op = context;
    const Gabion__SetAttr *body = op->set_attr;

    if ((body->valid & VALID_MODE) != 0) {
        attr->mode = (attr->mode & S_IFMT) | (body->mode & 07777u);
    }
    if ((body->valid & VALID_UID) != 0) {
        attr->uid = body->uid;
    }
    if ((body->valid & VALID_GID) != 0) {
        attr->gid = body->gid;
    }
    if ((body->valid & VALID_ATIME) != 0) {
        attr->atime_ns = body->atime_ns;
    }
    if ((body->valid & VALID_MTIME) != 0) {
        attr->mtime_ns = body->mtime_ns;
    }
    attr->ctime_ns = op->now_ns;
}

int leases_set_attr(struct leases *leases,
                    const Gabion__SetAttr *body,
                    int64_t now_ns,
                    Gabion__Attr *ret_attr)
{
    Gabion__SetAttr copy = *body;
    Gabion__Op op = GABION__OP__INIT;
    int rc = -EREMOTE;

    op.now_ns = now_ns;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &copy;
    if (!leases_are_valid(leases) || (body->valid & VALID_SIZE) != 0) {
        return rc;
    }
    leased_dirs_lock(leases->dirs);
    rc = get_own_attr(leases, body->ino, ret_attr);
    if (rc == 0) {
        rc = defer(leases, &op, &body->ino, 1);
    }
    if (rc == 0) {
        set_attr(ret_attr, &op);
        edit(leases, body->ino, set_attr, &op);
    }
    leased_dirs_unlock(leases->dirs);
    return rc;
}

/* No lease is released while leased_dirs is locked, so the commit that precedes
 * a release includes the buffered attributes. */
bool leases_defer_attr(struct leases *leases,
                       struct inode *inode,
                       struct file *file,
                       const struct file_set *set)
{
    bool is_held;

    if (!leases_are_valid(leases)) {
        return false;
    }
    leased_dirs_lock(leases->dirs);
    is_held = inode_is_owned(inode) && file_defer_attr(file, set, true);
    leased_dirs_unlock(leases->dirs);
    return is_held;
}
