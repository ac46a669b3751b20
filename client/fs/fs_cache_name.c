/* Lookups and creates for the kernel, whose names may be out of date. */
#include "common/clock.h"

#include "client/fs/fs_impl.h"

/* Attempts at creating a name that other clients keep creating and removing. */
constexpr unsigned CREATES_MAX = 1000;

/* A rename_guard_has_name. */
static bool has_name(void *client,
                     uint64_t parent,
                     const char *name,
                     uint64_t ino)
{
    struct fs_lookup lookup;

    if (fs_lookup_begin(client, parent, name, &lookup) != 0) {
        return false;
    }
    inode_put(lookup.inode);
    return lookup.attr.ino == ino;
}

/* As fs_lookup_finish(), for an entry that serves only one call. */
static void finish_uncached(const struct fs_lookup *lookup,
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
    struct fs_lookup lookup = { .client = client };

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

static int begin_checked(struct client *client,
                         const struct fs_cache_name *name,
                         struct fs_lookup *ret_lookup)
{
    int rc = fs_lookup_begin(client, name->parent, name->name, ret_lookup);
    int check_rc = 0;

    if (name->check != nullptr && (rc == 0 || rc == -ENOENT)) {
        check_rc =
            name->check(name->context, rc == 0 ? ret_lookup->attr.ino : 0);
    }
    if (rc == 0 && check_rc != 0) {
        inode_put(ret_lookup->inode);
    }
    return check_rc != 0 ? check_rc : rc;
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
    struct fs_lookup lookup;
    int rc;

    *ret_is_alias = false;
    if (fs_check_name(name->name) != 0) {
        return fs_lookup(client, name->parent, name->name, ret_entry);
    }
    if (find_lost_create(client, name, ret_entry)) {
        return 0;
    }
    rc = begin_checked(client, name, &lookup);
    checked.stamp = lookup.query.stamp;
    checked.inode = rc == 0 ? lookup.inode : nullptr;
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
    (verdict == RENAME_GUARD_PASS ? fs_lookup_finish
                                  : finish_uncached)(&lookup, ret_entry);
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
                      struct fs_lookup *lookup,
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
 * unknown thread cannot be recognized, and is avoided where that is safe. So is
 * that of a call that may have been repeated already.
 * Errors: -EAGAIN the name is gone again; those of fs_cache_create() */
static int lose_create(const struct fs_caller *caller,
                       uint64_t parent,
                       const char *name,
                       int flags,
                       struct fs_created *ret_created)
{
    struct lost_creates *creates = caller->client->lost_creates;
    struct fs_lookup lookup;
    int rc = fs_lookup_begin(caller->client, parent, name, &lookup);

    if (rc != 0) {
        return rc == -ENOENT ? -EAGAIN : rc == -EAGAIN ? -EIO : rc;
    }
    if (S_ISDIR(lookup.attr.mode)) {
        rc = -EISDIR;
    } else if (is_own_plain_file(caller, &lookup.attr) &&
               (caller->pid == 0 || lost_creates_has_gap(creates))) {
        return open_found(caller, &lookup, flags, ret_created);
    } else if (caller->pid != 0) {
        rc = lost_creates_add(creates, (uint32_t)caller->pid, parent, name,
                              lookup.inode);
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
        if (rc != -EEXIST || (flags & O_EXCL) != 0 || name == nullptr) {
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

void fs_cache_note_failure(struct client *client, uint32_t thread)
{
    lost_creates_end(client->lost_creates, thread, 0);
}

void fs_cache_note_stall(struct client *client)
{
    lost_creates_extend(client->lost_creates);
}
