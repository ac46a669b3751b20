/* Lookups and listings, in snapshots and in the directories that list them. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "proto/wire.h"

#include "client/snapshot/snapshot_impl.h"
#include "client/snapshot/snapshot_narrow.h"

/* No lease covers the catalog. The name of a snapshot is cached only so long
 * that a run of calls with full paths spends little of its time on checking it.
 */
constexpr int SNAPDIR_CACHE_MS = 1000;
constexpr int NAME_CACHE_MS = 10;

/* Times the duration of the check, in addition. */
constexpr int NAME_CACHE_CHECKS = 4;

/* An entry's offset is its cookie, or a snapshot's number, plus this. */
constexpr unsigned N_DOTS = 2;

struct fs_snapshot_dir {
    struct client *client REBUILT; /* borrowed */
    uint64_t id SAVED_AS(ino);
    struct snapshot_node node REBUILT;
    Gabion__ReadDirReply *page CACHED; /* owned; may be NULL */
    uint64_t page_after CACHED;        /* the cookie that precedes it */
};

/* ----------------------------------------------------------------- lookups */

bool fs_is_snapdir(const struct client *client, const char *name)
{
    return client->config.snapdir != nullptr &&
           strcmp(name, client->config.snapdir) == 0;
}

ino_t fs_snapdir_st_ino(struct client *client, uint64_t directory)
{
    return snapshot_st_ino(client, 0, directory);
}

/* The directory exists if it would list a snapshot, and has the time of the
 * newest one. */
int snapshot_dir_find_snapdir(struct client *client, struct snapshot_node *node)
{
    Gabion__ListSnapshotsReply near;
    struct snapshot_catalog *catalog;
    int rc = snapshot_catalog_get(client, true, &catalog);

    if (rc != 0) {
        return rc;
    }
    rc =
        snapshot_narrow(client->meta, catalog->list, node->top, nullptr, &near);
    rc = rc != 0 ? rc : -ENOENT;
    for (size_t i = near.n_snapshot; rc == -ENOENT && i-- > 0;) {
        const Gabion__Snapshot *snapshot = near.snapshot[i];
        int64_t ns = (int64_t)((uint64_t)snapshot->created_ms * 1000000);
        unsigned depth;

        rc = snapshot_find_depth(client->meta, snapshot, node->top, &depth);
        node->inode.attr = (Gabion__Attr){ .ino = node->top,
                                           .mode = S_IFDIR | 0555,
                                           .nlink = 1,
                                           .atime_ns = ns,
                                           .mtime_ns = ns,
                                           .ctime_ns = ns };
    }
    free(near.snapshot);
    snapshot_catalog_unref(catalog);
    return rc;
}

/* Many schedules take snapshots of the same name. */
static int find_named(struct client *client,
                      const Gabion__ListSnapshotsReply *list,
                      const char *name,
                      struct snapshot_node *node)
{
    Gabion__ListSnapshotsReply near;
    int rc = snapshot_narrow(client->meta, list, node->top, name, &near);

    if (rc == 0) {
        rc = snapshot_find_name(client->meta, &near, node->top, name,
                                &node->inode);
    }
    free(near.snapshot);
    return rc;
}

/* An old catalog does no harm, because a shard confirms what is found in it. */
static int find_snapshot(struct client *client,
                         const char *name,
                         struct snapshot_node *node)
{
    int rc = -ENOENT;

    for (int must_fetch = 0; rc == -ENOENT && must_fetch <= 1; must_fetch++) {
        struct snapshot_catalog *catalog;

        rc = snapshot_catalog_get(client, must_fetch, &catalog);
        if (rc == 0) {
            rc = find_named(client, catalog->list, name, node);
            snapshot_catalog_unref(catalog);
        }
    }
    return rc;
}

static int find_child(struct client *client,
                      uint64_t parent,
                      ProtobufCBinaryData name,
                      struct snapshot_node *node)
{
    struct snapshot_cache *cache = &client->snapshots->cache;
    int rc = 0;

