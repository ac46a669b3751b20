/* The cache of names against a shard's database. The test plays the leases. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/name_filter.h"
#include "common/clock.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read_names.h"
#include "storaged/meta/query/meta_read_range.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#include "client/inode/inode_name.h"
#include "client/name/name_impl.h"

constexpr unsigned ROOT = 1;
constexpr unsigned BATCH_MAX = 128;

static struct meta_fixture shard;
static struct inode_table *inodes;
static struct name_cache *cache;
static uint64_t dir;
static bool is_old_node;
static uint32_t page_max; /* names in one reply */
static unsigned n_rpcs;
static size_t n_fetched;           /* entries */
static size_t n_filtered;          /* names */
static void (*before_reply)(void); /* called once; may be NULL */

/* --------------------------------------------------------------- the shard */

typeof(meta_client_read_dir) __wrap_meta_client_read_dir;
typeof(meta_client_find_name) __wrap_meta_client_find_name;
typeof(meta_client_get_attrs) __wrap_meta_client_get_attrs;
typeof(meta_client_shard) __wrap_meta_client_shard;
typeof(meta_client_attr_is_partial) __wrap_meta_client_attr_is_partial;
typeof(meta_client_round_trip_ms) __wrap_meta_client_round_trip_ms;

size_t __wrap_meta_client_round_trip_ms(const struct meta_client *)
{
    return 0;
}

static void count_rpc(void)
{
    void (*hook)(void) = before_reply;

    n_rpcs++;
    before_reply = nullptr;
    if (hook != nullptr) {
        hook();
    }
}

static void grant(Gabion__ReadDirReply *page)
{
    page->is_shared = true;
    n_fetched += page->n_entry + page->n_changed;
    for (size_t i = 0; i < page->n_entry; i++) {
        if (page->entry[i]->attr != nullptr) {
            page->entry[i]->attr->is_shared = true;
        }
    }
}

int __wrap_meta_client_read_dir(struct meta_client *,
                                const Gabion__ReadDirRequest *query,
                                Gabion__ReadDirReply **ret_reply)
{
    Gabion__ReadDirRequest request = *query;

    request.limit = MIN(request.limit, page_max);
    ck_assert_int_eq((is_old_node ? meta_read_dir : meta_read_names)(
                         shard.reader, &request, ret_reply),
                     0);
    ck_assert_int_eq((*ret_reply)->error, 0);
    grant(*ret_reply);
    for (size_t i = 0; i < (*ret_reply)->n_subtree; i++) {
        grant((*ret_reply)->subtree[i]);
    }
    count_rpc();
    return 0;
}

/* Zeros if the name does not exist. */
static Gabion__Attr read_name(uint64_t parent, const char *name)
{
    const Gabion__LookupRequest request = { .parent = parent,
                                            .name = meta_fixture_bytes(name) };
    Gabion__Attr attr = { .ino = 0 };
    Gabion__AttrReply *reply;

    ck_assert_int_eq(meta_read_lookup(shard.reader, &request, &reply), 0);
    attr = reply->attr != nullptr ? *reply->attr : attr;
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return attr;
}

int __wrap_meta_client_find_name(struct meta_client *,
                                 const Gabion__LookupRequest *query,
                                 Gabion__AttrReply **ret_reply)
{
    Gabion__LookupRequest request = *query;
    Gabion__AttrReply *reply;

    request.range_limit = is_old_node ? 0 : MIN(request.range_limit, page_max);
    ck_assert_int_eq(meta_read_lookup(shard.reader, &request, &reply), 0);
    reply->is_shared = true;
    reply->cookie = is_old_node ? 0 : reply->cookie;
    if (reply->attr == nullptr && request.wants_next) {
        ck_assert_int_eq(meta_read_range(shard.reader, &request, reply), 0);
        n_filtered += reply->name_filter.len / NAME_FILTER_BYTES_PER_NAME;
    } else if (reply->attr == nullptr) {
        gabion__attr_reply__free_unpacked(reply, nullptr);
        reply = nullptr;
    }
    count_rpc();
    *ret_reply = reply;
    return reply != nullptr ? 0 : -ENOENT;
}

