/* Objects written and synced while nodes are down, full, hung or restarted. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/partial_sync.h"
#include "common/object/write_quorum.h"
#include "tests/lib/objio_world.h"
#include "tests/run_suite.h"

START_TEST(a_write_with_one_of_six_down_records_the_missing_block)
{
    struct cluster *c = new_cluster(6, &ec42);
    struct objio_stats stats;

    begin_object(c, 2 * STRIPE);
    block_fake_set_mode(c->fake, c->nodes[3], _i ? FAKE_DOWN : FAKE_UNSEEN);
    put_all(c);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 3);
    ck_assert_uint_eq(object_writer_layout(c->writer), LAYOUT);
    objio_get_stats(c->objio, &stats);
    ck_assert_uint_eq(stats.writes_degraded, 2);
    expect_readable(c);
    block_fake_set_mode(c->fake, c->nodes[3], FAKE_UP);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(only_an_object_that_has_needed_a_waiver_keeps_it)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    write_quorum_waive(c->objio, true);
    write_quorum_waive(c->objio, false);
    ck_assert_uint_eq(write_quorum_get(c->writer), 5);
    write_quorum_waive(c->objio, true);
    put_all(c);
    write_quorum_waive(c->objio, false);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 3);
    ck_assert_uint_eq(object_writer_layout(c->writer), LAYOUT_UNPROTECTED);
    free_cluster(c);
}
END_TEST

static const enum fake_mode bad_modes[] = { FAKE_DOWN, FAKE_UNSEEN, FAKE_FULL,
                                            FAKE_BROKEN };

START_TEST(a_write_uses_a_spare_for_a_bad_home)
{
    struct cluster *c = new_cluster(8, &ec42);
    struct block_key key = { { 0, 0 }, 0, 1 };

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[1], bad_modes[_i]);
    put_all(c);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 0);
    ck_assert_uint_eq(object_writer_layout(c->writer), 0);
    key.object = c->info.id;
    ck_assert(block_fake_has(c->fake, c->nodes[6], &key));
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_UP);
    expect_readable(c);
    /* Only with the spare are there enough. */
    block_fake_lose(c->fake, c->nodes[0]);
    block_fake_lose(c->fake, c->nodes[5]);
    expect_readable(c);
    block_fake_lose(c->fake, c->nodes[6]);
    ck_assert_int_eq(read_range(c, 0, STRIPE), -EIO);
    free_cluster(c);
}
END_TEST

START_TEST(sync_uses_spares_for_two_nodes_that_fail_after_the_puts)
{
    struct cluster *c = new_cluster(7 + (uint32_t)_i, &ec42);

    begin_object(c, 2 * STRIPE + 1000);
    put_all(c);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_UNSEEN);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_layout(c->writer), 0);
    for (int i = 0; i < 7 + _i; i++) {
        block_fake_restart(c->fake, c->nodes[i], true);
    }
    block_fake_lose(c->fake, c->nodes[1]);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_write_chooses_a_spare_in_the_domain_with_the_fewest_blocks)
{
    static const uint32_t zones[] = { 1, 2, 3, 1, 2, 3, 1, 3, 2 };
    struct cluster *c = new_cluster(9, &ec42);
    struct placement_node nodes[9];
    struct block_key key = { { 0, 0 }, 0, _i == 0 ? 1 : 4 };

    begin_object(c, STRIPE);
    for (size_t i = 0; i < 9; i++) {
        nodes[i] = (struct placement_node){ c->nodes[i], zones[i], 100, 0 };
    }
    ck_assert_int_eq(placement_set_zones(c->placement, nodes, 9), 0);
    block_fake_set_mode(c->fake, c->nodes[key.index], FAKE_DOWN);
    put_all(c);
    key.object = c->info.id;
    ck_assert(block_fake_has(c->fake, c->nodes[8], &key));
    free_cluster(c);
}
END_TEST

/* Of the same nodes, with each list the other way round. */
static struct placement *reversed(const struct placement *placement)
{
    uint32_t width = placement_width(placement);
    size_t n = (size_t)PLACEMENT_PARTITIONS * width;
    uint32_t *table = calloc(n, sizeof *table);
    struct placement *result = NULL;

