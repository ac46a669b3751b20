/* Listings of a directory tree in memory: compared with a sorted list of its
 * keys, and measured in RPCs and entries read. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "common/mix64.h"
#include "tests/run_suite.h"

#include "gateway/bucket/key_page.h"
#include "gateway/protocol/encoding.h"

constexpr unsigned N_NODES_MAX = 60000;
constexpr unsigned ROOT = 0;

/* An inode, whose number is its index in `nodes`. */
struct node {
    uint64_t parent;
    const char *name;
    const char *key;
    mode_t mode;
    bool is_folder;
    bool is_implicit;
    uint32_t n_entries;
    uint32_t n_subdirectories;
};

struct strings {
    const char *items[N_NODES_MAX];
    size_t n;
};

static struct arena arena;
static struct node nodes[N_NODES_MAX];
static size_t n_nodes;
static struct fs_annotation folder_annotation;
static struct fs_annotation implicit_annotation;
static uint64_t random_state;

/* The behaviour of the fake library, and the work that it has done. */
static bool has_short_pages;
static unsigned n_rpcs_to_failure; /* 0: none fails */
static unsigned n_rpcs;
static unsigned n_overlapped; /* RPCs without a round trip of their own */
static size_t n_entries_read;

static size_t draw(size_t n)
{
    return mix64(++random_state) % n;
}

/* -------------------------------------------------------- the fake library */

int __wrap_fs_whole_list(struct client *client,
                         const struct fs_list_query *query,
                         struct fs_listing *ret_listing);
void __wrap_fs_listing_clear(struct fs_listing *listing);
int __wrap_fs_whole_lookup(struct client *client,
                           struct fs_name name,
                           struct fs_info *ret_info);
int __wrap_fs_whole_stat(struct client *client,
                         uint64_t ino,
                         struct fs_info *ret_info);
void __wrap_fs_info_clear(struct fs_info *info);
typeof(fs_whole_find_directory) __wrap_fs_whole_find_directory;
typeof(fs_whole_list_ahead) __wrap_fs_whole_list_ahead;

static int count_rpc(void)
{
    return ++n_rpcs == n_rpcs_to_failure ? -ETIMEDOUT : 0;
}

static struct fs_info info_of(uint64_t ino)
{
    struct fs_info info = { .ino = ino, .mode = nodes[ino].mode, .n_links = 1 };

    if (S_ISDIR(info.mode)) {
        info.size = nodes[ino].n_entries;
        info.n_links = 2 + nodes[ino].n_subdirectories;
    }
    if (nodes[ino].is_implicit) {
        info.annotation = implicit_annotation;
    }
    if (nodes[ino].is_folder) {
        info.annotation = folder_annotation;
    }
    return info;
}

static int compare_entries(const void *a, const void *b)
{
    return strcmp(((const struct fs_list_entry *)a)->name,
                  ((const struct fs_list_entry *)b)->name);
}

int __wrap_fs_whole_list(struct client *,
                         const struct fs_list_query *query,
                         struct fs_listing *ret_listing)
{
    size_t limit = has_short_pages ? 1 + draw(3) : query->limit;
    struct fs_list_entry *entries = malloc(n_nodes * sizeof *entries);
    size_t n = 0;

    ck_assert(query->limit > 0 && query->limit <= FS_LIST_LIMIT_MAX);
    *ret_listing = (struct fs_listing){ .entries = entries };
    for (uint64_t ino = ROOT + 1; ino < n_nodes; ino++) {
        const struct node *node = &nodes[ino];
        struct fs_info partial = { .ino = ino, .mode = node->mode };
        bool is_elsewhere =
            S_ISDIR(node->mode) && !node->is_implicit && ino % 2 == 0;

        if (node->parent == query->directory &&
            strcmp(node->name, query->from) >= 0 &&
            strncmp(node->name, query->prefix, strlen(query->prefix)) == 0) {
            entries[n++] = (struct fs_list_entry){
                .name = node->name,
                .info = is_elsewhere ? partial : info_of(ino),
            };
        }
    }
    if (query->wants_directory) {
        ret_listing->directory = info_of(query->directory);
    }
    qsort(entries, n, sizeof *entries, compare_entries);
    ret_listing->n_entries = n < limit ? n : limit;
    ret_listing->is_end = n < limit;
    n_entries_read += ret_listing->n_entries;
    return count_rpc();
}

