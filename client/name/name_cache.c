/* The rules of the cache: when a copy is current, and what may enter it. */
#include "client/name/name_cache.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "client/name/name_impl.h"

/* The limit on pinned names and leased directories together. */
constexpr unsigned PINNED_MAX = 262144;

bool name_dir_is_current(const struct name_cache *cache,
                         const struct name_dir *dir,
                         inode_stamp began)
{
    struct inode_table *inodes = cache->config.inodes;

    if (dir == nullptr || dir->cover == NAME_LEASED) {
        return dir != nullptr && inode_table_ownership_is_valid(inodes);
    }
    if (dir->synced > began) {
        return inode_is_untouched(inodes, dir->ino, dir->own_stamp);
    }
    return dir->cover == NAME_SHARED &&
           inode_is_unchanged(inodes, dir->ino, dir->synced, dir->own_stamp);
}

static void raise_fence(const struct name_cache *cache, struct name_dir *dir)
{
    dir->fence = inode_table_now(cache->config.inodes);
}

static void set_cover(struct name_cache *cache,
                      struct name_dir *dir,
                      enum name_cover cover,
                      inode_stamp stamp)
{
    assert(dir->cover != NAME_LEASED ||
           (cover == NAME_UNCOVERED && stamp == 0));
    cache->n_leased += cover == NAME_LEASED;
    cache->n_leased -= dir->cover == NAME_LEASED;
    dir->cover = cover;
    dir->synced = dir->own_stamp = stamp;
    raise_fence(cache, dir);
}

/* ----------------------------------------------------------------- lookups */

static int find_locked(struct name_cache *cache,
                       struct name_dir *dir,
                       struct name_query *query)
{
    struct name_entry *entry = name_entry_find(cache, dir->ino, query->name);

    if (!name_entry_is_live(entry)) {
        return name_dir_lacks(dir, query->name) ? -ENOENT : -ERR_NEEDS_SHARD;
    }
    query->n_lookups = dir->usage.n_lookups += !query->is_listing;
    query->is_copied = name_walk_is_copied(cache, dir);
    query->target = entry->target;
    query->is_shared = dir->cover == NAME_SHARED;
    query->stamp =
        query->is_shared ? MAX(dir->synced, entry->stamp) : query->began;
    if (entry->attr != nullptr && (entry->attr->stamp > query->began ||
                                   name_attr_is_valid(cache, entry->attr))) {
        query->attr = entry->attr->attr;
        query->attr_stamp = entry->attr->stamp;
    }
    if (!query->is_listing && entry->cookie != 0) {
        name_walk_note(entry);
    }
    if (entry->is_unused && !query->is_listing && entry->stamp < query->began) {
        entry->is_unused = false;
        dir->usage.n_hits++;
        name_walk_earn(cache, dir, 1);
    }
    return entry->target.ino != 0 ? 0 : -ENOENT;
}

int name_cache_find(struct name_cache *cache, struct name_query *query)
{
    int rc = -ERR_NEEDS_SHARD;
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_find(cache, query->parent);

    if (name_dir_is_current(cache, dir, query->began)) {
        dir->usage.is_used = true;
        rc = find_locked(cache, dir, query);
        (void)name_dir_use(cache, dir->ino);
    }
    return rc;
}

uint64_t name_cache_hint(struct name_cache *cache,
                         uint64_t parent,
                         const char *name)
{
    NAME_CACHE_GUARD(cache);
    const struct name_entry *entry = name_entry_find(cache, parent, name);

    if (entry != nullptr &&
        (name_entry_is_live(entry) || !name_dir_lacks(entry->dir, name))) {
        return entry->target.ino;
    }
    return 0;
}

/* ----------------------------------------------------------------- replies */

void name_cache_learn(struct name_cache *cache, const struct name_query *query)
{
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_use(cache, query->parent);

    if (dir == nullptr) {
        return;
    }
    const struct name_entry *entry =
        name_entry_find(cache, dir->ino, query->name);
    struct name_entry state = { .target = query->target,
                                .stamp = query->stamp };
    bool is_current = name_dir_is_current(cache, dir, UINT64_MAX);
    bool is_leased = dir->cover == NAME_LEASED;
    bool is_late = query->stamp < dir->fence || (is_leased && !is_current);

    if ((entry != nullptr && entry->stamp > query->stamp) ||
        ((is_late || is_leased) && name_entry_is_live(entry))) {
        return;
    }
    if (!is_late && !is_current && dir->version == 0) {
        name_dir_restart(cache, dir);
        set_cover(cache, dir, query->is_shared ? NAME_SHARED : NAME_UNCOVERED,
                  query->stamp);
    }
    state.epoch = is_late ? 0 : dir->epoch;
    (void)name_entry_set(cache, dir, query->name, &state);
}