    assert(table != NULL);
    for (size_t i = 0; i < n; i++) {
        table[i] =
            placement_table(placement)[i - i % width + width - 1 - i % width];
    }
    ck_assert_int_eq(placement_decode(table, width, &result), 0);
    free(table);
    return result;
}

START_TEST(blocks_are_found_on_the_nodes_assigned_to_other_blocks)
{
    struct cluster *c = new_cluster(6 + (uint32_t)_i, &ec42);
    struct placement *other = reversed(c->placement);

    write_object(c, STRIPE);
    objio_set_placement(c->objio, other, LAYOUT + 1);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_DOWN);
    expect_readable(c);
    placement_unref(other);
    free_cluster(c);
}
END_TEST

START_TEST(an_object_keeps_the_placement_that_it_was_begun_with)
{
    struct cluster *c = new_cluster(8, &ec42);
    struct placement *newer = reversed(c->placement);
    struct block_key key = { { 0, 0 }, 1, 0 };

    begin_object(c, 2 * STRIPE);
    ck_assert_int_eq(put_stripe(c, 0), 0);
    objio_set_placement(c->objio, newer, LAYOUT + 1);
    ck_assert_int_eq(put_stripe(c, 1), 0);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_layout(c->writer), LAYOUT);
    key.object = c->info.id;
    ck_assert(block_fake_has(c->fake, c->nodes[0], &key));
    objio_set_placement(c->objio, c->placement, LAYOUT);
    expect_readable(c);
    objio_set_placement(c->objio, newer, LAYOUT + 1);
    write_object(c, 2 * STRIPE);
    ck_assert_uint_eq(object_writer_layout(c->writer), LAYOUT + 1);
    key.object = c->info.id;
    ck_assert(block_fake_has(c->fake, c->nodes[7], &key));
    placement_unref(newer); /* the objio has its own reference */
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(two_of_six_down_fail_in_time_and_recover_after)
{
    struct cluster *c = new_cluster_with(6, &ec42, SHORT_MS, 0);
    int64_t begin_ms = clock_mono_ms();
    int rc;

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[3], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[5], FAKE_UNSEEN);
    rc = put_stripe(c, 0);
    ck_assert_int_eq(rc, -EHOSTUNREACH);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, SHORT_MS);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    block_fake_set_mode(c->fake, c->nodes[5], FAKE_UP);
    set_timeout(c, LONG_MS);
    put_all(c);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 3);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_put_waits_for_nodes_that_come_back)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, STRIPE);
    for (uint32_t node = 1; node <= 6; node++) {
        block_fake_set_mode(c->fake, node, FAKE_DOWN);
        block_fake_schedule(c->fake, clock_mono_ms() + 100 + node, node,
                            FAKE_UP);
    }
    put_all(c);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_hung_node_does_not_keep_a_put_from_trying_others_again)
{
    struct cluster *c = new_cluster(6, &ec42);
    int64_t begin_ms = clock_mono_ms();

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_HUNG);
    for (uint32_t i = 1; i < 2 + 2 * (uint32_t)_i; i++) {
        block_fake_set_mode(c->fake, c->nodes[i], FAKE_UNSEEN);
        block_fake_schedule(c->fake, begin_ms + 100, c->nodes[i], FAKE_UP);
    }
    ck_assert_int_eq(put_stripe(c, 0), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 0);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    free_cluster(c);
}
END_TEST

START_TEST(full_nodes_end_in_enospc_at_once)
{
    struct cluster *c = new_cluster(6, &ec42);
    int64_t begin_ms = clock_mono_ms();

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_FULL);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_FULL);
    ck_assert_int_eq(put_stripe(c, 0), -ENOSPC);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_UP);
    ck_assert_int_eq(put_stripe(c, 0), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 1);
    free_cluster(c);
}
END_TEST

