/* client/api/fs_whole.h: lookups, listings, changes of names, and mutexes. */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/meta/meta_client.h"

static thread_local unsigned n_queries;
static thread_local unsigned n_lease_requests;
static thread_local void (*after_reply)(void); /* runs once */
static atomic_bool saw_batch;

int __real_meta_client_inspect(struct meta_client *client,
                               Gabion__InodeQuery **queries,
                               size_t n,
                               Gabion__InspectReply **ret_reply);
typeof(__real_meta_client_inspect) __wrap_meta_client_inspect;

int __wrap_meta_client_inspect(struct meta_client *client,
                               Gabion__InodeQuery **queries,
                               size_t n,
                               Gabion__InspectReply **ret_reply)
{
    void (*hook)(void) = after_reply;
    int rc = __real_meta_client_inspect(client, queries, n, ret_reply);

    n_queries++;
    n_lease_requests += queries[0]->wants_lease;
    if (n > 1) {
        saw_batch = true;
    }
    after_reply = nullptr;
    if (hook != nullptr) {
        hook();
    }
    return rc;
}

static int walk(const char *path, uint64_t *ret_ino)
{
    return fs_whole_walk(one, dir, path, strlen(path), ret_ino);
}

/* The inode of a name, or 0 if it does not exist. */
static uint64_t find(struct client *client, struct fs_name name)
{
    struct fs_info info;
    int rc = fs_whole_lookup(client, name, &info);
    uint64_t ino = info.ino;

    ck_assert(rc == 0 || rc == -ENOENT);
    fs_info_clear(&info);
    return ino;
}

static int annotate(struct client *client,
                    uint64_t ino,
                    const char *expected,
                    const char *text)
{
    const struct fs_annotate change = { .expected = noted(expected).annotation,
                                        .properties = noted(text) };

    return fs_whole_annotate(client, ino, &change);
}

static void expect_note_of(struct client *client,
                           uint64_t ino,
                           const char *text)
{
    struct fs_info info;

    OK(fs_whole_stat(client, ino, &info));
    expect_note(&info, text);
    fs_info_clear(&info);
}

/* Wait until `one` has the subdirectory in its cache. A shard need not grant a
 * lease with each reply. */
static void cache_subdirectory(const char *name)
{
    int64_t since_ms = 0;

    for (;;) {
        n_queries = 0;
        ck_assert_uint_ne(find(one, at(name)), 0);
        if (n_queries == 0) {
            return;
        }
        keep_waiting(&since_ms);
    }
}

/* ----------------------------------------------------------------- lookups */

START_TEST(a_walk_stops_at_the_last_directory)
{
    const struct fs_properties properties = noted("");
    uint64_t outer = make_dir("outer", 1);
    struct fs_entry link;
    struct fs_info inner;
    uint64_t ino;

    OK(fs_whole_mkdir(one, (struct fs_name){ outer, "inner" }, &properties,
                      nullptr, &inner));
    (void)put((struct fs_name){ outer, "file" }, 1, 1);
    OK(fs_symlink(&mounted, outer, "link", "inner", &link));
    OK(walk("", &ino));
    ck_assert_uint_eq(ino, dir);
    OK(walk("outer/inner", &ino));
    ck_assert_uint_eq(ino, inner.ino);
    FAILS(walk("outer/missing/more", &ino), ENOENT);
    ck_assert_uint_eq(ino, outer);
    FAILS(walk("outer/file/more", &ino), ENOTDIR);
    FAILS(walk("outer/link", &ino), ENOTDIR);
    ck_assert_uint_eq(ino, outer);
}
END_TEST

START_TEST(one_query_finds_a_directory_of_another_shard)
{
    uint64_t made = make_dir("d", 1);
    uint64_t ino;

    (void)put(at("f"), 1, 1);
    n_queries = 0;
    OK(fs_whole_find_directory(two, at("d"), &ino));
    ck_assert_uint_eq(n_queries, 1);
    ck_assert_uint_eq(ino, made);
    FAILS(fs_whole_find_directory(two, at("f"), &ino), ENOTDIR);
    FAILS(fs_whole_find_directory(two, at(".."), &ino), EINVAL);
    OK(fs_whole_rmdir(one, at("d"), nullptr));
    FAILS(fs_whole_find_directory(two, at("d"), &ino), ENOENT);
}
END_TEST