int __wrap_meta_client_get_attrs(struct meta_client *,
                                 uint64_t ino,
                                 uint64_t *also,
                                 size_t n,
                                 Gabion__AttrReply **ret_reply)
{
    Gabion__GetAttrRequest request = { .ino = ino, .n_also = n };

    request.also = also;
    ck_assert_int_eq(meta_read_attr(shard.reader, &request, ret_reply), 0);
    for (size_t i = 0; i < (*ret_reply)->n_also; i++) {
        (*ret_reply)->also[i]->is_shared = true;
    }
    count_rpc();
    return 0;
}

uint32_t __wrap_meta_client_shard(const struct meta_client *, uint64_t)
{
    return 0;
}

bool __wrap_meta_client_attr_is_partial(const struct meta_client *,
                                        uint64_t,
                                        const Gabion__Attr *attr)
{
    return attr->data_version == 0;
}

/* ----------------------------------------------------------------- fixture */

static int flush(void *, uint64_t)
{
    return 0;
}

static void set_up(void)
{
    struct name_cache_config config = { .flush = flush };

    meta_fixture_open(&shard);
    dir = meta_fixture_directory(&shard, ROOT, "d");
    ck_assert_int_eq(inode_table_new(1000, 4, &inodes), 0);
    inode_table_renew(inodes, 0, INT64_MAX);
    inode_table_extend_ownership(inodes, INT64_MAX);
    config.inodes = inodes;
    ck_assert_int_eq(name_cache_new(&config, &cache), 0);
    is_old_node = false;
    page_max = UINT32_MAX;
    n_filtered = 0;
    n_fetched = n_rpcs = 0;
}

static void tear_down(void)
{
    name_cache_free(cache);
    inode_table_free(inodes);
    meta_fixture_close(&shard);
}

/* Valid until the next call. */
static const char *name_of(unsigned number)
{
    static char name[16];

    (void)snprintf(name, sizeof name, "%u", number);
    return name;
}

/* Create files in one transaction, which is much faster than one for each. */
static void create_batch(uint64_t parent, unsigned first, unsigned n)
{
    char names[BATCH_MAX][16];
    Gabion__Create bodies[BATCH_MAX];
    Gabion__Op ops[BATCH_MAX];
    Gabion__Op *list[BATCH_MAX];
    Gabion__Batch batch = GABION__BATCH__INIT;

    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(names[i], sizeof names[i], "%s", name_of(first + i));
        gabion__create__init(&bodies[i]);
        bodies[i].parent = parent;
        bodies[i].name = meta_fixture_bytes(names[i]);
        bodies[i].ino = shard.next_ino++;
        bodies[i].mode = S_IFREG | 0644;
        gabion__op__init(&ops[i]);
        ops[i].session = shard.session;
        ops[i].acked = shard.sequence;
        ops[i].sequence = ++shard.sequence;
        ops[i].now_ns = shard.now_ns;
        ops[i].body_case = GABION__OP__BODY_CREATE;
        ops[i].create = &bodies[i];
        list[i] = &ops[i];
        batch.version = apply_version(&ops[i]);
    }
    batch.n_op = n;
    batch.op = list;
    meta_fixture_apply_batch(&shard, &batch);
}

static void fill(uint64_t parent, unsigned n)
{
    for (unsigned i = 0; i < n; i += BATCH_MAX) {
        create_batch(parent, i, MIN(n - i, BATCH_MAX));
    }
    ck_assert_uint_eq(meta_fixture_attr(&shard, parent).size, n);
}

/* stat(2), which must agree with the shard. Returns the inode, or 0. */
static uint64_t check_name(uint64_t parent, const char *name)
{
    struct name_query query = { .parent = parent,
                                .name = name,
                                .began = inode_table_now(inodes) };
    uint64_t ino = read_name(parent, name).ino;
    struct inode *inode;

    ck_assert_int_eq(name_fetch(cache, &query), ino != 0 ? 0 : -ENOENT);
    if (ino != 0) {
        ck_assert_uint_eq(query.target.ino, ino);
        ck_assert(query.attr_stamp != 0 || name_fetch_attr(cache, &query) == 0);
        ck_assert_int_eq(inode_get(inodes, ino, &inode), 0);
        inode_name_set(inode, parent, name);
    }
    return ino;
}

