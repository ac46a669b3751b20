#include "client/inode/dir_cache.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/hash_table.h"

/* Approximate size of an entry, with its name and attributes. */
#define ENTRY_SIZE 320u

/* Approximate size of an added name's link, with its bucket. */
#define ADDED_SIZE 48u

/* A directory is prefetched after this many lookups within PERIOD_MS. One that
 * keeps changing is not fetched again within REST_MS. */
#define LOOKUPS_MIN 4u
#define PERIOD_MS   1000
#define REST_MS     250

/* The next page of a large directory is fetched after this many lookups, which
 * together have taken longer than that does. */
#define MISSES_PER_PAGE 48u

/* Once a new page displaces an old one, it helps only a program that follows
 * the listing. While the pages serve few lookups, fetching is this much rarer.
 */
#define SCATTERED_FACTOR 8u

/* Prefetching a directory on its first request costs one credit. A prefetch
 * that also serves a later request earns CREDIT_EARNED. So prefetching
 * continues during a tree walk, and stops soon otherwise. */
#define CREDIT_MAX    16u
#define CREDIT_EARNED 2u

struct cached {
    struct hash_link link;
    TAILQ_ENTRY(cached) by_use;
    uint64_t ino;       /* of the directory */
    int64_t since_ms;   /* of the period */
    unsigned n_lookups; /* cache misses in the period */
    unsigned n_misses;  /* since the last page was wanted */
    unsigned n_hits; /* uses of the pages since then, up to MISSES_PER_PAGE */
    int64_t rest_ms; /* earliest time of the next prefetch */
    bool is_large;   /* it had more entries than are fetched */
    bool is_unpaid;  /* its next use earns credits */
    size_t n_pages;
    struct dir_page *pages[DIR_CACHE_PAGES]; /* counted; consecutive */

    /* All changes by this mount from the oldest page's request to `own_stamp`
     * have been recorded, with the hashes of the names that they added. */
    inode_stamp own_stamp;
    struct hash_table added; /* of bare links, owned */
};

struct dir_cache {
    struct inode_table *inodes; /* borrowed */
    size_t size_max;
    pthread_mutex_t lock;        /* guards what follows */
    size_t size;                 /* of all that is watched */
    unsigned credit;             /* see CREDIT_MAX */
    TAILQ_HEAD(, cached) by_use; /* owned, in LRU order */
    struct hash_table by_ino;    /* the same, by inode */
};

/* ----------------------------------------------------------------- storing */

static size_t size_of(const struct dir_page *page)
{
    return (page->reply->n_entry + 1) * ENTRY_SIZE;
}

static void drop_added_locked(struct dir_cache *cache, struct cached *cached)
{
    HASH_TABLE_FOR_EACH (link, &cached->added) {
        hash_table_remove(&cached->added, link);
        free(link);
        cache->size -= ADDED_SIZE;
    }
    hash_table_close(&cached->added);
}

/* Drop the first `n` pages. */
static void drop_pages_locked(struct dir_cache *cache,
                              struct cached *cached,
                              size_t n)
{
    for (size_t i = 0; i < n; i++) {
        cache->size -= size_of(cached->pages[i]);
        dir_page_unref(cached->pages[i]);
    }
    drop_added_locked(cache, cached);
    cached->n_pages -= n;
    memmove(cached->pages, cached->pages + n,
            cached->n_pages * sizeof(struct dir_page *));
}

static void shrink_locked(struct dir_cache *cache, size_t size)
{
    struct cached *next = TAILQ_FIRST(&cache->by_use);

    while (cache->size > size) {
        struct cached *oldest = next;

        next = TAILQ_NEXT(oldest, by_use);
        drop_pages_locked(cache, oldest, oldest->n_pages);
        TAILQ_REMOVE(&cache->by_use, oldest, by_use);
        hash_table_remove(&cache->by_ino, &oldest->link);
        cache->size -= sizeof *oldest;
        free(oldest);
    }
}

/* Find the directory and mark it as used; NULL if it is not cached. */
static struct cached *find_locked(struct dir_cache *cache, uint64_t ino)
{
    struct cached *cached = HASH_ENTRY(
        hash_table_find(&cache->by_ino, hash_u64(ino)), struct cached, link);