    if (!snapshot_cache_child(cache, name, &node->inode)) {
        rc = snapshot_node_missed(client, parent);
        if (rc == 0 && !snapshot_cache_child(cache, name, &node->inode)) {
            rc = snapshot_find_child(client->meta, name, &node->inode);
        }
    }
    node->found_in = parent;
    return rc == 0 && node->inode.attr.data_version == 0
               ? snapshot_cache_attr(cache, &node->inode)
               : rc;
}

static struct snapshot_recent *recent_slot(const struct fs_caller *caller,
                                           uint64_t parent,
                                           const char *name)
{
    uint64_t hash = hash_buffer(parent + caller->uid, name, strlen(name));

    return &caller->client->snapshots->recent[hash % SNAPSHOT_RECENT_SIZE];
}

/* Whether fetch_entrance() has just succeeded for this user. */
static bool find_recent(const struct fs_caller *caller,
                        uint64_t parent,
                        const char *name,
                        struct snapshot_node *ret_node)
{
    const struct snapshot_recent *recent = recent_slot(caller, parent, name);
    LOCK_GUARD(&caller->client->snapshots->lock);
    bool is_found = clock_mono_ms() < recent->until_ms &&
                    recent->parent == parent && recent->uid == caller->uid &&
                    recent->gid == caller->gid &&
                    strcmp(recent->name, name) == 0;

    if (is_found) {
        *ret_node = recent->node;
    }
    return is_found;
}

static int fetch_entrance(const struct fs_caller *caller,
                          uint64_t parent,
                          const char *name,
                          struct snapshot_node *node)
{
    struct fs_snapshots *all = caller->client->snapshots;
    struct snapshot_recent *slot = recent_slot(caller, parent, name);
    int64_t began_ms = clock_mono_ms();
    int64_t cache_ms = SNAPDIR_CACHE_MS;
    int rc;

    if (fs_is_snapshot(parent)) {
        rc = find_snapshot(caller->client, name, node);
        rc = rc != 0 ? rc : snapshot_access_check_path(caller, node);
        cache_ms =
            NAME_CACHE_MS + NAME_CACHE_CHECKS * (clock_mono_ms() - began_ms);
    } else {
        rc = snapshot_dir_find_snapdir(caller->client, node);
    }
    if (rc == 0) {
        LOCK_GUARD(&all->lock);
        *slot = (struct snapshot_recent){
            .parent = parent,
            .uid = caller->uid,
            .gid = caller->gid,
            .until_ms = clock_mono_ms() + MIN(cache_ms, SNAPDIR_CACHE_MS),
            .node = *node
        };
        memcpy(slot->name, name, strnlen(name, NAME_LENGTH_MAX));
    }
    return rc;
}

/* Look up the directory that lists snapshots, or a name in it. The front end
 * may cache neither: a real entry hides the first at once, and the second
 * depends on the user. Most are open to all users, and their repeated lookups
 * need not identify the caller. */
static int find_entrance(const struct fs_caller *caller,
                         uint64_t parent,
                         const char *name,
                         struct snapshot_node *node)
{
    const struct snapshot_node directory = *node;
    struct fs_caller given = *caller;
    struct fs_caller user;
    int rc;

    given.identify = nullptr;
    if (find_recent(&given, parent, name, node)) {
        return 0;
    }
    user = fs_identify(caller);
    if (find_recent(&user, parent, name, node)) {
        return 0;
    }
    rc = fetch_entrance(&given, parent, name, node);
    if (rc != -EACCES || user.uid == given.uid) {
        return rc;
    }
    *node = directory;
    return fetch_entrance(&user, parent, name, node);
}

/* Go from a directory in a snapshot to its parent in the mount. */
static int find_parent(struct client *client, struct snapshot_node *node)
{
    struct snapshot_key key = { .snapshot = node->inode.snapshot,
                                .ino = node->inode.attr.parent,
                                .top = node->top };
    int rc = -ESTALE;

    for (int must_fetch = 0; rc == -ESTALE && must_fetch <= 1; must_fetch++) {
        const Gabion__Snapshot *snapshot;
        struct snapshot_catalog *catalog;

        rc = snapshot_catalog_get(client, must_fetch, &catalog);
        if (rc != 0) {
            return rc;
        }
        snapshot = snapshot_find_number(catalog->list, node->inode.snapshot);
        if (snapshot != nullptr && node->top != 0 &&
            snapshot_find_ino(snapshot, node->top) == node->inode.attr.ino) {
            key = (struct snapshot_key){ .ino = node->top, .top = node->top };
        } else if (snapshot == nullptr ||
                   node->inode.attr.ino == FILESYSTEM_ROOT) {
            rc = -ESTALE;
        }
        snapshot_catalog_unref(catalog);
    }
    return rc != 0 ? rc : snapshot_node_fetch(client, &key, node);
}

