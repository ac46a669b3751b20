/* The memory of the cache: directories, their entries, and eviction. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/name_filter.h"
#include "common/array.h"
#include "common/clock.h"

#include "client/inode/inode_name.h"
#include "client/name/name_impl.h"

/* A few pages must fit, whatever the configuration. */
constexpr size_t CACHE_SIZE_MIN = (size_t)2 << 20;

/* The parts of the cache that a directory's filter and its ranges may take. */
constexpr unsigned FILTER_PART = 8;
constexpr unsigned RANGES_PART = 2;

/* One listed entry in this many is in the index. */
constexpr unsigned INDEX_STEP = 64;

constexpr unsigned NAME_LENGTH_TYPICAL = 32;

/* What the allocator and the hash table add to an entry. */
constexpr unsigned ENTRY_OVERHEAD = 32;

/* ------------------------------------------------------------- directories */

struct name_dir *name_dir_find(const struct name_cache *cache, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&cache->dirs, hash_u64(ino)),
                      struct name_dir, link);
}

static void dequeue(struct name_cache *cache, struct name_dir *dir)
{
    if (dir->is_queued) {
        TAILQ_REMOVE(&cache->by_use, dir, by_use);
        cache->size -= dir->size;
        dir->is_queued = false;
    }
}

struct name_dir *name_dir_use(struct name_cache *cache, uint64_t ino)
{
    struct name_dir *dir = name_dir_find(cache, ino);

    if (dir == nullptr) {
        dir = malloc(sizeof *dir);
        if (dir == nullptr) {
            return nullptr;
        }
        *dir = (struct name_dir){ .ino = ino, .epoch = 1, .size = sizeof *dir };
        TAILQ_INIT(&dir->listed);
        TAILQ_INIT(&dir->pinned);
        TAILQ_INIT(&dir->unpinned);
        hash_table_insert(&cache->dirs, &dir->link, hash_u64(ino));
    }
    dequeue(cache, dir);
    TAILQ_INSERT_TAIL(&cache->by_use, dir, by_use);
    cache->size += dir->size;
    dir->is_queued = true;
    return dir;
}

static void resize(struct name_cache *cache,
                   struct name_dir *dir,
                   size_t from,
                   size_t to)
{
    assert(dir->size >= from);
    dir->size += to - from;
    cache->size += dir->is_queued ? to - from : 0;
}

void name_dir_drop_filter(struct name_cache *cache, struct name_dir *dir)
{
    cache->size -= dir->filter_size;
    free(dir->filter);
    dir->filter = nullptr;
    dir->filter_size = 0;
}

/* The directory that was used last may take three quarters of the cache. */
static size_t dir_size_max(const struct name_cache *cache)
{
    return cache->config.size_max / 4 * 3;
}

bool name_dir_fits(const struct name_cache *cache, const struct name_dir *dir)
{
    size_t size = sizeof(struct name_entry) + sizeof(struct name_attr) +
                  ENTRY_OVERHEAD + NAME_LENGTH_TYPICAL;

    return dir->n_reported <= dir_size_max(cache) / size;
}

bool name_dir_has_max_ranges(const struct name_cache *cache,
                             const struct name_dir *dir)
{
    return dir->ranges.size >= cache->config.size_max / RANGES_PART;
}

void name_dir_add_range(struct name_cache *cache,
                        struct name_dir *dir,
                        const char *name,
                        const Gabion__AttrReply *reply)
{
    size_t size = dir->ranges.size;

    assert(dir->cover == NAME_LEASED); /* N5 */
    if (name_dir_has_max_ranges(cache, dir)) {
        name_ranges_drop_one(&dir->ranges);
    }
    name_ranges_learn(&dir->ranges, name, reply);
    resize(cache, dir, size, dir->ranges.size);
}

static void drop_ranges(struct name_cache *cache, struct name_dir *dir)
{
    resize(cache, dir, dir->ranges.size, 0);
    name_ranges_clear(&dir->ranges);
}

