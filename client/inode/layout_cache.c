#include "client/inode/layout_cache.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "common/hash_table.h"

/* Approximate memory of a layout besides its encoded size. */
#define LAYOUT_SIZE 640u

/* Enough for eight programs. */
#define TAKEN_MAX ((size_t)8 * LAYOUTS_ALSO_MAX)

/* A prefetched layout costs one credit. One that is used earns CREDIT_USED.
 * While the cache has room, an unused one may still be used later, so each
 * request also earns CREDIT_REQUEST. That many layouts hardly slow a request.
 */
#define CREDIT_MAX     TAKEN_MAX
#define CREDIT_USED    3u
#define CREDIT_REQUEST 16u

/* The files of a tree that one request considers. */
#define CANDIDATES_MAX 512u

/* Fewer uses of one reply do not show an order. */
#define BATCH_USES_MIN 4u

struct entry {
    struct hash_link link;
    TAILQ_ENTRY(entry) by_age;      /* in `unused` or `taken` */
    Gabion__GetLayoutReply *layout; /* owned; NULL: it has been taken */
    size_t size;                    /* of `layout` */
    uint64_t batch;
};

TAILQ_HEAD(entry_list, entry);

struct layout_cache {
    struct inode_table *inodes; /* borrowed */
    layout_cache_near *near;
    void *context; /* borrowed */
    size_t size_max;
    pthread_mutex_t lock; /* guards what follows */
    size_t credit;
    struct hash_table by_ino; /* the entries of both lists */
    struct entry_list unused; /* owned; the oldest first */
    struct entry_list taken;  /* owned: files not to prefetch again yet */
    size_t size;              /* of `unused` */
    size_t n_taken;
    uint64_t batch;   /* number of the last reply with layouts */
    size_t n_missing; /* uses of those until the order counts as predicted */
};

int layout_cache_new(struct inode_table *inodes,
                     layout_cache_near *near,
                     void *context,
                     size_t size_max,
                     struct layout_cache **ret_ahead)
{
    struct layout_cache *ahead = calloc(1, sizeof *ahead);

    if (ahead == NULL) {
        return -ENOMEM;
    }
    ahead->inodes = inodes;
    ahead->near = near;
    ahead->context = context;
    ahead->size_max = size_max;
    ahead->credit = LAYOUTS_ALSO_MAX;
    TAILQ_INIT(&ahead->unused);
    TAILQ_INIT(&ahead->taken);
    (void)pthread_mutex_init(&ahead->lock, NULL);
    *ret_ahead = ahead;
    return 0;
}

static void drop_oldest_locked(struct layout_cache *ahead,
                               struct entry_list *list)
{
    struct entry *entry = TAILQ_FIRST(list);

    TAILQ_REMOVE(list, entry, by_age);
    hash_table_remove(&ahead->by_ino, &entry->link);
    ahead->size -= entry->size;
    ahead->n_taken -= entry->layout == NULL;
    gabion__get_layout_reply__free_unpacked(entry->layout, NULL);
    free(entry);
}

static void shrink_locked(struct layout_cache *ahead,
                          size_t size,
                          size_t n_taken)
{
    while (ahead->size > size) {
        drop_oldest_locked(ahead, &ahead->unused);
    }
    while (ahead->n_taken > n_taken) {
        drop_oldest_locked(ahead, &ahead->taken);
    }
}

void layout_cache_free(struct layout_cache *ahead)
{
    if (ahead == NULL) {
        return;
    }
    shrink_locked(ahead, 0, 0);
    hash_table_close(&ahead->by_ino);
    (void)pthread_mutex_destroy(&ahead->lock);
    free(ahead);
}

static struct entry *find_locked(const struct layout_cache *ahead, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&ahead->by_ino, hash_u64(ino)),
                      struct entry, link);
}

static bool is_current(const struct layout_cache *ahead,
                       const Gabion__GetLayoutReply *layout)
{
    struct inode *inode = inode_find(ahead->inodes, layout->attr->ino);
    Gabion__Attr attr;
    bool is = inode != NULL && inode_attr(inode, &attr) &&
              attr.data_version == layout->attr->data_version &&
              attr.ctime_ns == layout->attr->ctime_ns;

    inode_put(inode);
    return is;
}

static Gabion__GetLayoutReply *take_locked(struct layout_cache *ahead,
                                           uint64_t ino)
{
    struct entry *entry = find_locked(ahead, ino);
    Gabion__GetLayoutReply *layout = entry != NULL ? entry->layout : NULL;

    if (layout != NULL) {
        TAILQ_REMOVE(&ahead->unused, entry, by_age);
        TAILQ_INSERT_TAIL(&ahead->taken, entry, by_age);
        ahead->size -= entry->size;
        ahead->n_taken++;
        ahead->n_missing -=
            entry->batch == ahead->batch && ahead->n_missing > 0;
        entry->layout = NULL;
        entry->size = 0;
        ahead->credit = MIN(ahead->credit + CREDIT_USED, CREDIT_MAX);
        shrink_locked(ahead, ahead->size_max, TAKEN_MAX);
    }
    return layout;
}

