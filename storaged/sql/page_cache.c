/* Implements sqlite3_pcache_methods2
 * (https://sqlite.org/c3ref/pcache_methods2.html).
 *
 * Each connection has its own table and list of pages under its own lock, so
 * hits on different connections do not contend. The age of a page is the count
 * of all misses at the time of its last use. Each cache publishes the age of
 * its oldest unpinned page, which lets a miss find the oldest of all. */
#include "storaged/sql/page_cache.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#include <sqlite3.h>

#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

constexpr uint64_t NO_PAGE = UINT64_MAX;

constexpr unsigned SHORTCUTS = 128;

/* Values of xFetch's last argument. */
constexpr int CREATE_NEVER = 0;
constexpr int CREATE_IF_EASY = 1;

/* The content follows, and then SQLite's extra bytes. */
struct cached_page {
    sqlite3_pcache_page base; /* must be first */
    struct hash_link link;
    TAILQ_ENTRY(cached_page) order; /* in `pinned` or `unpinned` */
    uint64_t used_at;               /* pool.n_misses when it was unpinned */
    size_t size;                    /* of the allocation */
    unsigned number;
    bool is_pinned;
};

TAILQ_HEAD(page_list, cached_page);

/* The pages of one connection. Only that connection adds pages. */
struct cache {
    LIST_ENTRY(cache) link; /* guard: pool.lock */
    size_t content_size;
    size_t extra_size;
    /* false: the database is in memory, and its pages stay pinned */
    bool is_purgeable;
    _Atomic uint64_t oldest;    /* used_at of the first unpinned, or NO_PAGE */
    _Atomic size_t pinned_size; /* of the pinned pages, if purgeable */
    /* Some pinned pages, by their number. Only the connection changes a pinned
     * page, so it finds these without the lock. Changed pages stay pinned until
     * the commit, and take most fetches of a writer. */
    struct cached_page *shortcuts[SHORTCUTS];

    pthread_mutex_t lock; /* guards what follows; taken after pool.lock */
    struct hash_table pages;
    struct page_list pinned;
    struct page_list unpinned; /* the least recently used first */
    size_t n_pinned;
    size_t n_max;
    unsigned number_max; /* no page has a higher number */
    unsigned second_max; /* and at most one page has a higher one than this */
};

static struct {
    pthread_mutex_t lock; /* guards `caches` */
    LIST_HEAD(, cache) caches;
    _Atomic uint64_t size;
    _Atomic uint64_t limit;
    _Atomic uint64_t n_misses;
} pool = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* ------------------------------------------------------------------- pages */

static size_t allocation_size(const struct cache *cache)
{
    return sizeof(struct cached_page) + cache->content_size + cache->extra_size;
}

static void free_page(struct cached_page *page)
{
    if (page != nullptr) {
        (void)atomic_fetch_sub(&pool.size, page->size);
        free(page);
    }
}

static struct cache *lock_cache(sqlite3_pcache *handle)
{
    struct cache *cache = (struct cache *)handle;

    (void)pthread_mutex_lock(&cache->lock);
    return cache;
}

static void unlock_cache(struct cache *cache)
{
    const struct cached_page *first = TAILQ_FIRST(&cache->unpinned);

    atomic_store_explicit(&cache->oldest,
                          first != nullptr ? first->used_at : NO_PAGE,
                          memory_order_relaxed);
    atomic_store_explicit(
        &cache->pinned_size,
        cache->is_purgeable ? cache->n_pinned * cache->content_size : 0,
        memory_order_relaxed);
    (void)pthread_mutex_unlock(&cache->lock);
}

static struct cached_page *find_locked(const struct cache *cache,
                                       unsigned number)
{
    return HASH_ENTRY(hash_table_find(&cache->pages, hash_u64(number)),
                      struct cached_page, link);
}

static void forget_shortcut(struct cache *cache, const struct cached_page *page)
{
    struct cached_page **shortcut = &cache->shortcuts[page->number % SHORTCUTS];

    if (page->is_pinned && *shortcut == page) {
        *shortcut = nullptr;
    }
}

static void set_number_locked(struct cache *cache,
                              struct cached_page *page,
                              unsigned number)
{
    page->number = number;
    hash_table_insert(&cache->pages, &page->link, hash_u64(number));
    cache->second_max = MAX(cache->second_max, MIN(number, cache->number_max));
    cache->number_max = MAX(cache->number_max, number);
}

static void enlist_locked(struct cache *cache,
                          struct cached_page *page,
                          bool is_pinned)
{
    struct page_list *list = is_pinned ? &cache->pinned : &cache->unpinned;

    page->is_pinned = is_pinned;
    page->used_at = atomic_load_explicit(&pool.n_misses, memory_order_relaxed);
    TAILQ_INSERT_TAIL(list, page, order);
    cache->n_pinned += is_pinned;
}

static void delist_locked(struct cache *cache, struct cached_page *page)
{
    struct page_list *list =
        page->is_pinned ? &cache->pinned : &cache->unpinned;

    TAILQ_REMOVE(list, page, order);
    forget_shortcut(cache, page);
    cache->n_pinned -= page->is_pinned;
}

