/* What a client remembers of snapshots: the inodes that the front end has
 * referenced, the numbers that programs see for them, and the catalog. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/attr_copy.h"

#include "client/meta/state_dir.h"
#include "client/snapshot/snapshot_impl.h"

/* The entries may use this fraction of cache_size, in addition to it. */
constexpr unsigned CACHE_PART = 8;

/* A page of a directory costs about as much as this many lookups. */
constexpr unsigned MISSES_PER_PAGE = 16;

/* A *range* is the inode numbers that differ only in this many low bits. */
constexpr unsigned RANGE_BITS = 24;

struct referenced {
    struct hash_link by_id;
    struct hash_link by_inode;
    uint64_t id SAVED_AS(id);
    uint64_t n_refs SAVED_AS(n_refs);
    struct snapshot_node node SAVED_AS(node);
    uint64_t next_page HINT; /* the cookie after which to prefetch */
    unsigned n_misses HINT;
};

/* A short number for a range in a snapshot. */
struct tag {
    struct hash_link link; /* by the number */
    uint64_t number RECOVERED;
    uint64_t snapshot RECOVERED;
    uint64_t range RECOVERED;
};

static int make_tables(struct client *client)
{
    struct fs_snapshots *all = calloc(1, sizeof *all);

    if (all == nullptr) {
        return -ENOMEM;
    }
    snapshot_cache_init(&all->cache, client->meta,
                        client->config.cache_size / CACHE_PART);
    (void)pthread_mutex_init(&all->lock, nullptr);
    snapshot_ids_init(&all->ids);
    client->snapshots = all;
    client->file_meta.get_snapshot_layout = snapshot_file_layout;
    client->file_meta.get_snapshot_source = snapshot_copy_source;
    client->file_meta.context = client;
    all->ledger = client->config.ledger;
    return 0;
}

int fs_snapshots_init(struct client *client,
                      uint64_t start,
                      const char *path,
                      struct errmsg *msg)
{
    struct snapshot_node root = { 0 };
    struct fs_entry entry = { 0 };
    int rc = make_tables(client);

    if (rc != 0 || client->config.snapshot == nullptr || path == nullptr) {
        return rc;
    }
    rc = snapshot_find_path(client->meta, start, path, client->config.snapshot,
                            &root.inode, msg);
    if (rc == 0) {
        rc = S_ISDIR(root.inode.attr.mode)
                 ? snapshot_node_grant(client, &root, &entry)
                 : -ENOTDIR;
    }
    client->snapshot_root = entry.ino;
    client->is_read_only = true;
    return rc;
}

void fs_snapshot_keep_ids(struct client *client, unsigned number)
{
    char name[64];
    DIR *dir;
    int rc;

    (void)snprintf(name, sizeof name, "handles/%016llx-%u",
                   (unsigned long long)client->map->id, number);
    rc = state_dir_open(name, &dir);
    if (rc == 0) {
        snapshot_ids_keep(&client->snapshots->ids, dir);
    } else {
        log_warn("file handles in snapshots will not outlast this process "
                 "directory=%s error=\"%s\"",
                 name, err_text(rc));
    }
}

void fs_snapshots_free(struct fs_snapshots *all)
{
    if (all == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &all->by_id) {
        free(HASH_ENTRY(link, struct referenced, by_id));
    }
    HASH_TABLE_FOR_EACH (link, &all->tags) {
        free(HASH_ENTRY(link, struct tag, link));
    }
    snapshot_ids_close(&all->ids);
    free(all->holds);
    hash_table_close(&all->by_id);
    hash_table_close(&all->by_inode);
    hash_table_close(&all->tags);
    snapshot_catalog_unref(all->catalog);
    snapshot_cache_close(&all->cache);
    (void)pthread_mutex_destroy(&all->lock);
    free(all);
}

/* ------------------------------------------------------------------ st_ino */

/* A snapshot and an inode number do not fit into the reserved numbers, so a tag
 * replaces all but the low bits. It is the first free one from a hash on, and
 * thus nearly always the same on all mounts. */
