/* Fetching the committed extents of a file, a page at a time, for the ranges
 * that are used.
 *
 * `layout` describes the file at `layout_version`. Every change since
 * `layout_base` was made by this mount, and has made its bytes known. So a page
 * of any version between these two is right about the bytes that are still
 * unknown, and fills them. A page of a later version replaces the layout. */
#include <sys/param.h>

#include "client/file/file_impl.h"

/* A file that other mounts keep changing never yields a consistent layout.
 * After this many attempts, pages of different versions are accepted. */
#define CHANGES_MAX 8u

/* A page for a random access starts at a multiple of this, so that a program
 * that reads backwards does not need a page for every extent. */
#define PAGE_ALIGN ((uint64_t)256 << 10)

/* A layout with more extents or separate ranges is replaced, not extended. */
#define KEPT_EXTENTS_MAX 524288u
#define KEPT_RANGES_MAX  16384u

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
static int fetch_page(struct file *file, struct fetch *fetch)
{
    struct file_meta *meta = file->store->config.meta;
    struct layout page = { 0 };
    uint64_t offset = fetch->end;
    int rc = meta->get_layout(meta, file->ino, offset, fetch->limit, &page);

    if (rc != 0) {
        return rc;
    }
    file->store->n_extents_fetched += page.n_extents;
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
static int fetch_pages(struct file *file, struct fetch *fetch, uint64_t end)
{
    struct map_extent first;
    int rc;

    do {
        rc = fetch_page(file, fetch);
    } while (rc == 0 && fetch->end < end);
    if (extent_map_find(&fetch->map, 0, &first)) {
        fetch->start = MIN(fetch->start, first.offset);
    }
    return rc;
}

/* Choose the first page for `offset`. Shortly after a fetched range, a long
 * page continues that range, because the file is probably read sequentially. */
static struct fetch plan_locked(const struct file *file, uint64_t offset)
{
    uint64_t start = offset - offset % PAGE_ALIGN;
    uint32_t limit = LAYOUT_PAGE_SHORT;
    struct map_extent before;

    if (extent_map_find(&file->layout.complete, start - MIN(start, PAGE_ALIGN),
                        &before) &&
        map_extent_end(&before) <= offset) {
        start = map_extent_end(&before);
        limit = LAYOUT_PAGE_LONG;
    }
    return (struct fetch){ .start = start, .end = start, .limit = limit };
}

static bool can_fill_locked(const struct file *file, const struct fetch *fetch)
{
    return file_has_layout_locked(file) && !fetch->is_mixed &&
           fetch->attr.data_version >= file->layout_base &&
           fetch->attr.data_version <= file->layout_version &&
           file->layout.extents.count < KEPT_EXTENTS_MAX &&
           file->layout.complete.count < KEPT_RANGES_MAX;
}

static int replace_locked(struct file *file, struct fetch *fetch)
{
    file_drop_layout_locked(file);
    file_set_attr_locked(file, &fetch->attr);
    file_begin_layout_locked(file, &fetch->attr);
    file->layout.extents = fetch->map;
    fetch->map = (struct extent_map){ 0 };
    return extent_map_add(&file->layout.complete, fetch->start, fetch->end);
}

/* Take over what was fetched. Errors: -ESTALE the file has changed since, and
 * `anyway` is not set; -ENOMEM */
static int install_locked(struct file *file, struct fetch *fetch, bool anyway)
{
    bool is_stale =
        fetch->is_mixed || (file_has_attr_locked(file) &&
                            fetch->attr.data_version < file->attr.data_version);
    int rc;

    file_drop_old_layout_locked(file);
    if (can_fill_locked(file, fetch)) {
        rc = layout_map_fill(&file->layout, &fetch->map, fetch->start,
                             fetch->end);
    } else if (is_stale && !anyway) {
        return -ESTALE;
    } else {
        rc = replace_locked(file, fetch);
    }
    if (rc != 0) {
        file_drop_layout_locked(file);
    }
    return rc;
}

/* Fetch and install pages up to `end`; the lock is released meanwhile. */
static int load_locked(struct file *file,
                       struct fetch *fetch,
                       uint64_t end,
                       bool anyway)
{
    bool is_first = file->loading_offset == LOADING_NONE;
    int rc;

    if (is_first) {
        file->loading_offset = fetch->start;
    }
    (void)pthread_mutex_unlock(&file->lock);
    rc = fetch_pages(file, fetch, end);
    (void)pthread_mutex_lock(&file->lock);
    if (is_first) {
        file->loading_offset = LOADING_NONE;
        (void)pthread_cond_broadcast(&file->changed);
    }
    if (rc == 0) {
        rc = install_locked(file, fetch, anyway);
        rc = rc == -ESTALE ? 0 : rc;
    }
    extent_map_clear(&fetch->map);
    return rc;
}

int file_load_layout_locked(struct file *file, uint64_t offset, uint64_t length)
{
    uint64_t start = MIN(offset, FILE_SIZE_MAX - 1);
    uint64_t end = start + MIN(MAX(length, 1), FILE_SIZE_MAX - start);
    unsigned n = 0;
    int rc = 0;

    file_drop_old_layout_locked(file);
    while (rc == 0) {
        uint64_t unknown = layout_map_first_unknown(&file->layout, start, end);
        struct fetch fetch;

        if (unknown == end && file_has_attr_locked(file)) {
            break;
        }
        /* After a change, what is known may be lost again during the fetch. */
        fetch = plan_locked(file, n == 0 && unknown < end ? unknown : start);
        if (file->loading_offset == fetch.start) {
            (void)pthread_cond_wait(&file->changed, &file->lock);
            file_drop_old_layout_locked(file);
        } else {
            rc = load_locked(file, &fetch, end, ++n >= CHANGES_MAX);
        }
    }
    return rc;
}

int file_load_layout(struct file *file,
                     bool *ret_fetched,
                     uint64_t *ret_version)
{
    int rc = 0;

    LOCK_GUARD(&file->lock);
    file_drop_old_layout_locked(file);
    *ret_fetched = !file_has_layout_locked(file);
    if (*ret_fetched) {
        rc = file_load_layout_locked(file, 0, 1);
    }
    *ret_version = file->layout_version;
    return rc;
}
