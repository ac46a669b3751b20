/* The inode table: life, what may be kept of an answer, removals and opens;
 * name hints. */
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include <check.h>

#include "common/clock.h"
#include "tests/run_suite.h"

#include "client/inode/inode.h"
#include "client/inode/inode_name.h"

#define ATTR_MS 60000

static struct inode_table *table;
static struct inode *inode;

static void set_up(void)
{
    ck_assert_int_eq(inode_table_new(ATTR_MS, 4, &table), 0);
    ck_assert_int_eq(inode_get(table, 7, &inode), 0);
    inode_table_renew(table, 0, INT64_MAX);
}

static void tear_down(void)
{
    inode_table_free(table);
}

static Gabion__Attr some_attr(uint64_t version)
{
    Gabion__Attr attr = GABION__ATTR__INIT;

    attr.ino = 7;
    attr.mode = S_IFREG | 0644;
    attr.nlink = 1;
    attr.is_shared = true;
    attr.data_version = version;
    return attr;
}

static bool is_fresh(uint64_t *ret_version)
{
    Gabion__Attr attr;
    bool fresh = inode_attr(inode, &attr);

    *ret_version = fresh ? attr.data_version : 0;
    return fresh;
}

START_TEST(inode_lives_while_anybody_has_it)
{
    ck_assert_ptr_null(inode_find(table, 8));
    ck_assert_ptr_eq(inode_find(table, 7), inode);
    inode_put(inode);
    inode_lookup_add(inode);
    inode_lookup_add(inode);
    inode_put(inode); /* the kernel's two are left */
    inode_forget(table, 7, 1);
    ck_assert_ptr_eq(inode_find(table, 7), inode);
    inode_put(inode);
    inode_forget(table, 7, 1);
    ck_assert_ptr_null(inode_find(table, 7));
    inode_forget(table, 7, 1); /* of what is not known: nothing happens */
}
END_TEST

START_TEST(many_inodes_are_found)
{
    for (uint64_t ino = 100; ino < 20100; ino++) {
        struct inode *one;

        ck_assert_int_eq(inode_get(table, ino, &one), 0);
        ck_assert_uint_eq(inode_number(one), ino);
    }
    for (uint64_t ino = 100; ino < 20100; ino++) {
        struct inode *one = inode_find(table, ino);

        ck_assert_ptr_nonnull(one);
        inode_put(one);
        inode_put(one);
        ck_assert_ptr_null(inode_find(table, ino));
    }
}
END_TEST

START_TEST(answer_is_kept_when_nothing_happened)
{
    inode_stamp request_stamp = inode_table_now(table);
    Gabion__Attr attr = some_attr(3);
    uint64_t version;

    ck_assert(!is_fresh(&version));
    ck_assert_uint_eq(inode_info(inode).mode, 0);
    ck_assert(inode_cache_attr(inode, request_stamp, &attr));
    ck_assert(is_fresh(&version));
    ck_assert_uint_eq(version, 3);
    ck_assert_uint_eq(inode_info(inode).mode, S_IFREG | 0644);
    inode_put(inode);
}
END_TEST

START_TEST(answer_is_dropped_when_a_change_overlapped)
{
    Gabion__Attr old = some_attr(3);
    Gabion__Attr new = some_attr(4);
    struct inode_change change;
    inode_stamp before = inode_table_now(table);
    inode_stamp during;
    uint64_t version;

    inode_change_begin(table, 7, &change);
    during = inode_table_now(table);
    ck_assert(!inode_cache_attr(inode, before, &old));
    ck_assert(!inode_cache_attr(inode, during, &old));
    ck_assert(!inode_is_untouched(table, 7, during));
    inode_change_end(&change, &new);
    ck_assert(!inode_cache_attr(inode, before, &old));
    ck_assert(!inode_cache_attr(inode, during, &old));
    ck_assert(is_fresh(&version));
    ck_assert_uint_eq(version, 4);
    ck_assert(inode_cache_attr(inode, inode_table_now(table), &new));
    inode_put(inode);
}
END_TEST