/* For a file handle, the kernel looks up "." in an id that it has forgotten,
 * and climbs from a directory by ".." to one that it knows. */
static int look_up_dots(struct client *client,
                        uint64_t id,
                        const char *name,
                        struct fs_entry *ret_entry)
{
    struct snapshot_node node;
    int rc = snapshot_node_get(client, id, &node);

    if (rc == 0 && strcmp(name, "..") == 0) {
        if (node.inode.snapshot == 0) {
            return fs_lookup(client, node.top, ".", ret_entry);
        }
        rc = find_parent(client, &node);
    }
    return rc != 0 ? rc : snapshot_node_grant(client, &node, ret_entry);
}

int fs_snapshot_lookup(const struct fs_caller *caller,
                       uint64_t parent,
                       const char *name,
                       struct fs_entry *ret_entry)
{
    struct client *client = caller->client;
    struct snapshot_node node = { .top = parent };
    int64_t cache_ms = SNAPSHOT_CACHE_MS;
    int rc;

    if (fs_is_snapshot(parent) && fs_is_dots(name)) {
        return look_up_dots(client, parent, name, ret_entry);
    }
    rc = fs_is_snapshot(parent) ? snapshot_node_get(client, parent, &node) : 0;
    rc = rc != 0 ? rc : fs_check_name(name);
    if (rc == 0 && node.inode.snapshot == 0) {
        rc = find_entrance(caller, parent, name, &node);
        cache_ms = 0;
    } else if (rc == 0) {
        rc = find_child(client, parent, wire_text(name), &node);
    }
    if (rc == 0 && snapshot_access_is_restricted(client, &node.inode.attr)) {
        node.inode.attr.mode &= fs_is_privileged(caller) ? UINT32_MAX : S_IFMT;
        cache_ms = 0;
    }
    if (rc == 0) {
        rc = snapshot_node_grant(client, &node, ret_entry);
    }
    ret_entry->cache_ms = cache_ms;
    return rc;
}

/* ---------------------------------------------------------------- listings */

int fs_snapshot_opendir(struct client *client,
                        uint64_t id,
                        struct fs_snapshot_dir **ret_dir,
                        bool *ret_is_constant)
{
    struct fs_snapshot_dir *dir = calloc(1, sizeof *dir);
    int rc =
        dir != nullptr ? snapshot_node_get(client, id, &dir->node) : -ENOMEM;

    if (rc != 0) {
        free(dir);
        return rc;
    }
    dir->client = client;
    dir->id = id;
    *ret_is_constant = dir->node.inode.snapshot != 0;
    *ret_dir = dir;
    return 0;
}

void fs_snapshot_closedir(struct fs_snapshot_dir *dir)
{
    gabion__read_dir_reply__free_unpacked(dir->page, nullptr);
    free(dir);
}

/* Errors: -ENOENT the snapshot does not contain the directory, or a nearer one
 * has its name */
static int check_listed(const struct fs_snapshot_dir *dir,
                        const Gabion__ListSnapshotsReply *list,
                        const Gabion__Snapshot *snapshot)
{
    struct meta_client *meta = dir->client->meta;
    struct snapshot_inode nearest;
    size_t n_named = 0;
    unsigned depth;
    int rc = snapshot_find_depth(meta, snapshot, dir->node.top, &depth);

    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        n_named += strcmp(list->snapshot[i]->name, snapshot->name) == 0;
    }
    if (n_named <= 1) {
        return rc;
    }
    rc =
        snapshot_find_name(meta, list, dir->node.top, snapshot->name, &nearest);
    return rc == 0 && nearest.snapshot != snapshot->number ? -ENOENT : rc;
}