void name_dir_restart(struct name_cache *cache, struct name_dir *dir)
{
    assert(dir->cover != NAME_LEASED); /* N4 */
    dir->cover = NAME_UNCOVERED;
    dir->next_predicted = 0;
    dir->epoch++;
    dir->synced = dir->version = dir->scanned = dir->usage.page_end = 0;
    dir->n_listed = dir->n_unlisted = dir->n_indexed = 0;
    dir->finger = nullptr;
    TAILQ_INIT(&dir->listed);
    name_dir_drop_filter(cache, dir);
    drop_ranges(cache, dir);
}

bool name_dir_lacks(const struct name_dir *dir, const char *name)
{
    bool may_be_evicted =
        dir->filter != nullptr &&
        name_filter_may_have(dir->filter, dir->filter_size,
                             name_filter_hash(name, strlen(name)));

    return (dir->scanned == NAME_COOKIE_END && !may_be_evicted) ||
           name_ranges_lack(&dir->ranges, name);
}

/* ----------------------------------------------------------------- cookies */

/* The number of entries in the index up to the cookie. */
static size_t index_rank(const struct name_dir *dir, uint64_t cookie)
{
    size_t low = 0;

    for (size_t high = dir->n_indexed; low < high;) {
        size_t middle = low + (high - low) / 2;

        if (dir->index[middle]->cookie > cookie) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low;
}

/* Add a newly listed entry to the index, if it belongs to the sample. */
static void index_offer(struct name_dir *dir, struct name_entry *entry)
{
    entry->is_indexed = hash_u64(entry->cookie) % INDEX_STEP == 0 &&
                        ARRAY_GROW(&dir->index, dir->n_indexed) == 0;
    if (entry->is_indexed) {
        size_t rank = index_rank(dir, entry->cookie);

        memmove(&dir->index[rank + 1], &dir->index[rank],
                (dir->n_indexed++ - rank) * sizeof(struct name_entry *));
        dir->index[rank] = entry;
    }
}

static void index_remove(struct name_dir *dir, const struct name_entry *entry)
{
    size_t rank = index_rank(dir, entry->cookie);

    do { /* a faulty shard may have repeated the cookie */
        assert(rank > 0);
    } while (dir->index[--rank] != entry);
    memmove(&dir->index[rank], &dir->index[rank + 1],
            (--dir->n_indexed - rank) * sizeof(struct name_entry *));
}

struct name_entry *name_dir_seek(struct name_dir *dir, uint64_t after)
{
    struct name_entry *entry = TAILQ_FIRST(&dir->listed);
    size_t rank;

    if (entry == nullptr || entry->cookie > after) {
        return entry;
    }
    if (TAILQ_LAST(&dir->listed, name_list)->cookie <= after) {
        return nullptr;
    }
    rank = index_rank(dir, after);
    entry = rank > 0 ? dir->index[rank - 1] : entry;
    if (dir->finger != nullptr && dir->finger->cookie > entry->cookie &&
        dir->finger->cookie <= after) {
        entry = dir->finger;
    }
    while (entry != nullptr && entry->cookie <= after) {
        entry = TAILQ_NEXT(entry, by_cookie);
    }
    return entry;
}

/* -------------------------------------------------------------- attributes */

static size_t attr_size(const struct name_attr *attr)
{
    return attr != nullptr ? sizeof *attr + attr->size : 0;
}

/* NULL when out of memory. */
static struct name_attr *copy_attr(const Gabion__Attr *attr,
                                   ProtobufCBinaryData bytes,
                                   inode_stamp stamp)
{
    struct name_attr *copy = malloc(sizeof *copy + bytes.len);

    if (copy != nullptr) {
        *copy = (struct name_attr){ stamp, attr_copy(attr), bytes.len };
        if (bytes.len > 0) {
            memcpy(copy->bytes, bytes.data, bytes.len);
        }
    }
    return copy;
}

static void replace_attr(struct name_cache *cache,
                         struct name_entry *entry,
                         struct name_attr *attr)
{
    if (!entry->is_pinned) {
        resize(cache, entry->dir, attr_size(entry->attr), attr_size(attr));
    }
    free(entry->attr);
    entry->attr = attr;
}

void name_entry_set_attr(struct name_cache *cache,
                         struct name_entry *entry,
                         const Gabion__Attr *attr,
                         inode_stamp stamp)
{
    assert(attr->ino == entry->target.ino);
    if (entry->attr == nullptr || entry->attr->stamp < stamp) {
        replace_attr(cache, entry,
                     copy_attr(attr, (ProtobufCBinaryData){ 0 }, stamp));
        entry->is_unused = true;
    }
}

bool name_attr_is_valid(const struct name_cache *cache,
                        const struct name_attr *attr)
{
    return attr != nullptr && attr->attr.is_shared &&
           inode_is_unchanged(cache->config.inodes, attr->attr.ino, attr->stamp,
                              attr->stamp);
}

void name_cache_put_blob(struct name_cache *cache,
                         enum name_blob kind,
                         const Gabion__InodeInfo *info,
                         inode_stamp stamp)
{
    struct name_attr *blob = nullptr;
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_use(cache, info->attr->ino);

    if (dir != nullptr && kind == NAME_BLOB_ANNOTATION) {
        blob = copy_attr(info->attr, info->annotation, stamp);
        dir->annotated = inode_table_now(cache->config.inodes);
    } else if (dir != nullptr && dir->blobs[NAME_BLOB_ANNOTATION] != nullptr &&
               dir->annotated < stamp) {
        const struct name_attr *lease = dir->blobs[NAME_BLOB_ANNOTATION];

        blob = copy_attr(&lease->attr, info->annotation, lease->stamp);
    }
    if (blob != nullptr) {
        resize(cache, dir, attr_size(dir->blobs[kind]), attr_size(blob));
        free(dir->blobs[kind]);
        dir->blobs[kind] = blob;
    }
}

int name_cache_use_blob(struct name_cache *cache,
                        enum name_blob kind,
                        uint64_t ino,
                        int (*use)(void *context,
                                   const Gabion__InodeInfo *info),
                        void *context)
{
    int rc = -ENODATA;
    NAME_CACHE_GUARD(cache);
    const struct name_dir *dir = name_dir_find(cache, ino);

    if (dir != nullptr && name_attr_is_valid(cache, dir->blobs[kind])) {
        struct name_attr *blob = dir->blobs[kind];
        const Gabion__InodeInfo info = {
            .attr = &blob->attr, .annotation = { blob->size, blob->bytes }
        };

        rc = use(context, &info);
        (void)name_dir_use(cache, ino);
    }
    return rc;
}

/* ----------------------------------------------------------------- entries */

struct name_entry *name_entry_find(const struct name_cache *cache,
                                   uint64_t parent,
                                   const char *name)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &cache->entries,
                               inode_name_hash(parent, name)) {
        struct name_entry *entry = HASH_ENTRY(link, struct name_entry, link);

        if (entry->dir->ino == parent && strcmp(entry->name, name) == 0) {
            return entry;
        }
    }
    return nullptr;
}

