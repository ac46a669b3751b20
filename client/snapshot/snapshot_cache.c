#include "client/snapshot/snapshot_cache.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/thread/lock_guard.h"
#include "proto/stubs.pb-c.h"

constexpr unsigned PAGE_ENTRIES = 1024;
constexpr unsigned NEIGHBORS_MAX = LAYOUTS_ALSO_MAX;

/* What can be prefetched for an inode. */
enum part {
    PART_ATTR,
    PART_LAYOUT,
    PART_LISTING, /* its first page */
    PART_XATTRS,
    PARTS
};

struct cached_entry {
    struct hash_link by_name;
    struct hash_link by_ino;
    TAILQ_ENTRY(cached_entry) by_age;
    uint64_t parent CACHED;
    struct snapshot_inode inode CACHED;
    /* Owned: packed messages, except Attr. */
    ProtobufCBinaryData parts[PARTS] CACHED;
    bool is_requested[PARTS] CACHED;
    uint8_t name_size CACHED;
    char name[] CACHED;
};

static uint64_t hash_inode(uint64_t snapshot, uint64_t ino)
{
    return hash_u64(hash_u64(snapshot) ^ ino);
}

static uint64_t hash_name(const struct snapshot_inode *directory,
                          ProtobufCBinaryData name)
{
    return hash_buffer(hash_inode(directory->snapshot, directory->attr.ino),
                       name.data, name.len);
}

static struct cached_entry *find_locked(const struct snapshot_cache *cache,
                                        uint64_t snapshot,
                                        uint64_t ino)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &cache->by_ino,
                               hash_inode(snapshot, ino)) {
        struct cached_entry *entry =
            HASH_ENTRY(link, struct cached_entry, by_ino);

        if (entry->inode.snapshot == snapshot && entry->inode.attr.ino == ino) {
            return entry;
        }
    }
    return nullptr;
}

static struct cached_entry *find_name_locked(
    const struct snapshot_cache *cache,
    const struct snapshot_inode *directory,
    ProtobufCBinaryData name)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &cache->by_name,
                               hash_name(directory, name)) {
        struct cached_entry *entry =
            HASH_ENTRY(link, struct cached_entry, by_name);

        if (entry->inode.snapshot == directory->snapshot &&
            entry->parent == directory->attr.ino &&
            entry->name_size == name.len &&
            memcmp(entry->name, name.data, name.len) == 0) {
            return entry;
        }
    }
    return nullptr;
}

static void drop_part_locked(struct snapshot_cache *cache,
                             ProtobufCBinaryData *part)
{
    cache->size -= part->len;
    free(part->data);
    *part = (ProtobufCBinaryData){ 0 };
}

static void shrink_locked(struct snapshot_cache *cache, size_t size)
{
    struct cached_entry *next = TAILQ_FIRST(&cache->entries);

    while (next != nullptr && cache->size > size) {
        struct cached_entry *entry = next;

        next = TAILQ_NEXT(entry, by_age);
        TAILQ_REMOVE(&cache->entries, entry, by_age);
        hash_table_remove(&cache->by_name, &entry->by_name);
        hash_table_remove(&cache->by_ino, &entry->by_ino);
        for (enum part part = 0; part < PARTS; part++) {
            drop_part_locked(cache, &entry->parts[part]);
        }
        cache->size -= sizeof *entry + entry->name_size;
        free(entry);
    }
}

void snapshot_cache_init(struct snapshot_cache *cache,
                         struct meta_client *meta,
                         size_t size_max)
{
    *cache = (struct snapshot_cache){ .meta = meta, .size_max = size_max };
    (void)pthread_mutex_init(&cache->lock, nullptr);
    TAILQ_INIT(&cache->entries);
}

void snapshot_cache_close(struct snapshot_cache *cache)
{
    shrink_locked(cache, 0);
    hash_table_close(&cache->by_name);
    hash_table_close(&cache->by_ino);
    (void)pthread_mutex_destroy(&cache->lock);
}

