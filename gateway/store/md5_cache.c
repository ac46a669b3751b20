#include "gateway/store/md5_cache.h"

#include <assert.h>
#include <stdlib.h>

#include "common/mix64.h"
#include "common/thread/lock_guard.h"

constexpr unsigned N_ENTRIES = 1u << 15;

struct md5_cache {
    pthread_mutex_t lock;
    struct md5_progress entries[N_ENTRIES]; /* guarded by `lock` */
};

struct md5_cache *md5_cache_new(void)
{
    struct md5_cache *cache = calloc(1, sizeof *cache);

    if (cache != nullptr) {
        (void)pthread_mutex_init(&cache->lock, nullptr);
    }
    return cache;
}

void md5_cache_free(struct md5_cache *cache)
{
    if (cache == nullptr) {
        return;
    }
    for (size_t i = 0; i < N_ENTRIES; i++) {
        digest_free(cache->entries[i].digest);
    }
    (void)pthread_mutex_destroy(&cache->lock);
    free(cache);
}

static struct md5_progress *entry_of(struct md5_cache *cache, uint64_t ino)
{
    return &cache->entries[mix64(ino) % N_ENTRIES];
}

static bool is_of(const struct md5_progress *entry, struct record_bytes file)
{
    return entry->file.ino == file.ino &&
           entry->file.content_version == file.content_version;
}

struct md5_progress md5_cache_take(struct md5_cache *cache,
                                   struct record_bytes file)
{
    struct md5_progress *entry = entry_of(cache, file.ino);
    struct md5_progress found = { .file = file };

    LOCK_GUARD(&cache->lock);
    if (is_of(entry, file)) {
        found = *entry;
    }
    if (found.digest != nullptr) {
        *entry = (struct md5_progress){ 0 };
    }
    return found;
}

void md5_cache_put(struct md5_cache *cache, struct md5_progress progress)
{
    struct md5_progress *entry = entry_of(cache, progress.file.ino);

    assert(progress.file.ino != 0);
    LOCK_GUARD(&cache->lock);
    if (is_of(entry, progress.file) && entry->offset > progress.offset) {
        digest_free(progress.digest);
    } else {
        digest_free(entry->digest);
        *entry = progress;
    }
}