START_TEST(invalid_names_and_annotations_are_refused)
{
    static const char *const paths[] = { "/", "d/", "d//d", "d/..", "./d" };
    static uint8_t huge[FS_ANNOTATION_MAX + 1];
    struct fs_properties properties = noted("");
    char too_long[NAME_MAX + 2] = "";
    struct fs_reader *reader;
    uint64_t ino;

    (void)make_dir("d", 0);
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        FAILS(walk(paths[i], &ino), EINVAL);
        FAILS(fs_reader_open(one, at(paths[i]), FS_ANY_SPAN, &reader), EINVAL);
        FAILS(fs_whole_remove(one, at(paths[i]), ANY, nullptr), EINVAL);
    }
    FAILS(fs_whole_walk(one, dir, "d\0e", 3, &ino), EINVAL);
    memset(too_long, 'x', NAME_MAX + 1);
    FAILS(walk(too_long, &ino), ENAMETOOLONG);
    FAILS(fs_whole_mkdir(one, at("e"), &properties,
                         &(struct fs_placement){ .slot = METADATA_SLOTS },
                         nullptr),
          EINVAL);
    properties.annotation = (struct fs_annotation){ huge, sizeof huge };
    FAILS(fs_whole_mkdir(one, at("e"), &properties, nullptr, nullptr), E2BIG);
    properties.annotation.size--;
    OK(fs_whole_mkdir(one, at("e"), &properties, nullptr, nullptr));
    FAILS(fs_whole_mkdir(two, at("e"), &properties, nullptr, nullptr), EEXIST);
}
END_TEST

START_TEST(publishing_does_not_evict_the_directory)
{
    struct fs_name name = { make_dir("d", 0), "f" };
    int64_t since_ms = 0;

    do {
        keep_waiting(&since_ms);
        cache_subdirectory("d");
        (void)put(name, 1, INLINE_SIZE);
        ck_assert_uint_eq(find(one, at("d")), name.parent);
        fs_reader_close(open_reader(one, name));
    } while (n_queries != 1);
}
END_TEST

/* `_i` is the shard of the subdirectory. */
START_TEST(a_cached_directory_shows_all_changes_at_once)
{
    uint64_t ino = make_dir("d", (uint32_t)_i);
    struct fs_info info;

    cache_subdirectory("d");
    OK(annotate(two, ino, "", "by two"));
    expect_note_of(one, ino, "by two");
    cache_subdirectory("d");
    OK(annotate(one, ino, "by two", "by one"));
    expect_note_of(one, ino, "by one");
    cache_subdirectory("d");
    OK(fs_rename(&mounted, dir, "d", dir, "e", 0));
    ck_assert_uint_eq(find(one, at("d")), 0);
    cache_subdirectory("e");
    OK(fs_whole_rmdir(one, at("e"), nullptr));
    FAILS(fs_whole_stat(one, ino, &info), ENOENT);
    FAILS(walk("e", &ino), ENOENT);
    (void)make_dir("e", (uint32_t)_i);
    cache_subdirectory("e");
    OK(fs_whole_rmdir(two, at("e"), nullptr));
    FAILS(walk("e", &ino), ENOENT);
}
END_TEST

/* Read the file "f" through `one`, and return the number of queries. */
static unsigned read_file(unsigned seed, size_t size)
{
    struct fs_reader *reader;

    n_queries = 0;
    reader = open_reader(one, at("f"));
    ck_assert_uint_eq(fs_reader_info(reader)->size, size);
    ck_assert(has_pattern(reader, 0, size, seed, 0));
    fs_reader_close(reader);
    return n_queries;
}

/* Create the file "f", and wait until `one` has it in its cache. The lookups
 * cache it without its layout at first. */
static struct fs_info cache_file(size_t size)
{
    struct fs_info info = put(at("f"), 1, size);
    int64_t since_ms = 0;

