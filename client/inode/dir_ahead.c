#include "client/inode/dir_ahead.h"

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

/* A directory is prefetched after this many lookups within PERIOD_MS. One that
 * keeps changing is not fetched again within REST_MS. */
#define LOOKUPS_MIN 4u
#define PERIOD_MS   1000
#define REST_MS     250

/* Prefetching a directory on its first request costs one credit. A prefetch
 * that also serves a later request earns CREDIT_EARNED. So prefetching
 * continues during a tree walk, and stops soon otherwise. */
#define CREDIT_MAX    16u
#define CREDIT_EARNED 2u

struct watched {
    struct hash_link link;
    TAILQ_ENTRY(watched) by_use;
    uint64_t ino;       /* of the directory */
    int64_t since_ms;   /* of the period */
    unsigned n_lookups; /* cache misses in the period */
    int64_t rest_ms;    /* earliest time of the next prefetch */
    bool is_large;      /* it had more entries than are fetched */
    bool is_unpaid;     /* its next use earns credits */
    size_t n_pages;
    struct dir_page *pages[DIR_AHEAD_PAGES]; /* counted; consecutive */
};

struct dir_ahead {
    struct inode_table *inodes; /* borrowed */
    size_t size_max;
    pthread_mutex_t lock;         /* guards what follows */
    size_t size;                  /* of all that is watched */
    unsigned credit;              /* see CREDIT_MAX */
    TAILQ_HEAD(, watched) by_use; /* owned, in LRU order */
    struct hash_table by_ino;     /* the same, by inode */
};

/* ----------------------------------------------------------------- keeping */

static size_t size_of(const struct dir_page *page)
{
    return (page->reply->n_entry + 1) * ENTRY_SIZE;
}

/* Drop the first `n` pages. */
static void drop_pages_locked(struct dir_ahead *ahead,
                              struct watched *watched,
                              size_t n)
{
    for (size_t i = 0; i < n; i++) {
        ahead->size -= size_of(watched->pages[i]);
        dir_page_unref(watched->pages[i]);
    }
    watched->n_pages -= n;
    memmove(watched->pages, watched->pages + n,
            watched->n_pages * sizeof(struct dir_page *));
}

static void shrink_locked(struct dir_ahead *ahead, size_t size)
{
    struct watched *next = TAILQ_FIRST(&ahead->by_use);

    while (ahead->size > size) {
        struct watched *oldest = next;

        next = TAILQ_NEXT(oldest, by_use);
        drop_pages_locked(ahead, oldest, oldest->n_pages);
        TAILQ_REMOVE(&ahead->by_use, oldest, by_use);
        hash_table_remove(&ahead->by_ino, &oldest->link);
        ahead->size -= sizeof *oldest;
        free(oldest);
    }
}

/* Find the directory and mark it as used; NULL if it is not cached. */
static struct watched *find_locked(struct dir_ahead *ahead, uint64_t ino)
{
    struct watched *watched = HASH_ENTRY(
        hash_table_find(&ahead->by_ino, hash_u64(ino)), struct watched, link);

    if (watched != NULL) {
        TAILQ_REMOVE(&ahead->by_use, watched, by_use);
        TAILQ_INSERT_TAIL(&ahead->by_use, watched, by_use);
    }
    return watched;
}

/* As find_locked(), but adds the directory. NULL when out of memory. */
static struct watched *watch_locked(struct dir_ahead *ahead, uint64_t ino)
{
    struct watched *watched = find_locked(ahead, ino);

    if (watched != NULL) {
        return watched;
    }
    watched = calloc(1, sizeof *watched);
    if (watched != NULL) {
        watched->ino = ino;
        ahead->size += sizeof *watched;
        hash_table_insert(&ahead->by_ino, &watched->link, hash_u64(ino));
        TAILQ_INSERT_TAIL(&ahead->by_use, watched, by_use);
    }
    return watched;
}

static bool goes_on_with(const struct watched *watched,
                         const struct dir_page *page)
{
    const Gabion__ReadDirReply *last =
        watched->n_pages > 0 ? watched->pages[watched->n_pages - 1]->reply
                             : NULL;

    return last != NULL && !last->end &&
           last->entry[last->n_entry - 1]->cookie == page->after;
}