START_TEST(answer_does_not_replace_that_to_a_later_question)
{
    Gabion__Attr old = some_attr(3);
    Gabion__Attr new = some_attr(3);
    Gabion__Attr kept;
    inode_stamp first = inode_table_now(table);
    inode_stamp second = inode_table_now(table);

    new.mode = S_IFREG | 0600; /* by another mount */
    ck_assert(inode_cache_attr(inode, second, &new));
    ck_assert(!inode_cache_attr(inode, first, &old));
    ck_assert(inode_attr(inode, &kept));
    ck_assert_uint_eq(kept.mode, new.mode);
    ck_assert_msg(inode_cache_attr(inode, second, &new), "it is not older");
    inode_put(inode);
}
END_TEST

START_TEST(overlapping_changes_leave_nothing_fresh)
{
    Gabion__Attr attr = some_attr(4);
    struct inode_change one;
    struct inode_change two;
    uint64_t version;

    inode_change_begin(table, 7, &one);
    inode_change_begin(table, 7, &two);
    inode_change_end(&two, &attr);
    ck_assert(!is_fresh(&version));
    inode_change_end(&one, &attr);
    ck_assert(!is_fresh(&version));
    inode_put(inode);
}
END_TEST

START_TEST(change_of_unknown_outcome_leaves_nothing_fresh)
{
    Gabion__Attr attr = some_attr(4);
    struct inode_change change;
    uint64_t version;

    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    inode_change_begin(table, 7, &change);
    inode_change_end(&change, NULL);
    ck_assert(!is_fresh(&version));
    inode_put(inode);
}
END_TEST

START_TEST(changes_outlive_being_forgotten)
{
    struct inode_change change;
    inode_stamp request_stamp = inode_table_now(table);

    ck_assert(inode_is_untouched(table, 99, request_stamp));
    inode_change_begin(table, 99, &change);
    inode_change_end(&change, NULL);
    ck_assert_ptr_null(inode_find(table, 99));
    ck_assert(!inode_is_untouched(table, 99, request_stamp));
    ck_assert(inode_is_untouched(table, 99, inode_table_now(table)));
    inode_put(inode);
}
END_TEST

/* An inode_invalidate that counts; the kernel knows the inode the second time.
 */
static int count_invalidation(void *context, uint64_t ino)
{
    unsigned *n = context;

    ck_assert_uint_eq(ino, 7);
    return ++*n == 1 ? -ENOENT : 0;
}

/* rm -r would fetch the rest of a listing again and again. */
START_TEST(forgotten_changes_do_not_outdate_the_next_inodes)
{
    inode_stamp listed = inode_table_now(table);

    for (uint64_t ino = 100; ino < 10100; ino++) {
        struct inode_change change;

        ck_assert(inode_is_untouched(table, ino, listed));
        inode_change_begin(table, ino, &change);
        inode_change_end(&change, NULL);
        ck_assert(!inode_is_untouched(table, ino, listed));
    }
    inode_put(inode);
}
END_TEST

/* Numbers that are far apart, as in two slots, can have the same hash. */
START_TEST(inodes_with_one_hash_keep_their_own_changes)
{
    const uint64_t inos[] = { 99, 99 + (1u << 20), 99 + (2u << 20) };
    inode_stamp listed = inode_table_now(table);

    for (size_t i = 0; i < 3; i++) {
        struct inode_change change;

        ck_assert(i == 2 || inode_is_untouched(table, inos[i], listed));
        inode_change_begin(table, inos[i], &change);
        inode_change_end(&change, NULL);
        for (size_t changed = 0; changed <= i; changed++) {
            ck_assert(!inode_is_untouched(table, inos[changed], listed));
        }
    }
    inode_put(inode);
}
END_TEST