START_TEST(full_homes_whose_blocks_found_spares_are_no_reason_to_give_up)
{
    struct cluster *c = new_cluster(8, &ec42);

    begin_object(c, STRIPE);
    for (uint32_t i = 0; i < 2; i++) {
        block_fake_set_mode(c->fake, c->nodes[i], FAKE_FULL);
        block_fake_set_mode(c->fake, c->nodes[2 + i], FAKE_UNSEEN);
        /* They fail when the blocks of the full ones have the spares. */
        block_fake_set_delay(c->fake, c->nodes[2 + i], 20);
        block_fake_schedule(c->fake, clock_mono_ms() + 200, c->nodes[2 + i],
                            FAKE_UP);
    }
    ck_assert_int_eq(put_stripe(c, 0), 0);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_hung_node_does_not_hold_a_put_for_its_whole_timeout)
{
    struct cluster *c = new_cluster(_i ? 7 : 6, &ec42);
    int64_t begin_ms = clock_mono_ms();

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_HUNG);
    put_all(c);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    ck_assert_uint_eq(object_writer_missing(c->writer), _i ? 0 : 1u << 2);
    free_cluster(c);
}
END_TEST

/* The first time it is left out. */
START_TEST(a_node_that_is_behind_is_waited_for_with_patience)
{
    struct cluster *c = new_cluster(6, &ec42);

    objio_set_throttled(c->objio, _i != 0);
    begin_object(c, STRIPE);
    block_fake_set_delay(c->fake, c->nodes[2], 3000);
    put_all(c);
    ck_assert_uint_eq(object_writer_missing(c->writer), _i ? 0 : 1u << 2);
    free_cluster(c);
}
END_TEST

START_TEST(sync_counts_a_node_that_lost_its_blocks_as_missing)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, 3 * STRIPE);
    put_all(c);
    block_fake_restart(c->fake, c->nodes[4], true);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 4);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(sync_finds_the_blocks_that_outlived_a_restart)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, 30 * STRIPE);
    put_all(c);
    for (uint32_t node = 1; node <= 6; node++) {
        block_fake_restart(c->fake, node, false);
    }
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 0);
    for (uint32_t node = 1; node <= 6; node++) {
        block_fake_restart(c->fake, node, true);
    }
    expect_readable(c);
    ck_assert_uint_eq(n_degraded(c), 0);
    free_cluster(c);
}
END_TEST

START_TEST(sync_refuses_when_too_many_blocks_are_lost)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, 2 * STRIPE);
    ck_assert_int_eq(put_stripe(c, 0), 0);
    block_fake_restart(c->fake, c->nodes[0], true);
    ck_assert_int_eq(put_stripe(c, 1), 0);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 0);
    begin_object(c, 2 * STRIPE);
    put_all(c);
    block_fake_restart(c->fake, c->nodes[0], true);
    block_fake_restart(c->fake, c->nodes[5], true);
    ck_assert_int_eq(object_writer_sync(c->writer), -EIO);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 0 | 1u << 5);
    free_cluster(c);
}
END_TEST

START_TEST(sync_does_without_one_node_but_not_two)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, 2 * STRIPE);
    put_all(c);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_DOWN);
    set_timeout(c, SHORT_MS);
    ck_assert_int_eq(object_writer_sync(c->writer), -EHOSTUNREACH);
    set_timeout(c, LONG_MS);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_UP);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 2);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_UP);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 0);
    free_cluster(c);
}
END_TEST

START_TEST(a_put_that_lacks_nodes_uses_those_that_have_joined)
{
    struct cluster *c = new_cluster(7, &ec42);
    struct placement_node nodes[6];
    struct placement *older;

    for (uint32_t i = 0; i < 6; i++) {
        nodes[i] = (struct placement_node){ .id = i + 1, .weight = 1 };
    }
    ck_assert_int_eq(placement_new(nodes, 6, 6, &older), 0);
    objio_set_placement(c->objio, older, LAYOUT - 1);
    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, 1, FAKE_DOWN);
    block_fake_set_mode(c->fake, 2, FAKE_DOWN);
    set_timeout(c, SHORT_MS);
    ck_assert_int_ne(put_stripe(c, 0), 0);

    objio_set_placement(c->objio, c->placement, LAYOUT);
    set_timeout(c, LONG_MS);
    ck_assert_int_eq(put_stripe(c, 0), 0);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_layout(c->writer), 0);
    block_fake_set_mode(c->fake, 1, FAKE_UP);
    block_fake_set_mode(c->fake, 2, FAKE_UP);
    block_fake_lose(c->fake, 3);
    expect_readable(c);
    placement_unref(older);
    free_cluster(c);
}
END_TEST

