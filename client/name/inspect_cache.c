#include "client/name/inspect_cache.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"
#include "proto/wire.h"

#include "client/ledger/handover_marks.h"

/* This has room for the largest inline file and a usual annotation. */
constexpr unsigned RESULT_SIZE_MAX = 32u << 10;

constexpr int PAUSE_MS = 1000;

/* The same bound as for lease_renewer_op_abandoned(). */
constexpr int ABANDONED_MS = 60000;

constexpr unsigned N_FENCES = 1024;
constexpr unsigned N_DIRECTORIES = 1024;

/* Limits the recalls in a directory. Validity does not depend on it. */
struct inspect_directory {
    uint64_t ino CACHED;
    /* Of the last request that got a lease; 0: none. */
    inode_stamp leased CACHED;
    int64_t paused_until_ms CACHED;
};

/* A name that has been queried, and possibly its result. */
struct inspect_entry {
    struct hash_link link;
    TAILQ_ENTRY(inspect_entry) lru_link;
    uint64_t parent CACHED;
    uint64_t ino CACHED;      /* of the result */
    inode_stamp stamp CACHED; /* of the request for the result */
    /* For INSPECT_CACHE_SELF. The subdirectories of one listing would displace
     * each other from inspect_cache.directories. */
    struct inspect_directory self CACHED;
    bool has_layout CACHED;
    size_t name_size CACHED;
    size_t result_size CACHED; /* 0: there is no result */
    uint8_t bytes[] CACHED;    /* the name, then the encoded InodeInfo */
};

/* This client's changes of all names whose hashes select the fence. A result is
 * not stored if its query has overlapped one of them. */
struct inspect_fence {
    unsigned n_changing CACHED;
    inode_stamp ended CACHED;
};

struct inspect_cache {
    struct inode_table *inodes CACHED; /* borrowed */
    size_t size_max CACHED;
    pthread_mutex_t lock; /* guards all below */
    size_t size CACHED;
    /* An abandoned op may be applied until then. */
    int64_t in_doubt_until_ms CACHED;
    struct hash_table entries CACHED; /* by parent and name */
    /* Owned, least recently used first. */
    TAILQ_HEAD(, inspect_entry) lru CACHED;
    struct inspect_fence fences[N_FENCES] CACHED;
    struct inspect_directory directories[N_DIRECTORIES] CACHED;
};

int inspect_cache_new(struct inode_table *inodes,
                      size_t size_max,
                      struct inspect_cache **ret_cache)
{
    struct inspect_cache *cache = calloc(1, sizeof *cache);

    if (cache == nullptr) {
        return -ENOMEM;
    }
    cache->inodes = inodes;
    cache->size_max = size_max;
    (void)pthread_mutex_init(&cache->lock, nullptr);
    TAILQ_INIT(&cache->lru);
    *ret_cache = cache;
    return 0;
}

void inspect_cache_free(struct inspect_cache *cache)
{
    if (cache == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &cache->entries) {
        free(HASH_ENTRY(link, struct inspect_entry, link));
    }
    hash_table_close(&cache->entries);
    (void)pthread_mutex_destroy(&cache->lock);
    free(cache);
}

/* ----------------------------------------------------------------- entries */

static uint64_t hash_of(uint64_t parent, ProtobufCBinaryData name)
{
    return hash_buffer(parent, name.data, name.len);
}

static struct inspect_entry *find_locked(const struct inspect_cache *cache,
                                         uint64_t parent,
                                         ProtobufCBinaryData name)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &cache->entries, hash_of(parent, name)) {
        struct inspect_entry *entry =
            HASH_ENTRY(link, struct inspect_entry, link);

        if (entry->parent == parent && entry->name_size == name.len &&
            memcmp(entry->bytes, name.data, name.len) == 0) {
            return entry;
        }
    }
    return nullptr;
}

/* `entry` may be NULL. */
static void drop_locked(struct inspect_cache *cache,
                        struct inspect_entry *entry)
{
    if (entry != nullptr) {
        hash_table_remove(&cache->entries, &entry->link);
        TAILQ_REMOVE(&cache->lru, entry, lru_link);
        cache->size -= sizeof *entry + entry->name_size + entry->result_size;
        free(entry);
    }
}

/* Give the query's name a new entry, whose result the caller fills in. Returns
 * NULL when out of memory. */
static struct inspect_entry *replace_locked(struct inspect_cache *cache,
                                            const Gabion__InodeQuery *query,
                                            size_t result_size)
{
    size_t size = sizeof(struct inspect_entry) + query->name.len + result_size;
    struct inspect_entry *entry = find_locked(cache, query->ino, query->name);
    struct inspect_directory self = { .ino = query->ino };

    self = entry != nullptr ? entry->self : self;
    drop_locked(cache, entry);
    entry = TAILQ_FIRST(&cache->lru);
    while (entry != nullptr && cache->size + size > cache->size_max) {
        struct inspect_entry *newer = TAILQ_NEXT(entry, lru_link);

        drop_locked(cache, entry);
        entry = newer;
    }
    entry = malloc(size);
    if (entry == nullptr) {
        return nullptr;
    }
    *entry = (struct inspect_entry){ .parent = query->ino,
                                     .self = self,
                                     .name_size = query->name.len,
                                     .result_size = result_size };
    memcpy(entry->bytes, query->name.data, query->name.len);
    hash_table_insert(&cache->entries, &entry->link,
                      hash_of(query->ino, query->name));
    TAILQ_INSERT_TAIL(&cache->lru, entry, lru_link);
    cache->size += size;
    return entry;
}

/* ------------------------------------------------------------------ leases */

static bool is_leased(const struct inspect_cache *cache,
                      uint64_t ino,
                      inode_stamp stamp)
{
    return inode_is_unchanged(cache->inodes, ino, stamp, stamp);
}

