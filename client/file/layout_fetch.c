/* Fetching the committed extents of a file, a page at a time, for the ranges
 * that are used.
 *
 * `layout` describes the file at `layout_version`. Every change since
 * `layout_base` was made by this mount, and has made its bytes known. So a page
 * of any version between these two is right about the bytes that are still
 * unknown, and fills them. A page of a later version replaces the layout. */
#include <sys/param.h>

#include "client/file/file_view.h"

/* A file that other mounts keep changing never yields a consistent layout.
 * After this many attempts, pages of different versions are accepted. */
constexpr unsigned CHANGES_MAX = 8;

/* A page for a random access starts at a multiple of this, so that a program
 * that reads backwards does not need a page for every extent. */
constexpr uint64_t PAGE_ALIGN = (uint64_t)256 << 10;

/* A layout with more extents or separate ranges is replaced, not extended. */
constexpr unsigned KEPT_EXTENTS_MAX = 524288;
constexpr unsigned KEPT_RANGES_MAX = 16384;

/* Pages being fetched. */
struct fetch {
    uint64_t start; /* of the range that `map` describes */
    uint64_t end;
    uint32_t limit; /* extents in the next page */
    struct extent_map map;
    struct file_attr attr; /* of the first page */
    bool is_mixed;         /* pages are of different versions */
};

/* Extend the fetched range by one page. */
static int fetch_page(struct file_view *view, struct fetch *fetch)
{
    struct file_meta *meta = view->store->config.meta;
    struct layout page = { 0 };
    uint64_t offset = fetch->end;
    int rc = meta->get_layout(meta, view->ino, offset, fetch->limit, &page);

    if (rc != 0) {
        return rc;
    }
    view->store->n_extents_fetched += page.n_extents;
    if (offset == fetch->start) {
        fetch->attr = page.attr;
    }
    fetch->is_mixed =
        fetch->is_mixed || page.attr.data_version != fetch->attr.data_version;
    fetch->limit = LAYOUT_PAGE_LONG;
    fetch->end = page.end;
    rc = fetch->end > offset ? extent_map_overlay(&fetch->map, &page.extents)
                             : -EPROTO;
    extent_map_clear(&page.extents);
    return rc;
}

/* Fetch pages until they reach `end`. The first extent is kept whole. */
static int fetch_pages(struct file_view *view,
                       struct fetch *fetch,
                       uint64_t end)
{
    struct map_extent first;
    int rc;

    do {
        rc = fetch_page(view, fetch);
    } while (rc == 0 && fetch->end < end);
    if (extent_map_find(&fetch->map, 0, &first)) {
        fetch->start = MIN(fetch->start, first.offset);
    }
    return rc;
}

/* Choose the first page for `offset`. Shortly after a fetched range, a long
 * page continues that range, because the file is probably read sequentially. */
static struct fetch plan_locked(const struct file_view *view, uint64_t offset)
{
    uint64_t start = offset - offset % PAGE_ALIGN;
    uint32_t limit = LAYOUT_PAGE_SHORT;
    struct map_extent before;

    if (extent_map_find(&view->layout.complete, start - MIN(start, PAGE_ALIGN),
                        &before) &&
        map_extent_end(&before) <= offset) {
        start = map_extent_end(&before);
        limit = LAYOUT_PAGE_LONG;
    }
    return (struct fetch){ .start = start, .end = start, .limit = limit };
}

static bool can_fill_locked(const struct file_view *view,
                            const struct fetch *fetch)
{
    return file_view_has_layout(view) && !fetch->is_mixed &&
           fetch->attr.data_version >= view->layout_base &&
           fetch->attr.data_version <= view->layout_version &&
           view->layout.extents.count < KEPT_EXTENTS_MAX &&
           view->layout.complete.count < KEPT_RANGES_MAX;
}

static int replace_locked(struct file_view *view, struct fetch *fetch)
{
    file_view_drop_layout(view);
    file_view_set_attr(view, &fetch->attr);
    file_view_begin_layout(view, &fetch->attr);
    view->layout.extents = fetch->map;
    fetch->map = (struct extent_map){ 0 };
    return extent_map_add(&view->layout.complete, fetch->start, fetch->end);
}

/* Take over what was fetched. Errors: -ESTALE the file has changed since, and
 * `anyway` is not set; -ENOMEM */
static int install_locked(struct file_view *view,
                          struct fetch *fetch,
                          bool anyway)
{
    bool is_stale =
        fetch->is_mixed || (file_view_has_attr(view) &&
                            fetch->attr.data_version < view->attr.data_version);
    int rc;

    file_view_drop_old_layout(view);
    if (can_fill_locked(view, fetch)) {
        rc = layout_map_fill(&view->layout, &fetch->map, fetch->start,
                             fetch->end);
    } else if (is_stale && !anyway) {
        return -ESTALE;
    } else {
        rc = replace_locked(view, fetch);
    }
    if (rc != 0) {
        file_view_drop_layout(view);
    }
    return rc;
}

/* Fetch and install pages up to `end`; the lock is released meanwhile. */
static int load_locked(struct file_view *view,
                       struct fetch *fetch,
                       uint64_t end,
                       bool anyway)
{
    bool is_first = view->loading_offset == LOADING_NONE;
    int rc;

    if (is_first) {
        view->loading_offset = fetch->start;
    }
    (void)pthread_mutex_unlock(view->lock);
    rc = fetch_pages(view, fetch, end);
    (void)pthread_mutex_lock(view->lock);
    if (is_first) {
        view->loading_offset = LOADING_NONE;
        (void)pthread_cond_broadcast(&view->changed);
    }
    if (rc == 0) {
        rc = install_locked(view, fetch, anyway);
        rc = rc == -ESTALE ? 0 : rc;
    }
    extent_map_clear(&fetch->map);
    return rc;
}

int file_view_load(struct file_view *view, uint64_t offset, uint64_t length)
{
    uint64_t start = MIN(offset, FILE_SIZE_MAX - 1);
    uint64_t end = start + MIN(MAX(length, 1), FILE_SIZE_MAX - start);
    unsigned n = 0;
    int rc = 0;

    file_view_drop_old_layout(view);
    while (rc == 0) {
        uint64_t unknown = layout_map_first_unknown(&view->layout, start, end);
        struct fetch fetch;

        if (unknown == end && file_view_has_attr(view)) {
            break;
        }
        /* After a change, what is known may be lost again during the fetch. */
        fetch = plan_locked(view, n == 0 && unknown < end ? unknown : start);
        if (view->loading_offset == fetch.start) {
            (void)pthread_cond_wait(&view->changed, view->lock);
            file_view_drop_old_layout(view);
        } else {
            rc = load_locked(view, &fetch, end, ++n >= CHANGES_MAX);
        }
    }
    return rc;
}

int file_load_layout(struct file *file,
                     bool *ret_fetched,
                     uint64_t *ret_version)
{
    struct file_view *view = file_view(file);
    int rc = 0;

    LOCK_GUARD(view->lock);
    file_view_drop_old_layout(view);
    *ret_fetched = !file_view_has_layout(view);
    if (*ret_fetched) {
        rc = file_view_load(view, 0, 1);
    }
    *ret_version = view->layout_version;
    return rc;
}