/* The only spare takes the block of the first node, which then returns. */
START_TEST(a_node_that_returns_frees_its_spare_for_another_block)
{
    struct cluster *c = new_cluster(7, &ec42);

    begin_object(c, STRIPE);
    for (uint32_t i = 0; i < 3; i++) {
        block_fake_set_mode(c->fake, c->nodes[i], FAKE_DOWN);
    }
    block_fake_schedule(c->fake, clock_mono_ms() + 200, c->nodes[0], FAKE_UP);
    ck_assert_int_eq(put_stripe(c, 0), 0);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_layout(c->writer), 0);
    block_fake_lose(c->fake, c->nodes[3]);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

/* The object is plain, or compressed and encrypted. */
START_TEST(unsynced_blocks_of_dead_nodes_count_as_lost)
{
    struct cluster *c = new_cluster(8, &ec42);
    struct placement_node nodes[8];
    struct placement *without;

    c->policy.is_encrypted = c->policy.is_compressed = _i == 1;
    begin_object(c, 2 * STRIPE);
    put_all(c);
    for (uint32_t i = 0; i < 8; i++) {
        nodes[i] = (struct placement_node){
            .id = i + 1,
            .weight = i + 1 != c->nodes[1] && i + 1 != c->nodes[2],
        };
    }
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_DOWN);
    set_timeout(c, SHORT_MS);
    ck_assert_int_eq(object_writer_sync(c->writer), -EHOSTUNREACH);

    ck_assert_int_eq(placement_edit(c->placement, 6, nodes, 8, &without), 0);
    objio_set_placement(c->objio, without, LAYOUT + 1);
    ck_assert_int_eq(object_writer_sync(c->writer), -EIO);
    set_timeout(c, LONG_MS);
    expect_readable(c);
    placement_unref(without);
    free_cluster(c);
}
END_TEST

START_TEST(a_partial_sync_covers_the_stripes_before_its_mark)
{
    struct cluster *c = new_cluster(6, &ec42);
    uint64_t mark;

    begin_object(c, 2 * STRIPE);
    ck_assert_int_eq(put_stripe(c, 0), 0);
    mark = objio_mark(c->objio);
    ck_assert_int_eq(put_stripe(c, 1), 0);
    for (uint32_t node = 1; _i == 1 && node <= 6; node++) {
        block_fake_restart(c->fake, node, true);
    }
    ck_assert(!object_writer_is_durable(c->writer, 0));
    ck_assert_int_eq(object_writer_sync_before(c->writer, mark),
                     _i == 1 ? -EIO : 0);
    ck_assert(object_writer_is_durable(c->writer, 0) == (_i == 0));
    ck_assert(!object_writer_is_durable(c->writer, 1));
    ck_assert_int_eq(object_writer_sync(c->writer), _i == 1 ? -EIO : 0);
    free_cluster(c);
}
END_TEST

START_TEST(a_hung_node_does_not_keep_sync_from_trying_others_again)
{
    struct cluster *c = new_cluster(6, &ec42);
    int64_t begin_ms;

    begin_object(c, 2 * STRIPE);
    put_all(c);
    begin_ms = clock_mono_ms();
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_HUNG);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_UNSEEN);
    block_fake_schedule(c->fake, begin_ms + 100, c->nodes[1], FAKE_UP);
    if (_i) {
        block_fake_restart(c->fake, c->nodes[1], false);
    }
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 0);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    free_cluster(c);
}
END_TEST

/* The delay is within the grace periods. The node turns slow during the put, or
 * after it. */
