#include "client/inode/layout_cache.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "common/hash_table.h"
#include "common/thread/lock_guard.h"
#include "proto/validate.h"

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

/* A use within one reply's length of the previous one raises the *streak*, and
 * anything else halves it. From STREAK_MIN on, the order counts as predicted.
 */
#define STREAK_MIN 6u
#define STREAK_MAX 32u

/* How far the data is then read ahead: in files, and in their bytes. */
#define EXPECTED_MAX      192u
#define EXPECTED_SIZE_MAX ((uint64_t)32 << 20)

struct entry {
    struct hash_link link;
    TAILQ_ENTRY(entry) by_age;      /* in `unused` or `taken` */
    Gabion__GetLayoutReply *layout; /* owned; NULL: requested, or taken */
    size_t size;                    /* of `layout` */
    uint64_t serial;                /* in the order of the requests */
    bool is_expected;               /* has been passed to config.expected */
};

TAILQ_HEAD(entry_list, entry);

struct layout_cache {
    struct layout_cache_config config;
    struct worker prefetcher;
    pthread_mutex_t lock; /* guards what follows */
    size_t credit;
    struct hash_table by_ino; /* the entries of both lists */
    struct entry_list unused; /* owned; the oldest first */
    struct entry_list taken;  /* owned: files not to prefetch again yet */
    size_t size;              /* of `unused` */
    size_t n_taken;
    uint64_t n_requested;
    uint64_t last_serial; /* of the last layout that was used */
    uint64_t last_ino;    /* where the prefetcher continues; 0: nowhere */
    unsigned streak;
    uint64_t n_predicted; /* uses since the streak reached STREAK_MIN */
};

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

static struct entry *find_locked(const struct layout_cache *ahead, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&ahead->by_ino, hash_u64(ino)),
                      struct entry, link);
}

static bool is_current(const struct layout_cache *ahead,
                       const Gabion__GetLayoutReply *layout)
{
    struct inode *inode = inode_find(ahead->config.inodes, layout->attr->ino);
    Gabion__Attr attr;
    bool is = inode != NULL && inode_attr(inode, &attr) &&
              attr.data_version == layout->attr->data_version &&
              attr.ctime_ns == layout->attr->ctime_ns;

    inode_put(inode);
    return is;
}

/* Record the use of an unused entry, and read ahead if it was predicted. */
static void follow_locked(struct layout_cache *ahead, struct entry *entry)
{
    bool is_near = entry->serial + LAYOUTS_ALSO_MAX >= ahead->last_serial &&
                   entry->serial <= ahead->last_serial + LAYOUTS_ALSO_MAX;
    uint64_t size = 0;

    ahead->streak =
        is_near ? MIN(ahead->streak + 1, STREAK_MAX) : ahead->streak / 2;
    ahead->last_serial = entry->serial;
    if (ahead->streak < STREAK_MIN) {
        ahead->last_ino = ahead->n_predicted = 0;
        return;
    }
    ahead->last_ino = entry->layout->attr->ino;
    if (++ahead->n_predicted % LAYOUTS_ALSO_MAX == LAYOUTS_ALSO_MAX / 4) {
        worker_wake(&ahead->prefetcher);
    }
    for (size_t i = 0;
         entry != NULL && i < EXPECTED_MAX && size < EXPECTED_SIZE_MAX; i++) {
        if (!entry->is_expected) {
            entry->is_expected = true;
            ahead->config.expected(ahead->config.context, entry->layout);
        }
        size += entry->layout->attr->size;
        entry = TAILQ_NEXT(entry, by_age);
    }
}

static Gabion__GetLayoutReply *take_unused(struct layout_cache *ahead,
                                           uint64_t ino)
{
    LOCK_GUARD(&ahead->lock);
    struct entry *entry = find_locked(ahead, ino);
    Gabion__GetLayoutReply *layout = entry != NULL ? entry->layout : NULL;

    if (layout == NULL) {
        ahead->streak /= 2;
        return NULL;
    }
    follow_locked(ahead, entry);
    TAILQ_REMOVE(&ahead->unused, entry, by_age);
    TAILQ_INSERT_TAIL(&ahead->taken, entry, by_age);
    ahead->size -= entry->size;
    ahead->n_taken++;
    entry->layout = NULL;
    entry->size = 0;
    ahead->credit = MIN(ahead->credit + CREDIT_USED, CREDIT_MAX);
    shrink_locked(ahead, ahead->config.size_max, TAKEN_MAX);
    return layout;
}

/* If one layout is outdated, its neighbours probably are, and they would keep
 * newer ones from being prefetched. */
static Gabion__GetLayoutReply *take(struct layout_cache *ahead, uint64_t ino)
{
    Gabion__GetLayoutReply *layout = take_unused(ahead, ino);

    if (layout == NULL || is_current(ahead, layout)) {
        return layout;
    }
    gabion__get_layout_reply__free_unpacked(layout, NULL);
    LOCK_GUARD(&ahead->lock);
    shrink_locked(ahead, 0, TAKEN_MAX);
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
        struct inode_info info = inode_info_of(ahead->config.inodes, inos[i]);

        if (!info.was_opened || info.has_file_lease) {
            inos[n_left++] = inos[i];
        }
    }
    return n_left;
}

/* At least one layout is always prefetched, to detect when that pays off
 * again. */