void __wrap_fs_whole_list_ahead(struct client *client,
                                const struct fs_list_query *query,
                                const uint64_t *directories,
                                size_t n,
                                struct fs_listing *ret_listings)
{
    struct fs_list_query each = *query;

    for (size_t i = 0; i < n; i++) {
        each.directory = directories[i];
        ret_listings[i] = (struct fs_listing){ 0 };
        if (n_rpcs_to_failure == 0 && (!has_short_pages || draw(4) > 0)) {
            ck_assert_int_eq(
                __wrap_fs_whole_list(client, &each, &ret_listings[i]), 0);
            n_overlapped += i > 0;
        }
    }
}

/* The entries are overwritten, so that a later use of them shows. */
void __wrap_fs_listing_clear(struct fs_listing *listing)
{
    if (listing->entries != nullptr) {
        explicit_bzero(listing->entries,
                       listing->n_entries * sizeof *listing->entries);
    }
    free(listing->entries);
    *listing = (struct fs_listing){ 0 };
}

static uint64_t find(uint64_t parent, const char *name)
{
    for (uint64_t ino = ROOT + 1; ino < n_nodes; ino++) {
        if (nodes[ino].parent == parent && strcmp(nodes[ino].name, name) == 0) {
            return ino;
        }
    }
    return ROOT;
}

int __wrap_fs_whole_stat(struct client *,
                         uint64_t ino,
                         struct fs_info *ret_info)
{
    *ret_info = info_of(ino);
    return count_rpc();
}

int __wrap_fs_whole_lookup(struct client *client,
                           struct fs_name name,
                           struct fs_info *ret_info)
{
    uint64_t ino = find(name.parent, name.name);
    int rc = __wrap_fs_whole_stat(client, ino, ret_info);

    if (rc == 0 &&
        (strcmp(name.name, ".") == 0 || strcmp(name.name, "..") == 0)) {
        return -EINVAL;
    }
    return rc == 0 && ino == ROOT ? -ENOENT : rc;
}

int __wrap_fs_whole_find_directory(struct client *client,
                                   struct fs_name name,
                                   uint64_t *ret_ino)
{
    struct fs_info info;
    int rc = __wrap_fs_whole_lookup(client, name, &info);

    *ret_ino = info.ino;
    return rc == 0 && !S_ISDIR(info.mode) ? -ENOTDIR : rc;
}

void __wrap_fs_info_clear(struct fs_info *info)
{
    *info = (struct fs_info){ 0 };
}

/* ------------------------------------------------------------------- trees */

static void set_up(void)
{
    Gabion__S3__Annotation *annotation = annotation_new(&arena);

    annotation->is_implicit = true;
    implicit_annotation = annotation_encode(&arena, annotation);
    annotation->object = annotation_new_object(&arena);
    folder_annotation = annotation_encode(&arena, annotation);
    nodes[ROOT] = (struct node){ .key = "", .mode = S_IFDIR };
    n_nodes = 1;
    has_short_pages = false;
    n_rpcs_to_failure = 0;
}

static void tear_down(void)
{
    arena_close(&arena);
}

static uint64_t add(uint64_t parent, const char *name, mode_t mode)
{
    nodes[n_nodes] = (struct node){
        .parent = parent,
        .name = name,
        .key = arena_printf(&arena, "%s%s%s", nodes[parent].key, name,
                            S_ISDIR(mode) ? "/" : ""),
        .mode = mode,
    };
    nodes[parent].n_entries++;
    nodes[parent].n_subdirectories += S_ISDIR(mode);
    return n_nodes++;
}

