/* An alias goes to the calls that need one, and to no others. */
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "tests/run_suite.h"

#include "client/api/fs_handover.h"
#include "client/inode/inode_handover.h"
#include "client/inode/inode_name.h"
#include "client/name/rename_guard.h"

static struct inode_table *table;
static struct rename_guard *guard;
static struct inode *inode;
static Gabion__Attr attr;
static struct system_call call;
static uint32_t caller;
static int64_t stalled_ms;

static struct system_call probe(uint32_t)
{
    return call;
}

static enum rename_guard_verdict look_up(uint64_t parent, const char *name)
{
    const struct rename_guard_lookup lookup = { .thread = caller,
                                                .parent = parent,
                                                .name = name,
                                                .began_ms = clock_mono_ms() +
                                                            stalled_ms,
                                                .inode = inode,
                                                .attr = &attr,
                                                .probe = probe };
    enum rename_guard_verdict verdict = rename_guard_check(guard, &lookup);

    if (verdict != RENAME_GUARD_ALIAS) {
        inode_name_set(inode, parent, name);
    }
    return verdict;
}

#define GETS(parent, name, verdict) \
    ck_assert_int_eq(look_up(parent, name), RENAME_GUARD_##verdict)

/* The thread finds inode 7 as "old" in directory 1. */
static void begin(uint32_t mode, enum system_call_kind kind)
{
    gabion__attr__init(&attr);
    attr.mode = mode;
    attr.nlink = 1;
    call = (struct system_call){ .kind = kind };
    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    GETS(1, "old", PASS);
}

static void set_up(void)
{
    stalled_ms = 0;
    caller = 1;
    ck_assert_int_eq(inode_table_new(1000, 0, &table), 0);
    ck_assert_int_eq(rename_guard_new(table, &guard), 0);
    ck_assert_int_eq(inode_get(table, 7, &inode), 0);
}

static void tear_down(void)
{
    inode_put(inode);
    rename_guard_free(guard);
    inode_table_free(table);
}

START_TEST(a_rename_never_gets_one_inode_twice)
{
    begin((_i & 1) != 0 ? S_IFDIR : S_IFREG,
          (_i & 2) != 0 ? SYSTEM_CALL_RENAME : SYSTEM_CALL_UNKNOWN);
    GETS(1, "new", ALIAS);
    GETS(1, "new", ALIAS); /* the first has only dropped an expired entry */
    GETS(1, "new", PASS);
}
END_TEST

START_TEST(other_calls_get_the_inode)
{
    begin(S_IFREG, _i == 0 ? SYSTEM_CALL_CREATE : SYSTEM_CALL_OTHER);
    GETS(1, "new", PASS);
    call.kind = SYSTEM_CALL_UNKNOWN;
    rename_guard_note_getattr(guard, 1, 1);
    GETS(1, "newer", PASS);
}
END_TEST

START_TEST(a_failed_move_is_not_tried_again_in_that_call)
{
    begin(S_IFDIR, SYSTEM_CALL_OTHER);
    GETS(2, "new", MOVE);
    GETS(2, "new", MOVE); /* the first has only dropped an expired entry */
    rename_guard_note_getattr(guard, 1, 2);
    GETS(2, "new", ALIAS);
    rename_guard_note_getattr(guard, 1, 7);
    GETS(2, "new", MOVE);
    rename_guard_note_getattr(guard, 1, 7);
    GETS(2, "new", PASS);
}
END_TEST

START_TEST(a_repeated_call_may_wait_for_an_outage)
{
    begin(S_IFDIR, SYSTEM_CALL_OTHER);
    call.hash = 5;
    GETS(2, "new", MOVE);
    rename_guard_note_getattr(guard, 1, 2);
    stalled_ms = 60000;
    GETS(2, "new", ALIAS);
}
END_TEST

START_TEST(only_the_latest_move_can_be_confirmed)
{
    begin(S_IFDIR, SYSTEM_CALL_OTHER);
    GETS(2, "new", MOVE);
    caller = 2;
    GETS(3, "newer", MOVE);
    rename_guard_note_getattr(guard, 1, 7);
    call.kind = SYSTEM_CALL_RENAME;
    GETS(3, "newer", ALIAS);
}
END_TEST

START_TEST(renames_and_creates_move_no_directory)
{
    begin(S_IFDIR, _i == 0 ? SYSTEM_CALL_CREATE : SYSTEM_CALL_RENAME);
    ck_assert_uint_eq(rename_guard_find_moved(guard, 1, 1, "old", 8), 7);
    GETS(2, "new", ALIAS);
    ck_assert_uint_eq(rename_guard_find_moved(guard, 1, 2, "new", 7), 0);
}
END_TEST

/* Another mount has moved the directory to the name that is being renamed, so
 * the kernel moves the entry of that name's previous inode. */
START_TEST(a_rename_of_a_replaced_name_confirms_no_move)
{
    begin(S_IFDIR, SYSTEM_CALL_CREATE);
    inode_name_move(table, rename_guard_find_moved(guard, 1, 2, "other", 7), 3,
                    "new");
    GETS(3, "new", ALIAS);
}
END_TEST

START_TEST(a_successor_knows_the_names_of_the_kernel)
{
    int fd = memfd_create("ledger", MFD_CLOEXEC);
    struct arena arena = { 0 };
    Gabion__SavedMount *saved;
    struct ledger *ledger;

    ck_assert_int_eq(ledger_create(fd, &ledger), 0);
    inode_table_set_ledger(table, ledger);
    begin(_i == 0 ? S_IFREG : S_IFDIR, SYSTEM_CALL_OTHER);
    inode_lookup_add(inode);
    inode_name_move(table, 7, 1, "moved");
    if (_i == 2) {
        GETS(2, "new", MOVE); /* which the kernel may fail to do */
    }
    saved = ledger_read(ledger, &arena);
    tear_down();

    set_up();
    SAVED_ADD(&arena, saved, alias, saved_alias)->ino = 7;
    fs_recover(&arena, saved);
    ck_assert_int_eq(inode_load(table, saved->inode[0]), 0);
    inode_put(inode);
    inode_forget(table, 7, 1); /* only the alias */
    ck_assert_int_eq(inode_get(table, 7, &inode), 0);
    call.kind = _i == 2 ? SYSTEM_CALL_OTHER : SYSTEM_CALL_RENAME;
    if (_i == 3) {
        GETS(1, "moved", PASS);
    } else {
        GETS(2, "new", ALIAS);
    }
    arena_close(&arena);
    ledger_close(ledger);
    (void)close(fd);
}
END_TEST

/* The kernel has not cached the first name, but still holds it. */
START_TEST(a_rename_may_span_a_handover)
{
    struct arena arena = { 0 };
    Gabion__SavedMount *saved = SAVED_NEW(&arena, saved_mount);

    begin(S_IFREG, SYSTEM_CALL_RENAME);
    inode_lookup_add(inode);
    inode_table_save(table, &arena, saved);
    tear_down();

    set_up();
    ck_assert_int_eq(inode_load(table, saved->inode[0]), 0);
    if (_i == 1) { /* another thread first finds a hard link */
        caller = 2;
        call.kind = SYSTEM_CALL_OTHER;
        GETS(3, "link", PASS);
        caller = 1;
        call.kind = SYSTEM_CALL_RENAME;
    }
    GETS(2, "new", ALIAS);
    arena_close(&arena);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rename_guard");
    TCase *tcase = tcase_create("rename_guard");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, a_rename_never_gets_one_inode_twice, 0, 4);
    tcase_add_loop_test(tcase, other_calls_get_the_inode, 0, 2);
    tcase_add_test(tcase, a_failed_move_is_not_tried_again_in_that_call);
    tcase_add_test(tcase, only_the_latest_move_can_be_confirmed);
    tcase_add_test(tcase, a_repeated_call_may_wait_for_an_outage);
    tcase_add_loop_test(tcase, renames_and_creates_move_no_directory, 0, 2);
    tcase_add_loop_test(tcase, a_successor_knows_the_names_of_the_kernel, 0, 4);
    tcase_add_test(tcase, a_rename_of_a_replaced_name_confirms_no_move);
    tcase_add_loop_test(tcase, a_rename_may_span_a_handover, 0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