static void merge_entry(struct name_cache *cache,
                        struct name_dir *dir,
                        const Gabion__DirEntry *from,
                        inode_stamp stamp)
{
    const struct name_entry state = { .target = { from->ino,
                                                  from->mode & S_IFMT },
                                      .cookie = from->cookie,
                                      .stamp = stamp,
                                      .epoch = dir->epoch };
    char name[NAME_LENGTH_MAX + 1];
    struct name_entry *entry;

    assert(from->name.len < sizeof name);
    memcpy(name, from->name.data, from->name.len);
    name[from->name.len] = '\0';
    entry = name_entry_set(cache, dir, name, &state);
    if (entry != nullptr && from->attr != nullptr) {
        name_entry_set_attr(cache, entry, from->attr, stamp);
    }
}

/* A shard holds a reply that shows a change until this client has got the
 * recall. So a copy that is still current agrees with the reply. */
void name_cache_merge(struct name_cache *cache,
                      const Gabion__ReadDirRequest *request,
                      const Gabion__ReadDirReply *reply,
                      inode_stamp stamp)
{
    struct name_dir *dir = name_dir_use(cache, request->ino);
    bool is_current = name_dir_is_current(cache, dir, UINT64_MAX);

    if (dir == nullptr || stamp < dir->fence ||
        (dir->cover == NAME_LEASED && !is_current) ||
        !inode_is_untouched(cache->config.inodes, dir->ino, stamp)) {
        return;
    }
    if (!is_current &&
        (!reply->has_changes || dir->version != request->since)) {
        name_dir_restart(cache, dir);
    }
    if (!is_current) {
        set_cover(cache, dir, reply->is_shared ? NAME_SHARED : NAME_UNCOVERED,
                  stamp);
    }
    dir->version = reply->version;
    dir->next_cookie = dir->next_predicted = reply->next_cookie;
    dir->predicted_from = MAX(dir->predicted_from, stamp);
    dir->n_reported =
        reply->attr != nullptr ? reply->attr->size : dir->n_reported;
    dir->usage.is_used = false;
    if (request->after == 0 && reply->end) {
        name_dir_drop_filter(cache, dir);
    }
    if (request->after != NAME_COOKIE_END) {
        dir->usage.page_end =
            reply->end ? 0 : reply->entry[reply->n_entry - 1]->cookie;
    }
    if (request->after <= dir->scanned) {
        dir->scanned = reply->end ? NAME_COOKIE_END
                                  : MAX(dir->scanned, dir->usage.page_end);
    }
    for (size_t i = 0; i < reply->n_entry; i++) {
        merge_entry(cache, dir, reply->entry[i], stamp);
    }
    for (size_t i = 0; i < reply->n_changed; i++) {
        merge_entry(cache, dir, reply->changed[i], stamp);
    }
}

/* -------------------------------------------------- changes by this client */

static int put_locked(struct name_cache *cache,
                      struct name_dir *dir,
                      const char *name,
                      struct name_target target)
{
    struct name_entry state = { .target = target,
                                .epoch = dir->epoch,
                                .is_pinned = dir->cover == NAME_LEASED };

    raise_fence(cache, dir);
    state.stamp = dir->fence;
    return name_entry_set(cache, dir, name, &state) == nullptr &&
                   target.ino != 0
               ? -ENOMEM
               : 0;
}

/* If the copy was updated after the change began, it may have a later change by
 * another client, and its lease does not cover this result. */
void name_cache_note(struct name_cache *cache,
                     uint64_t parent,
                     const char *name,
                     struct name_target target,
                     const struct inode_change *change,
                     bool is_last)
{
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_use(cache, parent);

    if (dir != nullptr) {
        dir->next_predicted = 0;
    }
    if (dir != nullptr && dir->cover != NAME_LEASED) {
        if (change == nullptr || dir->synced > change->began) {
            name_dir_restart(cache, dir);
        }
        (void)put_locked(cache, dir, name, target);
        if (change != nullptr && is_last &&
            change->previous <= dir->own_stamp) {
            dir->own_stamp = MAX(dir->own_stamp, change->ended);
        }
    }
}