START_TEST(a_slow_node_gets_no_grace)
{
    struct cluster *c = new_cluster(6, &ec42);

    objio_set_throttled(c->objio, true);
    begin_object(c, STRIPE);
    if (_i == 0) {
        block_fake_set_delay(c->fake, c->nodes[2], 9000);
        block_fake_schedule(c->fake, clock_mono_ms() + 200, c->nodes[2],
                            FAKE_SLOW);
    }
    put_all(c);
    ck_assert_uint_eq(object_writer_missing(c->writer), _i ? 0 : 1u << 2);
    block_fake_set_delay(c->fake, c->nodes[2], 4500);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_SLOW);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 2);
    free_cluster(c);
}
END_TEST

START_TEST(slow_nodes_are_used_as_far_as_min_write_needs_them)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, STRIPE);
    for (uint32_t i = 0; i < 2; i++) {
        block_fake_set_mode(c->fake, c->nodes[i], FAKE_SLOW);
        block_fake_set_delay(c->fake, c->nodes[i], i == 0 ? 150 : LONG_MS);
    }
    put_all(c);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 1);
    free_cluster(c);
}
END_TEST

START_TEST(sync_uses_spares_for_two_nodes_that_turn_slow)
{
    struct cluster *c = new_cluster(8, &ec42);

    begin_object(c, STRIPE);
    put_all(c);
    for (uint32_t i = 0; i < 2; i++) {
        block_fake_set_mode(c->fake, c->nodes[i], FAKE_SLOW);
        block_fake_set_delay(c->fake, c->nodes[i], SOON_MS);
    }
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(block_fake_count(c->fake, c->nodes[6]), 1);
    ck_assert_uint_eq(block_fake_count(c->fake, c->nodes[7]), 1);
    free_cluster(c);
}
END_TEST

/* The two are known to be down, or hang unnoticed, or die after the put. */
START_TEST(a_slow_spare_replaces_one_of_two_dead_nodes)
{
    struct cluster *c = new_cluster(7, &ec42);

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[6], FAKE_SLOW);
    if (_i == 2) {
        put_all(c);
    }
    for (uint32_t i = 0; i < 2; i++) {
        block_fake_set_mode(c->fake, c->nodes[i],
                            _i == 1 ? FAKE_HUNG : FAKE_DOWN);
        block_fake_set_delay(c->fake, c->nodes[i], _i == 0 ? LONG_MS : 0);
    }
    if (_i != 2) {
        put_all(c);
    }
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(block_fake_count(c->fake, c->nodes[6]), 1);
    free_cluster(c);
}
END_TEST

START_TEST(sync_resorts_to_a_lossy_path_when_another_node_dies)
{
    struct cluster *c = new_cluster(6, &ec42);

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_LOSSY);
    put_all(c);
    ck_assert_uint_eq(block_fake_count(c->fake, c->nodes[0]), 0);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    set_timeout(c, SOON_MS);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(block_fake_count(c->fake, c->nodes[0]), 1);
    free_cluster(c);
}
END_TEST

/* The first node is down during the put, and replaces the second. It then fails
 * before it has synced, and the second returns. */
START_TEST(sync_replaces_a_replacement_that_fails)
{
    struct cluster *c = new_cluster(6, &ec42);
    int64_t begin_ms;

    begin_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_DOWN);
    put_all(c);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_UNSYNCABLE);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    begin_ms = clock_mono_ms();
    block_fake_schedule(c->fake, begin_ms + 2500, c->nodes[1], FAKE_UP);
    set_timeout(c, SOON_MS);
    ck_assert_int_eq(object_writer_sync(c->writer), 0);
    ck_assert_uint_eq(object_writer_missing(c->writer), 1u << 0);
    free_cluster(c);
}
END_TEST