static void put_locked(struct dir_ahead *ahead,
                       struct watched *watched,
                       struct dir_page *page)
{
    watched->is_large = page->after != 0 || !page->reply->end;
    if (!page->reply->is_shared) {
        return;
    }
    if (!goes_on_with(watched, page)) {
        drop_pages_locked(ahead, watched, watched->n_pages);
    } else if (watched->n_pages == DIR_AHEAD_PAGES) {
        drop_pages_locked(ahead, watched, 1);
    }
    watched->pages[watched->n_pages++] = dir_page_ref(page);
    ahead->size += size_of(page);
}

void dir_ahead_put(struct dir_ahead *ahead,
                   uint64_t directory,
                   struct dir_page *page)
{
    struct watched *watched;

    (void)pthread_mutex_lock(&ahead->lock);
    watched = watch_locked(ahead, directory);
    if (watched != NULL) {
        put_locked(ahead, watched, page);
    }
    shrink_locked(ahead, ahead->size_max);
    (void)pthread_mutex_unlock(&ahead->lock);
}

/* --------------------------------------------------------------- answering */

static bool is_true(const struct dir_ahead *ahead,
                    const struct watched *watched,
                    size_t index)
{
    return inode_is_unchanged(ahead->inodes, watched->ino,
                              watched->pages[index]->asked);
}

/* Whether the pages are valid and contain all names of the directory. */
static bool is_whole(const struct dir_ahead *ahead,
                     const struct watched *watched)
{
    size_t n = watched->n_pages;
    bool is = n > 0 && watched->pages[0]->after == 0 &&
              watched->pages[n - 1]->reply->end;

    for (size_t i = 0; i < n && is; i++) {
        is = is_true(ahead, watched, i);
    }
    return is;
}

/* Take a reference to a page that serves a request. */
static struct dir_page *use_locked(struct dir_ahead *ahead,
                                   struct watched *watched,
                                   size_t index)
{
    if (watched->is_unpaid && ahead->credit < CREDIT_MAX) {
        ahead->credit += CREDIT_EARNED;
    }
    watched->is_unpaid = false;
    return dir_page_ref(watched->pages[index]);
}

int dir_ahead_find(struct dir_ahead *ahead,
                   uint64_t parent,
                   const char *name,
                   uint64_t ino,
                   struct dir_page **ret_page)
{
    struct watched *watched;
    int rc = -EREMOTE;

