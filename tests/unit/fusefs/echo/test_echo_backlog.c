/* When the changes in a new tree are due, and in which order. The test plays
 * the watcher, and sets the clock. */
#define FUSE_USE_VERSION 312

#include <linux/fuse.h>

#include <check.h>

#include "common/clock.h"
#include "common/mix64.h"
#include "fusefs/echo/echo_backlog.h"
#include "fusefs/ops/inflight.h"
#include "tests/run_suite.h"

constexpr unsigned TOP = 100;
constexpr unsigned N_DIRECTORIES = 100;
constexpr unsigned N_CHANGES = 500;
constexpr unsigned N_INODES = 20;
constexpr unsigned WATCHER = 1234;

#define FILE_IN(directory) ((directory) + 1000)

static struct ops_context ops;
static struct echo_listings listings;
static struct echo_backlog backlog;
static int64_t now_ms;
static uint64_t opened;
static bool is_in_call;

typeof(clock_mono_ms) __wrap_clock_mono_ms;
typeof(fs_known_get) __wrap_fs_known_get;
typeof(inflight_has_caller) __wrap_inflight_has_caller;
typeof(ops_node) __wrap_ops_node;

int64_t __wrap_clock_mono_ms(void)
{
    return now_ms;
}

bool __wrap_fs_known_get(struct client *,
                         uint64_t ino,
                         struct fs_known *ret_known)
{
    ret_known->is_open = ino == opened;
    return true;
}

bool __wrap_inflight_has_caller(struct inflight *, uint32_t tid)
{
    return is_in_call && tid == WATCHER;
}

fuse_ino_t __wrap_ops_node(const struct client *, uint64_t ino)
{
    return ino;
}

static void announce(uint64_t directory, uint64_t parent)
{
    echo_reply_expect_lister(directory);
    echo_listing_expect(&listings, directory, parent);
    now_ms++;
}

static void call(uint32_t opcode, uint64_t ino)
{
    struct fuse_in_header header = { .opcode = opcode,
                                     .nodeid = ino,
                                     .pid = WATCHER };

    ck_assert(!echo_reply_intercept(&header));
}

static void list(uint64_t directory)
{
    call(FUSE_OPENDIR, directory);
    opened = directory;
}

static void add(uint64_t ino, uint64_t parent)
{
    const struct echo_change change = { .events = ECHO_ARRIVE,
                                        .ino = ino,
                                        .at = { .parent = parent } };

    ck_assert_int_eq(echo_backlog_add(&backlog, &change), 0);
}

/* Remove the next change that is due. Returns its inode, or 0. */
static uint64_t take(void)
{
    const struct echo_change *change =
        echo_backlog_find_due(&backlog, &listings);
    uint64_t ino = change != nullptr ? change->ino : 0;

    if (change != nullptr) {
        echo_backlog_remove(&backlog, change);
    }
    return ino;
}

/* All directories are announced while the watcher lists the first. */
static void begin_tree(void)
{
    now_ms += 100000;
    echo_listings_close(&listings);
    ck_assert_int_eq(echo_listings_init(&listings, &ops), 0);
    echo_reply_init(&ops);
    announce(TOP, 1);
    list(TOP);
    for (uint64_t i = TOP + 1; i <= TOP + N_DIRECTORIES; i++) {
        add(i, TOP);
        add(FILE_IN(i), i);
    }
    ck_assert_uint_eq(take(), 0);
    opened = 0;
    now_ms += 10;
    for (uint64_t i = TOP + 1; i <= TOP + N_DIRECTORIES; i++) {
        ck_assert_uint_eq(take(), i);
        announce(i, TOP);
        if (opened == 0) {
            list(i);
        }
    }
}

static void teardown(void)
{
    is_in_call = false;
    echo_backlog_close(&backlog);
}

START_TEST(changes_wait_for_a_watcher_that_is_far_behind)
{
    begin_tree();
    for (uint64_t i = TOP + 1; i < TOP + N_DIRECTORIES; i++) {
        ck_assert_uint_eq(take(), 0);
        now_ms += 150;
        list(i + 1);
        ck_assert_uint_eq(take(), FILE_IN(i));
    }
}
END_TEST

START_TEST(changes_do_not_wait_for_a_watcher_that_has_stopped)
{
    begin_tree();
    ck_assert_uint_eq(take(), 0);
    now_ms += 600;
    for (uint64_t i = TOP + 1; i <= TOP + N_DIRECTORIES; i++) {
        ck_assert_uint_eq(take(), FILE_IN(i));
    }
}
END_TEST

START_TEST(changes_do_not_wait_where_the_watcher_has_passed)
{
    begin_tree();
    list(TOP + 3);
    now_ms += 100;
    ck_assert_uint_eq(take(), FILE_IN(TOP + 1));
    ck_assert_uint_eq(take(), FILE_IN(TOP + 2));
    ck_assert_uint_eq(take(), 0);
}
END_TEST

START_TEST(changes_wait_for_a_watcher_that_is_between_two_calls)
{
    begin_tree();
    ck_assert_uint_eq(take(), 0);
    now_ms += 600;
    call(FUSE_LOOKUP, opened);
    ck_assert_uint_eq(take(), 0);
}
END_TEST

START_TEST(changes_do_not_wait_for_a_program_that_works_on_files)
{
    begin_tree();
    is_in_call = true;
    now_ms += 600;
    ck_assert_uint_eq(take(), 0);
    call(FUSE_OPEN, FILE_IN(opened));
    now_ms += 600;
    list(opened);
    for (uint64_t i = TOP + 1; i <= TOP + N_DIRECTORIES; i++) {
        ck_assert_uint_eq(take(), FILE_IN(i));
    }
}
END_TEST

/* The type of each rename holds its number. */
START_TEST(each_inode_keeps_its_order)
{
    mode_t last[N_INODES + 1] = { 0 };
    uint64_t random = (uint64_t)_i;
    mode_t n_added = 0;

    while (n_added < N_CHANGES || backlog.n > 0) {
        random = mix64(random + 1);
        if (n_added < N_CHANGES && (backlog.n == 0 || random % 3 != 0)) {
            const struct echo_change change = {
                .events = ECHO_LEAVE | ECHO_ARRIVE,
                .type = ++n_added,
                .ino = 1 + (random >> 8) % N_INODES,
                .from = { .parent = 1 + (random >> 24) % N_INODES },
                .at = { .parent = 1 + (random >> 40) % N_INODES },
            };

            ck_assert_int_eq(echo_backlog_add(&backlog, &change), 0);
        } else {
            const struct echo_change *first = echo_backlog_first(&backlog);
            const uint64_t inos[] = { first->ino, first->from.parent,
                                      first->at.parent };

            for (size_t i = 0; i < 3; i++) {
                ck_assert_uint_le(last[inos[i]], first->type);
                last[inos[i]] = first->type;
            }
            echo_backlog_remove(&backlog, first);
        }
    }
    ck_assert_uint_eq(backlog.inos.n_entries, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("echo_backlog");
    TCase *tcase = tcase_create("echo_backlog");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_test(tcase, changes_wait_for_a_watcher_that_is_far_behind);
    tcase_add_test(tcase, changes_do_not_wait_for_a_watcher_that_has_stopped);
    tcase_add_test(tcase, changes_do_not_wait_where_the_watcher_has_passed);
    tcase_add_test(tcase, changes_wait_for_a_watcher_that_is_between_two_calls);
    tcase_add_test(tcase,
                   changes_do_not_wait_for_a_program_that_works_on_files);
    tcase_add_loop_test(tcase, each_inode_keeps_its_order, 0, 10);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