/* Remove a page, which may be NULL, from its cache and return it. */
static struct cached_page *take_locked(struct cache *cache,
                                       struct cached_page *page)
{
    if (page != nullptr) {
        delist_locked(cache, page);
        hash_table_remove(&cache->pages, &page->link);
        if (cache->pages.n_entries == 0) {
            hash_table_close(&cache->pages);
        }
    }
    return page;
}

static void free_from_locked(struct cache *cache,
                             struct page_list *list,
                             unsigned number)
{
    struct cached_page *page = TAILQ_FIRST(list);

    while (page != nullptr) {
        struct cached_page *next = TAILQ_NEXT(page, order);

        if (page->number >= number) {
            free_page(take_locked(cache, page));
        }
        page = next;
    }
}

/* Free the pages from `number` on, by looking each one up. */
static void free_numbers_locked(struct cache *cache, unsigned number)
{
    for (uint64_t next = number; next <= cache->number_max; next++) {
        free_page(take_locked(cache, find_locked(cache, (unsigned)next)));
    }
}

/* ---------------------------------------------------------------- the limit */

/* Take the least recently used page of all caches; NULL if all are pinned. The
 * caller holds no cache's lock. */
static struct cached_page *take_oldest(void)
{
    struct cached_page *page = nullptr;
    struct cache *victim = nullptr;
    uint64_t oldest = NO_PAGE;
    struct cache *cache;

    (void)pthread_mutex_lock(&pool.lock);
    LIST_FOREACH (cache, &pool.caches, link) {
        uint64_t used_at =
            atomic_load_explicit(&cache->oldest, memory_order_relaxed);

        if (used_at < oldest) {
            oldest = used_at;
            victim = cache;
        }
    }
    if (victim != nullptr) {
        (void)pthread_mutex_lock(&victim->lock);
        page = take_locked(victim, TAILQ_FIRST(&victim->unpinned));
        unlock_cache(victim);
    }
    (void)pthread_mutex_unlock(&pool.lock);
    return page;
}

static bool fits(size_t size)
{
    return atomic_load(&pool.size) + size <= atomic_load(&pool.limit);
}

/* Return memory of `size` bytes for a page, preferably `old`, which may be NULL
 * and is consumed. */
static struct cached_page *obtain(struct cached_page *old, size_t size)
{
    struct cached_page *page =
        old == nullptr && !fits(size) ? take_oldest() : old;

    if (page != nullptr && page->size == size) {
        return page;
    }
    free_page(page);
    page = malloc(size);
    if (page != nullptr) {
        page->size = size;
        (void)atomic_fetch_add(&pool.size, size);
    }
    return page;
}

void page_cache_set_limit(uint64_t limit)
{
    struct cached_page *page;

    atomic_store(&pool.limit, limit);
    while (!fits(0) && (page = take_oldest()) != nullptr) {
        free_page(page);
    }
}

uint64_t page_cache_size(void)
{
    return atomic_load(&pool.size);
}

uint64_t page_cache_pinned_size(void)
{
    const struct cache *cache;
    uint64_t size = 0;

    LOCK_GUARD(&pool.lock);
    LIST_FOREACH (cache, &pool.caches, link) {
        size += atomic_load_explicit(&cache->pinned_size, memory_order_relaxed);
    }
    return size;
}

/* -------------------------------------------------------- SQLite's methods */

static int cache_init(void *)
{
    return SQLITE_OK;
}

static sqlite3_pcache *cache_create(int content_size,
                                    int extra_size,
                                    int is_purgeable)
{
    struct cache *cache = calloc(1, sizeof *cache);

    if (cache == nullptr) {
        return nullptr;
    }
    cache->content_size = (size_t)content_size;
    cache->extra_size = (size_t)extra_size;
    cache->is_purgeable = is_purgeable != 0;
    atomic_init(&cache->oldest, NO_PAGE);
    (void)pthread_mutex_init(&cache->lock, nullptr);
    TAILQ_INIT(&cache->pinned);
    TAILQ_INIT(&cache->unpinned);
    (void)pthread_mutex_lock(&pool.lock);
    LIST_INSERT_HEAD(&pool.caches, cache, link);
    (void)pthread_mutex_unlock(&pool.lock);
    return (sqlite3_pcache *)cache;
}

static void cache_set_size(sqlite3_pcache *handle, int n_pages)
{
    struct cache *cache = lock_cache(handle);

    cache->n_max = (size_t)n_pages;
    unlock_cache(cache);
}

static int cache_count(sqlite3_pcache *handle)
{
    struct cache *cache = lock_cache(handle);
    int n = (int)cache->pages.n_entries;

    unlock_cache(cache);
    return n;
}

/* Whether SQLite should write and unpin changed pages before it gets more. */
static bool pins_too_much_locked(const struct cache *cache)
{
    return cache->is_purgeable && (cache->n_pinned >= cache->n_max ||
                                   cache->n_pinned * cache->content_size >
                                       atomic_load(&pool.limit) / 4);
}