static size_t choose(struct layout_cache *ahead,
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
    n = ahead->config.near(ahead->config.names, ino, is_tree,
                           is_tree ? CANDIDATES_MAX : LAYOUTS_ALSO_MAX, near);
    n = drop_opened(ahead, near, n);
    LOCK_GUARD(&ahead->lock);
    ahead->credit =
        MAX(ahead->credit,
            ahead->size < ahead->config.size_max / 4 * 3 ? CREDIT_REQUEST : 1);
    for (size_t i = 0;
         i < n && n_chosen < LAYOUTS_ALSO_MAX && ahead->credit > 0; i++) {
        struct entry *entry = find_locked(ahead, near[i]) == NULL
                                  ? calloc(1, sizeof *entry)
                                  : NULL;

        if (entry != NULL) {
            entry->serial = ++ahead->n_requested;
            hash_table_insert(&ahead->by_ino, &entry->link, hash_u64(near[i]));
            TAILQ_INSERT_TAIL(&ahead->taken, entry, by_age);
            ahead->n_taken++;
            ret_inos[n_chosen++] = near[i];
            ahead->credit--;
        }
    }
    shrink_locked(ahead, ahead->config.size_max, TAKEN_MAX);
    return n_chosen;
}

/* Cache a prefetched layout, if it is valid and complete. */
static void keep(struct layout_cache *ahead, ProtobufCBinaryData encoded)
{
    Gabion__GetLayoutReply *layout =
        gabion__get_layout_reply__unpack(NULL, encoded.len, encoded.data);
    bool is_valid = layout != NULL && layout->error == 0 &&
                    layout->attr != NULL && layout->attr->size <= INT64_MAX &&
                    layout->end && validate_layout_reply(layout, NULL) == 0;
    struct entry *entry;

    (void)pthread_mutex_lock(&ahead->lock);
    shrink_locked(ahead, ahead->config.size_max, TAKEN_MAX);
    entry = is_valid ? find_locked(ahead, layout->attr->ino) : NULL;
    if (entry != NULL && entry->layout == NULL) {
        TAILQ_REMOVE(&ahead->taken, entry, by_age);
        TAILQ_INSERT_TAIL(&ahead->unused, entry, by_age);
        entry->layout = layout;
        entry->size = LAYOUT_SIZE + encoded.len;
        ahead->n_taken--;
        ahead->size += entry->size;
        layout = NULL;
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    gabion__get_layout_reply__free_unpacked(layout, NULL);
}

static int fetch(struct layout_cache *ahead,
                 const Gabion__GetLayoutRequest *request,
                 Gabion__GetLayoutReply **ret_reply)
{
    int rc = meta_client_get_layout(ahead->config.meta, request, ret_reply);

    for (size_t i = 0; rc == 0 && i < (*ret_reply)->n_also; i++) {
        keep(ahead, (*ret_reply)->also[i]);
    }
    return rc;
}

int layout_cache_get(struct layout_cache *ahead,
                     uint64_t ino,
                     uint64_t offset,
                     uint32_t limit,
                     Gabion__GetLayoutReply **ret_reply)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    inode_stamp stamp = inode_table_now(ahead->config.inodes);
    uint64_t also[LAYOUTS_ALSO_MAX];
    int rc;

    *ret_reply = offset == 0 ? take(ahead, ino) : NULL;
    if (*ret_reply != NULL) {
        return 0;
    }
    request.ino = ino;
    request.offset = offset;
    request.limit = limit;
    request.also = also;
    request.n_also = offset == 0 ? choose(ahead, ino, also) : 0;
    rc = fetch(ahead, &request, ret_reply);
    if (rc == 0) {
        inode_table_cache_attr(ahead->config.inodes, stamp, (*ret_reply)->attr);
    }
    return rc;
}

/* A worker_step. A request recalls the lease of its own file, so that is the
 * one which has just been read. No reader waits for the reply: one that catches
 * up sends its own request, which prefetches the files after these. */
static int64_t prefetch(void *context)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    struct layout_cache *ahead = context;
    uint64_t also[LAYOUTS_ALSO_MAX];
    Gabion__GetLayoutReply *reply;

    (void)pthread_mutex_lock(&ahead->lock);
    if (ahead->credit >= LAYOUTS_ALSO_MAX &&
        ahead->size < ahead->config.size_max / 2) {
        request.ino = ahead->last_ino;
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    if (request.ino == 0 ||
        inode_info_of(ahead->config.inodes, request.ino).has_file_lease) {
        return WORKER_NO_TIMER; /* the request would flush the file's changes */
    }
    request.limit = 1;
    request.also = also;
    request.n_also = choose(ahead, request.ino, also);
    if (request.n_also == 0 || fetch(ahead, &request, &reply) != 0) {
        return WORKER_NO_TIMER;
    }
    gabion__get_layout_reply__free_unpacked(reply, NULL);
    return request.n_also == LAYOUTS_ALSO_MAX ? 0 : WORKER_NO_TIMER;
}

int layout_cache_new(const struct layout_cache_config *config,
                     struct layout_cache **ret_ahead)
{
    struct layout_cache *ahead = calloc(1, sizeof *ahead);
    int rc;

    if (ahead == NULL) {
        return -ENOMEM;
    }
    ahead->config = *config;
    ahead->credit = LAYOUTS_ALSO_MAX;
    TAILQ_INIT(&ahead->unused);
    TAILQ_INIT(&ahead->taken);
    (void)pthread_mutex_init(&ahead->lock, NULL);
    rc = worker_start(&ahead->prefetcher, "layouts", prefetch, ahead, 0);
    if (rc != 0) {
        layout_cache_free(ahead);
        return rc;
    }
    *ret_ahead = ahead;
    return 0;
}

void layout_cache_stop(struct layout_cache *ahead)
{
    if (ahead != NULL) {
        worker_stop(&ahead->prefetcher);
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