int name_cache_put(struct name_cache *cache,
                   uint64_t parent,
                   const char *name,
                   struct name_target target)
{
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_use(cache, parent);

    assert(dir != nullptr && dir->cover == NAME_LEASED);
    return put_locked(cache, dir, name, target);
}

void name_cache_discard(struct name_cache *cache, uint64_t ino)
{
    NAME_CACHE_GUARD(cache);
    struct hash_link *link = ino != NAME_CACHE_ALL
                                 ? hash_table_find(&cache->dirs, hash_u64(ino))
                                 : hash_table_first(&cache->dirs);

    while (link != nullptr) {
        struct name_dir *dir = HASH_ENTRY(link, struct name_dir, link);

        set_cover(cache, dir, NAME_UNCOVERED, 0);
        name_dir_restart(cache, dir);
        while (!TAILQ_EMPTY(&dir->pinned)) {
            name_entry_pin(cache, TAILQ_FIRST(&dir->pinned), false);
        }
        (void)name_dir_use(cache, dir->ino); /* it is evictable again */
        link = ino != NAME_CACHE_ALL ? nullptr
                                     : hash_table_next(&cache->dirs, link);
    }
}

/* -------------------------------------------------------- exclusive leases */

int name_cache_lease(struct name_cache *cache,
                     uint64_t ino,
                     uint64_t n_names,
                     inode_stamp granted)
{
    NAME_CACHE_GUARD(cache);
    struct name_dir *dir = name_dir_use(cache, ino);

    if (dir == nullptr || dir->cover == NAME_LEASED) {
        return dir == nullptr ? -ENOMEM : -EEXIST;
    }
    assert(TAILQ_EMPTY(&dir->pinned));
    if (n_names == 0 || !name_dir_is_current(cache, dir, granted)) {
        name_dir_restart(cache, dir);
        dir->scanned = n_names == 0 ? NAME_COOKIE_END : 0;
    }
    if (granted == 0) { /* a deferred op creates it */
        dir->next_predicted = 1;
    }
    dir->n_reported = n_names;
    set_cover(cache, dir, NAME_LEASED, inode_table_now(cache->config.inodes));
    return 0;
}

void name_cache_release(struct name_cache *cache,
                        uint64_t ino,
                        void (*unpinned)(void *context, uint64_t ino),
                        void *context)
{
    struct name_dir *dir;

    (void)pthread_mutex_lock(&cache->lock);
    dir = name_dir_find(cache, ino);
    if (dir != nullptr && dir->cover == NAME_LEASED) {
        set_cover(cache, dir, NAME_UNCOVERED, 0);
        (void)name_dir_use(cache, ino);
    }
    while (dir != nullptr && !TAILQ_EMPTY(&dir->pinned)) {
        uint64_t child = TAILQ_FIRST(&dir->pinned)->target.ino;

        name_entry_pin(cache, TAILQ_FIRST(&dir->pinned), false);
        if (unpinned != nullptr) {
            name_cache_unlock(cache);
            unpinned(context, child);
            (void)pthread_mutex_lock(&cache->lock);
            dir = name_dir_use(cache, ino);
        }
    }
    name_cache_unlock(cache);
}

bool name_cache_is_leased(struct name_cache *cache, uint64_t ino)
{
    NAME_CACHE_GUARD(cache);
    const struct name_dir *dir = name_dir_find(cache, ino);

    return dir != nullptr && dir->cover == NAME_LEASED;
}

size_t name_cache_n_leased(struct name_cache *cache)
{
    return cache->n_leased;
}

bool name_cache_is_overpinned(struct name_cache *cache)
{
    return cache->n_pinned + cache->n_leased > PINNED_MAX;
}

int name_cache_check_empty(struct name_cache *cache, uint64_t ino)
{
    NAME_CACHE_GUARD(cache);
    const struct name_dir *dir = name_dir_find(cache, ino);

    if (dir == nullptr || dir->cover != NAME_LEASED) {
        return -ERR_NEEDS_SHARD;
    }
    if (dir->n_listed + dir->n_unlisted > 0) {
        return -ENOTEMPTY;
    }
    return dir->scanned == NAME_COOKIE_END && dir->filter == nullptr
               ? 0
               : -ERR_NEEDS_SHARD;
}