/* A whole listing, which must agree with the shard. */
static void check_listing(uint64_t parent)
{
    uint64_t after = 0;
    uint64_t n = 0;

    for (bool is_end = false; !is_end;) {
        Gabion__ReadDirReply *page;
        inode_stamp stamp;

        ck_assert_int_eq(name_fetch_page(cache, parent, after, NAME_PAGE_FIRST,
                                         &page, &stamp),
                         0);
        for (size_t i = 0; i < page->n_entry; i++, n++) {
            const Gabion__DirEntry *entry = page->entry[i];
            char name[16];

            (void)snprintf(name, sizeof name, "%.*s", (int)entry->name.len,
                           entry->name.data);
            ck_assert(entry->cookie > after &&
                      entry->ino == read_name(parent, name).ino);
            after = entry->cookie;
        }
        is_end = page->end;
        gabion__read_dir_reply__free_unpacked(page, nullptr);
    }
    ck_assert_uint_eq(n, meta_fixture_attr(&shard, parent).size);
}

/* Create the name at the shard, or remove it if it exists. */
static struct name_target toggle(const char *name)
{
    return meta_fixture_unlink(&shard, dir, name, false) == 0
               ? NAME_REMOVED
               : (struct name_target){ meta_fixture_file(&shard, dir, name),
                                       S_IFREG };
}

static void toggle_elsewhere(const char *name)
{
    (void)toggle(name);
    inode_recall(inodes, dir);
}

static void toggle_here(const char *name, bool is_leased)
{
    struct inode_change change;
    struct name_target target;

    inode_change_begin(inodes, dir, &change);
    target = toggle(name);
    inode_change_end(&change, nullptr);
    name_cache_note(cache, dir, name, target, &change, true);
    ck_assert(!is_leased || name_cache_put(cache, dir, name, target) == 0);
}

static void take_lease(void)
{
    inode_stamp granted = inode_table_now(inodes);

    ck_assert_int_eq(name_fetch_leased(cache, dir), 0);
    ck_assert_int_eq(name_cache_lease(cache, dir,
                                      meta_fixture_attr(&shard, dir).size,
                                      granted),
                     0);
}

/* ------------------------------------------------------------------- tests */

START_TEST(a_recall_costs_only_the_changed_names)
{
    fill(dir, 600);
    check_listing(dir);
    n_fetched = n_rpcs = 0;
    ck_assert_int_eq(meta_fixture_rename(&shard, dir, "1", dir, "2", 0), 0);
    toggle_elsewhere("new");
    for (unsigned i = 3; i < 700; i++) {
        (void)check_name(dir, name_of(i));
    }
    check_listing(dir);
    ck_assert_uint_eq(n_rpcs, 1);
    ck_assert_uint_eq(n_fetched, 3);
}
END_TEST

static void count_unpinned(void *context, uint64_t ino)
{
    *(unsigned *)context += ino != 0;
}

START_TEST(a_turn_costs_only_the_changed_names)
{
    unsigned n_unpinned = 0;

    fill(dir, 600);
    take_lease();
    toggle_here("mine", true);
    name_cache_release(cache, dir, count_unpinned, &n_unpinned);
    ck_assert_uint_eq(n_unpinned, 1);
    toggle_elsewhere("7");
    n_fetched = n_rpcs = 0;
    take_lease();
    ck_assert_uint_eq(check_name(dir, "7"), 0);
    check_listing(dir);
    ck_assert_uint_eq(n_rpcs, 1);
    ck_assert_uint_eq(n_fetched, 2);
    for (unsigned i = 0; i < 600; i++) {
        (void)check_name(dir, name_of(i));
    }
    ck_assert_msg(n_rpcs <= 3, "attributes come in batches");
}
END_TEST

START_TEST(own_changes_keep_the_copy_current)
{
    check_listing(dir);
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_uint_eq(check_name(dir, name_of(i)), 0);
        toggle_here(name_of(i), false);
    }
    ck_assert_uint_eq(n_rpcs, 1);
}
END_TEST

/* The log overflows after the change (0) or before it (1), or is lost (2). */
START_TEST(a_log_reports_all_changes_or_none)
{
    const ProtobufCBinaryData other = meta_fixture_bytes("other");

    fill(dir, 100);
    check_listing(dir);
    if (_i != 1) {
        toggle_elsewhere("5");
    }
    for (unsigned i = 0; _i < 2 && i < NAME_LOG_RECORDS; i++) {
        name_log_add(&shard.db->names, ROOT, &other);
    }
    if (_i == 2) {
        meta_fixture_reopen(&shard);
    }
    toggle_elsewhere("6");
    n_fetched = 0;
    check_listing(dir);
    ck_assert_uint_eq(n_fetched, _i == 1 ? 1 : 98);
}
END_TEST

