/* Applying ops locally; linking, removing and renaming in leased directories.
 */
#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/op.h"
#include "common/clock.h"
#include "common/file_flags.h"
#include "common/op_flags.h"

#include "client/lease/leases_internal.h"

/* ----------------------------------------------------------------- linking */

static int link_locked(struct leases *leases,
                       Gabion__Op op,
                       Gabion__Attr *ret_attr)
{
    const struct inode_edit edit = { .ctime_ns = op.now_ns, .n_links = 1 };
    const char *name = (char *)op.link->name.data;
    uint64_t parent = op.link->parent;
    uint64_t ino = op.link->ino;
    struct name_target what = { .ino = ino };
    int rc = lease_find_locked(leases, parent, name, &what);

    if (rc != -ENOENT) {
        return rc == 0 ? -EEXIST : rc;
    }
    rc = lease_own_attr(leases, ino, ret_attr);
    if (rc != 0 || S_ISDIR(ret_attr->mode) ||
        (ret_attr->nlink == 0 && op.link->draft_version == 0) ||
        ret_attr->nlink >= LINKS_MAX) {
        return -ERR_NEEDS_SHARD;
    }
    what.type = ret_attr->mode & S_IFMT;
    rc = name_cache_put(leases->config.names, parent, name, what);
    if (rc == 0) {
        rc = lease_defer(leases, &op, (const uint64_t[]){ parent, ino }, 2);
    }
    if (rc != 0) {
        (void)name_cache_put(leases->config.names, parent, name, NAME_REMOVED);
        return rc;
    }
    inode_edit_apply(&edit, ret_attr);
    inode_edit(leases->config.inodes, ino, &edit);
    lease_count_entry(leases, parent, what.type, 1, op.now_ns);
    return 0;
}

/* ---------------------------------------------------------------- removing */

/* Whether no other client can have changed the inode's last known flags. */
static bool knows_flags(const struct leases *leases, uint64_t ino)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is_covered = inode != nullptr && inode_cover(inode) == INODE_COVERED;

    inode_put(inode);
    return is_covered;
}

/* Whether only the shard can take a name from the file: other mounts may be
 * able to access it by another name, or it may be protected. */
static bool needs_shard(const struct leases *leases, uint64_t ino)
{
    struct inode_info info = inode_info_of(leases->config.inodes, ino);

    return !info.is_owned &&
           (info.n_links != 1 || file_flags_protect(info.file_flags) ||
            (S_ISREG(info.mode) && !knows_flags(leases, ino)));
}

/* Errors: -ENOTDIR, -EISDIR, -ENOTEMPTY, -ERR_NEEDS_SHARD */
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
        return -ERR_NEEDS_SHARD;
    }
    if (!is_directory) {
        return needs_shard(leases, victim->ino) ? -ERR_NEEDS_SHARD : 0;
    }
    return name_cache_check_empty(leases->config.names, victim->ino);
}

/* The inode has lost a name. Update its cached attributes, if any. */
static void end_victim(struct inode_change *victim, int64_t now_ns)
{
    Gabion__Attr attr;

    if (victim->inode == nullptr || !inode_attr(victim->inode, &attr)) {
        inode_change_end(victim, nullptr);
        return;
    }
    attr.nlink = S_ISDIR(attr.mode) ? 0 : attr.nlink - 1;
    attr.ctime_ns = now_ns;
    inode_change_end(victim, &attr);
}

static int remove_locked(struct leases *leases,
                         Gabion__Op op,
                         uint64_t *ret_file)
{
    Gabion__Unlink body = *op.unlink;
    const char *name = (char *)body.name.data;
    uint64_t parent = body.parent;
    struct inode_change change;
    struct name_target victim;
    int rc = lease_find_locked(leases, parent, name, &victim);

    if (rc == 0) {
        rc = check_victim(leases, parent, &victim, body.directory);
    }
    if (rc != 0) {
        return rc;
    }
    inode_removal_begin(leases->config.inodes, victim.ino, &change);
    body.ino = victim.ino;
    op.held_open =
        inode_info_of(leases->config.inodes, victim.ino).is_referenced;
    op.unlink = &body;
    rc = lease_defer(leases, &op, (const uint64_t[]){ parent, victim.ino }, 2);
    if (rc != 0) {
        inode_change_end(&change, nullptr);
        return rc;
    }
    end_victim(&change, op.now_ns);
    (void)name_cache_put(leases->config.names, parent, name, NAME_REMOVED);
    if (body.directory) {
        name_cache_release(leases->config.names, victim.ino, nullptr, nullptr);
        lease_table_remove(leases->table, victim.ino);
    }
    lease_count_entry(leases, parent, victim.type, -1, op.now_ns);
    *ret_file = S_ISREG(victim.type) ? victim.ino : 0;
    return 0;
}

