/* When the kernel's pages are invalidated, and who waits for that. */
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "tests/run_suite.h"

#include "client/inode/inode_handover.h"
#include "client/inode/inode_pages_worker.h"
#include "client/inode/inode_size.h"

constexpr unsigned INO = 7;
constexpr unsigned FILE_SIZE = 10000;
constexpr unsigned MANY = 2000;

static struct inode_table *table;
static struct inode *inode;

/* The shard and the kernel. */
static _Atomic uint64_t shard_version;
static _Atomic uint64_t shard_size;
static _Atomic uint64_t raised_size;
static _Atomic int n_invalidated_at_raise;
static _Atomic uint64_t invalidated_length;
static sem_t raised;
static _Atomic uint64_t blocked_ino; /* its hooks wait for `unblocked` */
static _Atomic uint64_t invalidated_offset;
static sem_t invalidated;
static sem_t blocked;
static sem_t unblocked;
static sem_t replied;
static _Atomic unsigned n_queries;
static _Atomic unsigned n_revalidated;

static Gabion__Attr attr_of(const struct inode *of, uint64_t version)
{
    Gabion__Attr attr = GABION__ATTR__INIT;

    attr.ino = inode_number(of);
    attr.mode = S_IFREG | 0644;
    attr.nlink = 1;
    attr.size = shard_size;
    attr.is_shared = true;
    attr.data_version = version;
    return attr;
}

static void learn(struct inode *of, uint64_t version)
{
    Gabion__Attr attr = attr_of(of, version);

    (void)inode_cache_attr(of, inode_table_now(table), &attr);
}

static void wait_for(sem_t *event)
{
    ck_assert_int_eq(sem_wait(event), 0);
}

static void block_if_wanted(uint64_t ino)
{
    if (ino == blocked_ino) {
        blocked_ino = 0;
        (void)sem_post(&blocked);
        (void)sem_wait(&unblocked);
    }
}

static void invalidate(void *, uint64_t ino, uint64_t offset, uint64_t length)
{
    block_if_wanted(ino);
    invalidated_offset = offset;
    invalidated_length = length;
    (void)sem_post(&invalidated);
}

static void raise_size(void *, uint64_t, uint64_t size)
{
    int n;

    (void)sem_getvalue(&invalidated, &n);
    n_invalidated_at_raise = n;
    raised_size = size;
    (void)sem_post(&raised);
}

static uint64_t export_size(uint64_t size)
{
    return inode_size_export(inode, size, inode_size_stamp(inode));
}