START_TEST(a_new_leader_costs_a_walk_one_page)
{
    fill(dir, 1000);
    check_listing(dir);
    n_rpcs = 0;
    for (unsigned i = 0; i < 1000; i++) {
        if (i == 600) {
            meta_fixture_reopen(&shard);
            inode_recall_all(inodes, 0);
        }
        (void)check_name(dir, name_of(i));
    }
    ck_assert_uint_le(n_rpcs, 3);
}
END_TEST

static void remove_here(void)
{
    toggle_here("0", false);
}

static void remove_and_list(void)
{
    toggle_elsewhere("0");
    check_listing(dir);
}

/* The late reply is a page, or from 2 on that of a Lookup. */
START_TEST(a_late_reply_brings_no_name_back)
{
    struct name_query query = { .parent = dir,
                                .name = "0",
                                .began = inode_table_now(inodes) };
    int rc;

    fill(dir, 1);
    name_dir_use(cache, dir)->n_reported = _i < 2 ? 0 : 1000000;
    before_reply = _i % 2 == 0 ? remove_here : remove_and_list;
    rc = name_fetch(cache, &query);
    ck_assert(rc == 0 || rc == -ENOENT);
    ck_assert_uint_eq(name_cache_hint(cache, dir, "0"), 0);
    ck_assert_uint_eq(check_name(dir, "0"), 0);
}
END_TEST

START_TEST(a_refused_change_leaves_no_name)
{
    fill(dir, 100);
    take_lease();
    ck_assert_int_eq(
        name_cache_put(cache, dir, "lost", (struct name_target){ 9, S_IFREG }),
        0);
    name_cache_release(cache, dir, nullptr, nullptr);
    name_cache_discard(cache, _i == 0 ? dir : NAME_CACHE_ALL);
    ck_assert_uint_eq(check_name(dir, "lost"), 0);
}
END_TEST

/* The attributes of about 5,000 names fit. */
START_TEST(a_directory_larger_than_the_cache_needs_few_rpcs)
{
    const unsigned n = 14000;

    fill(dir, n);
    take_lease();
    for (unsigned i = 0; i < 1000; i++) {
        ck_assert_uint_eq(check_name(dir, name_of(n + i)), 0);
    }
    ck_assert_uint_le(n_rpcs, 15);
    for (unsigned i = 0; i < n; i++) {
        ck_assert_uint_ne(check_name(dir, name_of(i)), 0);
    }
    ck_assert_ptr_nonnull(name_dir_find(cache, dir)->filter);
    ck_assert_uint_le(n_rpcs, n / 20);
    ck_assert_uint_le(cache->size, cache->config.size_max);
}
END_TEST

/* A new name that sorts next to a random one of the `n` from fill(). */
static const char *scattered_name(unsigned number, unsigned n)
{
    static char name[32];

    (void)snprintf(name, sizeof name, "%u.%u", (unsigned)(hash_u64(number) % n),
                   number);
    return name;
}

START_TEST(creating_in_turns_fetches_each_filter_once)
{
    const unsigned n = 10000;

    fill(dir, n);
    take_lease();
    n_fetched = n_rpcs = 0;
    for (unsigned i = 0; i < 1000; i++) {
        if (i % 100 == 99) {
            name_cache_release(cache, dir, nullptr, nullptr);
            toggle_elsewhere(scattered_name(n + i, n));
            take_lease();
            ck_assert_uint_ne(check_name(dir, scattered_name(n + i, n)), 0);
        }
        ck_assert_uint_eq(check_name(dir, scattered_name(i, n)), 0);
        toggle_here(scattered_name(i, n), true);
    }
    ck_assert_uint_le(n_rpcs, 50);
    ck_assert_uint_le(n_fetched, 1010);
    ck_assert_uint_le(n_filtered, n + 1010);
}
END_TEST

