/* Linking, removing and renaming in leased directories. */
#include <errno.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/feature.h"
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
    struct name_target what = { .ino = ino };
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;
    int rc = lease_find_locked(leases, parent, name, &what);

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
    rc = name_cache_put(leases->config.names, parent, name, what);
    if (rc == 0) {
        rc = lease_defer(leases, &op, (const uint64_t[]){ parent, ino }, 2);
    }
    if (rc != 0) {
        (void)name_cache_put(leases->config.names, parent, name, NAME_REMOVED);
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

    if (leases_are_valid(leases)) {
        (void)pthread_mutex_lock(&leases->change_lock);
        rc = link_locked(leases, ino, parent, name, ret_attr);
        (void)pthread_mutex_unlock(&leases->change_lock);
    }
    return rc;
}

/* ---------------------------------------------------------------- removing */

/* Whether other mounts may be able to access the inode by another name. */
static bool is_seen_elsewhere(const struct leases *leases, uint64_t ino)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is_seen =
        inode == NULL || (!inode_is_owned(inode) && inode_n_links(inode) != 1);

    inode_put(inode);
    return is_seen;
}

/* Errors: as leases_remove() */
static int check_victim(const struct leases *leases,
                        uint64_t parent,
                        const struct name_target *victim,
                        bool is_directory)
{
    if (is_directory != S_ISDIR(victim->type)) {
        return is_directory ? -ENOTDIR : -EISDIR;
    }
    if (!lease_can_defer(leases, (const uint64_t[]){ parent, victim->ino },
                         2)) {
        return -EREMOTE;
    }
    if (!is_directory) {
        return is_seen_elsewhere(leases, victim->ino) ? -EREMOTE : 0;
    }
    return name_cache_check_empty(leases->config.names, victim->ino);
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
    struct name_target victim;
    int rc = lease_find_locked(leases, parent, name, &victim);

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
    (void)name_cache_put(leases->config.names, parent, name, NAME_REMOVED);
    if (is_directory) {
        name_cache_release(leases->config.names, victim.ino, NULL, NULL);
        lease_table_remove(leases->table, victim.ino);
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
    (void)pthread_mutex_lock(&leases->change_lock);
    rc = remove_locked(leases, parent, name, is_directory, &file);
    (void)pthread_mutex_unlock(&leases->change_lock);
    if (file != 0 && !session_has_trash(leases->config.session) &&
        !inode_has_file_lease(leases->config.inodes, file) &&
        lease_own_attr(leases, file, &attr) == 0 && attr.nlink == 0 &&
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

/* What the two names of a rename refer to. */
struct rename_ends {
    struct name_target moved;
    struct name_target victim;            /* inode 0: the new name is unused */
    uint64_t inos[SESSION_OP_INODES_MAX]; /* all that the rename affects */
    size_t n_inos;
};

/* Whether the rename changes nothing that other mounts can see. Only a shard
 * can rule out that a directory becomes its own descendant. */
static bool may_move(const struct leases *leases,
                     const struct leases_replacement *rename,
                     const struct name_target *moved)
{
    return S_ISDIR(moved->type)
               ? rename->parent == rename->new_parent &&
                     name_cache_is_leased(leases->config.names, moved->ino)
               : !is_seen_elsewhere(leases, moved->ino);
}

/* Only a shard that holds all the inodes can check the data version. Across
 * shards, the file and its data must therefore be committed. */
static bool may_replace(const struct leases *leases,
                        const struct leases_replacement *rename,
                        const struct rename_ends *ends)
{
    uint32_t shard = meta_client_shard(leases->config.meta, rename->parent);
    bool may = ends->moved.ino == rename->ino &&
               ends->victim.ino != rename->ino && !S_ISDIR(ends->moved.type) &&
               !S_ISDIR(ends->victim.type) &&
               !is_seen_elsewhere(leases, ends->victim.ino);

    if (may && !lease_is_in_one_shard(leases, ends->inos, ends->n_inos)) {
        may = session_last_deferred_on(leases->config.session, rename->ino,
                                       UINT64_MAX) == 0;
    }
    return may && session_feature_level(leases->config.session, shard) >=
                      FEATURE_LEVEL_WHOLE_FILES;
}

/* Resolve the names. An existing name is replaced only if `rename->ino` is set.
 * Errors: -ENOENT, -EREMOTE */
static int find_ends_locked(const struct leases *leases,
                            const struct leases_replacement *rename,
                            struct rename_ends *ret_ends)
{
    struct rename_ends ends = { .inos = { rename->parent, rename->new_parent },
                                .n_inos = 2 };
    int rc =
        lease_find_locked(leases, rename->parent, rename->name, &ends.moved);

    if (rc != 0) {
        return rc;
    }
    ends.inos[ends.n_inos++] = ends.moved.ino;
    rc = lease_find_locked(leases, rename->new_parent, rename->new_name,
                           &ends.victim);
    if (rc == 0) {
        ends.inos[ends.n_inos++] = ends.victim.ino;
    }
    if (rc == -EREMOTE || (rc == 0 && !may_replace(leases, rename, &ends)) ||
        !may_move(leases, rename, &ends.moved) ||
        !lease_can_defer(leases, ends.inos, ends.n_inos)) {
        return -EREMOTE;
    }
    *ret_ends = ends;
    return 0;
}

static int defer_rename(const struct leases *leases,
                        const struct leases_replacement *rename,
                        const struct rename_ends *ends,
                        int64_t now_ns)
{
    Gabion__Rename body = GABION__RENAME__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.parent = rename->parent;
    body.name = wire_text(rename->name);
    body.new_parent = rename->new_parent;
    body.new_name = wire_text(rename->new_name);
    body.ino = ends->moved.ino;
    if (ends->victim.ino != 0) {
        body.replaces = ends->victim.ino;
        body.data_version = rename->data_version;
        op.held_open =
            inode_is_referenced(leases->config.inodes, ends->victim.ino);
    } else {
        body.flags = FLAG_NOREPLACE;
    }
    op.now_ns = now_ns;
    op.body_case = GABION__OP__BODY_RENAME;
    op.rename = &body;
    return lease_defer(leases, &op, ends->inos, ends->n_inos);
}

/* The victim keeps its pending data, because it survives if the shard rejects
 * the rename. */
static int rename_locked(struct leases *leases,
                         const struct leases_replacement *rename)
{
    struct inode_change victim = { .inode = NULL };
    int64_t now_ns = clock_real_ns();
    struct rename_ends ends;
    int rc = find_ends_locked(leases, rename, &ends);

    if (rc != 0) {
        return rc;
    }
    if (ends.victim.ino != 0) {
        inode_removal_begin(leases->config.inodes, ends.victim.ino, &victim);
    }
    rc = name_cache_put(leases->config.names, rename->new_parent,
                        rename->new_name, ends.moved);
    if (rc == 0) {
        rc = defer_rename(leases, rename, &ends, now_ns);
    }
    if (rc != 0) {
        inode_change_end(&victim, NULL);
        (void)name_cache_put(leases->config.names, rename->new_parent,
                             rename->new_name, ends.victim);
        return rc;
    }
    end_victim(&victim, now_ns);
    (void)name_cache_put(leases->config.names, rename->parent, rename->name,
                         NAME_REMOVED);
    lease_count_entry(leases, rename->parent, ends.moved.type, -1, now_ns);
    lease_count_entry(leases, rename->new_parent, ends.moved.type,
                      ends.victim.ino == 0, now_ns);
    lease_edit(leases, ends.moved.ino, set_ctime, &now_ns);
    return 0;
}

int leases_replace(struct leases *leases,
                   const struct leases_replacement *replacement)
{
    int rc = -EREMOTE;

    if (leases_are_valid(leases)) {
        (void)pthread_mutex_lock(&leases->change_lock);
        rc = rename_locked(leases, replacement);
        (void)pthread_mutex_unlock(&leases->change_lock);
    }
    return rc;
}

bool leases_can_replace(struct leases *leases,
                        const struct leases_replacement *replacement)
{
    struct rename_ends ends;
    bool can = leases_are_valid(leases);

    if (can) {
        (void)pthread_mutex_lock(&leases->change_lock);
        can = find_ends_locked(leases, replacement, &ends) == 0;
        (void)pthread_mutex_unlock(&leases->change_lock);
    }
    return can;
}

int leases_rename(struct leases *leases,
                  uint64_t parent,
                  const char *name,
                  uint64_t new_parent,
                  const char *new_name)
{
    const struct leases_replacement rename = { .parent = parent,
                                               .name = name,
                                               .new_parent = new_parent,
                                               .new_name = new_name };

    return leases_replace(leases, &rename);
}