    ck_assert_uint_eq(find(one, at("f")), info.ino);
    ck_assert_uint_eq(find(one, at("f")), info.ino);
    while (read_file(1, size) > 0) {
        keep_waiting(&since_ms);
    }
    return info;
}

static void replace_through(struct client *client)
{
    struct fs_draft *draft = make_draft(client, dir, 2, INLINE_SIZE);

    OK(publish(draft, at("f"), ANY, nullptr));
    fs_draft_free(draft);
}

/* In the next four tests, `_i` is whether another client makes the change. */
START_TEST(a_cached_file_is_replaced_at_once)
{
    (void)cache_file(SHORT_SIZE);
    replace_through(_i ? two : one);
    (void)read_file(2, INLINE_SIZE);
}
END_TEST

START_TEST(a_cached_file_is_removed_at_once)
{
    (void)cache_file(INLINE_SIZE);
    OK(fs_whole_remove_all(_i ? two : one, dir, (const char *[]){ "e", "f" },
                           2));
    ck_assert_uint_eq(find(one, at("f")), 0);
}
END_TEST

START_TEST(a_cached_file_is_annotated_at_once)
{
    struct fs_info info = cache_file(INLINE_SIZE);

    OK(annotate(_i ? two : one, info.ino, "", "new"));
    OK(fs_whole_lookup(one, at("f"), &info));
    expect_note(&info, "new");
    fs_info_clear(&info);
}
END_TEST

START_TEST(a_file_shows_the_removal_of_its_other_name)
{
    struct fs_info info = put(at("f"), 1, INLINE_SIZE);

    OK(fs_whole_link(one, &info, at("g"), ABSENT));
    (void)read_file(1, INLINE_SIZE);
    (void)read_file(1, INLINE_SIZE);
    OK(fs_whole_remove(_i ? two : one, at("g"), ANY, nullptr));
    OK(fs_whole_lookup(one, at("f"), &info));
    ck_assert_uint_eq(info.n_links, 1);
}
END_TEST

START_TEST(a_cached_file_shows_the_write_of_a_mount)
{
    mount_write(cache_file(INLINE_SIZE).ino, 2, 0, INLINE_SIZE);
    (void)read_file(2, INLINE_SIZE);
}
END_TEST

/* The mount leases the directory, so the shard does not see the rename. */
START_TEST(a_cached_file_shows_the_deferred_rename_of_a_mount)
{
    struct fs_entry link;

    (void)cache_file(INLINE_SIZE);
    for (char name[] = "0"; name[0] < '4'; name[0]++) {
        OK(fs_symlink(&mounted, dir, name, "f", &link));
    }
    OK(fs_rename(&mounted, dir, "f", dir, "g", 0));
    ck_assert_uint_eq(find(one, at("f")), 0);
}
END_TEST

static void replace_through_one(void)
{
    replace_through(one);
}

START_TEST(a_reply_that_an_own_change_overtakes_is_not_cached)
{
    int64_t since_ms = 0;

    (void)put(at("f"), 1, INLINE_SIZE);
    (void)read_file(1, INLINE_SIZE);
    after_reply = replace_through_one;
    (void)read_file(1, INLINE_SIZE);
    while (read_file(2, INLINE_SIZE) > 0) {
        keep_waiting(&since_ms);
    }
}
END_TEST

START_TEST(only_the_second_read_of_a_file_requests_a_lease)
{
    (void)put(at("f"), 1, INLINE_SIZE);
    n_lease_requests = 0;
    (void)read_file(1, INLINE_SIZE);
    ck_assert_uint_eq(n_lease_requests, 0);
    (void)read_file(1, INLINE_SIZE);
    ck_assert_uint_eq(n_lease_requests, 1);
}
END_TEST

START_TEST(directories_near_the_root_are_spread)
{
    const struct fs_properties properties = noted("");
    bool is_used[2] = { false, false };

    for (unsigned i = 0; i < 64 && !(is_used[0] && is_used[1]); i++) {
        const char name[] = { (char)('0' + i), '\0' };
        struct fs_info info;

        OK(fs_whole_mkdir(one, at(name), &properties, nullptr, &info));
        ck_assert_uint_eq(info.mode, S_IFDIR | 0750);
        is_used[info.shard] = true;
    }
    ck_assert(is_used[0] && is_used[1]);
}
END_TEST

