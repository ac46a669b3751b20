#include <string.h>

#include <check.h>

#include "cluster/conditions/finders.h"
#include "common/mix64.h"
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
    for (size_t shard = 0; shard < n_new; shard++) {
        ck_assert_ptr_nonnull(memchr(after, (int)shard, sizeof after));
    }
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
    size_t n_moved_max; /* slots */
} growths[] = { { 1, 2, 512 },
                { 16, 17, 64 },
                { 16, 32, 512 },
                { 3, 7, 586 },
                { 1, SHARDS_MAX, 1016 } };

START_TEST(each_shard_gets_an_equal_share_and_few_slots_move)
{
    size_t n_new = growths[_i].n_new;
    size_t share = METADATA_SLOTS / n_new;

    plan(growths[_i].n_old, n_new);
    for (size_t shard = 0; shard < n_new; shard++) {
        ck_assert_uint_ge(count_slots(shard), share);
        ck_assert_uint_le(count_slots(shard), share + 1);
    }
    ck_assert_uint_le(count_moved(), growths[_i].n_moved_max);
}
END_TEST

START_TEST(a_split_range_stays_split)
{
    plan(16, 16);
    before[100] = after[100] = 5;
    slot_balance_plan(inodes, 16, after);
    ck_assert_uint_eq(count_moved(), 0);
}
END_TEST

/* A few large slots anywhere, the first and the last included. */
START_TEST(any_inodes_give_a_plan_that_a_second_one_keeps)
{
    uint64_t seed = (uint64_t)_i + 1;
    size_t n_new = 2 + mix64(seed) % (SHARDS_MAX - 1);

    inodes[_i % 2 == 0 ? 0 : METADATA_SLOTS - 1] = 1000000;
    for (int i = 0; i < _i * _i; i++) {
        seed = mix64(seed + 1);
        inodes[seed % METADATA_SLOTS] = seed >> (36 + seed % 23);
    }
    plan(2, n_new);
    memcpy(before, after, sizeof before);
    slot_balance_plan(inodes, n_new, after);
    ck_assert_uint_eq(count_moved(), 0);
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

START_TEST(two_huge_slots_of_one_shard_are_separated)
{
    inodes[100] = inodes[101] = 50000000;
    plan(16, 16);
    ck_assert_uint_eq(count_slots(after[100]), 1);
    ck_assert_uint_eq(count_slots(after[101]), 1);
}
END_TEST

START_TEST(only_a_far_larger_shard_is_reported)
{
    static struct cluster_map map;
    static struct shard_status shards[4];
    const struct cluster_status status = { .map = &map,
                                           .shards = shards,
                                           .n_shards = 4 };
    struct arena arena = { 0 };
    struct findings findings = { .status = &status,
                                 .arena = &arena,
                                 .n_max = 1 };

    for (uint32_t i = 0; i < 4; i++) {
        shards[i].id = i;
        shards[i].leader = &shards[i].replicas[0];
    }
    shards[2].replicas[0].n_inodes = 200000;
    find_balance(&findings);
    ck_assert_ptr_null(findings.first);
    shards[2].replicas[0].n_inodes = 400000;
    find_balance(&findings);
    ck_assert_str_eq(
        finding_text(findings.first, &arena),
        "the metadata is unbalanced: shard 2 has 400000 inodes, and "
        "the mean is 100000: run gabion shards rebalance");
    arena_close(&arena);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_balance");
    TCase *tcase = tcase_create("slot_balance");

    tcase_add_checked_fixture(tcase, setup, nullptr);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase,
                        each_shard_gets_an_equal_share_and_few_slots_move, 0,
                        N(growths));
    tcase_add_test(tcase, a_split_range_stays_split);
    tcase_add_loop_test(tcase, any_inodes_give_a_plan_that_a_second_one_keeps,
                        0, 30);
    tcase_add_test(tcase, a_nearly_even_cluster_stays_as_it_is);
    tcase_add_test(tcase, a_tree_in_one_shard_is_divided);
    tcase_add_test(tcase, a_huge_slot_leaves_the_other_shards_even);
    tcase_add_test(tcase, two_huge_slots_of_one_shard_are_separated);
    tcase_add_test(tcase, only_a_far_larger_shard_is_reported);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
