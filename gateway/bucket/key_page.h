/* One page of the current objects of a bucket.
 *
 * Regular files and folders are listed if their paths are valid keys. A
 * directory is a common prefix only if there is a key below it.
 *
 * The work for a page is bounded. Where a long run of entries is not listed,
 * such as symbolic links or empty directories, a truncated page can have fewer
 * items than the limit, or none. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "gateway/access/admission.h"
#include "gateway/bucket/page.h"
#include "gateway/store/object.h"

/* The work after which a page ends, in the unit of key_walk_cost(). It allows
 * for a full page whose keys have several directories of their own each. */
constexpr unsigned KEY_PAGE_COST_MAX = 1u << 18;

struct key_page_query {
    struct client *client;   /* borrowed */
    uint64_t root;           /* the directory of the bucket */
    enum object_place place; /* determines the version ids */
    struct page_query page;
    const char *from; /* borrowed: the lowest key to consider */
    uint64_t cost_max;
    /* The client continues from `last`, so the page must not end at an entry
     * that cannot serve as a marker. Otherwise it continues from `next`. */
    bool needs_marker;
    struct admission_view *view; /* borrowed; NULL: nothing is concealed */
};

struct key_item {
    const char *key;
    bool is_common_prefix;
    struct object object; /* of a key, as from object_describe() */
};

/* Everything is in the arena. */
struct key_page {
    struct key_item *items; /* in ascending order */
    size_t n_items;
    /* NULL unless the page is truncated: the last item, or a later entry that
     * is not listed; and `from` for the next page. */
    const char *last;
    const char *next;
};

/* Read a page. With a limit of 0 it is empty and not truncated.
 * Errors: those of client/api/fs_whole.h */
MUST_CHECK int key_page_read(struct arena *arena,
                             const struct key_page_query *query,
                             struct key_page *ret_page);