START_TEST(the_map_follows_the_cluster)
{
    struct cluster_map *newest = node_world_get_map(&world);
    struct cluster_map *known;
    int64_t since_ms = 0;

    fs_whole_refresh_map(one);
    while ((known = fs_whole_map(one))->version < newest->version) {
        cluster_map_unref(known);
        keep_waiting(&since_ms);
    }
    ck_assert_uint_ge(known->feature_level, 2);
    cluster_map_unref(known);
    cluster_map_unref(newest);
}
END_TEST

/* ---------------------------------------------------------------- listings */

/* Assert the names of a page, each followed by a space, and then "$" at the end
 * of the listing. */
static void expect_page(struct fs_list_query query, const char *expected)
{
    struct fs_listing listing;
    char names[64] = "";
    char *end = names;

    query.directory = dir;
    OK(fs_whole_list(two, &query, &listing));
    for (size_t i = 0; i < listing.n_entries; i++) {
        end = stpcpy(stpcpy(end, listing.entries[i].name), " ");
    }
    (void)stpcpy(end, listing.is_end ? "$" : "");
    ck_assert_str_eq(names, expected);
    fs_listing_clear(&listing);
}

START_TEST(a_listing_is_in_byte_order)
{
    static const char *const names[] = { "b", "\xc3\xa4", "ab", "a", "B" };
    char too_long[1000] = "";
    struct fs_listing listing;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        (void)put(at(names[i]), 1, 0);
    }
    memset(too_long, 'a', sizeof too_long - 1);
    expect_page((struct fs_list_query){ .limit = 9 }, "B a ab b \xc3\xa4 $");
    expect_page((struct fs_list_query){ .from = "a", .limit = 2 }, "a ab ");
    expect_page((struct fs_list_query){ .prefix = "a", .limit = 2 }, "a ab $");
    expect_page((struct fs_list_query){ .from = too_long, .limit = 1 }, "ab ");
    expect_page((struct fs_list_query){ .prefix = too_long, .limit = 1 }, "$");
    FAILS(fs_whole_list(two, &(struct fs_list_query){ .directory = dir },
                        &listing),
          EINVAL);
}
END_TEST

START_TEST(a_listing_describes_files_of_all_shards)
{
    const struct fs_annotate note = { .properties = noted("annotation") };
    const struct fs_list_query query = { dir, nullptr, "f", 100,
                                         .annotation_max = 4 };
    uint64_t other = make_dir("other", 1);
    struct fs_listing listing;

    for (unsigned i = 0; i < 70; i++) {
        struct fs_name from = { i % 35 == 0 ? dir : other, "new" };
        struct fs_info info = put(from, i, i);
        char name[8];

        (void)snprintf(name, sizeof name, "f%02u", i);
        OK(fs_whole_annotate(one, info.ino, &note));
        OK(fs_whole_link(one, &info, at(name), ABSENT));
    }
    n_queries = 0;
    OK(fs_whole_list(two, &query, &listing));
    ck_assert_uint_eq(listing.n_entries, 70);
    ck_assert_uint_lt(n_queries, 10);
    for (unsigned i = 0; i < 70; i++) {
        const struct fs_list_entry *entry = &listing.entries[i];

        ck_assert_uint_eq(entry->info.size, i);
        ck_assert_uint_eq(entry->info.shard, i % 35 != 0);
        ck_assert_uint_eq(entry->info.content_version, FS_CONTENT_PUBLISHED);
        expect_note(&entry->info, "anno");
        ck_assert(entry->is_annotation_cut);
    }
    fs_listing_clear(&listing);
}
END_TEST

/* ----------------------------------------------------------------- changes */