static struct inspect_directory *directory_locked(struct inspect_cache *cache,
                                                  uint64_t ino)
{
    struct inspect_directory *directory =
        &cache->directories[hash_u64(ino) % N_DIRECTORIES];

    if (directory->ino != ino) {
        *directory = (struct inspect_directory){ .ino = ino };
    }
    return directory;
}

static void pause_leases(struct inspect_directory *directory)
{
    directory->leased = 0;
    directory->paused_until_ms = clock_mono_ms() + PAUSE_MS;
}

static bool may_lease_locked(const struct inspect_cache *cache,
                             struct inspect_directory *directory)
{
    if (directory->leased != 0 &&
        !is_leased(cache, directory->ino, directory->leased)) {
        pause_leases(directory);
        return false;
    }
    return clock_mono_ms() >= directory->paused_until_ms;
}

/* Whether the entry has a valid result. */
static bool validate_locked(struct inspect_cache *cache,
                            const struct inspect_entry *entry)
{
    if (entry->result_size == 0 ||
        !is_leased(cache, entry->parent, entry->stamp)) {
        return false;
    }
    if (!is_leased(cache, entry->ino, entry->stamp)) {
        pause_leases(directory_locked(cache, entry->parent));
        return false;
    }
    return true;
}

/* ------------------------------------------------------------- own changes */

static struct inspect_fence *fence_of(struct inspect_cache *cache,
                                      uint64_t parent,
                                      ProtobufCBinaryData name)
{
    return &cache->fences[hash_of(parent, name) % N_FENCES];
}

void inspect_cache_begin_change(struct inspect_cache *cache,
                                uint64_t parent,
                                const char *name)
{
    if (cache != nullptr && name != nullptr) {
        LOCK_GUARD(&cache->lock);
        fence_of(cache, parent, wire_text(name))->n_changing++;
        drop_locked(cache, find_locked(cache, parent, wire_text(name)));
    }
}

void inspect_cache_end_change(struct inspect_cache *cache,
                              uint64_t parent,
                              const char *name)
{
    if (cache != nullptr && name != nullptr) {
        struct inspect_fence *fence = fence_of(cache, parent, wire_text(name));

        LOCK_GUARD(&cache->lock);
        assert(fence->n_changing > 0);
        fence->n_changing--;
        fence->ended = inode_table_now(cache->inodes);
    }
}

void inspect_cache_op_abandoned(struct inspect_cache *cache)
{
    if (cache != nullptr) {
        LOCK_GUARD(&cache->lock);
        cache->in_doubt_until_ms = clock_mono_ms() + ABANDONED_MS;
    }
}

/* ----------------------------------------------------------------- results */

static bool is_for_directory(const Gabion__InodeQuery *query)
{
    return query->name.len == 0;
}

Gabion__InodeInfo *inspect_cache_find(struct inspect_cache *cache,
                                      Gabion__InodeQuery *query)
{
    LOCK_GUARD(&cache->lock);
    struct inspect_entry *entry = find_locked(cache, query->ino, query->name);

    assert(query->name.data != nullptr && query->writer == 0);
    if (entry != nullptr && validate_locked(cache, entry) &&
        (entry->has_layout || query->n_extents == 0)) {
        TAILQ_REMOVE(&cache->lru, entry, lru_link);
        TAILQ_INSERT_TAIL(&cache->lru, entry, lru_link);
        return gabion__inode_info__unpack(nullptr, entry->result_size,
                                          entry->bytes + entry->name_size);
    }
    if (is_for_directory(query)) {
        query->wants_lease =
            entry != nullptr && may_lease_locked(cache, &entry->self);
    } else {
        query->wants_lease =
            entry != nullptr && query->offset == 0 &&
            may_lease_locked(cache, directory_locked(cache, query->ino));
    }
    (void)replace_locked(cache, query, 0);
    return nullptr;
}

/* Object lock always decides by the shard's present state. */
static bool can_cache(const Gabion__InodeQuery *query,
                      const Gabion__InodeInfo *info)
{
    if (is_for_directory(query)) {
        return info->attr->is_shared && info->attr->size > 0;
    }
    return info->is_parent_shared && info->attr->is_shared &&
           S_ISREG(info->attr->mode) && info->attr->nlink == 1 &&
           info->retention == nullptr &&
           (info->layout == nullptr || info->layout->end);
}

void inspect_cache_put(struct inspect_cache *cache,
                       const Gabion__InodeQuery *query,
                       const Gabion__InodeInfo *info,
                       inode_stamp stamp)
{
    const struct inspect_fence *fence =
        fence_of(cache, query->ino, query->name);
    size_t size = gabion__inode_info__get_packed_size(info);
    struct inspect_entry *entry = nullptr;

    assert(query->wants_lease && query->offset == 0);
    LOCK_GUARD(&cache->lock);
    if (info->is_parent_shared) {
        directory_locked(cache, query->ino)->leased = stamp;
    }
    if (can_cache(query, info) && size <= RESULT_SIZE_MAX &&
        fence->n_changing == 0 && fence->ended < stamp &&
        clock_mono_ms() >= cache->in_doubt_until_ms) {
        entry = replace_locked(cache, query, size);
    }
    if (entry != nullptr) {
        entry->ino = info->attr->ino;
        entry->stamp = stamp;
        entry->has_layout = info->layout != nullptr;
        (void)gabion__inode_info__pack(info, entry->bytes + entry->name_size);
    }
    if (is_for_directory(query) && info->attr->is_shared) {
        entry = find_locked(cache, query->ino, query->name);
        if (entry != nullptr) {
            entry->self.leased = stamp;
        }
    }
}
