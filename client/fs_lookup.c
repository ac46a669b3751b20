/* Looking up names. The kernel caches hardly any (see inode_lease.c), so most
 * lookups end in client/name/name_cache.h. */
#include <string.h>

#include "common/clock.h"

#include "client/fs_impl.h"

/* Attempts at a lookup whose inode disappears before its attributes arrive. */
#define ATTEMPTS_MAX 10u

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
    int rc = -EAGAIN;

    for (unsigned i = 0; i < ATTEMPTS_MAX && rc == -EAGAIN; i++) {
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

int fs_cache_lookup(struct client *client,
                    uint32_t thread,
                    uint64_t parent,
                    const char *name,
                    struct fs_entry *ret_entry,
                    bool *ret_is_alias)
{
    struct rename_guard_lookup checked = { .thread = thread,
                                           .parent = parent,
                                           .name = name,
                                           .began_ms = clock_mono_ms(),
                                           .has_name = has_name,
                                           .context = client };
    enum rename_guard_verdict verdict;
    struct lookup lookup;
    int rc;

    *ret_is_alias = false;
    if (meta_client_round_trip_ms(client->meta) >= META_FAR_MS) {
        block_client_prepare(client->blocks);
    }
    if (fs_check_name(name) != 0) {
        return fs_lookup(client, parent, name, ret_entry);
    }
    rc = look_up(client, parent, name, &lookup);
    checked.stamp = lookup.query.stamp;
    checked.inode = rc == 0 ? lookup.inode : NULL;
    checked.attr = &lookup.attr;
    verdict = rename_guard_check(client->renames, &checked);
    if (rc != 0) {
        ret_entry->cache_ms = client->config.negative_ms;
        return rc;
    }
    if (verdict == RENAME_GUARD_REFUSE) {
        inode_put(lookup.inode);
        return -ESTALE;
    }
    finish(&lookup, ret_entry);
    if (verdict == RENAME_GUARD_ALIAS) {
        *ret_is_alias = true;
        ret_entry->cache_ms = 0;
        ret_entry->attr.cache_ms = 0;
    }
    return 0;
}

void fs_cache_note_getattr(struct client *client, uint32_t thread)
{
    rename_guard_note_getattr(client->renames, thread);
}