static size_t entry_size(const struct name_entry *entry)
{
    return sizeof *entry + ENTRY_OVERHEAD + strlen(entry->name) +
           attr_size(entry->attr);
}

static void attach(struct name_cache *cache, struct name_entry *entry)
{
    struct name_dir *dir = entry->dir;

    TAILQ_INSERT_TAIL(entry->is_pinned ? &dir->pinned : &dir->unpinned, entry,
                      by_age);
    cache->n_pinned += entry->is_pinned;
    resize(cache, dir, 0, entry->is_pinned ? 0 : entry_size(entry));
}

static void detach(struct name_cache *cache, struct name_entry *entry)
{
    struct name_dir *dir = entry->dir;

    TAILQ_REMOVE(entry->is_pinned ? &dir->pinned : &dir->unpinned, entry,
                 by_age);
    cache->n_pinned -= entry->is_pinned;
    resize(cache, dir, entry->is_pinned ? 0 : entry_size(entry), 0);
}

void name_entry_pin(struct name_cache *cache,
                    struct name_entry *entry,
                    bool is_pinned)
{
    detach(cache, entry);
    entry->is_pinned = is_pinned;
    attach(cache, entry);
}

/* Turn the entry into a hint. */
static void unlist(struct name_entry *entry)
{
    struct name_dir *dir = entry->dir;

    if (name_entry_is_live(entry) && entry->cookie != 0) {
        dir->finger = dir->finger == entry ? nullptr : dir->finger;
        if (entry->is_indexed) {
            index_remove(dir, entry);
        }
        TAILQ_REMOVE(&dir->listed, entry, by_cookie);
        dir->n_listed--;
    } else if (name_entry_is_live(entry) && entry->target.ino != 0) {
        assert(dir->n_unlisted > 0);
        dir->n_unlisted--;
    }
    entry->epoch = entry->cookie = entry->predicted = 0;
}

