/* client/api/fs_whole.h: listings whose subdirectories are in other shards. */
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/meta/meta_client.h"

static unsigned n_queries;
static void (*after_reply)(void); /* runs once */

__typeof__(meta_client_inspect_all) __real_meta_client_inspect_all;
__typeof__(meta_client_inspect_all) __wrap_meta_client_inspect_all;

int __wrap_meta_client_inspect_all(struct meta_client *client,
                                   Gabion__InodeQuery *queries,
                                   size_t n,
                                   Gabion__InodeInfo **ret_infos)
{
    void (*hook)(void) = after_reply;
    int rc = __real_meta_client_inspect_all(client, queries, n, ret_infos);

    n_queries++;
    after_reply = NULL;
    if (hook != NULL) {
        hook();
    }
    return rc;
}

/* fs_list_query.needs_info */
static bool needs_all(void *context, const char *name, mode_t type)
{
    (void)context;
    (void)name;
    (void)type;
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
    OK(fs_whole_remove(one, remote_file, ANY, NULL));
}

/* `_i` selects how the directory becomes empty. */
START_TEST(a_repeated_listing_needs_no_other_shard_until_a_removal)
{
    int64_t since_ms = 0;

    remote_file = (struct fs_name){ make_dir("d", 1), "f" };
    ck_assert_uint_eq(listed_size(), 0);
    do {
        keep_waiting(&since_ms);
        (void)put(remote_file, 1, 1);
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
    (void)put(remote_file, 1, 1);
    after_reply = remove_remote_file;
    (void)listed_size();
    ck_assert_uint_eq(listed_size(), 0);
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
    return run_suite(suite);
}
