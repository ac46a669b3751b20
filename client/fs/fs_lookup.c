/* Looking up names. The kernel caches hardly any (see inode_lease.c), so most
 * lookups end in client/name/name_cache.h. */
#include <string.h>

#include "common/clock.h"
#include "common/thread/backoff.h"

#include "client/fs/fs_impl.h"

/* A lookup whose inode has no name is repeated: at once, and then with pauses
 * for this long, because another thread may be in the middle of removing it. */
#define QUICK_ATTEMPTS 10u
#define PATIENCE_MS    5000
#define PAUSE_MS       10

/* Attempts at creating a name that other clients keep creating and removing. */
#define CREATES_MAX 1000u

/* One lookup, and its result. */
struct lookup {
    struct client *client; /* borrowed */
    struct name_query query;
    struct inode *inode; /* counted */
    Gabion__Attr attr;   /* of the inode */
};

static int get_attr(struct lookup *lookup)
{
    struct client *client = lookup->client;
    int rc;

    if (fs_attr_found(client, lookup->inode, &lookup->query, &lookup->attr)) {
        return 0;
    }
    rc = name_fetch_attr(client->names, &lookup->query);
    if (rc != 0 ||
        fs_attr_found(client, lookup->inode, &lookup->query, &lookup->attr)) {
        return rc;
    }
    return fs_attr_fetch(client, lookup->inode, &lookup->attr);
}

/* Errors: -EAGAIN the inode was removed in the meantime; those of name_fetch()
 */
static int look_up_once(struct lookup *lookup)
{
    struct client *client = lookup->client;
    struct name_query *query = &lookup->query;
    int rc;

    query->stamp = query->began = inode_table_now(client->inodes);
    leases_note_use(client->leases, query->parent, false);
    rc = name_fetch(client->names, query);
    if (rc == 0) {
        rc = inode_get(client->inodes, query->target.ino, &lookup->inode);
    }
    if (rc == 0) {
        rc = get_attr(lookup);
    }
    if (lookup->inode != NULL &&
        (rc == -ENOENT || (rc == 0 && lookup->attr.nlink == 0))) {
        inode_recall(lookup->client->inodes, lookup->query.parent);
        if (session_has_trash(client->session)) {
            /* It may have been restored while it is open here. */
            (void)inode_disown(client->inodes, query->target.ino);
        }
        rc = -EAGAIN;
    }
    if (rc != 0) {
        inode_put(lookup->inode);
    }
    return rc;
}

static int look_up(struct client *client,
                   uint64_t parent,
                   const char *name,
                   struct lookup *ret_lookup)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
    int rc = -EAGAIN;

    for (unsigned i = 0;
         rc == -EAGAIN && (i < QUICK_ATTEMPTS || backoff_wait(&backoff) == 0);
         i++) {
        *ret_lookup = (struct lookup){
            .client = client,
            .query = { .parent = parent, .name = name },
        };
        rc = look_up_once(ret_lookup);
    }
    return rc;
}

/* Pass the result to the front end. */
static void finish(const struct lookup *lookup, struct fs_entry *ret_entry)
{
    struct client *client = lookup->client;
    int64_t name_ms = 0;

    inode_name_set(lookup->inode, lookup->query.parent, lookup->query.name);
    if (S_ISDIR(lookup->attr.mode) || inode_is_used_alone(lookup->inode)) {
        name_ms =
            inode_export_name(lookup->inode, lookup->query.parent,
                              lookup->query.stamp, lookup->query.is_shared);
    }
    fs_fill_entry(client, lookup->inode, &lookup->attr, name_ms, ret_entry);
    inode_lookup_add(lookup->inode);
    inode_put(lookup->inode);
}

/* ------------------------------------------------------------ "." and ".." */

/* Additional error: -ENOENT the path up has reached the root of the filesystem
 * without passing the client's root */
static int find_parent(struct client *client,
                       uint64_t ino,
                       uint64_t *ret_parent)
{
    Gabion__Attr attr;
    int rc = leases_flush_inode(client->leases, ino);

    if (rc == 0) {
        rc = meta_client_lookup(client->meta, ino, "..", &attr);
    }
    if (rc != 0) {
        return rc;
    }
    if (attr.ino == FILESYSTEM_ROOT && client->root != FILESYSTEM_ROOT) {
        return -ENOENT;
    }
    *ret_parent = attr.ino;
    return 0;
}