START_TEST(the_kernel_caches_attributes_again_after_a_move)
{
    Gabion__Attr attr = some_attr(3);

    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    inode_name_set_moving(table, 7, true);
    ck_assert_int_eq(inode_export_attr(inode, &attr), 0);
    inode_name_set_moving(table, 7, false);
    ck_assert_int_gt(inode_export_attr(inode, &attr), 0);
    inode_put(inode);
}
END_TEST

START_TEST(attributes_are_fresh_only_under_a_lease)
{
    Gabion__Attr attr = some_attr(1);
    uint64_t version;

    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    inode_table_renew(table, 0, clock_boot_ms());
    ck_assert_msg(!is_fresh(&version), "the term is over");
    ck_assert_int_eq(inode_export_attr(inode, &attr), 0);
    inode_table_renew(table, 0, INT64_MAX);
    ck_assert(is_fresh(&version));
    attr.is_shared = false;
    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    ck_assert(!is_fresh(&version));
    inode_put(inode);
}
END_TEST

START_TEST(a_recall_may_overtake_the_answer_that_it_is_about)
{
    Gabion__Attr attr = some_attr(1);
    inode_stamp request_stamp = inode_table_now(table);
    uint64_t version;

    inode_put(inode);
    inode_recall(table, 7);
    ck_assert(!inode_is_unchanged(table, 7, request_stamp, request_stamp));
    ck_assert(inode_is_unchanged(table, 8, request_stamp, request_stamp));
    ck_assert_int_eq(inode_get(table, 7, &inode), 0);
    ck_assert(inode_cache_attr(inode, request_stamp, &attr));
    ck_assert(!is_fresh(&version));
    inode_recall_all(table, 0);
    ck_assert(!inode_is_unchanged(table, 8, request_stamp, request_stamp));
    inode_put(inode);
}
END_TEST

START_TEST(the_kernel_forgets_attributes_with_their_lease)
{
    Gabion__Attr attr = some_attr(1);

    inode_table_extend_ownership(table, INT64_MAX);
    for (unsigned how = 0; how < 3; how++) {
        unsigned n = 0;

        inode_table_set_kernel(table, count_invalidation, NULL, &n);
        ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
        ck_assert_int_gt(inode_export_attr(inode, &attr), 0);
        if (how == 0) {
            inode_recall(table, 7);
        } else if (how == 1) {
            inode_recall_all(table, 0);
        } else {
            inode_own(inode, &attr, false);
            ck_assert(inode_disown(table, 7));
        }
        ck_assert_uint_gt(n, 0);
        ck_assert_int_eq(inode_export_attr(inode, &attr), 0);
    }
    inode_put(inode);
}
END_TEST

START_TEST(names_that_the_kernel_has_are_waited_out)
{
    int64_t before_ms = clock_mono_ms();
    int64_t ms = inode_export_name(inode, 7, inode_table_now(table), true);

    ck_assert_int_gt(ms, 0);
    ck_assert_int_eq(inode_export_name(inode, 7, inode_table_now(table), false),
                     0);
    inode_recall(table, 7);
    ck_assert_int_eq(inode_export_name(inode, 7, inode_table_now(table), true),
                     0);
    inode_await_names(table, 7);
    ck_assert_int_gt(clock_mono_ms(), before_ms + ms);
    inode_put(inode);
}
END_TEST

START_TEST(an_owned_inode_is_used_alone_until_names_are_waited_for)
{
    Gabion__Attr attr = some_attr(1);

    ck_assert(!inode_is_used_alone(inode));
    inode_table_extend_ownership(table, INT64_MAX);
    inode_own(inode, &attr, false);
    inode_await_names(table, 7);
    ck_assert(inode_is_used_alone(inode));
    while (inode_is_used_alone(inode)) { /* a stall can outlast the name */
        ck_assert_int_gt(
            inode_export_name(inode, 7, inode_table_now(table), false), 0);
        inode_await_names(table, 7);
    }
    ck_assert(inode_info(inode).is_owned);
    inode_put(inode);
}
END_TEST