/* If one layout is outdated, its neighbours probably are, and they would keep
 * newer ones from being prefetched. */
Gabion__GetLayoutReply *layout_cache_take(struct layout_cache *ahead,
                                          uint64_t ino)
{
    Gabion__GetLayoutReply *layout;

    (void)pthread_mutex_lock(&ahead->lock);
    layout = take_locked(ahead, ino);
    (void)pthread_mutex_unlock(&ahead->lock);
    if (layout == NULL || is_current(ahead, layout)) {
        return layout;
    }
    gabion__get_layout_reply__free_unpacked(layout, NULL);
    (void)pthread_mutex_lock(&ahead->lock);
    shrink_locked(ahead, 0, TAKEN_MAX);
    (void)pthread_mutex_unlock(&ahead->lock);
    return NULL;
}

/* Leave out of `inos` those that have been opened before, unless they are
 * leased: a write needs the layout of a small file whatever the kernel has
 * cached. Returns how many are left. */
static size_t drop_opened(const struct layout_cache *ahead,
                          uint64_t *inos,
                          size_t n)
{
    size_t n_left = 0;

    for (size_t i = 0; i < n; i++) {
        struct inode *inode = inode_find(ahead->inodes, inos[i]);

        if (inode == NULL || !inode_has_pages(inode) ||
            inode_has_file_lease(ahead->inodes, inos[i])) {
            inos[n_left++] = inos[i];
        }
        inode_put(inode);
    }
    return n_left;
}

/* At least one layout is always prefetched, to detect when that pays off
 * again. */
size_t layout_cache_choose(struct layout_cache *ahead,
                           uint64_t ino,
                           uint64_t ret_inos[LAYOUTS_ALSO_MAX])
{
    uint64_t near[CANDIDATES_MAX];
    size_t n_chosen = 0;
    bool is_tree;
    size_t n;

    (void)pthread_mutex_lock(&ahead->lock);
    is_tree = ahead->credit > LAYOUTS_ALSO_MAX;
    (void)pthread_mutex_unlock(&ahead->lock);
    n = ahead->near(ahead->context, ino, is_tree,
                    is_tree ? CANDIDATES_MAX : LAYOUTS_ALSO_MAX, near);
    n = drop_opened(ahead, near, n);
    (void)pthread_mutex_lock(&ahead->lock);
    ahead->credit =
        MAX(ahead->credit,
            ahead->size < ahead->size_max / 4 * 3 ? CREDIT_REQUEST : 1);
    for (size_t i = 0;
         i < n && n_chosen < LAYOUTS_ALSO_MAX && ahead->credit > 0; i++) {
        if (find_locked(ahead, near[i]) == NULL) {
            ret_inos[n_chosen++] = near[i];
            ahead->credit--;
        }
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return n_chosen;
}

/* Returns false if the layout still belongs to the caller. */
static bool keep(struct layout_cache *ahead,
                 Gabion__GetLayoutReply *layout,
                 size_t encoded_size)
{
    uint64_t ino = layout->attr->ino;
    struct entry *entry;

    (void)pthread_mutex_lock(&ahead->lock);
    entry = find_locked(ahead, ino) == NULL ? calloc(1, sizeof *entry) : NULL;
    if (entry != NULL) {
        entry->layout = layout;
        entry->batch = ahead->batch;
        entry->size = LAYOUT_SIZE + encoded_size;
        shrink_locked(ahead, ahead->size_max, TAKEN_MAX);
        hash_table_insert(&ahead->by_ino, &entry->link, hash_u64(ino));
        TAILQ_INSERT_TAIL(&ahead->unused, entry, by_age);
        ahead->size += entry->size;
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return entry != NULL;
}

/* Whether half of the last reply's layouts have been used. */
static bool begin_batch(struct layout_cache *ahead, size_t n)
{
    bool is_in_order;

    (void)pthread_mutex_lock(&ahead->lock);
    is_in_order = ahead->batch > 0 && ahead->n_missing == 0;
    ahead->batch++;
    ahead->n_missing = MAX(n / 2, BATCH_USES_MIN);
    (void)pthread_mutex_unlock(&ahead->lock);
    return is_in_order;
}

void layout_cache_put(struct layout_cache *ahead,
                      const Gabion__GetLayoutReply *reply,
                      layout_cache_expected *expected,
                      void *context)
{
    bool is_in_order = reply->n_also > 0 && begin_batch(ahead, reply->n_also);

    for (size_t i = 0; i < reply->n_also; i++) {
        Gabion__GetLayoutReply *layout = gabion__get_layout_reply__unpack(
            NULL, reply->also[i].len, reply->also[i].data);
        bool is_valid = layout != NULL && layout->error == 0 &&
                        layout->attr != NULL &&
                        layout->attr->size <= INT64_MAX && layout->end &&
                        validate_layout_reply(layout, NULL) == 0;

        if (is_valid && is_in_order) {
            expected(context, layout);
        }
        if (!is_valid || !keep(ahead, layout, reply->also[i].len)) {
            gabion__get_layout_reply__free_unpacked(layout, NULL);
        }
    }
}