ino_t snapshot_st_ino(struct client *client, uint64_t snapshot, uint64_t ino)
{
    struct fs_snapshots *all = client->snapshots;
    uint64_t range = ino >> RANGE_BITS;
    uint64_t number = hash_u64(hash_u64(snapshot) ^ range);
    struct tag *tag;

    if (client->config.snapshot != nullptr) {
        return fs_st_ino(client, ino);
    }
    LOCK_GUARD(&all->lock);
    do {
        number = (number + 1) % (1u << (SNAPSHOT_INO_BITS - RANGE_BITS));
        tag = HASH_ENTRY(hash_table_find(&all->tags, hash_u64(number)),
                         struct tag, link);
    } while (tag != nullptr &&
             (tag->snapshot != snapshot || tag->range != range));
    if (tag == nullptr && (tag = malloc(sizeof *tag)) != nullptr) {
        *tag = (struct tag){ .number = number,
                             .snapshot = snapshot,
                             .range = range };
        hash_table_insert(&all->tags, &tag->link, hash_u64(number));
    }
    return tag != nullptr ? ino_reserved_st_ino(number << RANGE_BITS |
                                                ino % (1u << RANGE_BITS))
                          : 0;
}

/* Free the tags of deleted snapshots. */
static void prune_tags_locked(struct fs_snapshots *all,
                              const Gabion__ListSnapshotsReply *list)
{
    HASH_TABLE_FOR_EACH (link, &all->tags) {
        struct tag *tag = HASH_ENTRY(link, struct tag, link);

        if (tag->snapshot != 0 && list->n_snapshot > 0 &&
            snapshot_find_number(list, tag->snapshot) == nullptr) {
            hash_table_remove(&all->tags, link);
            free(tag);
        }
    }
}

/* ----------------------------------------------------------------- catalog */

void snapshot_catalog_unref(struct snapshot_catalog *catalog)
{
    if (catalog != nullptr &&
        __atomic_sub_fetch(&catalog->n_refs, 1, __ATOMIC_ACQ_REL) == 0) {
        gabion__list_snapshots_reply__free_unpacked(catalog->list, nullptr);
        free(catalog);
    }
}

int snapshot_catalog_get(struct client *client,
                         bool must_fetch,
                         struct snapshot_catalog **ret_catalog)
{
    struct fs_snapshots *all = client->snapshots;
    struct snapshot_catalog *catalog;
    int rc;

    (void)pthread_mutex_lock(&all->lock);
    *ret_catalog = must_fetch ? nullptr : all->catalog;
    if (*ret_catalog != nullptr) {
        (void)__atomic_add_fetch(&all->catalog->n_refs, 1, __ATOMIC_RELAXED);
    }
    (void)pthread_mutex_unlock(&all->lock);
    if (*ret_catalog != nullptr) {
        return 0;
    }
    catalog = calloc(1, sizeof *catalog);
    rc = catalog != nullptr ? snapshot_find_all(client->meta, &catalog->list)
                            : -ENOMEM;
    if (rc != 0) {
        free(catalog);
        return rc;
    }
    catalog->n_refs = 2;
    (void)pthread_mutex_lock(&all->lock);
    if (all->catalog != nullptr &&
        all->catalog->list->version < catalog->list->version) {
        prune_tags_locked(all, catalog->list);
        snapshot_ids_prune(&all->ids, catalog->list);
    }
    snapshot_catalog_unref(all->catalog);
    all->catalog = catalog;
    (void)pthread_mutex_unlock(&all->lock);
    *ret_catalog = catalog;
    return 0;
}

/* ------------------------------------------------------------------- nodes */

static struct referenced *find_locked(const struct fs_snapshots *all,
                                      uint64_t id)
{
    return HASH_ENTRY(hash_table_find(&all->by_id, hash_u64(id)),
                      struct referenced, by_id);
}