    if (cached != NULL) {
        TAILQ_REMOVE(&cache->by_use, cached, by_use);
        TAILQ_INSERT_TAIL(&cache->by_use, cached, by_use);
    }
    return cached;
}

/* As find_locked(), but adds the directory. NULL when out of memory. */
static struct cached *find_or_add_locked(struct dir_cache *cache, uint64_t ino)
{
    struct cached *cached = find_locked(cache, ino);

    if (cached != NULL) {
        return cached;
    }
    cached = calloc(1, sizeof *cached);
    if (cached != NULL) {
        cached->ino = ino;
        cache->size += sizeof *cached;
        hash_table_insert(&cache->by_ino, &cached->link, hash_u64(ino));
        TAILQ_INSERT_TAIL(&cache->by_use, cached, by_use);
    }
    return cached;
}

static bool is_continued_by(const struct cached *cached,
                            const struct dir_page *page)
{
    const Gabion__ReadDirReply *last =
        cached->n_pages > 0 ? cached->pages[cached->n_pages - 1]->reply : NULL;

    return last != NULL && !last->end &&
           last->entry[last->n_entry - 1]->cookie == page->after;
}

static void put_locked(struct dir_cache *cache,
                       struct cached *cached,
                       struct dir_page *page)
{
    cached->is_large = page->after != 0 || !page->reply->end;
    if (!page->reply->is_shared) {
        return;
    }
    if (!is_continued_by(cached, page)) {
        drop_pages_locked(cache, cached, cached->n_pages);
    } else if (cached->n_pages == DIR_CACHE_PAGES) {
        drop_pages_locked(cache, cached, 1);
    }
    cached->pages[cached->n_pages++] = dir_page_ref(page);
    cache->size += size_of(page);
    if (cached->n_pages == 1 || page->request_stamp < cached->own_stamp) {
        cached->own_stamp = page->request_stamp;
    }
}

void dir_cache_put(struct dir_cache *cache,
                   uint64_t directory,
                   struct dir_page *page)
{
    struct cached *cached;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_or_add_locked(cache, directory);
    if (cached != NULL) {
        put_locked(cache, cached, page);
    }
    shrink_locked(cache, cache->size_max);
    (void)pthread_mutex_unlock(&cache->lock);
}

static uint64_t hash_name(const char *name)
{
    return hash_buffer(0, name, strlen(name));
}

static bool is_added(const struct cached *cached, const char *name)
{
    return hash_table_find(&cached->added, hash_name(name)) != NULL;
}

/* Returns false when out of memory. */
static bool add_name_locked(struct dir_cache *cache,
                            struct cached *cached,
                            const char *name)
{
    struct hash_link *link;

    if (is_added(cached, name)) {
        return true;
    }
    link = malloc(sizeof *link);
    if (link != NULL) {
        hash_table_insert(&cached->added, link, hash_name(name));
        cache->size += ADDED_SIZE;
    }
    return link != NULL;
}

/* Whether the pages reach from the first entry to the last. */
static bool is_whole(const struct cached *cached)
{
    size_t n = cached->n_pages;

    return n > 0 && cached->pages[0]->after == 0 &&
           cached->pages[n - 1]->reply->end;
}

void dir_cache_note_change(struct dir_cache *cache,
                           uint64_t directory,
                           const struct inode_change *change,
                           const char *added)
{
    struct cached *cached;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_locked(cache, directory);
    if (cached != NULL && is_whole(cached) &&
        change->previous <= cached->own_stamp &&
        change->ended > cached->own_stamp &&
        (added == NULL || add_name_locked(cache, cached, added))) {
        cached->own_stamp = change->ended;
    }
    shrink_locked(cache, cache->size_max);
    (void)pthread_mutex_unlock(&cache->lock);
}

/* ------------------------------------------------------------------ lookup */

static bool is_valid(const struct dir_cache *cache,
                     const struct cached *cached,
                     size_t index)
{
    return inode_is_unchanged(cache->inodes, cached->ino,
                              cached->pages[index]->request_stamp);
}

/* Whether a name that is in none of the pages is known not to exist. */
static bool is_absent(const struct dir_cache *cache,
                      const struct cached *cached,
                      const char *name)
{
    bool is = is_whole(cached) && !is_added(cached, name);

    for (size_t i = 0; i < cached->n_pages && is; i++) {
        is = inode_is_unchanged_after(cache->inodes, cached->ino,
                                      cached->pages[i]->request_stamp,
                                      cached->own_stamp);
    }
    return is;
}