START_TEST(waits_for_the_names_of_a_path_overlap)
{
    struct inode *below;

    ck_assert_int_eq(inode_get(table, 8, &below), 0);
    inode_recall(table, 8); /* the kernel has none of its names */
    inode_put(below);
    ck_assert_int_eq(inode_get(table, 9, &below), 0);

    int64_t before_ms = clock_mono_ms();
    int64_t ms = inode_export_name(below, 7, inode_table_now(table), true);

    ck_assert_int_gt(ms, 0);
    inode_recall(table, 7);
    /* After a stall, the recall may have had nothing to wait for. */
    ck_assert(inode_export_name(below, 9, inode_table_now(table), true) == 0 ||
              clock_mono_ms() > before_ms + ms);
    inode_put(below);
    inode_put(inode);
}
END_TEST

START_TEST(only_a_valid_lease_outlasts_names)
{
    inode_stamp stamp = inode_table_now(table);
    int64_t ends_ms = clock_boot_ms() + 100;

    ck_assert_int_gt(inode_export_name(inode, 7, stamp, true), 0);
    ck_assert(inode_lease_outlasts_names(table, 7, stamp));
    inode_recall(table, 7);
    ck_assert(!inode_lease_outlasts_names(table, 7, stamp));
    inode_table_renew(table, 0, ends_ms);
    ck_assert(!inode_lease_outlasts_names(table, 7, inode_table_now(table)));
    inode_put(inode);
}
END_TEST

START_TEST(names_are_not_exported_where_another_client_is_busy)
{
    const int64_t minute_ns = INT64_C(60000000000);
    Gabion__Attr attr = some_attr(1);

    attr.ctime_ns = minute_ns;
    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    inode_table_expect_recalls(table, minute_ns + 1);
    ck_assert_int_eq(inode_export_name(inode, 7, inode_table_now(table), true),
                     0);
    inode_table_expect_recalls(table, 2 * minute_ns);
    ck_assert_int_gt(inode_export_name(inode, 7, inode_table_now(table), true),
                     0);
    inode_put(inode);
}
END_TEST

START_TEST(xattrs_are_kept_with_fresh_attributes)
{
    Gabion__Attr attr = some_attr(1);
    uint8_t value[INODE_XATTR_VALUE_MAX];
    struct inode_change change;
    inode_stamp now = inode_table_now(table);
    size_t size;

    ck_assert_int_eq(inode_xattr(inode, "user.a", value, &size), -EAGAIN);
    ck_assert(inode_cache_attr(inode, now, &attr));
    ck_assert_int_eq(inode_xattr(inode, "user.a", value, &size), -ENODATA);
    attr.has_xattrs = true;
    ck_assert(inode_cache_attr(inode, now, &attr));
    ck_assert(inode_info(inode).has_xattrs);
    ck_assert_int_eq(inode_xattr(inode, "user.a", value, &size), -EAGAIN);
    inode_cache_xattr(inode, now, "user.a", NULL, 0);
    ck_assert_msg(inode_xattr(inode, "user.a", value, &size) == -EAGAIN,
                  "it was asked for before these attributes came");
    now = inode_table_now(table);
    inode_cache_xattr(inode, now, "user.a", (const uint8_t *)"xyz", 3);
    inode_cache_xattr(inode, now, "user.b", NULL, 0);
    ck_assert_int_eq(inode_xattr(inode, "user.a", value, &size), 0);
    ck_assert_uint_eq(size, 3);
    ck_assert_mem_eq(value, "xyz", 3);
    ck_assert_int_eq(inode_xattr(inode, "user.b", value, &size), -ENODATA);

    attr.ctime_ns = 5; /* somebody changed something */
    ck_assert(inode_cache_attr(inode, now, &attr));
    ck_assert_int_eq(inode_xattr(inode, "user.a", value, &size), -EAGAIN);

    inode_change_begin(table, 7, &change);
    inode_cache_xattr(inode, now, "user.a", (const uint8_t *)"old", 3);
    inode_change_end(&change, &attr);
    ck_assert_int_eq(inode_xattr(inode, "user.a", value, &size), -EAGAIN);
    inode_put(inode);
}
END_TEST