/* ----------------------------------------------------------------- entries */

static void add_locked(struct snapshot_cache *cache,
                       const struct snapshot_inode *directory,
                       const Gabion__DirEntry *found)
{
    size_t size = sizeof(struct cached_entry) + found->name.len;
    struct cached_entry *entry =
        find_name_locked(cache, directory, found->name);

    if (entry != nullptr) { /* the kernel has dropped its caches */
        for (enum part part = 0; part < PARTS; part++) {
            entry->is_requested[part] = entry->parts[part].len > 0;
        }
        return;
    }
    entry = calloc(1, size);
    if (entry == nullptr) {
        return;
    }
    entry->parent = directory->attr.ino;
    entry->inode.snapshot = directory->snapshot;
    entry->inode.attr = found->attr != nullptr
                            ? *found->attr
                            : (Gabion__Attr){ .ino = found->ino };
    entry->name_size = (uint8_t)found->name.len;
    memcpy(entry->name, found->name.data, found->name.len);
    hash_table_insert(&cache->by_name, &entry->by_name,
                      hash_name(directory, found->name));
    hash_table_insert(&cache->by_ino, &entry->by_ino,
                      hash_inode(directory->snapshot, found->ino));
    TAILQ_INSERT_TAIL(&cache->entries, entry, by_age);
    cache->size += size;
}

static void add_page(struct snapshot_cache *cache,
                     uint64_t snapshot,
                     uint64_t ino,
                     const Gabion__ReadDirReply *page)
{
    const struct snapshot_inode directory = { snapshot, { .ino = ino } };

    LOCK_GUARD(&cache->lock);
    shrink_locked(cache, cache->size_max);
    for (size_t i = 0; i < page->n_entry; i++) {
        add_locked(cache, &directory, page->entry[i]);
    }
}

bool snapshot_cache_child(struct snapshot_cache *cache,
                          ProtobufCBinaryData name,
                          struct snapshot_inode *inode)
{
    LOCK_GUARD(&cache->lock);
    const struct cached_entry *entry = find_name_locked(cache, inode, name);

    if (entry != nullptr) {
        *inode = entry->inode;
    }
    return entry != nullptr;
}

bool snapshot_cache_has(struct snapshot_cache *cache,
                        const struct snapshot_inode *inode)
{
    LOCK_GUARD(&cache->lock);
    return find_locked(cache, inode->snapshot, inode->attr.ino) != nullptr;
}

/* ------------------------------------------------------------- prefetching */

static bool lacks(const struct cached_entry *entry, enum part part)
{
    const Gabion__Attr *attr = &entry->inode.attr;

    if (part == PART_LAYOUT || part == PART_LISTING) {
        return (attr->mode & S_IFMT) ==
                   (part == PART_LAYOUT ? S_IFREG : S_IFDIR) &&
               attr->size > 0;
    }
    return part == PART_ATTR ? attr->data_version == 0 : attr->has_xattrs != 0;
}

/* Whether one request can read both. A confined client may have one realm. */
static bool is_neighbor(const struct snapshot_cache *cache,
                        const struct snapshot_inode *a,
                        const struct snapshot_inode *b)
{
    return a->snapshot == b->snapshot &&
           ino_realm(a->attr.ino) == ino_realm(b->attr.ino) &&
           meta_client_shard(cache->meta, a->attr.ino) ==
               meta_client_shard(cache->meta, b->attr.ino);
}

/* Choose the inodes for which to request `part`: the inode itself, those that
 * were listed after it, then those before it. Returns their number. */