/* For open_by_handle_at(2) the kernel looks up "." in an inode that it has
 * forgotten, and climbs from a directory by ".." to one that it knows. Inode
 * numbers are never reused, so no generations are needed. But a file handle
 * comes from an application, and may hold any number. */
static int look_up_dots(struct client *client,
                        uint64_t ino,
                        const char *name,
                        struct fs_entry *ret_entry)
{
    struct inode *inode = NULL;
    Gabion__Attr attr;
    int rc = ino <= INT64_MAX ? 0 : -ESTALE;

    if (rc == 0 && strcmp(name, "..") == 0 && ino != client->root) {
        rc = find_parent(client, ino, &ino);
    }
    if (rc == 0) {
        rc = fs_get_inode(client, ino, &inode, &attr);
    }
    if (rc == 0 && attr.nlink == 0 && inode_info(inode).n_open == 0) {
        rc = -ESTALE;
    }
    if (rc == 0) {
        fs_fill_entry(client, inode, &attr, 0, ret_entry);
        inode_lookup_add(inode);
    }
    inode_put(inode);
    return fs_stale_if_missing(rc);
}

int fs_lookup(struct client *client,
              uint64_t parent,
              const char *name,
              struct fs_entry *ret_entry)
{
    struct lookup lookup;
    int rc;

    if (fs_is_dots(name)) {
        return look_up_dots(client, parent, name, ret_entry);
    }
    rc = fs_check_name(name);
    if (rc == 0) {
        rc = look_up(client, parent, name, &lookup);
    }
    if (rc == 0) {
        finish(&lookup, ret_entry);
    } else {
        ret_entry->cache_ms = client->config.negative_ms;
    }
    return rc;
}

/* ---------------------------------------------------------- for the kernel */

/* A rename_guard_has_name. */
static bool has_name(void *client,
                     uint64_t parent,
                     const char *name,
                     uint64_t ino)
{
    struct lookup lookup;

    if (look_up(client, parent, name, &lookup) != 0) {
        return false;
    }
    inode_put(lookup.inode);
    return lookup.attr.ino == ino;
}

/* As finish(), for an entry that serves only one call. */
static void finish_uncached(const struct lookup *lookup,
                            struct fs_entry *ret_entry)
{
    fs_fill_entry(lookup->client, lookup->inode, &lookup->attr, 0, ret_entry);
    ret_entry->cache_ms = 0;
    ret_entry->attr.cache_ms = 0;
    inode_lookup_add(lookup->inode);
    inode_put(lookup->inode);
}

/* Returns whether the lookup repeats a call that fs_cache_create() has ended.
 */
static bool find_lost_create(struct client *client,
                             const struct fs_cache_name *name,
                             struct fs_entry *ret_entry)
{
    uint64_t ino = lost_creates_find(client->lost_creates, name->thread,
                                     name->parent, name->name);
    struct lookup lookup = { .client = client };

    if (ino == 0 ||
        fs_get_inode(client, ino, &lookup.inode, &lookup.attr) != 0) {
        inode_put(lookup.inode);
        return false;
    }
    inode_name_set(lookup.inode, name->parent, name->name);
    finish_uncached(&lookup, ret_entry);
    return true;
}

/* A name that a replaced directory has lost may be in its successor. The kernel
 * has just fetched the attributes, to check the permissions. */
static int error_of_missing_name(struct client *client, uint64_t directory)
{
    Gabion__Attr attr;
    int rc = 0;

    if (inode_info_of(client->inodes, directory).may_be_replaced) {
        rc = fs_attr_pending(client, directory, &attr);
        rc = rc != 0 ? rc : fs_dir_check_replaced(client, attr);
        rc = rc == -ENOENT ? -ESTALE : rc;
    }
    return rc != 0 ? rc : -ENOENT;
}

