/* The walk descends level by level through live and removed directories. An
 * entry is stored with its inode, so each level queries all shards. */
#include "ctl/tree/trash/trash_walk.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/trash_key.h"
#include "common/array.h"
#include "ctl/tree/trash/live_tree.h"

/* Costs, in entries of the trash that could be read instead. */
#define LISTING_COST 32u
#define FREE_COST    1024u

struct level {
    struct stop {
        uint64_t ino;
        bool is_live;
    } * stops; /* owned: directories */
    size_t n;
};

struct walk {
    struct trash_view *view;  /* borrowed */
    ProtobufCBinaryData name; /* to follow from this level; empty: all */
    struct level next;
    uint64_t cost;  /* of the live directories so far */
    uint64_t total; /* entries in the whole trash */
};

static int add_stop(struct level *level, uint64_t ino, bool is_live)
{
    int rc = ARRAY_GROW(&level->stops, level->n);

    if (rc == 0) {
        level->stops[level->n++] = (struct stop){ ino, is_live };
    }
    return rc;
}

static int visit_live(void *context,
                      uint64_t directory,
                      const Gabion__DirEntry *entry)
{
    struct walk *walk = context;
    int rc;

    walk->cost += S_ISDIR(entry->mode) ? LISTING_COST : 1;
    if (walk->cost > FREE_COST + walk->total) {
        return -E2BIG;
    }
    if (!S_ISDIR(entry->mode)) {
        return 0;
    }
    rc = trash_view_name(walk->view, entry->ino, directory, entry->name);
    return rc != 0 ? rc : add_stop(&walk->next, entry->ino, true);
}

static int read_live(struct walk *walk, uint64_t directory)
{
    const struct trash_view *view = walk->view;
    Gabion__Attr attr;
    int rc;

    if (walk->name.len == 0) {
        return live_tree_list(view->call, directory, visit_live, walk,
                              view->msg);
    }
    rc = live_tree_look_up(view->call, directory, walk->name, &attr, view->msg);
    if (rc != 0) {
        return rc;
    }
    return visit_live(walk, directory,
                      &(Gabion__DirEntry){ .name = walk->name,
                                           .ino = attr.ino,
                                           .mode = attr.mode });
}

static int visit_page(struct walk *walk, const Gabion__ReadTrashReply *page)
{
    int rc = 0;

    if (page->n_entry < TRASH_PAGE_MAX) { /* the last one of its shard */
        walk->total += page->total;
    }
    for (size_t i = 0; rc == 0 && i < page->n_entry; i++) {
        if (S_ISDIR(page->entry[i]->attr->mode)) {
            rc = add_stop(&walk->next, page->entry[i]->ino, false);
        }
    }
    return rc;
}

static int read_removed(struct walk *walk, const struct stop *stops, size_t n)
{
    Gabion__ReadTrashRequest request = GABION__READ_TRASH_REQUEST__INIT;
    struct trash_pages *pages = &walk->view->entries;
    size_t size = sizeof(uint64_t) + walk->name.len;
    size_t first_page = pages->n;
    struct arena arena = { 0 };
    int rc;

    assert(n > 0 && n <= TRASH_PAGE_MAX);
    request.place = ARENA_NEW(&arena, ProtobufCBinaryData, n);
    for (size_t i = 0; i < n; i++) {
        const uint64_t encoded = htobe64(stops[i].ino);
        uint8_t *place = arena_reserve(&arena, size);

        memcpy(place, &encoded, sizeof encoded);
        memcpy(place + sizeof encoded, walk->name.data, walk->name.len);
        if (i == 0 || stops[i].ino != stops[i - 1].ino) {
            request.place[request.n_place++] =
                (ProtobufCBinaryData){ size, place };
        }
    }
    rc = trash_view_query(walk->view, request, pages);
    arena_close(&arena);
    walk->total = 0;
    for (size_t i = first_page; rc == 0 && i < pages->n; i++) {
        rc = visit_page(walk, pages->pages[i]);
    }
    return rc;
}

static int compare_stops(const void *a_ptr, const void *b_ptr)
{
    const struct stop *a = a_ptr;
    const struct stop *b = b_ptr;

    return (a->ino > b->ino) - (a->ino < b->ino);
}

static int descend(struct walk *walk)
{
    struct level level = walk->next;
    int rc = 0;

    walk->next = (struct level){ NULL, 0 };
    qsort(level.stops, level.n, sizeof *level.stops, compare_stops);
    for (size_t i = 0; rc == 0 && i < level.n; i += TRASH_PAGE_MAX) {
        rc = read_removed(walk, level.stops + i,
                          MIN(level.n - i, TRASH_PAGE_MAX));
    }
    for (size_t i = 0; rc == 0 && walk->total > 0 && i < level.n; i++) {
        rc = level.stops[i].is_live ? read_live(walk, level.stops[i].ino) : 0;
    }
    free(level.stops);
    return rc;
}

int trash_walk(struct trash_view *view)
{
    struct walk walk = { .view = view };
    char *rest = view->top.path + 1;
    int rc;

    /* No walk leads to an entry whose directory has left the trash. */
    if (*rest == '\0' || trash_path_is_in(view->top.path, "/lost+found")) {
        return -E2BIG;
    }
    rc = add_stop(&walk.next, FILESYSTEM_ROOT, true);
    while (rc == 0 && walk.next.n > 0) {
        walk.name =
            (ProtobufCBinaryData){ strcspn(rest, "/"), (uint8_t *)rest };
        rest += walk.name.len + (rest[walk.name.len] == '/');
        rc = descend(&walk);
    }
    free(walk.next.stops);
    return rc;
}