static int list_snapshots(const struct fs_snapshot_dir *dir,
                          uint64_t after,
                          fs_dirent_cb *add,
                          void *context)
{
    Gabion__ListSnapshotsReply near = { 0 };
    struct snapshot_catalog *catalog;
    int rc = snapshot_catalog_get(dir->client, after == 0, &catalog);
    bool has_room = true;

    if (rc == 0) {
        rc = snapshot_narrow(dir->client->meta, catalog->list, dir->node.top,
                             nullptr, &near);
    }
    for (size_t i = 0; rc == 0 && has_room && i < near.n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = near.snapshot[i];
        struct fs_dirent dirent = { .name = snapshot->name,
                                    .mode = S_IFDIR,
                                    .offset = snapshot->number + N_DOTS };

        rc = snapshot->number > after ? check_listed(dir, &near, snapshot)
                                      : -ENOENT;
        if (rc == 0) {
            dirent.st_ino =
                snapshot_st_ino(dir->client, snapshot->number,
                                snapshot_find_ino(snapshot, dir->node.top));
            has_room = add(context, &dirent);
        }
        rc = rc == -ENOENT ? 0 : rc;
    }
    free(near.snapshot);
    snapshot_catalog_unref(catalog);
    return rc;
}

static int load_page(struct fs_snapshot_dir *dir, uint64_t after)
{
    const Gabion__ReadDirReply *page = dir->page;

    if (page != nullptr && after >= dir->page_after &&
        (page->end || after < page->entry[page->n_entry - 1]->cookie)) {
        return 0;
    }
    gabion__read_dir_reply__free_unpacked(dir->page, nullptr);
    dir->page = nullptr;
    dir->page_after = after;
    return snapshot_cache_list(&dir->client->snapshots->cache, &dir->node.inode,
                               after, &dir->page);
}

/* Returns the result of `add`. */
static bool list_entry(const struct fs_snapshot_dir *dir,
                       const Gabion__DirEntry *found,
                       bool with_attr,
                       fs_dirent_cb *add,
                       void *context)
{
    uint64_t snapshot = dir->node.inode.snapshot;
    char name[NAME_LENGTH_MAX + 1] = "";
    struct fs_entry entry = { 0 };
    struct fs_dirent dirent = {
        .name = memcpy(name, found->name.data, found->name.len),
        .st_ino = snapshot_st_ino(dir->client, snapshot, found->ino),
        .mode = found->mode,
        .offset = found->cookie + N_DOTS,
    };

    if (with_attr && found->attr != nullptr && found->attr->data_version != 0 &&
        !snapshot_access_is_restricted(dir->client, found->attr)) {
        const struct snapshot_node node = { .inode = { snapshot, *found->attr },
                                            .top = dir->node.top,
                                            .found_in = dir->id };

        dirent.entry = snapshot_node_grant(dir->client, &node, &entry) == 0
                           ? &entry
                           : nullptr;
    }
    if (add(context, &dirent)) {
        return true;
    }
    fs_snapshot_forget(dir->client, entry.ino, 1);
    return false;
}

int fs_snapshot_readdir(struct fs_snapshot_dir *dir,
                        uint64_t offset,
                        bool with_attr,
                        fs_dirent_cb *add,
                        void *context)
{
    const struct snapshot_inode *inode = &dir->node.inode;
    int rc;

    for (; offset < N_DOTS; offset++) {
        const struct fs_dirent dot = {
            .name = offset == 0 ? "." : "..",
            .st_ino = snapshot_st_ino(dir->client, inode->snapshot,
                                      offset == 0 ? inode->attr.ino
                                                  : inode->attr.parent),
            .mode = S_IFDIR,
            .offset = offset + 1,
        };

        if (!add(context, &dot)) {
            return 0;
        }
    }
    if (inode->snapshot == 0) {
        return list_snapshots(dir, offset - N_DOTS, add, context);
    }
    rc = inode->attr.size > 0 ? load_page(dir, offset - N_DOTS) : 0;
    for (size_t i = 0; dir->page != nullptr && i < dir->page->n_entry; i++) {
        if (dir->page->entry[i]->cookie + N_DOTS > offset &&
            !list_entry(dir, dir->page->entry[i], with_attr, add, context)) {
            break;
        }
    }
    return rc;
}