static void add_many(uint64_t parent, const char *stem, size_t n, mode_t mode)
{
    for (size_t i = 0; i < n; i++) {
        add(parent, arena_printf(&arena, "%s%05zu", stem, i), mode);
    }
}

/* Up to `n_max` characters, most of which sort next to the slash. */
static const char *draw_text(size_t n_max, bool may_have_slash)
{
    static const char *const pieces[] = {
        "/", "a", "a", "a", "a", "-", "-", ".", "0", "\1", "b", "\xc3\xa4",
    };
    size_t first = may_have_slash ? 0 : 1;
    const char *text = "";

    for (size_t n = 1 + draw(n_max); n > 0; n--) {
        size_t index = first + draw(sizeof pieces / sizeof pieces[0] - first);

        text = arena_printf(&arena, "%s%s", text, pieces[index]);
    }
    return text;
}

static const char *draw_name(void)
{
    switch (draw(30)) {
    case 0:
        return STORE_RESERVED_NAME;
    case 1:
        return arena_printf(&arena, "%s\xff", draw_text(2, false));
    case 2:
    case 3:
        return arena_printf(&arena, "a%0*d", 252 + (int)draw(3), 0);
    default:
        return draw_text(3, false);
    }
}

static void grow_tree(void)
{
    static const mode_t modes[] = { S_IFREG, S_IFREG, S_IFDIR, S_IFDIR,
                                    S_IFLNK };
    size_t deep_odds = 2 + draw(2) * 20;
    uint64_t newest = ROOT;

    for (size_t n = draw(150); n > 0; n--) {
        uint64_t parent = draw(deep_odds) == 0 ? newest : draw(n_nodes);
        const char *name = draw_name();
        uint64_t ino;

        parent = S_ISDIR(nodes[parent].mode) ? parent : nodes[parent].parent;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
            find(parent, name) != ROOT) {
            continue;
        }
        ino = add(parent, name, modes[draw(sizeof modes / sizeof modes[0])]);
        if (S_ISDIR(nodes[ino].mode)) {
            nodes[ino].is_folder = draw(3) == 0;
            newest = parent == newest || draw(9) == 0 ? ino : newest;
        }
    }
}

/* Nothing, random text, or the start of a key with or without such text. */
static const char *draw_bound(void)
{
    const char *key = nodes[draw(n_nodes)].key;
    const char *start = arena_copy(&arena, key, draw(strlen(key) + 1));

    switch (draw(6)) {
    case 0:
    case 1:
        return "";
    case 2:
        return draw_text(4, true);
    case 3:
        return arena_printf(&arena, "%s%s", start, draw_text(2, true));
    default:
        return start;
    }
}

/* --------------------------------------------------------------- the model */

