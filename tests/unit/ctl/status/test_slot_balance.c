#include <string.h>

#include <check.h>

#include "ctl/status/slot_balance.h"
#include "tests/run_suite.h"

#define N(table) ((int)(sizeof(table) / sizeof *(table)))

static uint64_t inodes[METADATA_SLOTS];
static uint8_t before[METADATA_SLOTS];
static uint8_t after[METADATA_SLOTS];

static void setup(void)
{
    memset(inodes, 0, sizeof inodes);
}

/* Plan `n_new` shards for a cluster that was created with `n_old`. */
static void plan(size_t n_old, size_t n_new)
{
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        before[slot] = (uint8_t)(slot * n_old / METADATA_SLOTS);
    }
    memcpy(after, before, sizeof after);
    slot_balance_plan(inodes, n_new, after);
    ck_assert_uint_eq(after[0], 0);
}

static size_t count_moved(void)
{
    size_t n = 0;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        n += before[slot] != after[slot];
    }
    return n;
}

static size_t count_slots(size_t shard)
{
    size_t n = 0;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        n += after[slot] == shard;
    }
    return n;
}

static uint64_t count_inodes(size_t shard)
{
    uint64_t n = 0;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        n += after[slot] == shard ? inodes[slot] : 0;
    }
    return n;
}

static const struct {
    size_t n_old, n_new;
} growths[] = { { 1, 2 }, { 16, 17 }, { 16, 32 }, { 3, 7 }, { 1, SHARDS_MAX } };

START_TEST(new_shards_get_their_share_and_nothing_else_moves)
{
    size_t n_new = growths[_i].n_new;
    size_t share = METADATA_SLOTS / n_new;
    size_t n_added = 0;

    plan(growths[_i].n_old, n_new);
    for (size_t shard = 0; shard < n_new; shard++) {
        ck_assert_uint_ge(count_slots(shard), share - share / 10 - 1);
        ck_assert_uint_le(count_slots(shard), share + share / 10 + 1);
        n_added += shard >= growths[_i].n_old ? count_slots(shard) : 0;
    }
    ck_assert_uint_eq(count_moved(), n_added);
}
END_TEST

START_TEST(a_nearly_even_cluster_stays_as_it_is)
{
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        inodes[slot] = slot < 64 ? 10500 : 10000;
    }
    plan(16, 16);
    ck_assert_uint_eq(count_moved(), 0);
}
END_TEST

START_TEST(a_tree_in_one_shard_is_divided)
{
    for (size_t slot = 0; slot < 64; slot++) {
        inodes[slot] = 16000;
    }
    plan(16, 16);
    for (size_t shard = 0; shard < 16; shard++) {
        ck_assert_uint_le(count_inodes(shard), 80000);
    }
}
END_TEST

START_TEST(a_huge_slot_leaves_the_other_shards_even)
{
    inodes[100] = 50000000;
    plan(16, 32);
    for (size_t shard = 0; shard < 32; shard++) {
        ck_assert(shard == after[100] || count_slots(shard) >= 28);
    }
    ck_assert_uint_eq(after[100], before[100]);
}
END_TEST

/* status_warning_cb */
static void keep_warning(const char *warning, void *context)
{
    errmsg_set(context, "%s", warning);
}

START_TEST(only_a_far_larger_shard_is_reported)
{
    static struct cluster_map map;
    static struct shard_status shards[4];
    const struct cluster_status status = { .map = &map,
                                           .shards = shards,
                                           .n_shards = 4 };
    struct errmsg warning = { "" };

    for (uint32_t i = 0; i < 4; i++) {
        shards[i].id = i;
        shards[i].leader = &shards[i].replicas[0];
    }
    shards[2].replicas[0].n_inodes = 200000;
    slot_balance_warn(&status, keep_warning, &warning);
    ck_assert_str_eq(warning.text, "");
    shards[2].replicas[0].n_inodes = 400000;
    slot_balance_warn(&status, keep_warning, &warning);
    ck_assert_str_eq(
        warning.text,
        "the metadata is unbalanced: shard 2 has 400000 inodes, and "
        "the mean is 100000: run gabion shards rebalance");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_balance");
    TCase *tcase = tcase_create("slot_balance");

    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase,
                        new_shards_get_their_share_and_nothing_else_moves, 0,
                        N(growths));
    tcase_add_test(tcase, a_nearly_even_cluster_stays_as_it_is);
    tcase_add_test(tcase, a_tree_in_one_shard_is_divided);
    tcase_add_test(tcase, a_huge_slot_leaves_the_other_shards_even);
    tcase_add_test(tcase, only_a_far_larger_shard_is_reported);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