/* Take a reference to a page that serves a request. */
static struct dir_page *use_locked(struct dir_cache *cache,
                                   struct cached *cached,
                                   size_t index)
{
    if (cached->is_unpaid && cache->credit < CREDIT_MAX) {
        cache->credit += CREDIT_EARNED;
    }
    cached->is_unpaid = false;
    cached->n_hits += cached->n_hits < MISSES_PER_PAGE;
    return dir_page_ref(cached->pages[index]);
}

int dir_cache_find(struct dir_cache *cache,
                   uint64_t parent,
                   const char *name,
                   uint64_t ino,
                   struct dir_page **ret_page)
{
    struct cached *cached;
    int rc = -EREMOTE;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_locked(cache, parent);
    for (size_t i = 0; cached != NULL && i < cached->n_pages && rc != 0; i++) {
        const Gabion__DirEntry *entry = dir_page_find(cached->pages[i], name);

        if (entry != NULL &&
            (ino != 0 ? entry->ino == ino : is_valid(cache, cached, i))) {
            *ret_page = use_locked(cache, cached, i);
            rc = 0;
        } else if (entry != NULL) {
            cached = NULL;
        }
    }
    if (rc != 0 && ino == 0 && cached != NULL &&
        is_absent(cache, cached, name)) {
        rc = -ENOENT;
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return rc;
}

/* Whether the page has the entry that follows the cookie `after`, or shows that
 * there is none. */
static bool covers(const struct dir_page *page, uint64_t after)
{
    const Gabion__ReadDirReply *reply = page->reply;

    return page->after <= after &&
           (reply->end || (reply->n_entry > 0 &&
                           after < reply->entry[reply->n_entry - 1]->cookie));
}

struct dir_page *dir_cache_read(struct dir_cache *cache,
                                uint64_t directory,
                                uint64_t after)
{
    struct dir_page *page = NULL;
    struct cached *cached;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_locked(cache, directory);
    for (size_t i = 0; cached != NULL && i < cached->n_pages; i++) {
        if (page == NULL && covers(cached->pages[i], after) &&
            is_valid(cache, cached, i)) {
            page = use_locked(cache, cached, i);
        }
    }
    if (page == NULL && cache->credit == 0) {
        cache->credit = 1; /* a prefetch would have helped */
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return page;
}

typedef bool entry_filter(const Gabion__DirEntry *entry);

static bool has_data(const Gabion__DirEntry *entry)
{
    return entry->attr != NULL && S_ISREG(entry->attr->mode) &&
           entry->attr->size > 0;
}

static bool is_not_directory(const Gabion__DirEntry *entry)
{
    return !S_ISDIR(entry->mode);
}

static size_t list_around(const struct dir_page *page,
                          uint64_t ino,
                          entry_filter *is_wanted,
                          size_t max,
                          uint64_t *ret_inos)
{
    const Gabion__ReadDirReply *reply = page->reply;
    size_t at = 0;
    size_t n = 0;

    while (at < reply->n_entry && page->inos[at] != ino) {
        at++;
    }
    for (size_t i = 1; at < reply->n_entry && i < reply->n_entry && n < max;
         i++) {
        const Gabion__DirEntry *entry = reply->entry[(at + i) % reply->n_entry];

        if (is_wanted(entry)) {
            ret_inos[n++] = entry->ino;
        }
    }
    return n;
}

static size_t find_around(struct dir_cache *cache,
                          uint64_t directory,
                          uint64_t ino,
                          entry_filter *is_wanted,
                          size_t max,
                          uint64_t *ret_inos)
{
    const struct cached *cached;
    size_t n = 0;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_locked(cache, directory);
    for (size_t i = 0; cached != NULL && i < cached->n_pages && n == 0; i++) {
        n = list_around(cached->pages[i], ino, is_wanted, max, ret_inos);
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return n;
}

size_t dir_cache_neighbours(struct dir_cache *cache,
                            uint64_t directory,
                            uint64_t ino,
                            size_t max,
                            uint64_t *ret_inos)
{
    return find_around(cache, directory, ino, has_data, max, ret_inos);
}

size_t dir_cache_siblings(struct dir_cache *cache,
                          uint64_t directory,
                          uint64_t ino,
                          size_t max,
                          uint64_t *ret_inos)
{
    return find_around(cache, directory, ino, is_not_directory, max, ret_inos);
}

size_t dir_cache_directories(struct dir_cache *cache,
                             uint64_t directory,
                             uint64_t after,
                             size_t max,
                             uint64_t *ret_inos)
{
    const struct cached *cached;
    bool is_behind = after == 0;
    size_t n = 0;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_locked(cache, directory);
    for (size_t i = 0; cached != NULL && i < cached->n_pages; i++) {
        const Gabion__ReadDirReply *reply = cached->pages[i]->reply;

        for (size_t j = 0; j < reply->n_entry && n < max; j++) {
            if (is_behind && S_ISDIR(reply->entry[j]->mode)) {
                ret_inos[n++] = reply->entry[j]->ino;
            }
            is_behind = is_behind || reply->entry[j]->ino == after;
        }
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return n;
}

/* ---------------------------------------------------------------- fetching */

static bool is_wanted_locked(struct dir_cache *cache,
                             struct cached *cached,
                             enum dir_cache_request request)
{
    int64_t now_ms = clock_mono_ms();

    if (now_ms - cached->since_ms > PERIOD_MS) {
        cached->since_ms = now_ms;
        cached->n_lookups = 0;
    }
    cached->n_lookups += request == DIR_CACHE_NAME;
    if (cached->is_large || now_ms < cached->rest_ms ||
        (cache->credit == 0 && cached->n_lookups < LOOKUPS_MIN)) {
        return false;
    }
    cache->credit -= cached->n_lookups < LOOKUPS_MIN ? 1 : 0;
    cached->is_unpaid = true;
    cached->rest_ms = now_ms + REST_MS;
    cached->n_lookups = 0;
    return true;
}

bool dir_cache_should_prefetch(struct dir_cache *cache,
                               uint64_t directory,
                               enum dir_cache_request request)
{
    struct cached *cached;
    bool is_wanted;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_or_add_locked(cache, directory);
    is_wanted = cached != NULL && is_wanted_locked(cache, cached, request);
    shrink_locked(cache, cache->size_max);
    (void)pthread_mutex_unlock(&cache->lock);
    return is_wanted;
}

static unsigned misses_needed(const struct cached *cached)
{
    return cached->n_pages == DIR_CACHE_PAGES &&
                   cached->n_hits < MISSES_PER_PAGE
               ? SCATTERED_FACTOR * MISSES_PER_PAGE
               : MISSES_PER_PAGE;
}

uint64_t dir_cache_should_continue(struct dir_cache *cache,
                                   uint64_t directory,
                                   bool is_name_known)
{
    struct cached *cached;
    uint64_t after = 0;

    (void)pthread_mutex_lock(&cache->lock);
    cached = find_locked(cache, directory);
    if (cached != NULL && cached->n_pages > 0 &&
        ++cached->n_misses >= misses_needed(cached)) {
        size_t index = cached->n_pages - 1;
        const Gabion__ReadDirReply *last = cached->pages[index]->reply;

        cached->n_misses = cached->n_hits = 0;
        if (!last->end && (is_name_known || is_valid(cache, cached, index))) {
            after = last->entry[last->n_entry - 1]->cookie;
        }
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return after;
}

/* -------------------------------------------------------------------- life */

int dir_cache_new(struct inode_table *inodes,
                  size_t size_max,
                  struct dir_cache **ret_ahead)
{
    struct dir_cache *cache = calloc(1, sizeof *cache);

    if (cache == NULL) {
        return -ENOMEM;
    }
    cache->inodes = inodes;
    cache->size_max = size_max;
    cache->credit = CREDIT_MAX;
    TAILQ_INIT(&cache->by_use);
    (void)pthread_mutex_init(&cache->lock, NULL);
    *ret_ahead = cache;
    return 0;
}

void dir_cache_free(struct dir_cache *cache)
{
    if (cache != NULL) {
        shrink_locked(cache, 0);
        hash_table_close(&cache->by_ino);
        (void)pthread_mutex_destroy(&cache->lock);
        free(cache);
    }
}