START_TEST(what_sync_promised_outlives_a_power_cut)
{
    struct cluster *c = new_cluster(7, &small42);

    for (unsigned round = 0; round < 200; round++) {
        uint32_t bad = 1 + (uint32_t)(next_random() % 7);
        int rc;

        begin_object(c, 1 + next_random() % 60000);
        block_fake_set_mode(c->fake, bad, bad_modes[round % 4]);
        put_all(c);
        block_fake_set_mode(c->fake, bad, FAKE_UP);
        block_fake_restart(c->fake, 1 + (uint32_t)(next_random() % 7),
                           next_random() % 2);
        rc = object_writer_sync(c->writer);
        ck_assert(rc == 0);
        for (uint32_t node = 1; node <= 7; node++) {
            block_fake_restart(c->fake, node, true);
        }
        if (object_writer_missing(c->writer) == 0) {
            block_fake_lose(c->fake, 1 + (uint32_t)(next_random() % 7));
        }
        block_fake_lose(c->fake, 1 + (uint32_t)(next_random() % 7));
        expect_readable(c);
    }
    free_cluster(c);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("objio_write");
    TCase *writes = tcase_create("writes with faults");

    tcase_set_timeout(writes, 60);
    tcase_add_loop_test(
        writes, a_write_with_one_of_six_down_records_the_missing_block, 0, 2);
    tcase_add_loop_test(
        writes, a_write_chooses_a_spare_in_the_domain_with_the_fewest_blocks, 0,
        2);
    tcase_add_loop_test(
        writes, blocks_are_found_on_the_nodes_assigned_to_other_blocks, 0, 2);
    tcase_add_loop_test(writes, a_write_uses_a_spare_for_a_bad_home, 0, 4);
    tcase_add_test(writes,
                   an_object_keeps_the_placement_that_it_was_begun_with);
    tcase_add_test(writes, two_of_six_down_fail_in_time_and_recover_after);
    tcase_add_test(writes, a_put_that_lacks_nodes_uses_those_that_have_joined);
    tcase_add_test(writes,
                   a_node_that_returns_frees_its_spare_for_another_block);
    tcase_add_test(writes, a_put_waits_for_nodes_that_come_back);
    tcase_add_loop_test(
        writes, a_node_that_is_behind_is_waited_for_with_patience, 0, 2);
    tcase_add_loop_test(
        writes, a_hung_node_does_not_keep_a_put_from_trying_others_again, 0, 2);
    tcase_add_test(writes, full_nodes_end_in_enospc_at_once);
    tcase_add_test(
        writes, full_homes_whose_blocks_found_spares_are_no_reason_to_give_up);
    tcase_add_loop_test(
        writes, a_hung_node_does_not_hold_a_put_for_its_whole_timeout, 0, 2);
    tcase_add_test(writes, sync_counts_a_node_that_lost_its_blocks_as_missing);
    tcase_add_test(writes, sync_finds_the_blocks_that_outlived_a_restart);
    tcase_add_test(writes, sync_refuses_when_too_many_blocks_are_lost);
    tcase_add_test(writes, sync_does_without_one_node_but_not_two);
    tcase_add_loop_test(
        writes, sync_uses_spares_for_two_nodes_that_fail_after_the_puts, 0, 2);
    tcase_add_loop_test(writes, unsynced_blocks_of_dead_nodes_count_as_lost, 0,
                        2);
    tcase_add_loop_test(
        writes, a_partial_sync_covers_the_stripes_before_its_mark, 0, 2);
    tcase_add_loop_test(
        writes, a_hung_node_does_not_keep_sync_from_trying_others_again, 0, 2);
    tcase_add_loop_test(writes, a_slow_node_gets_no_grace, 0, 2);
    tcase_add_test(writes, slow_nodes_are_used_as_far_as_min_write_needs_them);
    tcase_add_test(writes, only_an_object_that_has_needed_a_waiver_keeps_it);
    tcase_add_test(writes, sync_uses_spares_for_two_nodes_that_turn_slow);
    tcase_add_loop_test(writes, a_slow_spare_replaces_one_of_two_dead_nodes, 0,
                        3);
    tcase_add_test(writes, sync_resorts_to_a_lossy_path_when_another_node_dies);
    tcase_add_test(writes, sync_replaces_a_replacement_that_fails);
    tcase_add_test(writes, what_sync_promised_outlives_a_power_cut);
    suite_add_tcase(suite, writes);
    return run_suite(suite);
}