static void list(struct name_entry *entry, uint64_t cookie)
{
    struct name_dir *dir = entry->dir;
    struct name_entry *next =
        cookie != 0 ? name_dir_seek(dir, cookie) : nullptr;

    entry->epoch = dir->epoch;
    entry->cookie = cookie;
    if (next != nullptr) {
        TAILQ_INSERT_BEFORE(next, entry, by_cookie);
    } else if (cookie != 0) {
        TAILQ_INSERT_TAIL(&dir->listed, entry, by_cookie);
    }
    if (cookie != 0) {
        index_offer(dir, entry);
        dir->finger = entry;
    }
    dir->n_listed += cookie != 0;
    dir->n_unlisted += cookie == 0 && entry->target.ino != 0;
}

static void free_entry(struct name_cache *cache, struct name_entry *entry)
{
    if (entry != nullptr) {
        unlist(entry);
        detach(cache, entry);
        hash_table_remove(&cache->entries, &entry->link);
        free(entry->attr);
        free(entry);
    }
}

static struct name_entry *add_entry(struct name_cache *cache,
                                    struct name_dir *dir,
                                    const char *name)
{
    size_t size = strlen(name) + 1;
    struct name_entry *entry = calloc(1, sizeof *entry + size);

    if (entry != nullptr) {
        entry->dir = dir;
        memcpy(entry->name, name, size);
        hash_table_insert(&cache->entries, &entry->link,
                          inode_name_hash(dir->ino, name));
        attach(cache, entry);
    }
    return entry;
}

struct name_entry *name_entry_set(struct name_cache *cache,
                                  struct name_dir *dir,
                                  const char *name,
                                  const struct name_entry *state)
{
    struct name_entry *entry = name_entry_find(cache, dir->ino, name);
    bool exists = state->target.ino != 0;
    bool stays;

    if (!exists && name_dir_lacks(dir, name)) {
        free_entry(cache, entry);
        return nullptr;
    }
    entry = entry != nullptr ? entry : add_entry(cache, dir, name);
    if (entry == nullptr) {
        dir->scanned = 0;
        drop_ranges(cache, dir);
        return nullptr;
    }
    assert(state->epoch == dir->epoch || !name_entry_is_live(entry)); /* N2 */
    stays = exists && name_entry_is_live(entry) && entry->target.ino != 0 &&
            (state->cookie == 0 || state->cookie == entry->cookie);
    if (entry->target.ino != state->target.ino) {
        replace_attr(cache, entry, nullptr);
    }
    if (!stays) {
        unlist(entry);
    }
    entry->target = state->target;
    entry->stamp = state->stamp;
    if (!stays && state->epoch == dir->epoch) {
        list(entry, state->cookie);
    }
    name_entry_pin(cache, entry,
                   exists && (entry->is_pinned || state->is_pinned));
    return entry;
}

/* ---------------------------------------------------------------- eviction */