START_TEST(removal_obeys_its_condition)
{
    struct fs_info old = put(at("f"), 1, 10);
    struct fs_info current = put(at("f"), 2, 10);

    (void)make_dir("d", 1);
    FAILS(fs_whole_remove(two, at("f"), unchanged(&old), nullptr), EUCLEAN);
    OK(fs_whole_remove(two, at("f"), unchanged(&current), nullptr));
    FAILS(fs_whole_remove(two, at("f"), unchanged(&current), nullptr), EUCLEAN);
    FAILS(fs_whole_remove(two, at("f"), ANY, nullptr), ENOENT);
    FAILS(fs_whole_remove(two, at("d"), ANY, nullptr), EISDIR);
}
END_TEST

START_TEST(many_names_are_removed_together)
{
    static char names[600][8];
    const char *list[600];

    for (unsigned i = 0; i < 600; i++) {
        (void)snprintf(names[i], sizeof names[i], "%u", i);
        list[i] = names[i];
        if (i % 51 == 50 || i == 255 || i == 599) {
            (void)put(at(names[i]), i, 1);
        }
    }
    (void)make_dir("d", 0);
    OK(fs_whole_remove_all(two, dir, list, 600));
    expect_page((struct fs_list_query){ .limit = 9 }, "d $");
    list[1] = "d";
    FAILS(fs_whole_remove_all(two, dir, list, 2), EISDIR);
}
END_TEST

/* `_i` is the shard of the source. */
START_TEST(links_obey_their_conditions)
{
    struct fs_name from = { make_dir("d", (uint32_t)_i), "source" };
    struct fs_info source = put(from, 1, 10);
    struct fs_info target = put(at("f"), 2, 10);

    FAILS(fs_whole_link(two, &source, at("f"), ABSENT), EUCLEAN);
    OK(fs_whole_link(two, &source, at("f"), unchanged(&target)));
    expect_file(at("f"), 1, 10);
    OK(fs_whole_link(two, &source, at("f"), ANY));
    FAILS(fs_whole_link(two, &source, at("f"), ABSENT), EUCLEAN);

    mount_write(source.ino, 3, 0, 1);
    FAILS(fs_whole_link(two, &source, at("h"), ANY), ESTALE);
}
END_TEST

START_TEST(rmdir_checks_the_annotation)
{
    uint64_t ino = make_dir("d", (uint32_t)_i);
    struct fs_info seen;

    OK(fs_whole_stat(one, ino, &seen));
    OK(annotate(two, ino, "", "keep"));
    FAILS(fs_whole_rmdir(one, at("d"), &seen), EUCLEAN);
    OK(annotate(two, ino, "keep", ""));
    (void)put((struct fs_name){ ino, "f" }, 1, 1);
    FAILS(fs_whole_rmdir(one, at("d"), &seen), ENOTEMPTY);
    OK(fs_whole_remove(two, (struct fs_name){ ino, "f" }, ANY, nullptr));
    OK(fs_whole_rmdir(one, at("d"), &seen));
    FAILS(fs_whole_rmdir(one, at("d"), nullptr), ENOENT);
}
END_TEST

START_TEST(an_annotation_is_swapped_with_the_mode)
{
    struct fs_annotate change = { .properties = noted("new"),
                                  .valid = FS_SET_MODE | FS_SET_GID };
    struct fs_info info = put(at("f"), 1, 10);

    change.properties.mode = 0604;
    change.properties.uid = 1;
    change.properties.gid = 2;
    FAILS(annotate(two, info.ino, "other", "new"), EUCLEAN);
    OK(fs_whole_annotate(two, info.ino, &change));
    FAILS(fs_whole_annotate(two, info.ino, &change), EUCLEAN);
    OK(fs_whole_lookup(one, at("f"), &info));
    expect_note(&info, "new");
    ck_assert_uint_eq(info.mode, S_IFREG | 0604);
    ck_assert_uint_eq(info.uid, 1000);
    ck_assert_uint_eq(info.gid, 2);
    ck_assert_uint_eq(info.content_version, FS_CONTENT_PUBLISHED);
    fs_info_clear(&info);
}
END_TEST

/* ----------------------------------------------------------------- mutexes */

constexpr unsigned N_THREADS = 6;
constexpr unsigned N_ROUNDS = 3;