    (void)pthread_mutex_lock(&ahead->lock);
    watched = find_locked(ahead, parent);
    for (size_t i = 0; watched != NULL && i < watched->n_pages && rc != 0;
         i++) {
        const Gabion__DirEntry *entry = dir_page_find(watched->pages[i], name);

        if (entry != NULL &&
            (ino != 0 ? entry->ino == ino : is_true(ahead, watched, i))) {
            *ret_page = use_locked(ahead, watched, i);
            rc = 0;
        } else if (entry != NULL) {
            watched = NULL;
        }
    }
    if (rc != 0 && ino == 0 && watched != NULL && is_whole(ahead, watched)) {
        rc = -ENOENT;
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return rc;
}

struct dir_page *dir_ahead_read(struct dir_ahead *ahead,
                                uint64_t directory,
                                uint64_t after)
{
    struct dir_page *page = NULL;
    struct watched *watched;

    (void)pthread_mutex_lock(&ahead->lock);
    watched = find_locked(ahead, directory);
    for (size_t i = 0; watched != NULL && i < watched->n_pages; i++) {
        if (watched->pages[i]->after == after && is_true(ahead, watched, i)) {
            page = use_locked(ahead, watched, i);
        }
    }
    if (page == NULL && ahead->credit == 0) {
        ahead->credit = 1; /* a prefetch would have helped */
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return page;
}

static size_t list_neighbours(const Gabion__ReadDirReply *reply,
                              uint64_t ino,
                              size_t max,
                              uint64_t *ret_inos)
{
    size_t at = 0;
    size_t n = 0;

    while (at < reply->n_entry && reply->entry[at]->ino != ino) {
        at++;
    }
    for (size_t i = 1; at < reply->n_entry && i < reply->n_entry && n < max;
         i++) {
        const Gabion__Attr *attr =
            reply->entry[(at + i) % reply->n_entry]->attr;

        if (attr != NULL && S_ISREG(attr->mode) && attr->size > 0) {
            ret_inos[n++] = attr->ino;
        }
    }
    return n;
}

size_t dir_ahead_neighbours(struct dir_ahead *ahead,
                            uint64_t directory,
                            uint64_t ino,
                            size_t max,
                            uint64_t *ret_inos)
{
    const struct watched *watched;
    size_t n = 0;

    (void)pthread_mutex_lock(&ahead->lock);
    watched = find_locked(ahead, directory);
    for (size_t i = 0; watched != NULL && i < watched->n_pages && n == 0; i++) {
        n = list_neighbours(watched->pages[i]->reply, ino, max, ret_inos);
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return n;
}

size_t dir_ahead_directories(struct dir_ahead *ahead,
                             uint64_t directory,
                             uint64_t after,
                             size_t max,
                             uint64_t *ret_inos)
{
    const struct watched *watched;
    bool is_behind = after == 0;
    size_t n = 0;

    (void)pthread_mutex_lock(&ahead->lock);
    watched = find_locked(ahead, directory);
    for (size_t i = 0; watched != NULL && i < watched->n_pages; i++) {
        const Gabion__ReadDirReply *reply = watched->pages[i]->reply;

        for (size_t j = 0; j < reply->n_entry && n < max; j++) {
            if (is_behind && S_ISDIR(reply->entry[j]->mode)) {
                ret_inos[n++] = reply->entry[j]->ino;
            }
            is_behind = is_behind || reply->entry[j]->ino == after;
        }
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return n;
}

/* ---------------------------------------------------------------- fetching */

static bool is_wanted_locked(struct dir_ahead *ahead,
                             struct watched *watched,
                             enum dir_ahead_question question)
{
    int64_t now_ms = clock_mono_ms();

    if (now_ms - watched->since_ms > PERIOD_MS) {
        watched->since_ms = now_ms;
        watched->n_lookups = 0;
    }
    watched->n_lookups += question == DIR_AHEAD_NAME;
    if (watched->is_large || now_ms < watched->rest_ms ||
        (ahead->credit == 0 && watched->n_lookups < LOOKUPS_MIN)) {
        return false;
    }
    ahead->credit -= watched->n_lookups < LOOKUPS_MIN ? 1 : 0;
    watched->is_unpaid = true;
    watched->rest_ms = now_ms + REST_MS;
    watched->n_lookups = 0;
    return true;
}

bool dir_ahead_is_wanted(struct dir_ahead *ahead,
                         uint64_t directory,
                         enum dir_ahead_question question)
{
    struct watched *watched;
    bool is_wanted;

    (void)pthread_mutex_lock(&ahead->lock);
    watched = watch_locked(ahead, directory);
    is_wanted = watched != NULL && is_wanted_locked(ahead, watched, question);
    shrink_locked(ahead, ahead->size_max);
    (void)pthread_mutex_unlock(&ahead->lock);
    return is_wanted;
}

/* -------------------------------------------------------------------- life */

int dir_ahead_new(struct inode_table *inodes,
                  size_t size_max,
                  struct dir_ahead **ret_ahead)
{
    struct dir_ahead *ahead = calloc(1, sizeof *ahead);

    if (ahead == NULL) {
        return -ENOMEM;
    }
    ahead->inodes = inodes;
    ahead->size_max = size_max;
    ahead->credit = CREDIT_MAX;
    TAILQ_INIT(&ahead->by_use);
    (void)pthread_mutex_init(&ahead->lock, NULL);
    *ret_ahead = ahead;
    return 0;
}

void dir_ahead_free(struct dir_ahead *ahead)
{
    if (ahead != NULL) {
        shrink_locked(ahead, 0);
        hash_table_close(&ahead->by_ino);
        (void)pthread_mutex_destroy(&ahead->lock);
        free(ahead);
    }
}