static int revalidate(void *, struct inode *of)
{
    block_if_wanted(inode_number(of));
    n_queries += inode_cover(of) != INODE_COVERED;
    learn(of, shard_version);
    n_revalidated++;
    return 0;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the type of the hook */
static void prefetch(void *, uint64_t *inos, size_t n)
{
    n_queries++;
    for (size_t i = 0; i < n; i++) {
        struct inode *of = inode_find(table, inos[i]);

        learn(of, shard_version);
        inode_put(of);
    }
}

static void reply(const void *)
{
    (void)sem_post(&replied);
}

static void sync_pages(struct inode *of)
{
    int request = 0;

    inode_pages_sync(of, reply, &request, sizeof request);
}

static void read_pages(struct inode *of)
{
    inode_pages_fill(of, shard_version);
}

static struct inode *open_and_read(uint64_t ino)
{
    struct inode *opened;

    ck_assert_int_eq(inode_get(table, ino, &opened), 0);
    learn(opened, shard_version);
    (void)inode_size_export(opened, shard_size, inode_size_stamp(opened));
    ck_assert_int_eq(inode_open(opened, nullptr), 0);
    inode_pages_open(opened, O_RDONLY);
    read_pages(opened);
    return opened;
}

static void set_up(void)
{
    const struct inode_pages_hooks hooks = { invalidate,      raise_size,
                                             inode_last_attr, revalidate,
                                             prefetch,        nullptr };
    sem_t *events[] = { &invalidated, &blocked, &unblocked, &replied, &raised };

    for (size_t i = 0; i < sizeof events / sizeof(sem_t *); i++) {
        ck_assert_int_eq(sem_init(events[i], 0, 0), 0);
    }
    shard_version = 5;
    shard_size = FILE_SIZE;
    ck_assert_int_eq(inode_table_new(1000, 4, &table), 0);
    inode_table_set_shard(table, 1, 1);
    inode_table_renew(table, 0, INT64_MAX);
    inode_table_renew(table, 1, INT64_MAX);
    ck_assert_int_eq(inode_pages_start(table, &hooks), 0);
    inode = open_and_read(INO);
}

static void tear_down(void)
{
    inode_pages_join(table);
    inode_table_free(table);
}

static void change_here(uint64_t version, bool has_extents)
{
    Gabion__Attr attr = attr_of(inode, version);
    struct inode_change change;

    inode_change_begin(table, INO, &change);
    change.has_extents = has_extents;
    inode_change_end(&change, &attr);
}

/* The inodes that each scan and each lock visits. */
static size_t count_visited(void)
{
    const struct inode *watched;
    size_t n = 0;

    LOCK_GUARD(&table->lock);
    LIST_FOREACH (watched, &table->pages_worker->watched, pages.watched_link) {
        n++;
    }
    return n;
}

static void await_rest(void)
{
    while (count_visited() > 0) {
        (void)usleep(1000);
    }
}

static void open_many(void)
{
    for (uint64_t i = 1; i < MANY; i++) {
        (void)open_and_read(INO + i);
    }
    await_rest();
}

START_TEST(own_commit_keeps_the_pages)
{
    change_here(6, true);
    ck_assert(inode_pages_check(inode, 6));
    sync_pages(inode);
    ck_assert_int_eq(sem_trywait(&replied), 0);
    ck_assert_int_ne(sem_trywait(&invalidated), 0);
}
END_TEST

/* A commit after that of another mount, and a chmod after it. */
START_TEST(own_change_does_not_hide_that_of_another_mount)
{
    change_here(_i == 0 ? 7 : 6, _i == 0);
    sync_pages(inode);
    wait_for(&replied);
    ck_assert_int_eq(sem_trywait(&invalidated), 0);
    ck_assert_uint_eq(invalidated_offset, 0);
}
END_TEST

START_TEST(mapped_pages_go_each_time_that_the_lease_ends)
{
    for (unsigned round = 0; round < 3; round++) {
        await_rest();
        shard_version++;
        if (_i == 0) {
            inode_recall(table, INO);
        } else if (_i == 1) {
            inode_recall_all(table, 0);
        } else if (_i == 2) {
            inode_table_set_shard(table, 0, (round + 1) % 2);
        } else {
            inode_table_renew(table, 0, 0);
        }
        wait_for(&invalidated);
        inode_table_renew(table, 0, INT64_MAX);
        read_pages(inode);
    }
}
END_TEST

START_TEST(mapped_pages_go_when_the_ownership_ends)
{
    const Gabion__Attr attr = attr_of(inode, shard_version);

    inode_table_extend_ownership(table, INT64_MAX);
    inode_own(inode, &attr, true);
    await_rest();
    shard_version++;
    if (_i == 0) {
        ck_assert(inode_disown(table, INO));
    } else if (_i == 1) {
        inode_disown_all(table);
    } else {
        inode_table_extend_ownership(table, 0);
    }
    wait_for(&invalidated);
}
END_TEST

START_TEST(scans_and_locks_visit_only_the_files_that_need_it)
{
    uint64_t *inos;

    open_many();
    ck_assert_uint_eq(inode_pages_list_doubtful(inode, &inos), 0);
    blocked_ino = INO + 5;
    inode_recall(table, INO + 5);
    ck_assert_uint_eq(count_visited(), 1);
    ck_assert_uint_eq(inode_pages_list_doubtful(inode, &inos), 1);
    ck_assert_uint_eq(inos[0], INO + 5);
    free(inos);

    /* A lock does not depend on a scan to notice the end of a term. */
    wait_for(&blocked);
    inode_table_renew(table, 0, 0);
    ck_assert_uint_eq(inode_pages_list_doubtful(inode, &inos), MANY - 1);
    free(inos);
    (void)sem_post(&unblocked);
}
END_TEST

/* The first query waits, so the scanner has queued all files by the second. */
START_TEST(many_files_are_revalidated_with_few_queries)
{
    struct inode *other = open_and_read(ino_make(1, INO));

    open_many();
    blocked_ino = INO;
    inode_recall(table, INO);
    wait_for(&blocked);
    inode_recall_all(table, 0);
    for (unsigned i = 0; i < 2; i++) { /* one whole scan */
        read_pages(other);
        inode_pages_mark_stale(other, 0);
        wait_for(&invalidated);
    }
    (void)sem_post(&unblocked);
    await_rest();
    ck_assert_uint_eq(n_revalidated, MANY);
    ck_assert_uint_lt(n_queries, MANY / 100);
}
END_TEST

START_TEST(replies_wait_for_an_invalidation_and_recalls_do_not)
{
    Gabion__Attr attr = attr_of(inode, 6);

    blocked_ino = INO;
    learn(inode, ++shard_version);
    sync_pages(inode);
    wait_for(&blocked);
    sync_pages(inode);
    ck_assert_int_eq(inode_export_attr(inode, &attr), 0);
    inode_recall(table, INO);
    ck_assert_int_ne(sem_trywait(&replied), 0);
    (void)sem_post(&unblocked);
    wait_for(&replied);
    wait_for(&replied);
    learn(inode, shard_version);
    ck_assert_int_gt(inode_export_attr(inode, &attr), 0);
}
END_TEST

/* An invalidation that waits for a page, and a shard that does not reply. */
START_TEST(one_blocked_file_delays_no_other)
{
    struct inode *other = open_and_read(ino_make(1, INO));

    blocked_ino = INO;
    if (_i == 0) {
        learn(inode, 6);
    } else {
        inode_recall(table, INO);
    }
    wait_for(&blocked);
    shard_version++;
    inode_recall(table, inode_number(other));
    wait_for(&invalidated);
    (void)sem_post(&unblocked);
}
END_TEST

START_TEST(direct_write_costs_only_the_pages_behind_it)
{
    inode_pages_mark_stale(inode, 8192);
    sync_pages(inode);
    wait_for(&replied);
    ck_assert_uint_eq(invalidated_offset, 8192);

    learn(inode, ++shard_version); /* the first pages are still cached */
    sync_pages(inode);
    wait_for(&replied);
    ck_assert_uint_eq(invalidated_offset, 0);
}
END_TEST

START_TEST(further_appends_need_no_invalidation_until_the_next_read)
{
    inode_pages_mark_stale(inode, 8192);
    sync_pages(inode);
    wait_for(&replied);
    inode_pages_mark_stale(inode, 8200);
    ck_assert(inode_pages_check(inode, 5));

    read_pages(inode);
    inode_pages_mark_stale(inode, 8300);
    sync_pages(inode);
    wait_for(&replied);
    ck_assert_uint_eq(invalidated_offset, 8300);
}
END_TEST

START_TEST(only_a_read_write_handle_has_dirty_mappings)
{
    ck_assert(!inode_pages_mark_mapped(inode));
    ck_assert(inode_pages_check(inode, 5));
    inode_pages_open(inode, O_RDWR);
    ck_assert(inode_pages_mark_mapped(inode));
    sync_pages(inode);
    wait_for(&replied);
    ck_assert_int_eq(sem_trywait(&invalidated), 0);
}
END_TEST

START_TEST(the_size_rises_only_after_the_pages_have_gone)
{
    blocked_ino = INO;
    shard_size += 100;
    learn(inode, ++shard_version);
    ck_assert_uint_eq(export_size(shard_size), FILE_SIZE);
    sync_pages(inode);
    wait_for(&blocked);
    ck_assert_uint_eq(export_size(shard_size), FILE_SIZE);
    (void)sem_post(&unblocked);
    wait_for(&replied);
    ck_assert_uint_eq(raised_size, shard_size);
    ck_assert_int_eq(n_invalidated_at_raise, 1);
    read_pages(inode);
    ck_assert_uint_eq(export_size(shard_size), shard_size);
    ck_assert(!inode_size_require(inode, shard_size));
}
END_TEST

START_TEST(a_cut_during_a_refresh_limits_the_raise)
{
    blocked_ino = INO;
    shard_size += 100;
    learn(inode, ++shard_version);
    ck_assert(inode_size_require(inode, shard_size));
    sync_pages(inode);
    wait_for(&blocked);
    shard_size -= 40;
    learn(inode, ++shard_version);
    (void)sem_post(&unblocked);
    wait_for(&replied);
    ck_assert_uint_eq(raised_size, FILE_SIZE + 60);
}
END_TEST

START_TEST(a_write_beyond_a_cut_outdates_the_size_of_the_cut)
{
    uint32_t stamp = inode_size_stamp(inode);

    shard_size = 10;
    learn(inode, ++shard_version);
    inode_size_extended(inode, 20);
    (void)inode_size_export(inode, 10, stamp);
    ck_assert_uint_eq(export_size(20), 20);
}
END_TEST

/* The kernel would cut off the pages that a mapping has changed. */
START_TEST(a_size_from_before_a_write_is_not_given_out_again)
{
    uint32_t stamp = inode_size_stamp(inode);

    inode_size_extended(inode, FILE_SIZE + 5000);
    ck_assert_uint_eq(inode_size_export(inode, FILE_SIZE, stamp), FILE_SIZE);
    ck_assert_uint_eq(export_size(FILE_SIZE + 5000), FILE_SIZE + 5000);
    ck_assert_uint_eq(export_size(10), 10);
    ck_assert_uint_eq(export_size(20), 10);
}
END_TEST

START_TEST(the_scanner_raises_the_size_of_a_file_without_pages)
{
    inode_pages_mark_stale(inode, 0);
    wait_for(&invalidated);
    shard_size += 100;
    shard_version++;
    inode_recall(table, INO);
    wait_for(&raised);
    ck_assert_uint_eq(raised_size, shard_size);
}
END_TEST

START_TEST(a_write_beyond_the_end_drops_only_the_last_page)
{
    ck_assert(!inode_pages_end_before(inode, FILE_SIZE));
    ck_assert(inode_pages_end_before(inode, FILE_SIZE + 1));
    inode_pages_drop_last(inode, false); /* the gap is a hole */
    ck_assert_int_ne(sem_trywait(&invalidated), 0);
    inode_pages_drop_last(inode, true);
    wait_for(&invalidated);
    ck_assert_uint_eq(invalidated_offset, FILE_SIZE);
    ck_assert_uint_eq(invalidated_length, 1);
}
END_TEST

/* The file may have been cut, and the kernel may have ignored the new size. */
START_TEST(after_a_crash_the_first_read_beyond_the_end_is_refused)
{
    Gabion__SavedInode saved;
    struct short_read read = { 1 << 20, 4096, .end = 1 << 20 };
    struct inode *loaded;

    gabion__saved_inode__init(&saved);
    saved.ino = INO + 1;
    saved.mode = S_IFREG;
    saved.lookups = 1;
    saved.kernel_size = UINT64_MAX;
    ck_assert_int_eq(inode_load(table, &saved), 0);
    loaded = open_and_read(saved.ino);
    read.stamp = inode_size_stamp(loaded) - (unsigned)_i;
    ck_assert_int_eq(inode_size_end_read(loaded, &read), -EAGAIN);

    /* The kernel's second attempt is its last, also across a crash. */
    saved.ino++;
    saved.refused_from = read.offset;
    saved.refused_end = read.offset + read.size;
    ck_assert_int_eq(inode_load(table, &saved), 0);
    loaded = open_and_read(saved.ino);
    read.stamp = inode_size_stamp(loaded) - 1;
    ck_assert_int_eq(inode_size_end_read(loaded, &read), 0);
}
END_TEST

/* The invalidations of another file count the scans. */
START_TEST(the_scanner_waits_for_a_slow_getattr)
{
    struct inode *other = open_and_read(INO + 1);

    inode_pages_begin_getattr(inode);
    inode_pages_mark_stale(inode, 0);
    for (unsigned i = 0; i < 4; i++) {
        read_pages(other);
        inode_pages_mark_stale(other, 0);
        wait_for(&invalidated);
    }
    ck_assert(!inode_pages_check(inode, 5));
    inode_pages_end_getattr(inode);
    wait_for(&invalidated);
}
END_TEST

START_TEST(nothing_waits_after_the_stop)
{
    inode_pages_stop(table);
    learn(inode, 6);
    sync_pages(inode);
    ck_assert_int_eq(sem_trywait(&replied), 0);
    ck_assert_int_ne(sem_trywait(&invalidated), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("inode_pages");
    TCase *tcase = tcase_create("inode_pages");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 30);
    tcase_add_test(tcase, own_commit_keeps_the_pages);
    tcase_add_loop_test(tcase, own_change_does_not_hide_that_of_another_mount,
                        0, 2);
    tcase_add_loop_test(tcase, mapped_pages_go_each_time_that_the_lease_ends, 0,
                        4);
    tcase_add_loop_test(tcase, mapped_pages_go_when_the_ownership_ends, 0, 3);
    tcase_add_test(tcase, scans_and_locks_visit_only_the_files_that_need_it);
    tcase_add_test(tcase, many_files_are_revalidated_with_few_queries);
    tcase_add_test(tcase, replies_wait_for_an_invalidation_and_recalls_do_not);
    tcase_add_loop_test(tcase, one_blocked_file_delays_no_other, 0, 2);
    tcase_add_test(tcase, direct_write_costs_only_the_pages_behind_it);
    tcase_add_test(tcase,
                   further_appends_need_no_invalidation_until_the_next_read);
    tcase_add_test(tcase, only_a_read_write_handle_has_dirty_mappings);
    tcase_add_test(tcase, the_size_rises_only_after_the_pages_have_gone);
    tcase_add_test(tcase, a_cut_during_a_refresh_limits_the_raise);
    tcase_add_test(tcase, a_write_beyond_a_cut_outdates_the_size_of_the_cut);
    tcase_add_test(tcase, a_size_from_before_a_write_is_not_given_out_again);
    tcase_add_test(tcase, the_scanner_raises_the_size_of_a_file_without_pages);
    tcase_add_test(tcase, a_write_beyond_the_end_drops_only_the_last_page);
    tcase_add_test(tcase, the_scanner_waits_for_a_slow_getattr);
    tcase_add_loop_test(
        tcase, after_a_crash_the_first_read_beyond_the_end_is_refused, 0, 2);
    tcase_add_test(tcase, nothing_waits_after_the_stop);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
