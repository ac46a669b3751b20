/* Which slots leave an overloaded shard. */
#include <string.h>

#include <check.h>

#include "common/mix64.h"
#include "storaged/membership/slot_relief.h"
#include "tests/run_suite.h"

constexpr unsigned N_SHARDS = 16;
constexpr unsigned WIDTH = METADATA_SLOTS / N_SHARDS;

static struct slot_relief relief;
static uint8_t shards[METADATA_SLOTS];

static void set_up(void)
{
    relief = (struct slot_relief){ .n_shards = N_SHARDS,
                                   .excess = slot_relief_limits().excess };
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        shards[slot] = (uint8_t)(slot / WIDTH);
    }
}

/* Set the load of each of the shard's first slots. */
static void fill(unsigned shard, uint64_t n_inodes, uint64_t requests_per_min)
{
    for (unsigned slot = shard * WIDTH; slot < (shard + 1) * WIDTH; slot++) {
        relief.slots[slot] = (struct slot_load){ n_inodes, requests_per_min };
    }
}

static double pressure(uint32_t shard)
{
    memset(relief.shards, 0, sizeof relief.shards);
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        struct slot_load *sum = &relief.shards[shards[slot]];

        sum->n_inodes += relief.slots[slot].n_inodes;
        sum->requests_per_min += relief.slots[slot].requests_per_min;
    }
    return slot_relief_pressure(&relief, shard);
}

static bool relieve(uint32_t shard)
{
    return pressure(shard) > 1 && slot_relief_plan(&relief, shard, shards);
}

/* Relieve shards until nothing moves, and return the number of steps. */
static unsigned settle(void)
{
    unsigned n_steps = 0;

    for (uint32_t shard = 0; shard < N_SHARDS;) {
        shard = relieve(shard) ? 0 : shard + 1;
        n_steps += shard == 0;
        ck_assert_uint_le(n_steps, 40);
    }
    ck_assert_uint_eq(shards[0], 0);
    return n_steps;
}

START_TEST(small_or_even_loads_move_nothing)
{
    fill(3, 2000, 900);
    ck_assert_uint_eq(settle(), 0);
    for (unsigned shard = 0; shard < N_SHARDS; shard++) {
        fill(shard, 100000, 10000);
    }
    fill(3, 200000, 20000);
    ck_assert_uint_eq(settle(), 0);
}
END_TEST

START_TEST(a_large_shard_and_a_busy_one_are_divided)
{
    fill(0, 100000, 0);
    fill(9, 1, 10000);
    ck_assert_uint_gt(settle(), 0);
    for (unsigned shard = 0; shard < N_SHARDS; shard++) {
        ck_assert(pressure(shard) <= 1);
    }
}
END_TEST

START_TEST(a_slot_that_is_the_whole_problem_stays)
{
    fill(3, 1000, 0);
    relief.slots[3 * WIDTH + 5].n_inodes = 10000000;
    ck_assert(pressure(3) > 1);
    ck_assert_uint_eq(settle(), 0);
}
END_TEST

START_TEST(a_distant_shard_helps_and_nothing_else_moves)
{
    fill(3, 10000, 0);
    for (unsigned shard = 0; shard < N_SHARDS; shard++) {
        relief.is_excluded[shard] = true;
    }
    ck_assert(!relieve(3));
    relief.is_excluded[10] = false;
    ck_assert(relieve(3));
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        ck_assert(shards[slot] == slot / WIDTH ||
                  (slot / WIDTH == 3 && shards[slot] == 10));
    }
}
END_TEST

START_TEST(random_loads_come_to_rest)
{
    for (uint64_t seed = 0; seed < 30; seed++) {
        set_up();
        for (uint64_t i = 0; i < 5; i++) {
            uint64_t bits = mix64(5 * seed + i);

            fill(bits % N_SHARDS, (bits >> 8) % 50000, (bits >> 32) % 20000);
        }
        ck_assert_uint_gt(settle(), 0);
    }
}
END_TEST

/* Two jobs take turns, and each keeps eight slots of a large shard busy. */
START_TEST(daily_jobs_come_to_rest)
{
    unsigned n_steps = 0;
    unsigned n_first = 0;

    for (unsigned shard = 0; shard < N_SHARDS; shard++) {
        fill(shard, 10000, 0);
    }
    for (unsigned day = 0; day < 40; day++) {
        n_steps = 0;
        for (unsigned job = 0; job < 2; job++) {
            unsigned first =
                (unsigned)(mix64(job + 2u * (unsigned)_i) % N_SHARDS) * WIDTH;

            for (unsigned rate = 2; rate-- > 0;) {
                for (unsigned i = 0; i < 8; i++) {
                    relief.slots[first + 7 * i + job].requests_per_min =
                        rate * UINT64_C(37500);
                }
                n_steps += settle();
            }
        }
        n_first += day == 0 ? n_steps : 0;
    }
    ck_assert_uint_gt(n_first, 0);
    ck_assert_uint_eq(n_steps, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_relief");
    TCase *tcase = tcase_create("slot_relief");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, nullptr);
    tcase_add_test(tcase, small_or_even_loads_move_nothing);
    tcase_add_test(tcase, a_large_shard_and_a_busy_one_are_divided);
    tcase_add_test(tcase, a_slot_that_is_the_whole_problem_stays);
    tcase_add_test(tcase, a_distant_shard_helps_and_nothing_else_moves);
    tcase_add_test(tcase, random_loads_come_to_rest);
    tcase_add_loop_test(tcase, daily_jobs_come_to_rest, 0, 5);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