static void add_to_filter(struct name_cache *cache,
                          struct name_dir *dir,
                          const char *name)
{
    if (dir->filter == nullptr) {
        uint64_t n =
            MAX(dir->n_reported, 4 * (dir->n_listed + dir->n_unlisted));
        size_t size = MIN(n * NAME_FILTER_BYTES_PER_NAME,
                          cache->config.size_max / FILTER_PART);

        assert(size > 0);
        dir->filter = calloc(size, 1);
        if (dir->filter == nullptr) {
            dir->scanned = 0;
            return;
        }
        dir->filter_size = size;
        cache->size += size;
    }
    name_filter_add(dir->filter, dir->filter_size,
                    name_filter_hash(name, strlen(name)));
}

/* Keep N2 and N5 for an existing name that is about to lose its entry. */
static void note_evicted(struct name_cache *cache,
                         struct name_dir *dir,
                         const char *name)
{
    size_t size = dir->ranges.size;

    if (dir->scanned != 0) {
        add_to_filter(cache, dir, name);
    }
    name_ranges_add_name(&dir->ranges, name);
    resize(cache, dir, size, dir->ranges.size);
}

/* Evict the directory's oldest entries, down to `size`. */
static void shrink_dir(struct name_cache *cache,
                       struct name_dir *dir,
                       size_t size)
{
    struct name_entry *next = TAILQ_FIRST(&dir->unpinned);

    while (next != nullptr && dir->size > size) {
        struct name_entry *entry = next;

        assert(!entry->is_pinned); /* N4 */
        next = TAILQ_NEXT(entry, by_age);
        if (name_entry_is_live(entry) && entry->target.ino != 0) {
            note_evicted(cache, dir, entry->name);
        }
        free_entry(cache, entry);
    }
}

/* Of a leased directory, the pinned names and the filter remain. */
static void evict_dir(struct name_cache *cache, struct name_dir *dir)
{
    dequeue(cache, dir);
    if (dir->cover == NAME_LEASED || !TAILQ_EMPTY(&dir->pinned)) {
        drop_ranges(cache, dir);
        shrink_dir(cache, dir, 0);
        return;
    }
    name_dir_restart(cache, dir);
    shrink_dir(cache, dir, 0);
    hash_table_remove(&cache->dirs, &dir->link);
    for (size_t i = 0; i < NAME_BLOBS; i++) {
        free(dir->blobs[i]);
    }
    free(dir->index);
    free(dir);
}

void name_cache_unlock(struct name_cache *cache)
{
    struct name_dir *last = TAILQ_LAST(&cache->by_use, name_dirs);
    struct name_dir *next = TAILQ_FIRST(&cache->by_use);

    if (last != nullptr) {
        shrink_dir(cache, last, dir_size_max(cache));
    }
    while (cache->size > cache->config.size_max && next != nullptr &&
           next != last) {
        struct name_dir *oldest = next;

        next = TAILQ_NEXT(oldest, by_use);
        evict_dir(cache, oldest);
    }
    (void)pthread_mutex_unlock(&cache->lock);
}

int name_cache_new(const struct name_cache_config *config,
                   struct name_cache **ret_cache)
{
    struct name_cache *cache = calloc(1, sizeof *cache);

    if (cache == nullptr) {
        return -ENOMEM;
    }
    cache->config = *config;
    cache->config.size_max = MAX(config->size_max, CACHE_SIZE_MIN);
    TAILQ_INIT(&cache->by_use);
    (void)pthread_mutex_init(&cache->lock, nullptr);
    clock_cond_init(&cache->loaded);
    *ret_cache = cache;
    return 0;
}

void name_cache_free(struct name_cache *cache)
{
    if (cache == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &cache->entries) {
        free_entry(cache, HASH_ENTRY(link, struct name_entry, link));
    }
    HASH_TABLE_FOR_EACH (link, &cache->dirs) {
        struct name_dir *dir = HASH_ENTRY(link, struct name_dir, link);

        dir->cover = NAME_UNCOVERED;
        evict_dir(cache, dir);
    }
    assert(cache->size == 0 && cache->n_pinned == 0);
    hash_table_close(&cache->entries);
    hash_table_close(&cache->dirs);
    (void)pthread_cond_destroy(&cache->loaded);
    (void)pthread_mutex_destroy(&cache->lock);
    free(cache);
}