static struct cached_page *add_page(sqlite3_pcache *handle,
                                    struct cached_page *old,
                                    unsigned number)
{
    struct cache *cache = (struct cache *)handle;
    struct cached_page *page = obtain(old, allocation_size(cache));

    if (page == nullptr) {
        return nullptr;
    }
    (void)atomic_fetch_add_explicit(&pool.n_misses, 1, memory_order_relaxed);
    page->base.pBuf = page + 1;
    page->base.pExtra = (char *)(page + 1) + cache->content_size;
    memset(page->base.pExtra, 0, cache->extra_size); /* marks it as new */
    (void)lock_cache(handle);
    set_number_locked(cache, page, number);
    enlist_locked(cache, page, true);
    unlock_cache(cache);
    return page;
}

static struct cached_page *pin_page(sqlite3_pcache *handle,
                                    unsigned number,
                                    int create)
{
    struct cache *cache = lock_cache(handle);
    struct cached_page *page = find_locked(cache, number);
    bool adds = page == nullptr && create != CREATE_NEVER &&
                !(create == CREATE_IF_EASY && pins_too_much_locked(cache));

    if (page != nullptr && !page->is_pinned) {
        delist_locked(cache, page);
        enlist_locked(cache, page, true);
    } else if (adds && cache->pages.n_entries >= cache->n_max) {
        page = take_locked(cache, TAILQ_FIRST(&cache->unpinned));
    }
    unlock_cache(cache);
    return adds ? add_page(handle, page, number) : page;
}

static sqlite3_pcache_page *cache_fetch(sqlite3_pcache *handle,
                                        unsigned number,
                                        int create)
{
    struct cached_page **shortcut =
        &((struct cache *)handle)->shortcuts[number % SHORTCUTS];

    if (*shortcut == nullptr || (*shortcut)->number != number) {
        *shortcut = pin_page(handle, number, create);
    }
    return (sqlite3_pcache_page *)*shortcut;
}

static void cache_unpin(sqlite3_pcache *handle,
                        sqlite3_pcache_page *base,
                        int discards)
{
    struct cached_page *page = (struct cached_page *)base;
    struct cache *cache = lock_cache(handle);

    if (discards != 0) {
        free_page(take_locked(cache, page));
    } else if (cache->is_purgeable) {
        delist_locked(cache, page);
        enlist_locked(cache, page, false);
    }
    unlock_cache(cache);
}

static void cache_rekey(sqlite3_pcache *handle,
                        sqlite3_pcache_page *base,
                        unsigned old_number,
                        unsigned number)
{
    struct cached_page *page = (struct cached_page *)base;
    struct cache *cache = lock_cache(handle);

    /* SQLite swaps pages by way of a very high number. If that remained the
     * bound, each commit would search the whole cache in cache_truncate(). */
    if (old_number > cache->second_max) {
        cache->number_max = cache->second_max;
    }
    forget_shortcut(cache, page);
    hash_table_remove(&cache->pages, &page->link);
    free_page(take_locked(cache, find_locked(cache, number)));
    set_number_locked(cache, page, number);
    unlock_cache(cache);
}

/* Discard the pages from `number` on. SQLite calls this after each commit. */
static void cache_truncate(sqlite3_pcache *handle, unsigned number)
{
    struct cache *cache = lock_cache(handle);

    if (number <= cache->number_max) {
        if (cache->number_max - number < cache->pages.n_entries) {
            free_numbers_locked(cache, number);
        } else {
            free_from_locked(cache, &cache->pinned, number);
            free_from_locked(cache, &cache->unpinned, number);
        }
        cache->number_max = number > 0 ? number - 1 : 0;
        cache->second_max = MIN(cache->second_max, cache->number_max);
    }
    unlock_cache(cache);
}

static void cache_shrink(sqlite3_pcache *handle)
{
    struct cache *cache = lock_cache(handle);

    free_from_locked(cache, &cache->unpinned, 0);
    unlock_cache(cache);
}

static void cache_destroy(sqlite3_pcache *handle)
{
    struct cache *cache = (struct cache *)handle;

    (void)pthread_mutex_lock(&pool.lock);
    LIST_REMOVE(cache, link);
    (void)pthread_mutex_unlock(&pool.lock);
    cache_truncate(handle, 0);
    hash_table_close(&cache->pages);
    (void)pthread_mutex_destroy(&cache->lock);
    free(cache);
}

int page_cache_install(uint64_t limit)
{
    sqlite3_pcache_methods2 methods = {
        .iVersion = 1,
        .xInit = cache_init,
        .xCreate = cache_create,
        .xCachesize = cache_set_size,
        .xPagecount = cache_count,
        .xFetch = cache_fetch,
        .xUnpin = cache_unpin,
        .xRekey = cache_rekey,
        .xTruncate = cache_truncate,
        .xDestroy = cache_destroy,
        .xShrink = cache_shrink,
    };

    page_cache_set_limit(limit);
    /* SQLite's own statistics take one global lock for each allocation. */
    (void)sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
    return sqlite3_config(SQLITE_CONFIG_PCACHE2, &methods) == SQLITE_OK
               ? 0
               : -EBUSY;
}