START_TEST(an_answer_does_not_hide_a_later_commit)
{
    Gabion__Attr request_stamp = some_attr(1);
    Gabion__Attr committed = some_attr(2);
    struct inode_change change;

    committed.size = 100;
    inode_change_begin(table, 7, &change);
    inode_change_end(&change, &committed);
    inode_later_attr(inode, &request_stamp);
    ck_assert_uint_eq(request_stamp.size, 100);
    request_stamp.data_version = 3; /* as another mount has left it since */
    request_stamp.size = 200;
    inode_later_attr(inode, &request_stamp);
    ck_assert_uint_eq(request_stamp.size, 200);
    inode_put(inode);
}
END_TEST

/* The commit was in flight when the chmod was deferred. */
START_TEST(a_commit_does_not_hide_a_later_chmod)
{
    Gabion__Attr local = some_attr(1);
    Gabion__Attr committed = some_attr(2);
    struct inode_change change;

    local.mode = S_IFREG | 0400;
    local.ctime_ns = committed.ctime_ns + 1;
    committed.size = 100;
    inode_change_begin(table, 7, &change);
    inode_change_end(&change, &committed);
    inode_later_attr(inode, &local);
    ck_assert_uint_eq(local.size, 100);
    ck_assert_uint_eq(local.mode, S_IFREG | 0400);
    inode_put(inode);
}
END_TEST

START_TEST(opens_are_counted)
{

    ck_assert(!inode_orphaned(table, 7));
    ck_assert_int_eq(inode_open(inode, NULL), 0);
    ck_assert_int_eq(inode_open(inode, NULL), 0);
    ck_assert_uint_eq(inode_info(inode).n_open, 2);
    ck_assert(inode_orphaned(table, 7));
    inode_close(inode);
    inode_put(inode);
    ck_assert(inode_orphaned(table, 7));
    inode_close(inode); /* the last of everything */
    ck_assert_ptr_null(inode_find(table, 7));
}
END_TEST

START_TEST(orphan_must_be_asked_for_again)
{
    Gabion__Attr attr = some_attr(1);
    uint64_t version;

    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    ck_assert(!inode_orphaned(table, 7));
    ck_assert(!is_fresh(&version));
    inode_put(inode);
}
END_TEST

static void *open_it(void *context)
{

    ck_assert_int_eq(inode_open(inode, NULL), 0);
    __atomic_store_n((bool *)context, true, __ATOMIC_RELEASE);
    return NULL;
}

START_TEST(open_waits_for_a_removal)
{
    const struct timespec op_position = { .tv_nsec = 30000000 };
    struct inode_change change;
    bool opened = false;
    pthread_t thread;

    inode_removal_begin(table, 7, &change);
    ck_assert_int_eq(pthread_create(&thread, NULL, open_it, &opened), 0);
    (void)nanosleep(&op_position, NULL);
    ck_assert(!__atomic_load_n(&opened, __ATOMIC_ACQUIRE));
    inode_change_end(&change, NULL);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert(opened);
    inode_put(inode);
}
END_TEST