static size_t choose(struct snapshot_cache *cache,
                     const struct snapshot_inode *inode,
                     enum part part,
                     uint64_t ret_inos[NEIGHBORS_MAX])
{
    size_t n = 0;
    LOCK_GUARD(&cache->lock);
    struct cached_entry *first =
        find_locked(cache, inode->snapshot, inode->attr.ino);

    for (int is_backward = 0; is_backward <= 1; is_backward++) {
        struct cached_entry *entry = first;

        for (unsigned i = 0;
             entry != nullptr && i < PAGE_ENTRIES && n < NEIGHBORS_MAX; i++) {
            if (!entry->is_requested[part] && lacks(entry, part) &&
                is_neighbor(cache, inode, &entry->inode)) {
                /* A reply may have room for only a few listings. */
                entry->is_requested[part] = part != PART_LISTING;
                ret_inos[n++] = entry->inode.attr.ino;
            }
            entry = is_backward ? TAILQ_PREV(entry, cached_entries, by_age)
                                : TAILQ_NEXT(entry, by_age);
        }
    }
    return n;
}

static void put_part(struct snapshot_cache *cache,
                     uint64_t snapshot,
                     uint64_t ino,
                     enum part part,
                     const ProtobufCMessage *message)
{
    struct cached_entry *entry;

    LOCK_GUARD(&cache->lock);
    shrink_locked(cache, cache->size_max);
    entry = find_locked(cache, snapshot, ino);
    if (entry != nullptr && part == PART_ATTR) {
        entry->inode.attr = *(const Gabion__Attr *)message;
    } else if (entry != nullptr && entry->parts[part].data == nullptr) {
        ProtobufCBinaryData *bytes = &entry->parts[part];

        entry->is_requested[part] = true;
        bytes->data = malloc(protobuf_c_message_get_packed_size(message));
        if (bytes->data != nullptr) {
            bytes->len = protobuf_c_message_pack(message, bytes->data);
            cache->size += bytes->len;
        }
    }
}

/* Returns a message for the caller to free, or NULL. Only xattrs stay cached,
 * because the kernel caches the rest. */
static void *get_part(struct snapshot_cache *cache,
                      const struct snapshot_inode *inode,
                      enum part part)
{
    static const ProtobufCMessageDescriptor *const types[PARTS] = {
        [PART_LAYOUT] = &gabion__get_layout_reply__descriptor,
        [PART_LISTING] = &gabion__read_dir_reply__descriptor,
        [PART_XATTRS] = &gabion__inode_xattrs__descriptor,
    };
    void *message = nullptr;
    LOCK_GUARD(&cache->lock);
    struct cached_entry *entry =
        find_locked(cache, inode->snapshot, inode->attr.ino);

    if (entry != nullptr && entry->parts[part].len > 0) {
        message = protobuf_c_message_unpack(types[part], nullptr,
                                            entry->parts[part].len,
                                            entry->parts[part].data);
    }
    if (entry != nullptr && part != PART_XATTRS) {
        drop_part_locked(cache, &entry->parts[part]);
        /* Unless it was prefetched, the caller requests it now. */
        entry->is_requested[part] = true;
    }
    return message;
}

/* If the parent has been listed too, a program is probably walking the tree. */
int snapshot_cache_list(struct snapshot_cache *cache,
                        const struct snapshot_inode *directory,
                        uint64_t after,
                        Gabion__ReadDirReply **ret_page)
{
    Gabion__ReadDirRequest query =
        READ_DIR_REQUEST(.snapshot = directory->snapshot,
                         .ino = directory->attr.ino, .after = after,
                         .limit = PAGE_ENTRIES, .plus = true);
    uint64_t also[NEIGHBORS_MAX];
    int rc;

    *ret_page = after == 0 ? get_part(cache, directory, PART_LISTING) : nullptr;
    if (*ret_page != nullptr) {
        return 0;
    }
    if (after == 0 && snapshot_cache_has(cache, directory)) {
        query.subtree_limit = PAGE_ENTRIES;
        query.also = also;
        query.n_also = choose(cache, directory, PART_LISTING, also);
    }
    rc = meta_client_read_dir(cache->meta, &query, ret_page);
    if (rc != 0) {
        return rc;
    }
    add_page(cache, query.snapshot, query.ino, *ret_page);
    for (size_t i = 0; i < (*ret_page)->n_subtree; i++) {
        const Gabion__ReadDirReply *page = (*ret_page)->subtree[i];

        add_page(cache, query.snapshot, page->attr->ino, page);
        put_part(cache, query.snapshot, page->attr->ino, PART_LISTING,
                 &page->base);
    }
    return 0;
}

