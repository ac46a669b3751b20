/* client/api/fs_whole.h: listings whose subdirectories are in other shards. */
#include "proto/wire.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/meta/meta_client.h"
#include "client/name/inspect_cache.h"

static unsigned n_queries;
static void (*after_reply)(void); /* runs once */

typeof(meta_client_inspect_all) __real_meta_client_inspect_all;
typeof(meta_client_inspect_all) __wrap_meta_client_inspect_all;

int __wrap_meta_client_inspect_all(struct meta_client *client,
                                   Gabion__InodeQuery *queries,
                                   size_t n,
                                   Gabion__InodeInfo **ret_infos)
{
    void (*hook)(void) = after_reply;
    int rc = __real_meta_client_inspect_all(client, queries, n, ret_infos);

    n_queries++;
    after_reply = nullptr;
    if (hook != nullptr) {
        hook();
    }
    return rc;
}

/* fs_list_query.needs_info */
static bool needs_all(void *, const char *, mode_t)
{
    return true;
}

/* The size of the only subdirectory, in a listing by `one`. */
static uint64_t listed_size(void)
{
    const struct fs_list_query query = { .directory = dir,
                                         .limit = 9,
                                         .needs_info = needs_all };
    struct fs_listing listing;
    uint64_t size;

    n_queries = 0;
    OK(fs_whole_list(one, &query, &listing));
    ck_assert_uint_eq(listing.n_entries, 1);
    size = listing.entries[0].info.size;
    fs_listing_clear(&listing);
    return size;
}

static struct fs_name remote_file;

static void remove_remote_file(void)
{
    OK(fs_whole_remove(one, remote_file, ANY, nullptr));
}

/* Add the file. The removal of another one invalidates what that has cached. */
static void put_uncached(void)
{
    const struct fs_name other = { remote_file.parent, "other" };

    (void)put(remote_file, 1, 1);
    (void)put(other, 1, 1);
    OK(fs_whole_remove(one, other, ANY, nullptr));
}

/* `_i` selects how the directory becomes empty. */
START_TEST(a_repeated_listing_needs_no_other_shard_until_a_removal)
{
    int64_t since_ms = 0;

    remote_file = (struct fs_name){ make_dir("d", 1), "f" };
    ck_assert_uint_eq(listed_size(), 0);
    put_uncached();
    do {
        keep_waiting(&since_ms);
        ck_assert_uint_eq(listed_size(), 1);
    } while (n_queries > 0);
    if (_i == 0) {
        remove_remote_file();
    } else if (_i == 1) {
        OK(fs_unlink(mounted.client, remote_file.parent, "f"));
    } else {
        OK(fs_whole_remove_all(_i == 2 ? one : two, remote_file.parent,
                               &remote_file.name, 1));
    }
    ck_assert_uint_eq(listed_size(), 0);
}
END_TEST

START_TEST(a_listed_size_that_an_own_removal_overtakes_is_not_cached)
{
    remote_file = (struct fs_name){ make_dir("d", 1), "f" };
    put_uncached();
    (void)listed_size(); /* the next one requests a lease */
    after_reply = remove_remote_file;
    (void)listed_size();
    ck_assert_uint_eq(listed_size(), 0);
}
END_TEST

START_TEST(the_first_listing_after_an_own_write_needs_no_other_shard)
{
    int64_t since_ms = 0;

    remote_file = (struct fs_name){ make_dir("d", 1), "f" };
    do {
        keep_waiting(&since_ms);
        (void)put(remote_file, 1, 1);
        ck_assert_uint_eq(listed_size(), 1);
        OK(fs_whole_remove(_i == 0 ? one : two, remote_file, ANY, nullptr));
    } while (n_queries > 0);
    ck_assert_uint_eq(listed_size(), 0);
}
END_TEST

START_TEST(reading_ahead_omits_only_the_pages_that_fail)
{
    const struct fs_list_query query = { .limit = 9, .wants_directory = true };
    const uint64_t inos[] = { make_dir("gone", 1), make_dir("full", 1),
                              make_dir("empty", 0) };
    struct fs_listing pages[3] = { { 0 } };
    int64_t since_ms = 0;

    (void)put((struct fs_name){ inos[1], "f" }, 1, 1);
    OK(fs_whole_rmdir(one, at("gone"), nullptr));
    do {
        keep_waiting(&since_ms);
        fs_listing_clear(&pages[1]);
        fs_listing_clear(&pages[2]);
        fs_whole_list_ahead(two, &query, inos, 3, pages);
        ck_assert_ptr_null(pages[0].entries);
    } while (pages[1].entries == nullptr || pages[2].entries == nullptr);
    for (size_t i = 1; i < 3; i++) {
        ck_assert_uint_eq(pages[i].directory.ino, inos[i]);
        ck_assert_uint_eq(pages[i].n_entries, i == 1);
        fs_listing_clear(&pages[i]);
    }
}
END_TEST

/* Query a directory and grant any lease. Returns whether one was requested. */
static bool requests_lease(struct inspect_cache *cache, uint64_t ino)
{
    Gabion__InodeQuery query = { .ino = ino,
                                 .name = wire_text(INSPECT_CACHE_SELF) };
    Gabion__InodeInfo info = GABION__INODE_INFO__INIT;
    Gabion__Attr attr = GABION__ATTR__INIT;

    attr.ino = ino;
    attr.size = ino % 2;
    attr.is_shared = true;
    info.attr = &attr;
    ck_assert_ptr_null(inspect_cache_find(cache, &query));
    if (query.wants_lease) {
        inspect_cache_put(cache, &query, &info, 1);
    }
    return query.wants_lease;
}

START_TEST(each_of_many_directories_pauses_after_a_lost_lease)
{
    struct inode_table *inodes; /* has no term, so each lease is lost */
    struct inspect_cache *cache;
    unsigned n_requests[3] = { 0 };

    OK(inode_table_new(0, 0, &inodes));
    OK(inspect_cache_new(inodes, CACHE_SIZE, &cache));
    for (size_t pass = 0; pass < 3; pass++) {
        for (uint64_t ino = 1; ino <= 1000; ino++) {
            n_requests[pass] += requests_lease(cache, ino);
        }
    }
    ck_assert_uint_eq(n_requests[0], 0);
    ck_assert_uint_eq(n_requests[1], 1000);
    ck_assert_uint_eq(n_requests[2], 0);
    inspect_cache_free(cache);
    inode_table_free(inodes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("whole_spread");
    TCase *calls = add_whole_case(suite);

    tcase_add_loop_test(
        calls, a_repeated_listing_needs_no_other_shard_until_a_removal, 0, 4);
    tcase_add_test(calls,
                   a_listed_size_that_an_own_removal_overtakes_is_not_cached);
    tcase_add_loop_test(
        calls, the_first_listing_after_an_own_write_needs_no_other_shard, 0, 2);
    tcase_add_test(calls, reading_ahead_omits_only_the_pages_that_fail);
    tcase_add_test(calls, each_of_many_directories_pauses_after_a_lost_lease);
    return run_suite(suite);
}