/* ---------------------------------------------------------------- renaming */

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
                     const Gabion__Rename *rename,
                     const struct name_target *moved)
{
    return S_ISDIR(moved->type)
               ? rename->parent == rename->new_parent &&
                     name_cache_is_leased(leases->config.names, moved->ino)
               : !needs_shard(leases, moved->ino);
}

/* Unless the data version is checked, the file and its data must be committed.
 */
static bool may_replace(const struct leases *leases,
                        const Gabion__Rename *rename,
                        const struct rename_ends *ends)
{
    bool may = ends->moved.ino == rename->ino &&
               ends->victim.ino != rename->ino && !S_ISDIR(ends->moved.type) &&
               !S_ISDIR(ends->victim.type) &&
               !needs_shard(leases, ends->victim.ino);

    if (may && !leases_can_check_version(leases, ends->inos, ends->n_inos)) {
        may = session_last_deferred_on(leases->config.session, rename->ino,
                                       UINT64_MAX) == 0;
    }
    return may;
}

/* Resolve the names. An existing name is replaced only if `rename->ino` is set.
 * Errors: -ENOENT, -ERR_NEEDS_SHARD */
static int find_ends_locked(const struct leases *leases,
                            const Gabion__Rename *rename,
                            struct rename_ends *ret_ends)
{
    struct rename_ends ends = { .inos = { rename->parent, rename->new_parent },
                                .n_inos = 2 };
    int rc = lease_find_locked(leases, rename->parent,
                               (char *)rename->name.data, &ends.moved);

    if (rc != 0) {
        return rc;
    }
    ends.inos[ends.n_inos++] = ends.moved.ino;
    rc = lease_find_locked(leases, rename->new_parent,
                           (char *)rename->new_name.data, &ends.victim);
    if (rc == 0) {
        ends.inos[ends.n_inos++] = ends.victim.ino;
    }
    if (rc == -ERR_NEEDS_SHARD ||
        (rc == 0 && !may_replace(leases, rename, &ends)) ||
        !may_move(leases, rename, &ends.moved) ||
        !lease_can_defer(leases, ends.inos, ends.n_inos)) {
        return -ERR_NEEDS_SHARD;
    }
    *ret_ends = ends;
    return 0;
}

/* The victim keeps its pending data, because it survives if the shard rejects
 * the rename. */
static int rename_locked(struct leases *leases,
                         Gabion__Op op,
                         uint64_t *ret_file)
{
    const Gabion__Rename *rename = op.rename;
    Gabion__Rename body = *rename;
    struct inode_change victim = { .inode = nullptr };
    int64_t now_ns = op.now_ns;
    struct rename_ends ends;
    int rc = find_ends_locked(leases, rename, &ends);

    if (rc != 0) {
        return rc;
    }
    if (ends.victim.ino != 0) {
        inode_removal_begin(leases->config.inodes, ends.victim.ino, &victim);
        op.held_open =
            inode_info_of(leases->config.inodes, ends.victim.ino).is_referenced;
    } else {
        body.flags = RENAME_FLAG_NOREPLACE;
        body.data_version = 0;
    }
    body.ino = ends.moved.ino;
    body.replaces = ends.victim.ino;
    op.rename = &body;
    rc = name_cache_put(leases->config.names, rename->new_parent,
                        (char *)rename->new_name.data, ends.moved);
    if (rc == 0) {
        rc = lease_defer(leases, &op, ends.inos, ends.n_inos);
    }
    if (rc != 0) {
        inode_change_end(&victim, nullptr);
        (void)name_cache_put(leases->config.names, rename->new_parent,
                             (char *)rename->new_name.data, ends.victim);
        return rc;
    }
    if (rename->parent != rename->new_parent) { /* a sync tends to follow */
        leases->busy_until_ms = clock_mono_ms() + leases->config.writeback_ms;
    }
    end_victim(&victim, now_ns);
    (void)name_cache_put(leases->config.names, rename->parent,
                         (char *)rename->name.data, NAME_REMOVED);
    lease_count_entry(leases, rename->parent, ends.moved.type, -1, now_ns);
    lease_count_entry(leases, rename->new_parent, ends.moved.type,
                      ends.victim.ino == 0, now_ns);
    inode_edit(leases->config.inodes, ends.moved.ino,
               &(struct inode_edit){ .ctime_ns = now_ns,
                                     .moved_to = rename->new_parent });
    *ret_file = S_ISREG(ends.victim.type) ? ends.victim.ino : 0;
    return 0;
}

bool leases_can_rename(struct leases *leases, const Gabion__Rename *rename)
{
    struct rename_ends ends;
    bool can = leases_are_valid(leases);

    if (can) {
        LOCK_GUARD(&leases->change_lock);
        can = find_ends_locked(leases, rename, &ends) == 0;
    }
    return can;
}

