/* Looking up names. The kernel caches hardly any (see inode_lease.c), so most
 * lookups end in client/name/name_cache.h. */
#include <assert.h>
#include <string.h>

#include "common/clock.h"
#include "common/thread/backoff.h"

#include "client/api/mount_overlap.h"
#include "client/fs/fs_impl.h"

/* A lookup whose inode has no name is repeated: at once, and then with pauses
 * for this long, because another thread may be in the middle of removing it. */
constexpr unsigned QUICK_ATTEMPTS = 10;
constexpr int PATIENCE_MS = 5000;
constexpr int PAUSE_MS = 10;

/* No path has more names. */
constexpr unsigned DEPTH_MAX = PATH_MAX / 2u;

bool fs_is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

int fs_check_name(const char *name)
{
    size_t length = (size_t)(strchrnul(name, '/') - name);

    if (length > NAME_LENGTH_MAX) {
        return -ENAMETOOLONG;
    }
    return length == 0 || name[length] != '\0' || fs_is_dots(name) ? -EINVAL
                                                                   : 0;
}

static int get_attr(struct fs_lookup *lookup)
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
static int look_up_once(struct fs_lookup *lookup)
{
    struct client *client = lookup->client;
    struct name_query *query = &lookup->query;
    int rc;

    assert(lookup->inode == nullptr);
    query->stamp = query->began = inode_table_now(client->inodes);
    leases_note_use(client->leases, query->parent, false);
    rc = name_fetch(client->names, query);
    if (rc == 0) {
        rc = inode_get(client->inodes, query->target.ino, &lookup->inode);
    }
    if (rc == 0) {
        rc = get_attr(lookup);
    }
    if (lookup->inode != nullptr &&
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

int fs_lookup_begin(struct client *client,
                    uint64_t parent,
                    const char *name,
                    struct fs_lookup *ret_lookup)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + PATIENCE_MS, PAUSE_MS);
    int rc = -EAGAIN;

    for (unsigned i = 0;
         rc == -EAGAIN && (i < QUICK_ATTEMPTS || backoff_wait(&backoff) == 0);
         i++) {
        *ret_lookup = (struct fs_lookup){
            .client = client,
            .query = { .parent = parent, .name = name },
        };
        rc = look_up_once(ret_lookup);
    }
    return rc;
}

void fs_lookup_finish(const struct fs_lookup *lookup,
                      struct fs_entry *ret_entry)
{
    struct client *client = lookup->client;
    int64_t name_ms = 0;

    assert(lookup->attr.nlink > 0);
    inode_name_set(lookup->inode, lookup->query.parent, lookup->query.name);
    /* rsync, cp and tar use each name twice, long after their listing. */
    if (S_ISDIR(lookup->attr.mode) || lookup->query.is_copied ||
        inode_is_used_alone(lookup->inode)) {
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

/* A confined client must not ask for an inode outside its realm. */
static bool is_in_realm_of(struct client *client, uint64_t ino, uint64_t top)
{
    struct cluster_map *map = map_watch_newest(client->watch);
    bool is = cluster_map_is_within(map, ino_realm(ino), ino_realm(top));

    cluster_map_unref(map);
    return is;
}

int fs_find_depth(struct client *client,
                  uint64_t ino,
                  uint64_t top,
                  unsigned *ret_depth)
{
    for (unsigned depth = 0; depth < DEPTH_MAX; depth++) {
        Gabion__Attr attr;
        int rc = is_in_realm_of(client, ino, top)
                     ? leases_flush_inode(client->leases, ino)
                     : -ENOENT;

        rc = rc != 0 ? rc : meta_client_get_attr(client->meta, ino, &attr);
        if (rc != 0) {
            return rc == -ESTALE ? -ENOENT : rc;
        }
        if (!S_ISDIR(attr.mode)) {
            return -ENOTDIR;
        }
        if (ino == top) {
            *ret_depth = depth;
            return 0;
        }
        if (ino == client->root || ino == FILESYSTEM_ROOT || attr.nlink == 0) {
            return -ENOENT;
        }
        ino = attr.parent;
    }
    return -ELOOP;
}

/* Another mount may own the file through the lease of its directory, and have
 * writes and locks that the shard lacks. Recall that lease, as a lookup by name
 * would, and get the attributes again (L8). */
static int recall_directory(struct client *client,
                            struct inode *inode,
                            Gabion__Attr *ret_attr)
{
    int rc =
        meta_client_lookup(client->meta, inode_number(inode), ".", ret_attr);

    return rc == -ENOTDIR ? fs_attr_get(client, inode, ret_attr) : rc;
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
    struct inode *inode = nullptr;
    Gabion__Attr attr;
    int rc = ino <= INT64_MAX ? 0 : -ESTALE;

    if (rc == 0 && strcmp(name, "..") == 0 && ino != client->root) {
        rc = find_parent(client, ino, &ino);
    }
    if (rc == 0) {
        rc = fs_get_inode(client, ino, &inode, &attr);
    }
    if (rc == 0 && !S_ISDIR(attr.mode) && !inode_info(inode).is_owned) {
        rc = recall_directory(client, inode, &attr);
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
    struct fs_lookup lookup;
    int rc;

    if (fs_is_dots(name)) {
        return look_up_dots(client, parent, name, ret_entry);
    }
    rc = fs_check_name(name);
    if (rc == 0) {
        rc = fs_lookup_begin(client, parent, name, &lookup);
    }
    if (rc == 0) {
        fs_lookup_finish(&lookup, ret_entry);
    } else {
        ret_entry->cache_ms = client->config.negative_ms;
    }
    return rc;
}