static int compare_strings(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* The item that an inode contributes to a listing, or NULL. */
static const char *item_of(const struct node *node,
                           const struct page_query *query)
{
    const char *key = node->key;
    const char *found;

    if (!(S_ISREG(node->mode) || node->is_folder) ||
        strlen(key) > S3_KEY_SIZE_MAX || !utf8_is_valid(key) ||
        strstr(key, STORE_RESERVED_NAME "/") == key ||
        strcmp(key, STORE_RESERVED_NAME) == 0 ||
        strstr(key, query->prefix) != key) {
        return nullptr;
    }
    found = strstr(key + strlen(query->prefix), query->delimiter);
    if (query->delimiter[0] != '\0' && found != nullptr) {
        return arena_printf(&arena, "%.*s%s", (int)(found - key), key,
                            query->delimiter);
    }
    return key;
}

static void list_model(const struct page_query *query,
                       const char *marker,
                       struct strings *ret_items)
{
    const char **items = ret_items->items;
    size_t n = 0;

    for (uint64_t ino = ROOT + 1; ino < n_nodes; ino++) {
        items[n] = item_of(&nodes[ino], query);
        n += items[n] != nullptr && strcmp(items[n], marker) > 0;
    }
    qsort(items, n, sizeof *items, compare_strings);
    ret_items->n = 0;
    for (size_t i = 0; i < n; i++) {
        if (ret_items->n == 0 ||
            strcmp(items[ret_items->n - 1], items[i]) != 0) {
            items[ret_items->n++] = items[i];
        }
    }
}

/* ------------------------------------------------------------------- tests */

static struct key_page_query query_of(const char *prefix,
                                      const char *delimiter,
                                      uint32_t limit)
{
    return (struct key_page_query){
        .root = ROOT,
        .page = { .prefix = prefix,
                  .delimiter = delimiter,
                  .n_items_max = limit },
        .from = "",
        .cost_max = KEY_PAGE_COST_MAX,
    };
}

static struct key_page read_page(const struct key_page_query *query)
{
    struct key_page page;

    n_rpcs = 0;
    n_overlapped = 0;
    n_entries_read = 0;
    ck_assert_int_eq(key_page_read(&arena, query, &page), 0);
    return page;
}

/* Read all pages as a client would, and compare them with the model. */
static void check_listing(struct key_page_query query, const char *marker)
{
    static struct strings expected;
    size_t n = 0;

    list_model(&query.page, marker, &expected);
    query.from = page_after_marker(&arena, &query.page, marker);
    for (;;) {
        struct key_page page = read_page(&query);
        const char *next;

        for (size_t i = 0; i < page.n_items; i++, n++) {
            ck_assert_pstr_eq(page.items[i].key,
                              n < expected.n ? expected.items[n] : nullptr);
        }
        if (query.cost_max == KEY_PAGE_COST_MAX) {
            ck_assert_int_eq(page.last != nullptr, n < expected.n);
            ck_assert(page.last == nullptr ||
                      page.n_items == query.page.n_items_max);
        }
        if (page.last == nullptr) {
            break;
        }
        ck_assert(!query.needs_marker || utf8_is_valid(page.last));
        next = query.needs_marker
                   ? page_after_marker(&arena, &query.page, page.last)
                   : page.next;
        ck_assert_str_gt(next, query.from);
        query.from = next;
    }
    ck_assert_uint_eq(n, expected.n);
}

/* The index of the loop is the seed. */
START_TEST(pages_agree_with_a_sorted_list)
{
    random_state = (uint64_t)_i << 32;
    grow_tree();
    for (unsigned i = 0; i < 60; i++) {
        const char *prefix = draw_bound();
        const char *delimiters[] = { "", "/", draw_text(2, true) };
        struct key_page_query query = query_of(prefix, delimiters[draw(3)], 1);

        query.page.n_items_max += (uint32_t)draw(draw(2) == 0 ? 4 : 200);
        query.needs_marker = draw(2) == 0;
        query.cost_max = draw(3) == 0 ? draw(100) : KEY_PAGE_COST_MAX;
        has_short_pages = draw(2) == 0;
        check_listing(query, draw_bound());
    }
}
END_TEST

START_TEST(a_deep_tree_is_listed_completely)
{
    uint64_t parent = ROOT;

    for (unsigned depth = 0; depth < 30; depth++) {
        add(parent, "a-file", S_IFREG);
        add(add(parent, "a", S_IFDIR), "file", S_IFREG);
        add(parent, "z", S_IFREG);
        parent = add(parent, "a-d", S_IFDIR);
    }
    check_listing(query_of("", "", 1000), "");
}
END_TEST

START_TEST(a_page_of_a_large_directory_takes_one_rpc)
{
    struct key_page_query query = query_of("", "", 1000);

    add_many(ROOT, "key", 20000, S_IFREG);
    query.from = "key12345";
    ck_assert_str_eq(read_page(&query).last, "key13344");
    ck_assert_uint_eq(n_rpcs, 1);
    ck_assert_uint_le(n_entries_read, FS_LIST_LIMIT_MAX);
}
END_TEST

START_TEST(only_the_needed_subdirectories_are_read_ahead)
{
    struct key_page_query query = query_of("", "", 99);

    add_many(ROOT, "d", 50, S_IFDIR);
    for (uint64_t ino = ROOT + 1; ino <= 50; ino++) {
        add_many(ino, "key", 4, S_IFREG);
    }
    ck_assert_str_eq(read_page(&query).last, "d00024/key00002");
    ck_assert_uint_eq(n_rpcs, 1 + 25);
    ck_assert_uint_eq(n_rpcs - n_overlapped, 4);

    add_many(ROOT + 3, "more", 200, S_IFREG);
    check_listing(query, "");
}
END_TEST

START_TEST(common_prefixes_are_skipped_unread)
{
    struct key_page_query query = query_of("", "/", 1000);

    for (unsigned i = 0; i < 10; i++) {
        const char *name = arena_printf(&arena, "%u", i);

        add_many(add(ROOT, name, S_IFDIR), "key", 2000, S_IFREG);
    }
    ck_assert_uint_eq(read_page(&query).n_items, 10);
    ck_assert_uint_le(n_rpcs, 1 + 2 * 10);
    ck_assert_uint_le(n_entries_read, 100);

    for (uint64_t ino = ROOT + 1; ino < n_nodes; ino++) {
        nodes[ino].is_implicit = S_ISDIR(nodes[ino].mode);
    }
    ck_assert_uint_eq(read_page(&query).n_items, 10);
    ck_assert_uint_eq(n_rpcs, 1);

    query = query_of("3/", "0", 1000);
    ck_assert_uint_eq(read_page(&query).n_items, 1);
    ck_assert_uint_le(n_rpcs, 3);
    ck_assert_uint_le(n_entries_read, FS_LIST_LIMIT_MAX);
}
END_TEST

START_TEST(a_page_ends_in_a_long_run_of_unlisted_entries)
{
    struct key_page_query query = query_of("", "", 1000);
    struct key_page page;

    add_many(ROOT, "run", 5000, _i == 0 ? S_IFLNK : S_IFDIR);
    add(ROOT, "z", S_IFREG);
    query.cost_max = 2000;
    page = read_page(&query);
    ck_assert_uint_eq(page.n_items, 0);
    ck_assert_ptr_nonnull(page.last);
    ck_assert_uint_le(n_rpcs, 70);
    ck_assert_uint_le(n_entries_read, 3000);
}
END_TEST

START_TEST(each_failed_rpc_fails_the_page)
{
    struct key_page_query query = query_of("", "", 1000);
    struct key_page page;
    unsigned n_needed;

    add(add(ROOT, "a", S_IFDIR), "file", S_IFREG);
    add(add(ROOT, "a-b", S_IFDIR), "file", S_IFREG);
    add(add(ROOT, "b", S_IFDIR), "file", S_IFREG);
    add(ROOT, "c", S_IFREG);
    add(ROOT, "d", S_IFDIR);
    query.from = "a-";
    ck_assert_uint_eq(read_page(&query).n_items, 4);
    n_needed = n_rpcs;
    for (n_rpcs_to_failure = 1; n_rpcs_to_failure <= n_needed;
         n_rpcs_to_failure++) {
        n_rpcs = 0;
        ck_assert_int_eq(key_page_read(&arena, &query, &page), -ETIMEDOUT);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("key_page");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, pages_agree_with_a_sorted_list, 0,
                        (int)test_sized(100, 5000));
    tcase_add_test(tcase, a_deep_tree_is_listed_completely);
    tcase_add_test(tcase, a_page_of_a_large_directory_takes_one_rpc);
    tcase_add_test(tcase, only_the_needed_subdirectories_are_read_ahead);
    tcase_add_test(tcase, common_prefixes_are_skipped_unread);
    tcase_add_loop_test(tcase, a_page_ends_in_a_long_run_of_unlisted_entries, 0,
                        2);
    tcase_add_test(tcase, each_failed_rpc_fails_the_page);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
