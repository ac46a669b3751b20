/* Linking, removing and renaming in leased directories. */
#include <errno.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "proto/wire.h"

#include "client/lease/leases_internal.h"

#define FLAG_NOREPLACE 1u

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
    rc = lease_own_attr(leases, ino, ret_attr);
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
        rc = lease_defer(leases, &op, (const uint64_t[]){ parent, ino }, 2);
    }
    if (rc != 0) {
        leased_dirs_unlink(leases->dirs, parent, name);
        return rc;
    }
    add_link(ret_attr, &op.now_ns);
    lease_edit(leases, ino, add_link, &op.now_ns);
    lease_count_entry(leases, parent, what.type, 1, op.now_ns);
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
    rc = lease_defer(leases, &op, (const uint64_t[]){ parent, victim.ino }, 2);
    if (rc != 0) {
        inode_change_end(&change, NULL);
        return rc;
    }
    end_victim(&change, op.now_ns);
    leased_dirs_unlink(leases->dirs, parent, name);
    if (is_directory) {
        (void)leased_dirs_remove(leases->dirs, victim.ino, NULL, NULL);
    }
    lease_count_entry(leases, parent, victim.type, -1, op.now_ns);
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
    if (file != 0 && lease_own_attr(leases, file, &attr) == 0 &&
        attr.nlink == 0 &&
        !inode_discard_on_forget(leases->config.inodes, file)) {
        file_store_discard(leases->config.files, file);
    }
    return rc;
}

/* ---------------------------------------------------------------- renaming */

static void set_ctime(Gabion__Attr *attr, const void *context)
{
    attr->ctime_ns = *(const int64_t *)context;
}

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
        rc = lease_defer(
            leases, &op,
            (const uint64_t[]){ body->parent, body->new_parent, what.ino }, 3);
    }
    if (rc != 0) {
        leased_dirs_unlink(leases->dirs, body->new_parent, new_name);
        return rc;
    }
    leased_dirs_unlink(leases->dirs, body->parent, name);
    lease_count_entry(leases, body->parent, what.type, -1, op.now_ns);
    lease_count_entry(leases, body->new_parent, what.type, 1, op.now_ns);
    lease_edit(leases, what.ino, set_ctime, &op.now_ns);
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
