#include "client/name/path_cache.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/hash_table.h"
#include "proto/wire.h"

/* The entry with this name has the default ACL in place of an annotation. */
#define ACL_NAME "/"

/* A name in the directory `leased` or, with an empty name, that directory. */
struct entry {
    struct hash_link link;
    TAILQ_ENTRY(entry) lru_link;
    uint64_t leased;     /* the directory whose lease covers the entry */
    inode_stamp stamp;   /* of the request */
    inode_stamp arrival; /* of its reply */
    Gabion__Attr attr;   /* for a name, only `ino` is set */
    size_t size;         /* of the allocation */
    size_t annotation_size;
    char name[]; /* NUL-terminated, and followed by the annotation */
};

struct path_cache {
    struct inode_table *inodes; /* borrowed */
    size_t limit;
    pthread_mutex_t lock; /* guards all below; before the inode table's */
    size_t size;          /* of all entries */
    struct hash_table entries;
    TAILQ_HEAD(, entry) lru; /* owned, least recently used first */
};

int path_cache_new(struct inode_table *inodes,
                   size_t limit,
                   struct path_cache **ret_cache)
{
    struct path_cache *cache = calloc(1, sizeof *cache);

    if (cache == NULL) {
        return -ENOMEM;
    }
    cache->inodes = inodes;
    cache->limit = limit;
    (void)pthread_mutex_init(&cache->lock, NULL);
    TAILQ_INIT(&cache->lru);
    *ret_cache = cache;
    return 0;
}

void path_cache_free(struct path_cache *cache)
{
    if (cache == NULL) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &cache->entries) {
        free(HASH_ENTRY(link, struct entry, link));
    }
    hash_table_close(&cache->entries);
    (void)pthread_mutex_destroy(&cache->lock);
    free(cache);
}

static uint64_t hash_of(uint64_t leased, const char *name)
{
    return hash_buffer(leased, name, strlen(name));
}

static struct entry *find_locked(const struct path_cache *cache,
                                 uint64_t leased,
                                 const char *name)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &cache->entries, hash_of(leased, name)) {
        struct entry *entry = HASH_ENTRY(link, struct entry, link);

        if (entry->leased == leased && strcmp(entry->name, name) == 0) {
            return entry;
        }
    }
    return NULL;
}

static void remove_locked(struct path_cache *cache, struct entry *entry)
{
    hash_table_remove(&cache->entries, &entry->link);
    TAILQ_REMOVE(&cache->lru, entry, lru_link);
    cache->size -= entry->size;
    free(entry);
}

/* Find a valid entry and mark it as used. Removing a directory is a change of
 * that directory only, which therefore ends the validity of its name. */
static struct entry *use_locked(struct path_cache *cache,
                                uint64_t leased,
                                const char *name)
{
    struct entry *entry = find_locked(cache, leased, name);

    if (entry == NULL ||
        !inode_is_unchanged(cache->inodes, leased, entry->stamp) ||
        !inode_is_untouched(cache->inodes, entry->attr.ino, entry->stamp)) {
        return NULL;
    }
    TAILQ_REMOVE(&cache->lru, entry, lru_link);
    TAILQ_INSERT_TAIL(&cache->lru, entry, lru_link);
    return entry;
}

