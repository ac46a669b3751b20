#include "client/inode/layout_cache.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "proto/ino.h"

/* Enough for eight programs. */
#define KEPT_MAX ((size_t)8 * LAYOUTS_ALSO_MAX)

struct layout_cache {
    struct inode_table *inodes;    /* borrowed */
    struct dir_cache *directories; /* borrowed */
    pthread_mutex_t lock;          /* guards what follows */
    size_t credit;                 /* budget for prefetches that go unused */
    size_t next;                   /* place of the oldest */
    uint64_t inos[KEPT_MAX]; /* of the layouts, also when they are taken */
    Gabion__GetLayoutReply *layouts[KEPT_MAX]; /* owned, or NULL */
};

int layout_cache_new(struct inode_table *inodes,
                     struct dir_cache *directories,
                     struct layout_cache **ret_ahead)
{
    struct layout_cache *ahead = calloc(1, sizeof *ahead);

    if (ahead == NULL) {
        return -ENOMEM;
    }
    ahead->inodes = inodes;
    ahead->directories = directories;
    ahead->credit = LAYOUTS_ALSO_MAX;
    (void)pthread_mutex_init(&ahead->lock, NULL);
    *ret_ahead = ahead;
    return 0;
}

void layout_cache_free(struct layout_cache *ahead)
{
    if (ahead == NULL) {
        return;
    }
    for (size_t i = 0; i < KEPT_MAX; i++) {
        gabion__get_layout_reply__free_unpacked(ahead->layouts[i], NULL);
    }
    (void)pthread_mutex_destroy(&ahead->lock);
    free(ahead);
}

/* KEPT_MAX: it has none. */
static size_t place_of_locked(const struct layout_cache *ahead, uint64_t ino)
{
    size_t place = 0;

    while (place < KEPT_MAX && ahead->inos[place] != ino) {
        place++;
    }
    return place;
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

Gabion__GetLayoutReply *layout_cache_take(struct layout_cache *ahead,
                                          uint64_t ino)
{
    Gabion__GetLayoutReply *layout = NULL;
    size_t place;

    (void)pthread_mutex_lock(&ahead->lock);
    place = place_of_locked(ahead, ino);
    if (place < KEPT_MAX && ahead->layouts[place] != NULL) {
        layout = ahead->layouts[place];
        ahead->layouts[place] = NULL;
        ahead->credit += ahead->credit < KEPT_MAX ? 3 : 0;
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    if (layout != NULL && !is_current(ahead, layout)) {
        gabion__get_layout_reply__free_unpacked(layout, NULL);
        return NULL;
    }
    return layout;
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
    size_t n = dir_cache_neighbours(ahead->directories,
                                    inode_found_in(ahead->inodes, ino), ino,
                                    LAYOUTS_ALSO_MAX, ret_inos);
    size_t n_chosen = 0;

    n = drop_opened(ahead, ret_inos, n);
    (void)pthread_mutex_lock(&ahead->lock);
    ahead->credit += ahead->credit == 0;
    for (size_t i = 0; i < n && ahead->credit > 0; i++) {
        if (ino_slot(ret_inos[i]) == ino_slot(ino) &&
            place_of_locked(ahead, ret_inos[i]) == KEPT_MAX) {
            ret_inos[n_chosen++] = ret_inos[i];
            ahead->credit--;
        }
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return n_chosen;
}

/* Returns the evicted layout, or NULL. */
static Gabion__GetLayoutReply *keep(struct layout_cache *ahead,
                                    Gabion__GetLayoutReply *layout)
{
    Gabion__GetLayoutReply *oldest;

    (void)pthread_mutex_lock(&ahead->lock);
    oldest = ahead->layouts[ahead->next];
    ahead->layouts[ahead->next] = layout;
    ahead->inos[ahead->next] = layout->attr->ino;
    ahead->next = (ahead->next + 1) % KEPT_MAX;
    (void)pthread_mutex_unlock(&ahead->lock);
    return oldest;
}

void layout_cache_put(struct layout_cache *ahead,
                      const Gabion__GetLayoutReply *reply)
{
    for (size_t i = 0; i < reply->n_also; i++) {
        Gabion__GetLayoutReply *layout = gabion__get_layout_reply__unpack(
            NULL, reply->also[i].len, reply->also[i].data);

        if (layout != NULL && layout->error == 0 && layout->attr != NULL &&
            layout->attr->size <= INT64_MAX && layout->end &&
            validate_layout_reply(layout, NULL) == 0) {
            layout = keep(ahead, layout);
        }
        gabion__get_layout_reply__free_unpacked(layout, NULL);
    }
}