/* The ranges fit into the cache (0) or do not (1). */
START_TEST(filters_follow_a_directory_that_grows)
{
    const unsigned n = 3000;

    cache->config.size_max = _i == 0 ? 32768 : 4096;
    page_max = 256;
    take_lease();
    check_listing(dir);
    for (unsigned i = 0; i < n; i++) {
        if (i % 100 == 0) {
            name_cache_release(cache, dir, nullptr, nullptr);
            take_lease();
        }
        ck_assert_uint_eq(check_name(dir, scattered_name(i, n)), 0);
        toggle_here(scattered_name(i, n), true);
    }
    ck_assert_uint_le(n_rpcs, _i == 0 ? n / 20 : n);
    ck_assert_uint_le(cache->size, cache->config.size_max);
    for (unsigned i = 0; i < n; i++) {
        ck_assert_uint_ne(check_name(dir, scattered_name(i, n)), 0);
    }
}
END_TEST

START_TEST(the_bits_of_a_filter_never_change)
{
    const uint8_t expected[5] = { 0x32, 0x08, 0x44, 0x81, 0x00 };
    uint8_t filter[sizeof expected] = { 0 };

    name_filter_add(filter, sizeof filter, name_filter_hash("123456789", 9));
    ck_assert_mem_eq(filter, expected, sizeof filter);
}
END_TEST

static void empty_cache(size_t size_max)
{
    struct name_cache_config config = cache->config;

    config.size_max = size_max;
    name_cache_free(cache);
    ck_assert_int_eq(name_cache_new(&config, &cache), 0);
    n_fetched = n_rpcs = 0;
}

static void check_random_names(unsigned from, unsigned to, unsigned n)
{
    for (unsigned i = from; i < to; i++) {
        (void)check_name(dir, name_of((unsigned)(hash_u64(i) % n)));
    }
}

START_TEST(the_order_of_lookups_decides_what_is_prefetched)
{
    const unsigned n = 20000;

    fill(dir, n);
    check_random_names(0, 500, n);
    ck_assert_uint_le(n_fetched, NAME_PAGE_FIRST + 500);
    check_random_names(500, 1000, n);
    n_fetched = 0;
    check_random_names(1000, 3000, n);
    ck_assert_msg(n_fetched < 2000, "pages displace each other");

    empty_cache(SIZE_MAX);
    check_random_names(0, 3000, n);
    ck_assert_msg(n_rpcs < n / 30, "a directory that fits is not loaded");

    empty_cache(SIZE_MAX);
    for (unsigned i = 0; i < 1000; i++) {
        (void)check_name(dir, name_of(5000 + i));
        (void)check_name(dir, name_of(10000 + i));
        (void)check_name(dir, name_of(19000 - i));
    }
    ck_assert_uint_le(n_rpcs, 25);
    check_listing(dir);
}
END_TEST

START_TEST(a_walk_fetches_many_directories_at_once)
{
    for (unsigned i = 0; i < 10; i++) {
        uint64_t middle = meta_fixture_directory(&shard, dir, name_of(i));

        for (unsigned j = 0; j < 10; j++) {
            fill(meta_fixture_directory(&shard, middle, name_of(j)), 5);
        }
    }
    check_listing(dir);
    ck_assert_msg(n_fetched == 10, "one listing is no walk");
    for (unsigned i = 0; i < 10; i++) {
        uint64_t middle = check_name(dir, name_of(i));

        check_listing(middle);
        for (unsigned j = 0; j < 10; j++) {
            check_listing(check_name(middle, name_of(j)));
        }
    }
    ck_assert_uint_le(n_rpcs, 12);
    ck_assert_uint_eq(n_fetched, 610);
}
END_TEST

static void list_second_child(void)
{
    check_listing(check_name(dir, name_of(1)));
}

START_TEST(concurrent_walkers_fetch_the_subtrees_once)
{
    for (unsigned i = 0; i < 100; i++) {
        fill(meta_fixture_directory(&shard, dir, name_of(i)), i < 10 ? 10 : 0);
    }
    check_listing(dir);
    n_fetched = 0;
    before_reply = list_second_child;
    check_listing(check_name(dir, name_of(0)));
    ck_assert_uint_eq(n_fetched, 100 + 10);
}
END_TEST