static bool copy_referenced(struct fs_snapshots *all,
                            uint64_t id,
                            struct snapshot_node *ret_node)
{
    LOCK_GUARD(&all->lock);
    const struct referenced *found = find_locked(all, id);

    if (found != nullptr) {
        *ret_node = found->node;
    }
    return found != nullptr;
}

int snapshot_node_fetch(struct client *client,
                        const struct snapshot_key *key,
                        struct snapshot_node *ret_node)
{
    int rc;

    *ret_node =
        (struct snapshot_node){ .inode = { key->snapshot, { .ino = key->ino } },
                                .top = key->top };
    rc = key->snapshot != 0
             ? snapshot_cache_attr(&client->snapshots->cache, &ret_node->inode)
             : snapshot_dir_find_snapdir(client, ret_node);
    ret_node->inode.attr.mode &= key->is_masked ? S_IFMT : UINT32_MAX;
    return rc == -ENOENT || rc == -EINVAL ? -ESTALE : rc;
}

int snapshot_node_get(struct client *client,
                      uint64_t id,
                      struct snapshot_node *ret_node)
{
    struct snapshot_key key;
    int rc;

    if (copy_referenced(client->snapshots, id, ret_node)) {
        return 0;
    }
    rc = snapshot_ids_decode(&client->snapshots->ids, id, &key);
    return rc != 0 ? rc : snapshot_node_fetch(client, &key, ret_node);
}

/* Only a directory needs an id for each path. An inode with its permissions and
 * without them has two ids, because the kernel shares a node among all users.
 */
static struct snapshot_key key_of(const struct snapshot_node *node)
{
    const Gabion__Attr *attr = &node->inode.attr;

    return (struct snapshot_key){ .snapshot = node->inode.snapshot,
                                  .ino = attr->ino,
                                  .top = S_ISDIR(attr->mode) ? node->top : 0,
                                  .is_masked = (attr->mode & ALLPERMS) == 0 };
}

static uint64_t hash_of(const struct snapshot_node *node)
{
    const uint64_t key[] = { node->inode.snapshot, node->inode.attr.ino };

    return hash_buffer(key_of(node).top, key, sizeof key);
}

static void save_node(const struct referenced *found,
                      struct arena *arena,
                      Gabion__SavedSnapshotNode *saved)
{
    saved->id = found->id;
    saved->n_refs = found->n_refs;
    saved->snapshot = found->node.inode.snapshot;
    saved->attr = SAVED_NEW(arena, attr);
    *saved->attr = attr_copy(&found->node.inode.attr);
    saved->attr->base.descriptor = &gabion__attr__descriptor;
    saved->top = found->node.top;
    saved->found_in = found->node.found_in;
}

static void record(struct ledger *ledger, const struct referenced *added)
{
    Gabion__SavedSnapshotNode saved = GABION__SAVED_SNAPSHOT_NODE__INIT;
    struct arena arena = { 0 };

    if (ledger != nullptr) {
        save_node(added, &arena, &saved);
        ledger_put(ledger, LEDGER_KEY(LEDGER_SNAPSHOT_NODES, added->id, 0),
                   &saved.base);
        arena_close(&arena);
    }
}

static int add_locked(struct fs_snapshots *all,
                      uint64_t id,
                      uint64_t n_refs,
                      const struct snapshot_node *node)
{
    struct referenced *added = malloc(sizeof *added);

    if (added == nullptr) {
        return -ENOMEM;
    }
    *added = (struct referenced){ .id = id, .n_refs = n_refs, .node = *node };
    record(all->ledger, added);
    hash_table_insert(&all->by_id, &added->by_id, hash_u64(id));
    hash_table_insert(&all->by_inode, &added->by_inode, hash_of(node));
    return 0;
}

/* Returns 0 when out of memory. An id may be in use although its group is
 * unknown, if an earlier process has assigned it. */
