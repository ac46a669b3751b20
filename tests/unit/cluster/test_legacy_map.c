/* The map for clients of release 92a8e1c. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "cluster/map/cluster_slots.h"
#include "cluster/map/legacy_map.h"
#include "tests/run_suite.h"

static Gabion__Shard shards[SHARDS_MAX];
static Gabion__Shard *pointers[SHARDS_MAX];
static Gabion__ClusterMap message;
static struct cluster_map map;
static struct errmsg msg;

static void assign(unsigned first, unsigned last, uint16_t shard)
{
    for (unsigned slot = first; slot <= last; slot++) {
        map.slot_shard[slot] = shard;
        map.slot_target[slot] = shard;
    }
}

/* Two shards have grown to three, and the new one is between the others. */
static void setup(void)
{
    memset(&map, 0, sizeof map);
    gabion__cluster_map__init(&message);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        gabion__shard__init(&shards[i]);
        shards[i].first_slot = 1;
        pointers[i] = &shards[i];
    }
    message.shard = pointers;
    message.n_shard = 3;
    assign(400, 400, 2);
    assign(401, 1023, 1);
}

static void teardown(void)
{
    gabion__slot_table__free_unpacked(message.slots, NULL);
}

static void check_refusal(const char *text)
{
    ck_assert_int_eq(cluster_slots_encode(&map, &message), 0);
    ck_assert_int_eq(legacy_map_convert(&message, &msg), -EPROTONOSUPPORT);
    ck_assert_msg(strstr(msg.text, text) != NULL, "%s", msg.text);
    ck_assert_ptr_nonnull(message.slots);
}

START_TEST(ranges_replace_the_table)
{
    static const uint32_t ranges[3][2] = { { 0, 399 },
                                           { 401, 1023 },
                                           { 400, 400 } };

    ck_assert_int_eq(cluster_slots_encode(&map, &message), 0);
    ck_assert_int_eq(legacy_map_convert(&message, &msg), 0);
    ck_assert_ptr_null(message.slots);
    for (size_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(shards[i].first_slot, ranges[i][0]);
        ck_assert_uint_eq(shards[i].last_slot, ranges[i][1]);
    }
}
END_TEST

START_TEST(a_map_without_table_stays_as_it_is)
{
    ck_assert_int_eq(legacy_map_convert(&message, &msg), 0);
    ck_assert_uint_eq(shards[2].first_slot, 1);
    message.n_shard = 65;
    ck_assert_int_eq(legacy_map_convert(&message, &msg), -EPROTONOSUPPORT);
}
END_TEST

START_TEST(a_slot_that_is_to_move_is_refused)
{
    map.has_manual_slots = true;
    map.slot_target[399] = 2;
    check_refusal("gabion shards wait");
}
END_TEST

START_TEST(a_move_in_progress_is_refused_whatever_the_target)
{
    map.has_manual_slots = true;
    map.n_moves = 1;
    slot_set_add(&map.moves[0].slots, 399);
    check_refusal("gabion shards wait");
}
END_TEST

START_TEST(an_automatic_move_makes_the_client_wait)
{
    map.slot_target[399] = 2;
    ck_assert_int_eq(cluster_slots_encode(&map, &message), 0);
    ck_assert_int_eq(legacy_map_convert(&message, &msg), -ETIMEDOUT);

    /* Waiting is useless if a range will be split. */
    message.slots->target.data[100] = 2;
    ck_assert_int_eq(legacy_map_convert(&message, &msg), -EPROTONOSUPPORT);
}
END_TEST

START_TEST(a_split_range_is_refused)
{
    assign(400, 400, 1);
    assign(1023, 1023, 0);
    check_refusal("gabion shards rebalance");
}
END_TEST

START_TEST(a_shard_without_slots_is_refused)
{
    message.n_shard = 4;
    check_refusal("gabion shards rebalance");
}
END_TEST

START_TEST(the_limit_is_64_shards)
{
    for (uint16_t i = 0; i < 64; i++) {
        assign(16u * i, 16u * i + 15, i);
    }
    message.n_shard = 64;
    ck_assert_int_eq(cluster_slots_encode(&map, &message), 0);
    ck_assert_int_eq(legacy_map_convert(&message, &msg), 0);
    assign(1023, 1023, 64);
    message.n_shard = 65;
    check_refusal("at most 64 shards, not 65");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("legacy_map");
    TCase *tcase = tcase_create("legacy_map");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, ranges_replace_the_table);
    tcase_add_test(tcase, a_map_without_table_stays_as_it_is);
    tcase_add_test(tcase, a_slot_that_is_to_move_is_refused);
    tcase_add_test(tcase, a_move_in_progress_is_refused_whatever_the_target);
    tcase_add_test(tcase, an_automatic_move_makes_the_client_wait);
    tcase_add_test(tcase, a_split_range_is_refused);
    tcase_add_test(tcase, a_shard_without_slots_is_refused);
    tcase_add_test(tcase, the_limit_is_64_shards);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