static void look_up_another(void)
{
    int64_t until_ms = name_dir_find(cache, dir)->usage.loading_until_ms;

    ck_assert_int_gt(until_ms, 0);
    ck_assert_uint_ne(check_name(dir, "1"), 0);
    ck_assert_int_ge(clock_mono_ms(), until_ms);
}

START_TEST(a_lookup_waits_a_while_for_the_page_of_another)
{
    fill(dir, 10);
    before_reply = look_up_another;
    ck_assert_uint_ne(check_name(dir, name_of(0)), 0);
    ck_assert_int_eq(name_dir_find(cache, dir)->usage.loading_until_ms, 0);
}
END_TEST

START_TEST(a_subtree_omits_a_leased_directory_without_a_recall)
{
    Gabion__TakeLease take = GABION__TAKE_LEASE__INIT;
    const Gabion__ReadDirRequest request = { .ino = dir,
                                             .limit = 9,
                                             .plus = true,
                                             .subtree_limit = 99,
                                             .also = &take.ino,
                                             .n_also = 1 };
    uint64_t unleased = meta_fixture_directory(&shard, dir, "a");
    Gabion__ReadDirReply *reply;

    take.ino = meta_fixture_directory(&shard, dir, "b");
    ck_assert_int_eq(
        meta_fixture_run(&shard, GABION__OP__BODY_TAKE_LEASE, &take)->error, 0);
    ck_assert_int_eq(meta_read_names(shard.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->n_subtree, 1);
    ck_assert_uint_eq(reply->subtree[0]->attr->ino, unleased);
    ck_assert_uint_eq(meta_reader_take_conflict(shard.reader).ino, 0);
    gabion__read_dir_reply__free_unpacked(reply, nullptr);
}
END_TEST

/* With and without a log of changes, with and without eviction, and from 4 on
 * with short replies. */
START_TEST(random_steps_agree_with_the_shard)
{
    bool is_leased = false;

    is_old_node = _i % 2 == 1;
    cache->config.size_max = _i % 4 < 2 ? SIZE_MAX : 8192;
    page_max = _i < 4 ? UINT32_MAX : 3;
    fill(dir, 100);
    for (uint64_t i = 0; i < 3000; i++) {
        uint64_t step = hash_u64(i) % 32;
        const char *name = name_of((unsigned)(hash_u64(~i) % 140));

        if (step == 0 && is_leased) {
            name_cache_release(cache, dir, nullptr, nullptr);
        } else if (step == 0) {
            take_lease();
        } else if (step == 1) {
            check_listing(dir);
        } else if (step < 6 && !is_leased) {
            toggle_elsewhere(name);
        } else if (step < 10) {
            toggle_here(name, is_leased);
        } else {
            (void)check_name(step == 10 ? ROOT : dir, name);
        }
        is_leased ^= step == 0;
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("name_cache");
    TCase *tcase = tcase_create("name_cache");

    tcase_set_timeout(tcase, 200);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_recall_costs_only_the_changed_names);
    tcase_add_test(tcase, a_turn_costs_only_the_changed_names);
    tcase_add_test(tcase, own_changes_keep_the_copy_current);
    tcase_add_loop_test(tcase, a_log_reports_all_changes_or_none, 0, 3);
    tcase_add_loop_test(tcase, a_late_reply_brings_no_name_back, 0, 4);
    tcase_add_loop_test(tcase, a_refused_change_leaves_no_name, 0, 2);
    tcase_add_test(tcase, a_directory_larger_than_the_cache_needs_few_rpcs);
    tcase_add_test(tcase, a_walk_fetches_many_directories_at_once);
    tcase_add_test(tcase, concurrent_walkers_fetch_the_subtrees_once);
    tcase_add_test(tcase, a_lookup_waits_a_while_for_the_page_of_another);
    tcase_add_test(tcase, a_subtree_omits_a_leased_directory_without_a_recall);
    tcase_add_loop_test(tcase, random_steps_agree_with_the_shard, 0, 8);
    tcase_add_test(tcase, creating_in_turns_fetches_each_filter_once);
    tcase_add_loop_test(tcase, filters_follow_a_directory_that_grows, 0, 2);
    tcase_add_test(tcase, the_bits_of_a_filter_never_change);
    tcase_add_test(tcase, the_order_of_lookups_decides_what_is_prefetched);
    tcase_add_test(tcase, a_new_leader_costs_a_walk_one_page);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