/* List the existing inodes that the op affects, as far as they are cached.
 * Returns their number; 0 if its directory is not leased. */
static size_t list_inodes(struct leases *leases,
                          const Gabion__Op *op,
                          uint64_t ret_inos[SESSION_OP_INODES_MAX])
{
    uint64_t directory = 0;
    uint64_t subject = lease_op_subject(op, &directory);
    bool is_rename = op->body_case == GABION__OP__BODY_RENAME;
    size_t n = 0;

    if (directory == 0) {
        ret_inos[0] = subject;
        return 1;
    }
    if (!leases_has(leases, directory)) {
        return 0;
    }
    ret_inos[n++] = directory;
    if (is_rename || op->body_case == GABION__OP__BODY_LINK) {
        ret_inos[n++] = subject;
    }
    if (is_rename || op->body_case == GABION__OP__BODY_UNLINK) {
        n += leases_find(leases, directory, (char *)op_entry_name(op)->data,
                         &ret_inos[n]) == 0;
    }
    if (is_rename) {
        n += leases_find(leases, subject, (char *)op->rename->new_name.data,
                         &ret_inos[n]) == 0;
    }
    return n;
}

/* Wait until the op's shard may get promises (W5). An op across shards can join
 * the queue of any of them. Errors: those of session_order_await_turn() */
static int await_turn(struct leases *leases, const Gabion__Op *op)
{
    struct meta_client *meta = leases->config.meta;
    uint32_t open = session_order_get(leases->config.session).shard;
    uint64_t inos[SESSION_OP_INODES_MAX];
    size_t n = list_inodes(leases, op, inos);
    bool joins_open;

    if (n == 0) {
        return 0;
    }
    joins_open =
        open != SESSION_NO_SHARD && lease_may_ride(leases, op, inos, n);
    for (size_t i = 0; i < n && !joins_open; i++) {
        joins_open = meta_client_shard(meta, inos[i]) == open;
    }
    return session_order_await_turn(
        leases->config.session,
        joins_open ? open : meta_client_shard(meta, inos[0]));
}

/* A deferred op has taken the last name of the regular file. */
static void note_nameless(struct leases *leases, uint64_t ino, bool may_discard)
{
    file_store_note_removal(leases->config.files, ino);
    if (may_discard && !session_has_trash(leases->config.session) &&
        !inode_info_of(leases->config.inodes, ino).has_file_lease &&
        !inode_discard_on_forget(leases->config.inodes, ino)) {
        file_store_discard(leases->config.files, ino);
    }
}

int leases_apply(struct leases *leases, Gabion__Op op, Gabion__Attr *ret_attr)
{
    uint64_t file = 0; /* a regular file that has lost a name */
    Gabion__Attr attr;
    int rc;

    if (!leases_are_valid(leases)) {
        return -ERR_NEEDS_SHARD;
    }
    if (op.body_case == GABION__OP__BODY_CREATE) {
        if (!lease_is_same_shard(leases, op.create->parent, op.create->ino)) {
            return -ERR_NEEDS_SHARD;
        }
        lease_load_default_acl(leases, op.create->parent);
    }
    rc = await_turn(leases, &op);
    if (rc != 0 || !leases_are_valid(leases)) {
        return rc != 0 ? rc : -ERR_NEEDS_SHARD;
    }
    (void)pthread_mutex_lock(&leases->change_lock);
    op.now_ns = op.now_ns != 0 ? op.now_ns : clock_real_ns();
    if (op.body_case == GABION__OP__BODY_CREATE) {
        rc = lease_create(leases, op, ret_attr);
    } else if (op.body_case == GABION__OP__BODY_LINK) {
        rc = link_locked(leases, op, ret_attr);
    } else if (op.body_case == GABION__OP__BODY_UNLINK) {
        rc = remove_locked(leases, op, &file);
    } else if (op.body_case == GABION__OP__BODY_RENAME) {
        rc = rename_locked(leases, op, &file);
    } else if (op.body_case == GABION__OP__BODY_SET_ATTR) {
        rc = lease_set_attr(leases, op, ret_attr);
    } else if (op.body_case == GABION__OP__BODY_NOTE_CLOSES) {
        rc = lease_own_attr(leases, op.note_closes->ino[0], &attr);
        rc = rc != 0 ? rc : lease_defer(leases, &op, op.note_closes->ino, 1);
    } else {
        assert(op.body_case == GABION__OP__BODY_SET_XATTR ||
               op.body_case == GABION__OP__BODY_REMOVE_XATTR);
        rc = lease_change_xattr(leases, op);
    }
    (void)pthread_mutex_unlock(&leases->change_lock);
    if (file != 0 && lease_own_attr(leases, file, &attr) == 0 &&
        attr.nlink == 0) {
        note_nameless(leases, file, op.body_case == GABION__OP__BODY_UNLINK);
    }
    return rc;
}