static uint64_t new_id_locked(struct fs_snapshots *all,
                              const struct snapshot_node *node)
{
    const struct snapshot_key key = key_of(node);
    unsigned variant = 0;
    uint64_t id = 0;
    int rc;

    do {
        rc = snapshot_ids_encode(&all->ids, &key, variant++, &id);
    } while (rc == -EEXIST || (rc == 0 && find_locked(all, id) != nullptr));
    return rc == 0 ? id : 0;
}

/* Returns the id, or 0 when out of memory. */
static uint64_t reference_locked(struct fs_snapshots *all,
                                 const struct snapshot_node *node)
{
    struct referenced *found;
    uint64_t id;

    HASH_TABLE_FOR_EACH_MATCH (link, &all->by_inode, hash_of(node)) {
        found = HASH_ENTRY(link, struct referenced, by_inode);
        if (found->node.inode.snapshot == node->inode.snapshot &&
            found->node.inode.attr.ino == node->inode.attr.ino &&
            found->node.inode.attr.mode == node->inode.attr.mode &&
            key_of(&found->node).top == key_of(node).top) {
            found->node = *node;
            found->n_refs++;
            return found->id;
        }
    }
    id = new_id_locked(all, node);
    return id != 0 && add_locked(all, id, 1, node) == 0 ? id : 0;
}

static int fill_attr(struct client *client,
                     const struct snapshot_inode *inode,
                     struct fs_attr *ret_attr)
{
    fs_fill_stat(&inode->attr, &ret_attr->stat);
    ret_attr->birth_ns = inode->attr.birth_ns;
    ret_attr->file_flags = inode->attr.file_flags;
    ret_attr->stat.st_ino =
        snapshot_st_ino(client, inode->snapshot, inode->attr.ino);
    ret_attr->cache_ms = SNAPSHOT_CACHE_MS;
    return ret_attr->stat.st_ino != 0 ? 0 : -ENOMEM;
}

int snapshot_node_grant(struct client *client,
                        const struct snapshot_node *node,
                        struct fs_entry *ret_entry)
{
    int rc = fill_attr(client, &node->inode, &ret_entry->attr);

    LOCK_GUARD(&client->snapshots->lock);
    ret_entry->ino = rc == 0 ? reference_locked(client->snapshots, node) : 0;
    ret_entry->generation = 0;
    ret_entry->cache_ms = SNAPSHOT_CACHE_MS;
    return ret_entry->ino != 0 ? 0 : -ENOMEM;
}

int fs_snapshot_get(struct client *client,
                    uint64_t snapshot,
                    uint64_t ino,
                    struct fs_entry *ret_entry)
{
    struct snapshot_node node = { .inode = { snapshot, { .ino = ino } } };
    int rc = snapshot_find_attr(client->meta, &node.inode);

    return rc != 0 ? rc : snapshot_node_grant(client, &node, ret_entry);
}

void fs_snapshot_forget(struct client *client, uint64_t id, uint64_t n)
{
    struct fs_snapshots *all = client->snapshots;
    LOCK_GUARD(&all->lock);
    struct referenced *found =
        id != client->snapshot_root ? find_locked(all, id) : nullptr;

    if (found != nullptr && (found->n_refs -= MIN(n, found->n_refs)) == 0) {
        ledger_erase(all->ledger, LEDGER_KEY(LEDGER_SNAPSHOT_NODES, id, 0));
        hash_table_remove(&all->by_id, &found->by_id);
        hash_table_remove(&all->by_inode, &found->by_inode);
        free(found);
    }
}

int fs_snapshot_getattr(struct client *client,
                        uint64_t id,
                        struct fs_attr *ret_attr)
{
    struct snapshot_node node;
    int rc = snapshot_node_get(client, id, &node);

    return rc != 0 ? rc : fill_attr(client, &node.inode, ret_attr);
}