/* Append a byte to the annotation of `dir`, which fails in a race. Returns NULL
 * after a failure. */
static void *extend_annotation(void *context)
{
    static const uint8_t bytes[N_THREADS * N_ROUNDS];
    struct client *client = context;
    int rc = 0;

    for (unsigned i = 0; rc == 0 && i < N_ROUNDS; i++) {
        struct fs_annotate change = { .valid = 0 };
        struct fs_mutex *mutex = nullptr;
        struct fs_info info = { .ino = 0 };

        rc = fs_whole_lock(client, dir, UINT64_MAX, true, &mutex);
        rc = rc != 0 ? rc : fs_whole_stat(client, dir, &info);
        change.expected = info.annotation;
        change.properties.annotation =
            (struct fs_annotation){ bytes, info.annotation.size + 1 };
        rc = rc != 0 ? rc : fs_whole_annotate(client, dir, &change);
        fs_info_clear(&info);
        fs_whole_unlock(mutex);
    }
    return rc == 0 ? context : nullptr;
}

START_TEST(a_mutex_excludes_threads_and_clients)
{
    pthread_t threads[N_THREADS];
    struct fs_mutex *other_slot;
    struct fs_info info;

    OK(fs_whole_lock(one, dir, 0, true, &other_slot));
    for (unsigned i = 0; i < N_THREADS; i++) {
        OK(pthread_create(&threads[i], nullptr, extend_annotation,
                          i % 2 == 0 ? one : two));
    }
    for (unsigned i = 0; i < N_THREADS; i++) {
        void *result;

        OK(pthread_join(threads[i], &result));
        ck_assert_ptr_nonnull(result);
    }
    fs_whole_unlock(other_slot);
    OK(fs_whole_stat(one, dir, &info));
    ck_assert_uint_eq(info.annotation.size, (size_t)N_THREADS * N_ROUNDS);
    fs_info_clear(&info);
}
END_TEST

struct finder {
    pthread_t thread;
    char name[8];
    uint64_t ino; /* 0: the name does not exist */
    bool was_wrong;
};

static void *keep_finding(void *context)
{
    struct finder *finder = context;

    for (unsigned i = 0; i < 50 || (!saw_batch && i < 2000); i++) {
        struct fs_info info;
        int rc = fs_whole_lookup(one, at(finder->name), &info);

        finder->was_wrong |=
            rc != (finder->ino != 0 ? 0 : -ENOENT) || info.ino != finder->ino;
        fs_info_clear(&info);
    }
    return nullptr;
}

START_TEST(concurrent_lookups_share_rpcs_and_get_their_own_results)
{
    struct finder finders[N_THREADS] = { 0 };

    for (unsigned i = 0; i < N_THREADS; i++) {
        (void)snprintf(finders[i].name, sizeof finders[i].name, "f%u", i);
        finders[i].ino = i > 0 ? put(at(finders[i].name), i, KIB).ino : 0;
    }
    saw_batch = false;
    for (unsigned i = 0; i < N_THREADS; i++) {
        OK(pthread_create(&finders[i].thread, nullptr, keep_finding,
                          &finders[i]));
    }
    for (unsigned i = 0; i < N_THREADS; i++) {
        OK(pthread_join(finders[i].thread, nullptr));
        ck_assert(!finders[i].was_wrong);
    }
    ck_assert(saw_batch);
}
END_TEST

START_TEST(a_removal_reports_whether_other_names_remain)
{
    bool has_siblings[2] = { false, false };

    (void)put(at("a"), 1, KIB);
    (void)put(at("b"), 2, KIB);
    OK(fs_whole_remove(one, at("a"), ANY, &has_siblings[0]));
    OK(fs_whole_remove(one, at("b"), ANY, &has_siblings[1]));
    ck_assert(has_siblings[0] && !has_siblings[1]);
}
END_TEST

/* The inode of a name in `dir` through client/api/fs.h, or 0. */
static uint64_t look_up(const char *name)
{
    struct fs_entry entry;

    return fs_lookup(mounted.client, dir, name, &entry) == 0 ? entry.ino : 0;
}