/* Out of memory, nothing is cached. */
static void put(struct path_cache *cache,
                uint64_t leased,
                const char *name,
                const Gabion__InodeInfo *info,
                inode_stamp stamp)
{
    size_t name_size = strlen(name) + 1;
    size_t size = sizeof(struct entry) + name_size + info->annotation.len;
    struct entry *entry = malloc(size);
    struct entry *old;

    if (entry == NULL) {
        return;
    }
    *entry = (struct entry){ .leased = leased,
                             .stamp = stamp,
                             .arrival = inode_table_now(cache->inodes),
                             .attr = *info->attr,
                             .size = size,
                             .annotation_size = info->annotation.len };
    entry->attr.base.n_unknown_fields = 0;
    memcpy(entry->name, name, name_size);
    if (info->annotation.len > 0) {
        memcpy(entry->name + name_size, info->annotation.data,
               info->annotation.len);
    }
    (void)pthread_mutex_lock(&cache->lock);
    old = find_locked(cache, leased, name);
    if (old != NULL) {
        remove_locked(cache, old);
    }
    while (cache->size > 0 && cache->size + size > cache->limit) {
        remove_locked(cache, TAILQ_FIRST(&cache->lru));
    }
    hash_table_insert(&cache->entries, &entry->link, hash_of(leased, name));
    TAILQ_INSERT_TAIL(&cache->lru, entry, lru_link);
    cache->size += size;
    (void)pthread_mutex_unlock(&cache->lock);
}

void path_cache_put_name(struct path_cache *cache,
                         uint64_t parent,
                         const char *name,
                         uint64_t ino,
                         inode_stamp request_stamp)
{
    Gabion__Attr attr = { .ino = ino };
    const Gabion__InodeInfo info = { .attr = &attr };

    put(cache, parent, name, &info, request_stamp);
}

uint64_t path_cache_get_name(struct path_cache *cache,
                             uint64_t parent,
                             const char *name)
{
    const struct entry *entry;
    uint64_t ino;

    (void)pthread_mutex_lock(&cache->lock);
    entry = use_locked(cache, parent, name);
    ino = entry != NULL ? entry->attr.ino : 0;
    (void)pthread_mutex_unlock(&cache->lock);
    return ino;
}

void path_cache_put_directory(struct path_cache *cache,
                              const Gabion__InodeInfo *info,
                              inode_stamp request_stamp)
{
    put(cache, info->attr->ino, "", info, request_stamp);
}

int path_cache_get_directory(struct path_cache *cache,
                             uint64_t ino,
                             int (*use)(void *context,
                                        const Gabion__InodeInfo *info),
                             void *context)
{
    struct entry *entry;
    int rc = -ENODATA;

    (void)pthread_mutex_lock(&cache->lock);
    entry = use_locked(cache, ino, "");
    if (entry != NULL) {
        const Gabion__InodeInfo info = {
            .attr = &entry->attr,
            .annotation = wire_bytes(entry->name + 1, entry->annotation_size),
        };

        rc = use(context, &info);
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return rc;
}

void path_cache_put_acl(struct path_cache *cache,
                        uint64_t ino,
                        ProtobufCBinaryData acl,
                        inode_stamp request_stamp)
{
    Gabion__Attr attr = { .ino = ino };
    const Gabion__InodeInfo info = { .attr = &attr, .annotation = acl };
    const struct entry *directory;
    bool is_covered;
    inode_stamp stamp;

    (void)pthread_mutex_lock(&cache->lock);
    directory = use_locked(cache, ino, "");
    is_covered = directory != NULL && directory->arrival < request_stamp;
    stamp = is_covered ? directory->stamp : 0;
    (void)pthread_mutex_unlock(&cache->lock);
    if (is_covered) {
        put(cache, ino, ACL_NAME, &info, stamp);
    }
}

int path_cache_get_acl(struct path_cache *cache,
                       uint64_t ino,
                       ProtobufCBinaryData *ret_acl)
{
    const struct entry *entry;
    int rc = -ENODATA;

    (void)pthread_mutex_lock(&cache->lock);
    entry = use_locked(cache, ino, ACL_NAME);
    if (entry != NULL) {
        uint8_t *data = malloc(entry->annotation_size + 1);

        rc = data != NULL ? 0 : -ENOMEM;
        if (data != NULL) {
            memcpy(data, entry->name + sizeof ACL_NAME, entry->annotation_size);
            *ret_acl = (ProtobufCBinaryData){ entry->annotation_size, data };
        }
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return rc;
}