/* The first miss may be a path that only passes through the directory. */
int snapshot_node_missed(struct client *client, uint64_t id)
{
    struct fs_snapshots *all = client->snapshots;
    struct referenced copy = { 0 };
    struct referenced *found;
    Gabion__ReadDirReply *page;
    int rc;

    (void)pthread_mutex_lock(&all->lock);
    found = find_locked(all, id);
    if (found != nullptr && found->n_misses++ % MISSES_PER_PAGE == 1) {
        copy = *found;
    }
    (void)pthread_mutex_unlock(&all->lock);
    if (copy.node.inode.attr.size == 0) {
        return 0;
    }
    rc = snapshot_cache_list(&all->cache, &copy.node.inode, copy.next_page,
                             &page);
    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&all->lock);
    found = find_locked(all, id);
    if (found != nullptr) {
        found->next_page =
            page->end ? 0 : page->entry[page->n_entry - 1]->cookie;
    }
    (void)pthread_mutex_unlock(&all->lock);
    gabion__read_dir_reply__free_unpacked(page, nullptr);
    return 0;
}

/* ---------------------------------------------------------------- handover */

void snapshot_node_save_all(struct client *client,
                            struct arena *arena,
                            Gabion__SavedMount *mount)
{
    struct fs_snapshots *all = client->snapshots;
    Gabion__SavedSnapshots *saved = SAVED_NEW(arena, saved_snapshots);

    LOCK_GUARD(&all->lock);
    saved->root = client->snapshot_root;
    HASH_TABLE_FOR_EACH (link, &all->by_id) {
        const struct referenced *found =
            HASH_ENTRY(link, struct referenced, by_id);

        save_node(found, arena,
                  SAVED_ADD(arena, saved, node, saved_snapshot_node));
    }
    HASH_TABLE_FOR_EACH (link, &all->tags) {
        const struct tag *found = HASH_ENTRY(link, struct tag, link);
        Gabion__SavedSnapshotTag *tag =
            SAVED_ADD(arena, saved, tag, saved_snapshot_tag);

        tag->number = found->number;
        tag->snapshot = found->snapshot;
        tag->range = found->range;
    }
    mount->snapshots = saved;
}

static int load_node_locked(struct fs_snapshots *all,
                            const Gabion__SavedSnapshotNode *saved)
{
    struct snapshot_node node = { .inode.snapshot = saved->snapshot,
                                  .top = saved->top,
                                  .found_in = saved->found_in };

    if (saved->attr == nullptr) {
        return -EPROTO;
    }
    node.inode.attr = attr_copy(saved->attr);
    (void)new_id_locked(all, &node); /* makes its group known again */
    return add_locked(all, saved->id, saved->n_refs, &node);
}

int snapshot_node_load_all(struct client *client,
                           const Gabion__SavedSnapshots *saved)
{
    struct fs_snapshots *all = client->snapshots;
    uint64_t own_root = client->snapshot_root;
    int rc = 0;

    client->snapshot_root = saved->root;
    fs_snapshot_forget(client, own_root, 1);
    LOCK_GUARD(&all->lock);
    for (size_t i = 0; rc == 0 && i < saved->n_node; i++) {
        rc = load_node_locked(all, saved->node[i]);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_tag; i++) {
        struct tag *tag = malloc(sizeof *tag);

        if (tag == nullptr) {
            return -ENOMEM;
        }
        *tag = (struct tag){ .number = saved->tag[i]->number,
                             .snapshot = saved->tag[i]->snapshot,
                             .range = saved->tag[i]->range };
        hash_table_insert(&all->tags, &tag->link, hash_u64(tag->number));
    }
    return rc;
}

/* This process has looked up the root of a mounted snapshot itself. */
int snapshot_node_recover_all(struct client *client,
                              const Gabion__SavedMount *saved)
{
    struct fs_snapshots *all = client->snapshots;
    int rc = 0;

    LOCK_GUARD(&all->lock);
    for (size_t i = 0; rc == 0 && i < saved->n_snapshot_node; i++) {
        if (find_locked(all, saved->snapshot_node[i]->id) == nullptr) {
            rc = load_node_locked(all, saved->snapshot_node[i]);
        }
    }
    return rc;
}