/* The shard does not know of the change when it answers. */
START_TEST(no_answer_is_kept_while_a_change_is_deferred)
{
    const uint64_t inos[] = { 7, 8, 0, 9 };
    Gabion__Attr attr = some_attr(1);
    inode_stamp request_stamp;

    ck_assert_int_eq(inode_defer(table, inos, 2), 0);
    request_stamp = inode_table_now(table);
    ck_assert(!inode_cache_attr(inode, request_stamp, &attr));
    ck_assert(!inode_is_untouched(table, 8, request_stamp));
    inode_deferred_done(table, inos, 4);
    ck_assert(!inode_cache_attr(inode, request_stamp, &attr));
    ck_assert(
        !inode_is_untouched(table, 8, request_stamp)); /* forgotten, too */
    request_stamp = inode_table_now(table);
    ck_assert(inode_cache_attr(inode, request_stamp, &attr));
    ck_assert(inode_is_untouched(table, 8, request_stamp));
    inode_put(inode);
}
END_TEST

/* Bytes go to the shard before what was deferred after they were taken. */
START_TEST(what_was_said_before_a_deferred_change_is_not_kept)
{
    const uint64_t ino = 7;
    Gabion__Attr attr = some_attr(1);
    struct inode_change change;
    uint64_t version;

    ck_assert_int_eq(inode_defer(table, &ino, 1), 0);
    inode_deferred(table, &ino, 1, 5);
    inode_change_begin_before(table, ino, 5, &change);
    inode_deferred_done(table, &ino, 1);
    inode_change_end(&change, &attr);
    ck_assert(is_fresh(&version));

    ck_assert_int_eq(inode_defer(table, &ino, 1), 0);
    inode_deferred(table, &ino, 1, 6);
    inode_change_begin_before(table, ino, 5, &change);
    inode_deferred_done(table, &ino, 1);
    inode_change_end(&change, &attr);
    ck_assert(!is_fresh(&version));
    inode_put(inode);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("inode");
    TCase *tcase = tcase_create("inode");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, inode_lives_while_anybody_has_it);
    tcase_add_test(tcase, many_inodes_are_found);
    tcase_add_test(tcase, answer_is_kept_when_nothing_happened);
    tcase_add_test(tcase, answer_is_dropped_when_a_change_overlapped);
    tcase_add_test(tcase, answer_does_not_replace_that_to_a_later_question);
    tcase_add_test(tcase, overlapping_changes_leave_nothing_fresh);
    tcase_add_test(tcase, change_of_unknown_outcome_leaves_nothing_fresh);
    tcase_add_test(tcase, changes_outlive_being_forgotten);
    tcase_add_test(tcase, forgotten_changes_do_not_outdate_the_next_inodes);
    tcase_add_test(tcase, inodes_with_one_hash_keep_their_own_changes);
    tcase_add_test(tcase, the_kernel_caches_attributes_again_after_a_move);
    tcase_add_test(tcase, attributes_are_fresh_only_under_a_lease);
    tcase_add_test(tcase, a_recall_may_overtake_the_answer_that_it_is_about);
    tcase_add_test(tcase, the_kernel_forgets_attributes_with_their_lease);
    tcase_add_test(tcase, names_that_the_kernel_has_are_waited_out);
    tcase_add_test(tcase, waits_for_the_names_of_a_path_overlap);
    tcase_add_test(tcase, only_a_valid_lease_outlasts_names);
    tcase_add_test(tcase, names_are_not_exported_where_another_client_is_busy);
    tcase_add_test(tcase,
                   an_owned_inode_is_used_alone_until_names_are_waited_for);
    tcase_add_test(tcase, xattrs_are_kept_with_fresh_attributes);
    tcase_add_test(tcase, an_answer_does_not_hide_a_later_commit);
    tcase_add_test(tcase, a_commit_does_not_hide_a_later_chmod);
    tcase_add_test(tcase, opens_are_counted);
    tcase_add_test(tcase, orphan_must_be_asked_for_again);
    tcase_add_test(tcase, open_waits_for_a_removal);
    tcase_add_test(tcase, no_answer_is_kept_while_a_change_is_deferred);
    tcase_add_test(tcase, what_was_said_before_a_deferred_change_is_not_kept);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