static nlink_t count_links(uint64_t ino)
{
    struct fs_attr attr;

    OK(fs_getattr(mounted.client, ino, &attr));
    return attr.stat.st_nlink;
}

/* With `_i`, the client changes enough names to lease the directory. */
START_TEST(one_client_may_mix_both_interfaces)
{
    struct client *client = mounted.client;
    struct fs_draft *draft = make_draft(client, dir, 1, 10);
    struct fs_created created;
    struct fs_info old;
    struct fs_info new;

    for (int i = 0; i < 20 * _i; i++) {
        OK(fs_symlink(&mounted, dir, "link", "target", &created.entry));
        OK(fs_unlink(client, dir, "link"));
    }
    OK(fs_create(&mounted, dir, "f", 0644, O_WRONLY, &created));
    OK(fs_write(&mounted, created.file, 0, "text", 4));
    OK(fs_close(created.file, nullptr, nullptr));
    OK(fs_whole_lookup(client, at("f"), &old));
    ck_assert_uint_eq(old.size, 4);

    ck_assert_uint_eq(look_up("g"), 0);
    ck_assert_uint_eq(count_links(old.ino), 1);
    OK(fs_whole_link(client, &old, at("g"), ABSENT));
    ck_assert_uint_eq(look_up("g"), old.ino);
    ck_assert_uint_eq(count_links(old.ino), 2);

    ck_assert_uint_eq(look_up("f"), old.ino);
    OK(publish(draft, at("f"), ANY, &new));
    ck_assert_uint_eq(look_up("f"), new.ino);
    ck_assert_uint_eq(count_links(old.ino), 1);

    OK(fs_whole_remove_all(client, dir, (const char *[]){ "g", "f" }, 2));
    ck_assert_uint_eq(look_up("f"), 0);
    fs_draft_free(draft);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("whole_names");
    TCase *calls = add_whole_case(suite);

    tcase_add_loop_test(calls, one_client_may_mix_both_interfaces, 0, 2);
    tcase_add_test(calls, a_walk_stops_at_the_last_directory);
    tcase_add_test(calls, one_query_finds_a_directory_of_another_shard);
    tcase_add_test(calls, invalid_names_and_annotations_are_refused);
    tcase_add_test(calls, publishing_does_not_evict_the_directory);
    tcase_add_loop_test(calls, a_cached_directory_shows_all_changes_at_once, 0,
                        2);
    tcase_add_loop_test(calls, a_cached_file_is_replaced_at_once, 0, 2);
    tcase_add_loop_test(calls, a_cached_file_is_removed_at_once, 0, 2);
    tcase_add_loop_test(calls, a_cached_file_is_annotated_at_once, 0, 2);
    tcase_add_loop_test(calls, a_file_shows_the_removal_of_its_other_name, 0,
                        2);
    tcase_add_test(calls, a_cached_file_shows_the_write_of_a_mount);
    tcase_add_test(calls, a_cached_file_shows_the_deferred_rename_of_a_mount);
    tcase_add_test(calls, a_reply_that_an_own_change_overtakes_is_not_cached);
    tcase_add_test(calls, only_the_second_read_of_a_file_requests_a_lease);
    tcase_add_test(calls, directories_near_the_root_are_spread);
    tcase_add_test(calls, the_map_follows_the_cluster);
    tcase_add_test(calls, a_listing_is_in_byte_order);
    tcase_add_test(calls, a_listing_describes_files_of_all_shards);
    tcase_add_test(calls, removal_obeys_its_condition);
    tcase_add_test(calls, many_names_are_removed_together);
    tcase_add_loop_test(calls, links_obey_their_conditions, 0, 2);
    tcase_add_loop_test(calls, rmdir_checks_the_annotation, 0, 2);
    tcase_add_test(calls, an_annotation_is_swapped_with_the_mode);
    tcase_add_test(calls, a_mutex_excludes_threads_and_clients);
    tcase_add_test(calls,
                   concurrent_lookups_share_rpcs_and_get_their_own_results);
    tcase_add_test(calls, a_removal_reports_whether_other_names_remain);
    return run_suite(suite);
}