int snapshot_cache_attr(struct snapshot_cache *cache,
                        struct snapshot_inode *inode)
{
    uint64_t also[NEIGHBORS_MAX];
    Gabion__AttrReply *reply;
    int rc = CALL_GET_ATTR(meta_to_inode(cache->meta, inode->attr.ino), &reply,
                           .snapshot = inode->snapshot, .ino = inode->attr.ino,
                           .also = also,
                           .n_also = choose(cache, inode, PART_ATTR, also));

    if (rc != 0) {
        inode->attr.mode = S_IFDIR | 0555;
        inode->attr.nlink = 2;
        return rc == -EXDEV ? 0 : rc;
    }
    for (size_t i = 0; i < reply->n_also; i++) {
        put_part(cache, inode->snapshot, reply->also[i]->ino, PART_ATTR,
                 &reply->also[i]->base);
    }
    inode->attr = *reply->attr;
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc;
}

int snapshot_cache_layout(struct snapshot_cache *cache,
                          const struct snapshot_inode *inode,
                          uint64_t offset,
                          uint32_t limit,
                          Gabion__GetLayoutReply **ret_page)
{
    uint64_t also[NEIGHBORS_MAX];
    int rc;

    *ret_page = get_part(cache, inode, PART_LAYOUT);
    if (*ret_page != nullptr) {
        return 0;
    }
    rc = meta_client_get_layout(
        cache->meta,
        &GET_LAYOUT_REQUEST(.snapshot = inode->snapshot, .ino = inode->attr.ino,
                            .offset = offset, .limit = limit, .also = also,
                            .n_also = offset == 0 ? choose(cache, inode,
                                                           PART_LAYOUT, also)
                                                  : 0),
        ret_page);
    for (size_t i = 0; rc == 0 && i < (*ret_page)->n_also; i++) {
        Gabion__GetLayoutReply *other = gabion__get_layout_reply__unpack(
            nullptr, (*ret_page)->also[i].len, (*ret_page)->also[i].data);

        if (other != nullptr && other->error == 0 && other->attr != nullptr &&
            other->end && validate_layout_reply(other, nullptr) == 0) {
            put_part(cache, inode->snapshot, other->attr->ino, PART_LAYOUT,
                     &other->base);
        }
        gabion__get_layout_reply__free_unpacked(other, nullptr);
    }
    return rc;
}

int snapshot_cache_xattrs(struct snapshot_cache *cache,
                          const struct snapshot_inode *inode,
                          Gabion__InodeXattrs **ret_xattrs)
{
    size_t n = 0;
    uint64_t also[NEIGHBORS_MAX];
    Gabion__GetXattrReply *reply;
    int rc;

    *ret_xattrs = get_part(cache, inode, PART_XATTRS);
    if (*ret_xattrs == nullptr) {
        n = choose(cache, inode, PART_XATTRS, also);
    }
    if (n == 0) {
        return 0;
    }
    rc = CALL_GET_XATTR(meta_to_inode(cache->meta, inode->attr.ino), &reply,
                        .snapshot = inode->snapshot, .ino = inode->attr.ino,
                        .also = also, .n_also = n);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < reply->n_also; i++) {
        put_part(cache, inode->snapshot, reply->also[i]->ino, PART_XATTRS,
                 &reply->also[i]->base);
    }
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    *ret_xattrs = get_part(cache, inode, PART_XATTRS);
    return 0;
}
