/* Which inodes without a name a mount holds. */
#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "tests/run_suite.h"

#include "client/inode/inode_impl.h"

constexpr unsigned LARGE = 1u << 30;

static struct inode_table *table;
static int prune_rc;
static uint64_t last_pruned;
static unsigned n_prunes;

static int prune(void *, const uint64_t *inos, size_t n)
{
    last_pruned = inos[n - 1];
    n_prunes++;
    return prune_rc;
}

static void set_up(void)
{
    prune_rc = 0;
    last_pruned = 0;
    n_prunes = 0;
    ck_assert_int_eq(inode_table_new(1000, 4, &table), 0);
    inode_table_set_kernel(table, nullptr, prune, nullptr);
}

static void tear_down(void)
{
    inode_table_free(table);
}

/* The kernel looks the inode up, and then it loses its name. */
static void make_orphan(uint64_t ino,
                        uint32_t type,
                        uint64_t size,
                        bool is_here)
{
    Gabion__Attr attr = GABION__ATTR__INIT;
    struct inode_change change;
    struct inode *inode;

    attr.ino = ino;
    attr.mode = type;
    attr.allocated = size;
    ck_assert_int_eq(inode_get(table, ino, &inode), 0);
    ck_assert(inode_cache_attr(inode, inode_table_now(table), &attr));
    inode_lookup_add(inode);
    inode_put(inode);
    if (is_here) {
        inode_removal_begin(table, ino, &change);
        inode_change_end(&change, &attr);
    }
}

static bool may_open(uint64_t ino)
{
    struct inode *inode;
    bool may;

    ck_assert_int_eq(inode_get(table, ino, &inode), 0);
    may = inode_info(inode).may_open_orphan;
    inode_put(inode);
    return may;
}

static const struct {
    uint32_t type;
    uint64_t size;
    int prune_rc;
    bool is_here;
    bool is_held;
} orphans[] = {
    { S_IFREG, LARGE, 0, false, true },
    { S_IFDIR, 0, 0, false, true },
    { S_IFREG, LARGE, -EINVAL, true, true },
    { S_IFREG, 100, -EINVAL, false, true },
    { S_IFIFO, 0, -EINVAL, false, true },
    { S_IFREG, LARGE, -EINVAL, false, false },
};

START_TEST(orphan_is_held_until_the_kernel_forgets_it)
{
    prune_rc = orphans[_i].prune_rc;
    make_orphan(7, orphans[_i].type, orphans[_i].size, orphans[_i].is_here);
    ck_assert(may_open(7));
    ck_assert(inode_orphaned(table, 7) == orphans[_i].is_held);
    ck_assert_uint_eq(last_pruned, 7);
    ck_assert(may_open(7) == orphans[_i].is_held);
    inode_forget(table, 7, 1);
    ck_assert(!inode_orphaned(table, 7));
    ck_assert(!may_open(7));
}
END_TEST

START_TEST(late_lookup_does_not_revive_a_released_orphan)
{
    ck_assert(!inode_orphaned(table, 7));
    make_orphan(7, S_IFREG, 0, false);
    ck_assert(!may_open(7));
    ck_assert(!inode_orphaned(table, 7));
}
END_TEST

START_TEST(only_the_latest_doubtful_orphans_are_held)
{
    make_orphan(7, S_IFREG, 0, false);
    for (uint64_t ino = 100; ino <= 100 + INODE_UNCONFIRMED_MAX; ino++) {
        make_orphan(ino, S_IFDIR, 0, false);
        ck_assert(inode_orphaned(table, ino));
    }
    ck_assert(!inode_orphaned(table, 100));
    ck_assert(inode_orphaned(table, 101));
    ck_assert(inode_orphaned(table, 7));
}
END_TEST

START_TEST(the_kernel_is_asked_to_forget_the_least_recent_inodes)
{
    inode_table_limit_lookups(table, 3);
    for (uint64_t ino = 11; ino <= 13; ino++) {
        make_orphan(ino, S_IFREG, 0, false);
    }
    make_orphan(11, S_IFREG, 0, false);
    ck_assert_uint_eq(last_pruned, 0);
    make_orphan(14, S_IFREG, 0, false);
    ck_assert_uint_eq(last_pruned, 12);

    inode_forget(table, 13, 1);
    make_orphan(15, S_IFREG, 0, false);
    ck_assert_uint_eq(last_pruned, 12);
    make_orphan(16, S_IFREG, 0, false);
    ck_assert_uint_eq(last_pruned, 11);
}
END_TEST

START_TEST(surplus_inodes_are_pruned_in_batches)
{
    inode_table_limit_lookups(table, 6400);
    for (uint64_t ino = 1; ino <= 7400; ino++) {
        make_orphan(ino, S_IFREG, 0, false);
    }
    ck_assert_uint_le(n_prunes, 10);
    ck_assert_uint_ge(last_pruned, 1000);
    ck_assert_uint_le(last_pruned, 1100);
}
END_TEST

START_TEST(room_for_a_listing_is_made_before_it)
{
    inode_table_limit_lookups(table, 6400);
    for (uint64_t ino = 1; ino <= 7400; ino += 50) {
        inode_table_expect_lookups(table);
        n_prunes = 0;
        for (uint64_t i = 0; i < 50; i++) {
            make_orphan(ino + i, S_IFREG, 0, false);
        }
        ck_assert_uint_eq(n_prunes, 0);
    }
    ck_assert_uint_le(last_pruned, 1200);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("inode_orphan");
    TCase *tcase = tcase_create("inode_orphan");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, orphan_is_held_until_the_kernel_forgets_it, 0,
                        (int)(sizeof orphans / sizeof *orphans));
    tcase_add_test(tcase, late_lookup_does_not_revive_a_released_orphan);
    tcase_add_test(tcase, only_the_latest_doubtful_orphans_are_held);
    tcase_add_test(tcase,
                   the_kernel_is_asked_to_forget_the_least_recent_inodes);
    tcase_add_test(tcase, surplus_inodes_are_pruned_in_batches);
    tcase_add_test(tcase, room_for_a_listing_is_made_before_it);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