int fs_cache_lookup(struct client *client,
                    const struct fs_cache_name *name,
                    struct fs_entry *ret_entry,
                    bool *ret_is_alias)
{
    struct rename_guard_lookup checked = { .thread = name->thread,
                                           .parent = name->parent,
                                           .is_in_alias = name->is_in_alias,
                                           .name = name->name,
                                           .began_ms = clock_mono_ms(),
                                           .probe = name->probe,
                                           .has_name = has_name,
                                           .context = client };
    enum rename_guard_verdict verdict;
    struct lookup lookup;
    int rc;

    *ret_is_alias = false;
    if (meta_client_round_trip_ms(client->meta) >= META_FAR_MS) {
        block_client_prepare(client->blocks);
    }
    if (fs_check_name(name->name) != 0) {
        return fs_lookup(client, name->parent, name->name, ret_entry);
    }
    if (find_lost_create(client, name, ret_entry)) {
        return 0;
    }
    rc = look_up(client, name->parent, name->name, &lookup);
    checked.stamp = lookup.query.stamp;
    checked.inode = rc == 0 ? lookup.inode : NULL;
    checked.attr = &lookup.attr;
    verdict = rename_guard_check(client->renames, &checked);
    if (rc != 0) {
        ret_entry->cache_ms = client->config.negative_ms;
        return rc == -ENOENT ? error_of_missing_name(client, name->parent) : rc;
    }
    if (verdict == RENAME_GUARD_MOVE) {
        inode_name_set(lookup.inode, name->parent, name->name);
        fs_cache_invalidate_attr(client, name->parent);
    }
    (verdict == RENAME_GUARD_PASS ? finish : finish_uncached)(&lookup,
                                                              ret_entry);
    *ret_is_alias = verdict == RENAME_GUARD_ALIAS;
    return 0;
}

/* Whether the kernel's check of permissions is certain to allow any open. */
static bool is_own_plain_file(const struct fs_caller *caller,
                              const Gabion__Attr *attr)
{
    return attr->uid == caller->uid &&
           (attr->mode & (S_IFMT | S_ISUID | S_ISGID | S_IRUSR | S_IWUSR)) ==
               (S_IFREG | S_IRUSR | S_IWUSR);
}

/* Open the file in place of a new one. Errors: those of lose_create() */
static int open_found(const struct fs_caller *caller,
                      struct lookup *lookup,
                      int flags,
                      struct fs_created *ret_created)
{
    int rc = fs_open(caller, lookup->attr.ino, flags, &ret_created->file);

    if (rc != 0) {
        inode_put(lookup->inode);
        return rc == -ESTALE ? -EAGAIN : rc;
    }
    inode_name_set(lookup->inode, lookup->query.parent, lookup->query.name);
    finish_uncached(lookup, &ret_created->entry);
    return 0;
}

/* Go on with a create that has found its name in use. The repeated call of an
 * unknown thread cannot be recognized, and is avoided where that is safe.
 * Errors: -EAGAIN the name is gone again; those of fs_cache_create() */
static int lose_create(const struct fs_caller *caller,
                       uint64_t parent,
                       const char *name,
                       int flags,
                       struct fs_created *ret_created)
{
    struct lookup lookup;
    int rc = look_up(caller->client, parent, name, &lookup);

    if (rc != 0) {
        return rc == -ENOENT ? -EAGAIN : rc == -EAGAIN ? -EIO : rc;
    }
    if (S_ISDIR(lookup.attr.mode)) {
        rc = -EISDIR;
    } else if (caller->pid != 0) {
        rc =
            lost_creates_add(caller->client->lost_creates,
                             (uint32_t)caller->pid, parent, name, lookup.inode);
    } else if (is_own_plain_file(caller, &lookup.attr)) {
        return open_found(caller, &lookup, flags, ret_created);
    }
    inode_put(lookup.inode);
    return rc != 0 ? rc : -ESTALE;
}

int fs_cache_create(const struct fs_caller *caller,
                    uint64_t parent,
                    const char *name,
                    mode_t mode,
                    int flags,
                    struct fs_created *ret_created)
{
    int rc = -EAGAIN;

    for (unsigned i = 0; i < CREATES_MAX && rc == -EAGAIN; i++) {
        rc = fs_create(caller, parent, name, mode, flags, ret_created);
        if (rc != -EEXIST || (flags & O_EXCL) != 0) {
            return rc;
        }
        rc = lose_create(caller, parent, name, flags, ret_created);
    }
    return rc;
}

void fs_cache_note_use(struct client *client, uint32_t thread, uint64_t ino)
{
    rename_guard_note_getattr(client->renames, thread, ino);
    lost_creates_end(client->lost_creates, thread, ino);
}
