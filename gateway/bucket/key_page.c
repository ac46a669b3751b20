#include "gateway/bucket/key_page.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "gateway/bucket/key_walk.h"
#include "gateway/store/key.h"

struct reader {
    struct arena *arena;                /* borrowed */
    const struct key_page_query *query; /* borrowed */
    struct key_walk *walk;              /* owned */
    struct key_page *page;              /* borrowed */
    uint64_t cost;                      /* besides that of the walk */
};

static bool is_valid_key(const char *key)
{
    return strlen(key) <= S3_KEY_SIZE_MAX && key_defect(key) == nullptr;
}

static bool is_object(const struct fs_info *info, struct object *ret_object)
{
    enum object_kind kind = object_describe(info, ret_object);

    return kind == OBJECT_FILE || kind == OBJECT_FOLDER;
}

/* Describe a valid key. Returns 1 if it is an
 * object, 0 if it is not, or a negative errno. */
static int describe(struct reader *reader,
                    const struct fs_info *listed,
                    struct object *ret_object)
{
    struct fs_info info;
    int rc;

    if (!S_ISDIR(listed->mode) || listed->n_links != 0) {
        return is_object(listed, ret_object);
    }
    reader->cost += KEY_WALK_RPC_COST;
    rc = fs_whole_stat(reader->query->client, listed->ino, &info);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = is_object(&info, ret_object);
    fs_info_clear(&info);
    return rc;
}

static void skip_directory(struct reader *reader, const char *key)
{
    struct arena scratch = { 0 };

    key_walk_seek(reader->walk, page_after_prefix(&scratch, key, strlen(key)));
    arena_close(&scratch);
}

/* Decide whether a directory proves that its common prefix has a key. If not,
 * the walk goes on to its entries. Returns 1, 0 or a negative errno. */
static int proves_prefix(struct reader *reader, struct key_entry entry)
{
    const struct fs_info *info = entry.info;
    bool is_counted = entry.is_listed && info->n_links >= 2;
    struct object unused;
    int rc;

    /* A directory has two links, and one for each subdirectory. */
    if (is_counted && info->size > info->n_links - 2 &&
        object_describe(info, &unused) == OBJECT_IMPLICIT_DIRECTORY) {
        return 1;
    }
    rc = describe(reader, info, &unused);
    if (is_counted && info->size == 0) {
        skip_directory(reader, entry.key);
    } else {
        key_walk_expect_seek(reader->walk);
    }
    return rc;
}

/* Turn an entry into an item, and skip what that makes irrelevant. Returns 1 if
 * there is an item, 0 if the entry is not listed, or a negative errno. */
static int examine(struct reader *reader,
                   struct key_entry entry,
                   struct key_item *ret_item)
{
    struct arena *arena = reader->arena;
    bool is_directory = S_ISDIR(entry.info->mode);
    size_t common_size;
    int rc;

    if (!is_directory && !S_ISREG(entry.info->mode)) {
        return 0;
    }
    if (!is_valid_key(entry.key) ||
        !page_can_list(&reader->query->page, entry.key)) {
        if (is_directory) {
            skip_directory(reader, entry.key);
        }
        return 0;
    }
    common_size = page_common_size(&reader->query->page, entry.key);
    if (common_size > 0) {
        rc = is_directory ? proves_prefix(reader, entry) : 1;
        if (rc != 1) {
            return rc;
        }
        ret_item->key = arena_copy(arena, entry.key, common_size);
        ret_item->is_common_prefix = true;
        key_walk_seek(reader->walk,
                      page_after_prefix(arena, entry.key, common_size));
        return 1;
    }
    rc = describe(reader, entry.info, &ret_item->object);
    if (rc == 1) {
        ret_item->key = arena_strdup(arena, entry.key);
        object_identify(&ret_item->object, entry.key, reader->query->place);
    }
    return rc;
}

/* Drop an item below a barred directory, skip that, and make `*key` the key of
 * the directory. Returns 1 if the item stays, 0 or a negative errno. */
static int screen(struct reader *reader,
                  struct key_item *item,
                  const char **key)
{
    struct admission_view *view = reader->query->view;
    int rc = item->is_common_prefix
                 ? admission_find_bar(view, item->key)
                 : admission_screen(view, item->key, &item->object);

    if (rc <= 0) {
        return rc == 0 ? 1 : rc;
    }
    *key = arena_copy(reader->arena, item->key, (size_t)rc);
    *item = (struct key_item){ 0 };
    skip_directory(reader, *key);
    reader->cost += KEY_WALK_RPC_COST;
    return 0;
}

/* Whether the page should end at an entry that is not listed. */
static bool should_end_at(const struct reader *reader, const char *key)
{
    const struct key_page_query *query = reader->query;

    if (key_walk_cost(reader->walk) + reader->cost < query->cost_max) {
        return false;
    }
    /* A marker inside a common prefix would skip the rest of that prefix. */
    return !query->needs_marker || (page_can_list(&query->page, key) &&
                                    page_common_size(&query->page, key) == 0);
}

static int fill(struct reader *reader)
{
    const struct page_query *query = &reader->query->page;
    struct arena *arena = reader->arena;
    struct key_page *page = reader->page;

    for (;;) {
        struct key_entry entry;
        int rc = key_walk_next(reader->walk, &entry);

        if (rc != 0 || entry.key == nullptr) {
            return rc;
        }
        rc = examine(reader, entry, &page->items[page->n_items]);
        if (rc == 1 && reader->query->view != nullptr) {
            rc = screen(reader, &page->items[page->n_items], &entry.key);
        }
        if (rc < 0) {
            return rc;
        }
        if (rc == 0 && should_end_at(reader, entry.key)) {
            page->last = arena_strdup(arena, entry.key);
            page->next = page_after_key(arena, page->last);
            return 0;
        }
        if (rc == 1 && page->n_items == query->n_items_max) {
            page->last = page->items[page->n_items - 1].key;
            page->next = page_after_marker(arena, query, page->last);
            return 0;
        }
        page->n_items += (size_t)rc;
    }
}

int key_page_read(struct arena *arena,
                  const struct key_page_query *query,
                  struct key_page *ret_page)
{
    /* One item beyond the limit shows that the page is truncated. */
    uint32_t n_wanted = query->page.n_items_max + 1;
    struct key_walk_config config = {
        .client = query->client,
        .root = query->root,
        .prefix = query->page.prefix,
        .hidden = STORE_RESERVED_NAME,
        .n_wanted = n_wanted,
        .is_shallow = query->page.delimiter[0] != '\0',
        .reads_ahead = true,
    };
    struct reader reader = { .arena = arena, .query = query, .page = ret_page };
    int rc;

    *ret_page = (struct key_page){
        .items = ARENA_NEW(arena, struct key_item, n_wanted),
    };
    if (query->page.n_items_max == 0) {
        return 0;
    }
    rc = key_walk_new(&config, &reader.walk);
    if (rc != 0) {
        return rc;
    }
    key_walk_seek(reader.walk, query->from);
    rc = fill(&reader);
    key_walk_free(reader.walk);
    return rc;
}
