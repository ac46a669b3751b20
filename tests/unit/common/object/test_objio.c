/* What objects read back as, whole and with nodes lost, damaged, slow or away.
 */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/block_restore.h"
#include "common/object/objio_impl.h"
#include "common/object/stripe.h"
#include "tests/lib/objio_world.h"
#include "tests/run_suite.h"

static const uint64_t sizes[] = {
    1,
    63,
    64,
    65,
    4095,
    4096,
    4097,
    16384,
    16385,
    UNIT - 1,
    UNIT,
    UNIT + 1,
    STRIPE - 1,
    STRIPE,
    STRIPE + 1,
    2 * STRIPE,
    5 * STRIPE + 12345,
};

START_TEST(objects_of_every_size_read_back)
{
    struct cluster *c = new_cluster(6, &ec42);

    write_object(c, sizes[_i]);
    ck_assert_uint_eq(c->info.missing, 0);
    expect_readable(c);
    ck_assert_uint_eq(n_degraded(c), 0);
    free_cluster(c);
}
END_TEST

START_TEST(the_largest_objects_read_back)
{
    struct cluster *c = new_cluster(6, &ec42);

    write_object(c, OBJECT_SIZE_MAX - (uint64_t)_i);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(arguments_out_of_range_are_refused)
{
    static const struct objio_policy wrong[] = {
        { .k = 0, .m = 2, .unit = UNIT, .min_write = 1 },
        { .k = 17, .m = 2, .unit = UNIT, .min_write = 17 },
        { .k = 4, .m = 9, .unit = UNIT, .min_write = 5 },
        { .k = 4, .m = 2, .unit = UNIT, .min_write = 3 },
        { .k = 4, .m = 2, .unit = UNIT, .min_write = 7 },
        { .k = 4, .m = 2, .unit = 0, .min_write = 5 },
        { .k = 4, .m = 2, .unit = UNIT + 512, .min_write = 5 },
        { .k = 4, .m = 2, .unit = UNIT * 8, .min_write = 5 },
    };
    struct cluster *c = new_cluster(6, &ec42);
    struct object_id id = { 1, 1 };
    struct object_writer *writer = NULL;
    struct buf *buf = buf_new(objio_stripe_buf_size(&ec42));
    struct object_info info;
    uint8_t byte[1];

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        ck_assert_int_eq(object_writer_new(c->objio, &wrong[i], &id, &writer),
                         -EINVAL);
    }
    begin_object(c, STRIPE);
    ck_assert_int_eq(object_writer_put(c->writer, 0, buf, 0), -EINVAL);
    ck_assert_int_eq(object_writer_put(c->writer, 0, buf, STRIPE + 1), -EINVAL);
    ck_assert_int_eq(object_writer_put(c->writer, 64, buf, 1), -EINVAL);
    ck_assert_int_eq(object_writer_put(c->writer, UINT32_MAX, buf, 1), -EINVAL);
    ck_assert_int_eq(objio_read(c->objio, &c->info, STRIPE, 1, byte), -EINVAL);
    ck_assert_int_eq(objio_read(c->objio, &c->info, UINT64_MAX, 2, byte),
                     -EINVAL);
    info = c->info;
    info.k = 0;
    ck_assert_int_eq(objio_read(c->objio, &info, 0, 1, byte), -EINVAL);
    info = c->info;
    info.m = 200;
    ck_assert_int_eq(objio_read(c->objio, &info, 0, 1, byte), -EINVAL);
    info = c->info;
    info.unit = 100;
    ck_assert_int_eq(objio_read(c->objio, &info, 0, 1, byte), -EINVAL);
    info = c->info;
    info.size = 0;
    ck_assert_int_eq(objio_read(c->objio, &info, 0, 0, byte), -EINVAL);
    ck_assert_int_eq(objio_read(c->objio, &c->info, STRIPE, 0, byte), 0);
    buf_unref(buf);
    free_cluster(c);
}
END_TEST

/* -------------------------------------------------------------- encryption */

static struct cluster *new_secret_cluster(void)
{
    struct objio_policy policy = ec42;

    policy.is_encrypted = true;
    return new_cluster(6, &policy);
}

START_TEST(encrypted_objects_read_back_in_any_part)
{
    struct cluster *c = new_secret_cluster();
    uint64_t size = sizes[_i];

    write_object(c, size);
    ck_assert_uint_eq(object_id_key(&c->info.id), 1);
    expect_readable(c);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[3], FAKE_DOWN);
    for (unsigned i = 0; i < 20; i++) {
        uint64_t offset = next_random() % size;

        ck_assert_int_eq(
            read_range(c, offset, 1 + next_random() % (size - offset)), 0);
    }
    free_cluster(c);
}
END_TEST

/* Each word of 8 random bytes would be found by chance once in 2^64 looks. */
START_TEST(nodes_have_nothing_that_can_be_read)
{
    struct cluster *c = new_secret_cluster();
    uint8_t *stored = malloc(2 * STRIPE);
    struct object_info info;

    assert(stored != NULL);
    write_object(c, 2 * STRIPE);
    info = c->info;
    info.as_stored = true;
    ck_assert_int_eq(objio_read(c->objio, &info, 0, 2 * STRIPE, stored), 0);
    for (uint64_t i = 0; i < 2 * STRIPE; i += 8) {
        ck_assert(memcmp(stored + i, c->bytes + i, 8) != 0);
    }
    free(stored);
    free_cluster(c);
}
END_TEST

START_TEST(blocks_are_restored_without_a_key)
{
    struct cluster *c = new_secret_cluster();
    struct buf *buf = buf_new(objio_stripe_buf_size(&ec42));
    uint8_t *stored = malloc(UNIT);
    struct object_info info;
    struct lost_block lost = { .object = &c->info, .index = 2 };
    uint32_t length;
    size_t offset;

    assert(stored != NULL && buf != NULL);
    write_object(c, STRIPE);
    info = c->info;
    info.as_stored = true;
    ck_assert_int_eq(objio_read(c->objio, &info, 2 * UNIT, UNIT, stored), 0);
    block_fake_lose(c->fake, c->nodes[2]);
    ck_assert_int_eq(block_restore(c->objio, &lost, buf, &offset, &length), 0);
    ck_assert_uint_eq(length, UNIT);
    ck_assert(memcmp(buf->data + offset, stored, UNIT) == 0);
    free(stored);
    buf_unref(buf);
    free_cluster(c);
}
END_TEST

START_TEST(without_its_key_nothing_is_read)
{
    struct cluster *c = new_secret_cluster();

    write_object(c, 100);
    c->info.id.session ^= UINT64_C(3) << OBJECT_KEY_SHIFT; /* key 2 */
    ck_assert_int_eq(read_range(c, 0, 100), -ENOKEY);
    free_cluster(c);
}
END_TEST

static const uint64_t lossy_sizes[] = { 1, 5000, UNIT + 1, STRIPE,
                                        3 * STRIPE + 77 };

START_TEST(any_two_lost_nodes_of_six_do_no_harm)
{
    for (uint32_t a = 0; a < 6; a++) {
        for (uint32_t b = a + 1; b < 6; b++) {
            struct cluster *c = new_cluster(6, &ec42);

            write_object(c, lossy_sizes[_i]);
            block_fake_lose(c->fake, c->nodes[a]);
            block_fake_lose(c->fake, c->nodes[b]);
            expect_readable(c);
            free_cluster(c);
        }
    }
}
END_TEST

START_TEST(any_two_nodes_of_six_may_be_down)
{
    for (uint32_t a = 0; a < 6; a++) {
        for (uint32_t b = a + 1; b < 6; b++) {
            struct cluster *c = new_cluster(6, &ec42);

            write_object(c, lossy_sizes[_i]);
            block_fake_set_mode(c->fake, c->nodes[a], FAKE_DOWN);
            block_fake_set_mode(c->fake, c->nodes[b], FAKE_UNSEEN);
            expect_readable(c);
            free_cluster(c);
        }
    }
}
END_TEST

START_TEST(three_lost_nodes_end_in_eio_at_once)
{
    for (uint32_t set = 0; set < 64; set++) {
        struct cluster *c;
        int64_t begin_ms;

        if (__builtin_popcount(set) != 3) {
            continue;
        }
        c = new_cluster_with(6, &ec42, LONG_MS, 50);
        write_object(c, STRIPE + 1);
        for (uint32_t i = 0; i < 6; i++) {
            if (set & 1u << i) {
                block_fake_lose(c->fake, c->nodes[i]);
            }
        }
        begin_ms = clock_mono_ms();
        ck_assert_int_eq(read_range(c, 0, STRIPE + 1), -EIO);
        ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
        free_cluster(c);
    }
}
END_TEST

START_TEST(a_flipped_bit_is_read_around)
{
    struct cluster *c = new_cluster(6, &small42);
    struct objio_stats stats;

    for (uint32_t i = 0; i < 400; i++) {
        struct block_key key;

        write_object(c, 1 + next_random() % 40000);
        key.object = c->info.id;
        key.stripe =
            (uint32_t)(next_random() % stripe_count(c->info.size, 4, 4096));
        key.index = i % 6;
        ck_assert(
            block_fake_flip(c->fake, c->nodes[key.index], &key, next_random()));
        expect_readable(c);
    }
    objio_get_stats(c->objio, &stats);
    ck_assert_uint_gt(stats.blocks_damaged, 100);
    free_cluster(c);
}
END_TEST

START_TEST(more_damage_than_parity_is_eio_not_other_bytes)
{
    struct cluster *c = new_cluster(6, &small42);
    struct block_key key = { { 0, 0 }, 0, 0 };

    write_object(c, 16384);
    key.object = c->info.id;
    for (uint32_t i = 0; i < 3; i++) {
        key.index = i;
        ck_assert(block_fake_flip(c->fake, c->nodes[i], &key, 9999 + i));
    }
    ck_assert_int_eq(read_range(c, 0, 16384), -EIO);
    ck_assert_int_eq(read_range(c, 12288, 4096), 0);
    free_cluster(c);
}
END_TEST

/* Whatever state the nodes are in that leaves k blocks: ranges match. */
static void read_random_ranges(struct cluster *c, unsigned n)
{
    assert(c->info.size > 0);
    for (unsigned i = 0; i < n; i++) {
        uint64_t offset = next_random() % c->info.size;
        uint64_t length = next_random() % (c->info.size - offset) + 1;

        if (i % 2 == 0 && length > 5000) {
            length = next_random() % 5000 + 1;
        }
        if (i % 3 == 0) {
            offset = offset / 4096 * 4096;
        }
        ck_assert_int_eq(read_range(c, offset, length), 0);
    }
}

START_TEST(random_ranges_match_healthy_and_degraded)
{
    struct cluster *c = new_cluster(6, &ec42);

    write_object(c, 6 * STRIPE + 54321);
    read_random_ranges(c, 100);
    ck_assert_uint_eq(n_degraded(c), 0);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_DOWN);
    read_random_ranges(c, 100);
    block_fake_lose(c->fake, c->nodes[0]);
    read_random_ranges(c, 100);
    free_cluster(c);
}
END_TEST

START_TEST(an_aligned_small_read_is_one_transfer)
{
    struct cluster *c = new_cluster_with(6, &ec42, LONG_MS, 50);
    uint64_t before;

    write_object(c, 2 * STRIPE);
    before = block_fake_started(c->fake, BLOCK_GET);
    ck_assert_int_eq(read_range(c, STRIPE + UNIT + 8192, 4096), 0);
    ck_assert_int_eq(read_range(c, 100, 1), 0);
    ck_assert_uint_eq(block_fake_started(c->fake, BLOCK_GET) - before, 2);
    free_cluster(c);
}
END_TEST

struct policy_case {
    struct objio_policy policy;
    uint32_t n_nodes;
};

static const struct policy_case policies[] = {
    { { .k = 1, .m = 0, .unit = 4096, .min_write = 1 }, 1 },
    { { .k = 1, .m = 2, .unit = 4096, .min_write = 2 }, 3 },
    { { .k = 2, .m = 1, .unit = 8192, .min_write = 2 }, 3 },
    { { .k = 8, .m = 3, .unit = 4096, .min_write = 9 }, 11 },
    { { .k = 16, .m = 8, .unit = 4096, .min_write = 17 }, 24 },
    { { .k = 4, .m = 2, .unit = 4096, .min_write = 5 }, 9 },
    { { .k = 4, .m = 0, .unit = 4096, .min_write = 4 }, 4 },
};

START_TEST(every_policy_survives_m_lost_nodes)
{
    const struct policy_case *p = &policies[_i];
    struct cluster *c = new_cluster(p->n_nodes, &p->policy);
    uint64_t capacity = (uint64_t)p->policy.k * p->policy.unit;
    uint64_t edges[] = {
        1, 64, 4096, capacity - 1, capacity, capacity + 1, 3 * capacity + 5
    };

    for (size_t i = 0; i < sizeof edges / sizeof edges[0]; i++) {
        for (unsigned round = 0; round < 6; round++) {
            uint32_t n_lost = 0;

            write_object(c, edges[i]);
            expect_readable(c);
            while (n_lost < p->policy.m) {
                uint32_t node =
                    c->nodes[next_random() % (p->policy.k + p->policy.m)];

                n_lost += block_fake_count(c->fake, node) > 0;
                block_fake_lose(c->fake, node);
            }
            expect_readable(c);
            read_random_ranges(c, 10);
            for (uint32_t j = 0; j < p->n_nodes; j++) {
                block_fake_lose(c->fake, j + 1);
            }
            ck_assert_int_eq(read_range(c, 0, 1), -EIO);
        }
    }
    free_cluster(c);
}
END_TEST

struct change {
    struct objio *objio;
    struct placement *newer;
};

/* Follow a newer placement a moment later. */
static void *change_soon(void *context)
{
    struct change *change = context;

    (void)nanosleep(&(struct timespec){ .tv_nsec = 50000000 }, NULL);
    objio_set_placement(change->objio, change->newer, LAYOUT + 1);
    return NULL;
}

START_TEST(a_writer_waits_for_the_table_of_its_class)
{
    struct cluster *c = new_cluster(6, &ec42);
    const uint32_t *table = placement_table(c->placement);
    struct change change = { c->objio, NULL };
    struct placement *of_class;
    pthread_t thread;

    ck_assert_int_eq(placement_decode(table, 6, &change.newer), 0);
    ck_assert_int_eq(placement_decode(table, 6, &of_class), 0);
    placement_set_class(change.newer, DISK_CLASS_SSD, of_class);
    c->policy.disk_class = DISK_CLASS_SSD;
    ck_assert_int_eq(pthread_create(&thread, NULL, change_soon, &change), 0);
    write_object(c, STRIPE);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_uint_eq(object_writer_layout(c->writer), LAYOUT + 1);

    /* If the table does not come, that of all nodes is used. */
    c->policy.disk_class = DISK_CLASS_HDD;
    set_timeout(c, SHORT_MS);
    begin_object(c, STRIPE);
    set_timeout(c, LONG_MS);
    put_all(c);
    expect_readable(c);
    placement_unref(change.newer);
    free_cluster(c);
}
END_TEST

/* A placement with lists of six nodes, none of which has a block. */
static struct placement *push_off_lists(const struct cluster *c)
{
    size_t n = (size_t)PLACEMENT_PARTITIONS * 6;
    uint32_t *table = calloc(n, sizeof *table);
    struct placement_node nodes[14];
    struct placement *placement = NULL;

    for (size_t i = 0; i < n; i++) {
        table[i] = placement_table(c->placement)[i / 6 * 14 + 6 + i % 6];
    }
    for (uint32_t i = 0; i < 14; i++) {
        nodes[i] = (struct placement_node){ .id = i + 1, .weight = 1 };
    }
    ck_assert_int_eq(placement_decode(table, 6, &placement), 0);
    ck_assert_int_eq(placement_set_zones(placement, nodes, 14), 0);
    free(table);
    return placement;
}

START_TEST(blocks_are_found_on_nodes_that_have_left_the_list)
{
    struct cluster *c = new_cluster(14, &ec42);
    struct placement *newer;

    write_object(c, STRIPE);
    newer = push_off_lists(c);
    objio_set_placement(c->objio, newer, LAYOUT + 1);
    c->info.may_be_deleted = true; /* the caller checks that first */
    ck_assert_int_eq(read_range(c, 0, STRIPE), -EIO);
    c->info.may_be_deleted = false;
    expect_readable(c);
    c->info.may_be_deleted = true; /* as in read-ahead */
    expect_readable(c);
    c->info.may_be_deleted = false;
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    expect_readable(c);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_DOWN);
    ck_assert_int_eq(read_range(c, 0, STRIPE), -EIO);
    block_fake_set_mode(c->fake, c->nodes[2], FAKE_SLOW);
    expect_readable(c);
    placement_unref(newer);
    free_cluster(c);
}
END_TEST

/* While there are too few nodes for its policy, a dead node moves to the end of
 * the list, and the last one takes its place. Here a second node is down. */
START_TEST(a_block_is_found_although_its_new_node_is_down)
{
    struct cluster *c = new_cluster(6, &ec42);
    size_t n = (size_t)PLACEMENT_PARTITIONS * 6;
    uint32_t *table = calloc(n, sizeof *table);
    struct placement *newer = NULL;

    write_object(c, STRIPE);
    for (size_t i = 0; i < n; i++) {
        size_t old = i % 6 == 0 ? i + 5 : i % 6 == 5 ? i - 5 : i;

        table[i] = placement_table(c->placement)[old];
    }
    ck_assert_int_eq(placement_decode(table, 6, &newer), 0);
    objio_set_placement(c->objio, newer, LAYOUT + 1);
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_DOWN);
    ck_assert_int_eq(read_range(c, 0, STRIPE), 0);
    placement_unref(newer);
    free(table);
    free_cluster(c);
}
END_TEST

/* By the old placement, of six nodes, three of the blocks are nowhere. */
START_TEST(a_read_that_finds_too_little_goes_by_a_newer_placement)
{
    struct cluster *c = new_cluster(12, &ec42);
    size_t n = (size_t)PLACEMENT_PARTITIONS * 6;
    uint32_t *table = calloc(n, sizeof *table);
    struct placement *older = NULL;
    struct change change = { c->objio, c->placement };
    pthread_t thread;

    write_object(c, STRIPE);
    for (size_t i = 0; i < n; i++) {
        const uint32_t *list = placement_table(c->placement) + i / 6 * 12;

        table[i] = list[i % 6 < 3 ? i % 6 : i % 6 + 6];
    }
    ck_assert_int_eq(placement_decode(table, 6, &older), 0);
    objio_set_placement(c->objio, older, LAYOUT + 2);
    ck_assert_int_eq(read_range(c, 0, STRIPE), -EIO);
    c->newest = c->placement;
    ck_assert_int_eq(read_range(c, 0, STRIPE), 0);
    c->newest = NULL;
    objio_set_placement(c->objio, older, LAYOUT + 2);
    for (uint32_t node = 1; node <= 12; node++) {
        block_fake_set_delay(c->fake, node, 200);
    }
    ck_assert_int_eq(pthread_create(&thread, NULL, change_soon, &change), 0);
    ck_assert_int_eq(read_range(c, 0, STRIPE), 0);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    placement_unref(older);
    free(table);
    free_cluster(c);
}
END_TEST

START_TEST(reads_wait_for_nodes_that_come_back)
{
    struct cluster *c = new_cluster(6, &ec42);

    write_object(c, STRIPE + 5);
    for (uint32_t node = 1; node <= 3; node++) {
        block_fake_set_mode(c->fake, node, FAKE_DOWN);
    }
    block_fake_schedule(c->fake, clock_mono_ms() + 100, 2, FAKE_UP);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_hung_node_does_not_keep_a_read_from_trying_others_again)
{
    struct cluster *c = new_cluster_with(6, &ec42, LONG_MS, 30);
    int64_t begin_ms;

    write_object(c, STRIPE);
    begin_ms = clock_mono_ms();
    block_fake_set_mode(c->fake, c->nodes[0], FAKE_HUNG);
    for (uint32_t i = 1; i < 3; i++) {
        block_fake_set_mode(c->fake, c->nodes[i], FAKE_UNSEEN);
        block_fake_schedule(c->fake, begin_ms + 200, c->nodes[i], FAKE_UP);
    }
    expect_readable(c);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    free_cluster(c);
}
END_TEST

/* A spare that is away might have the blocks. Who knows that the object may
 * have been deleted does not wait for it. */
START_TEST(what_may_be_gone_is_not_waited_for)
{
    struct cluster *c = new_cluster(8, &ec42);
    int64_t begin_ms;

    write_object(c, STRIPE);
    for (uint32_t node = 1; node <= 8; node++) {
        block_fake_lose(c->fake, node);
    }
    block_fake_set_mode(c->fake, c->nodes[7], FAKE_DOWN);
    c->info.may_be_deleted = _i;
    set_timeout(c, _i ? LONG_MS : SHORT_MS);
    begin_ms = clock_mono_ms();
    ck_assert_int_eq(read_range(c, 0, 4096), _i ? -EIO : -EHOSTUNREACH);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    free_cluster(c);
}
END_TEST

/* The nodes that are away could rebuild it, but all others deny having it. */
START_TEST(a_deleted_object_is_not_awaited_on_its_own_nodes)
{
    const struct objio_policy ec22 = {
        .k = 2, .m = 2, .unit = UNIT, .min_write = 3
    };
    struct cluster *c = new_cluster(4, &ec22);

    write_object(c, UNIT);
    for (uint32_t i = 0; i < 2; i++) {
        block_fake_lose(c->fake, c->nodes[i]);
        block_fake_set_mode(c->fake, c->nodes[2 + i], FAKE_DOWN);
    }
    c->info.may_be_deleted = _i;
    set_timeout(c, SHORT_MS);
    ck_assert_int_eq(read_range(c, 0, 4096), _i ? -EIO : -EHOSTUNREACH);
    free_cluster(c);
}
END_TEST

START_TEST(reads_with_too_many_nodes_away_end_in_time)
{
    struct cluster *c = new_cluster_with(6, &ec42, LONG_MS, 50);
    int64_t begin_ms;
    int rc;

    write_object(c, STRIPE);
    for (uint32_t node = 1; node <= 3; node++) {
        block_fake_set_mode(c->fake, node, _i ? FAKE_HUNG : FAKE_DOWN);
    }
    set_timeout(c, SHORT_MS);
    begin_ms = clock_mono_ms();
    rc = read_range(c, 0, STRIPE);
    ck_assert_int_eq(rc, _i ? -ETIMEDOUT : -EHOSTUNREACH);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, SHORT_MS - 10);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    for (uint32_t node = 1; node <= 3; node++) {
        block_fake_set_mode(c->fake, node, FAKE_UP);
    }
    set_timeout(c, LONG_MS);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_hung_or_slow_node_is_hedged)
{
    struct cluster *c = new_cluster_with(6, &ec42, LONG_MS, 30);
    int64_t begin_ms;

    write_object(c, 4 * STRIPE);
    if (_i) {
        block_fake_set_mode(c->fake, c->nodes[1], FAKE_HUNG);
    } else {
        block_fake_set_delay(c->fake, c->nodes[1], LONG_MS - 1000);
    }
    begin_ms = clock_mono_ms();
    ck_assert_int_eq(read_range(c, UNIT, 4096), 0);
    ck_assert_int_eq(read_range(c, UNIT + 100, 50), 0);
    expect_readable(c);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, 90);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    ck_assert_uint_ge(n_degraded(c), 3);
    free_cluster(c);
}
END_TEST

START_TEST(a_node_that_serves_other_streams_is_hedged_later)
{
    struct cluster *c = new_cluster_with(6, &ec42, LONG_MS, 30);
    int64_t begin_ms;

    write_object(c, STRIPE);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_HUNG);
    c->objio->delivered_ms[c->nodes[1]] = INT64_MAX;
    begin_ms = clock_mono_ms();
    ck_assert_int_eq(read_range(c, UNIT, UNIT), 0);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, 120);
    free_cluster(c);
}
END_TEST

START_TEST(two_hung_nodes_are_hedged)
{
    struct cluster *c = new_cluster_with(6, &ec42, LONG_MS, 30);
    int64_t begin_ms;

    write_object(c, 2 * STRIPE + 1);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_HUNG);
    block_fake_set_mode(c->fake, c->nodes[4], FAKE_HUNG);
    begin_ms = clock_mono_ms();
    expect_readable(c);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    free_cluster(c);
}
END_TEST

/* Nodes fail, hang, are slow or have lost their blocks while objects are read:
 * at most two of them at a time. */
START_TEST(reads_are_right_with_any_two_bad_nodes)
{
    const uint32_t n_nodes = 6 + (uint32_t)_i % 3;
    struct cluster *c = new_cluster_with(n_nodes, &small42, LONG_MS, 10);

    assert(n_nodes >= 6);
    random_state = 1000 + (uint64_t)_i;
    for (unsigned round = 0; round < 60; round++) {
        static const enum fake_mode modes[] = { FAKE_DOWN, FAKE_UNSEEN,
                                                FAKE_HUNG, FAKE_BROKEN };
        uint32_t a = 1 + (uint32_t)(next_random() % n_nodes);
        uint32_t b = 1 + (uint32_t)(next_random() % n_nodes);

        write_object(c, 1 + next_random() % 100000);
        block_fake_set_mode(c->fake, a, modes[next_random() % 4]);
        block_fake_set_delay(c->fake, b, (int64_t)(next_random() % 40));
        if (next_random() % 2) {
            block_fake_lose(c->fake, b);
        }
        read_random_ranges(c, 3);
        expect_readable(c);
        block_fake_set_mode(c->fake, a, FAKE_UP);
        block_fake_set_delay(c->fake, b, 0);
    }
    free_cluster(c);
}
END_TEST

int main(void)
{
    const int n_sizes = sizeof sizes / sizeof sizes[0];
    const int n_lossy = sizeof lossy_sizes / sizeof lossy_sizes[0];
    const int n_policies = sizeof policies / sizeof policies[0];
    Suite *suite = suite_create("objio");
    TCase *shape = tcase_create("sizes and ranges");
    TCase *reads = tcase_create("reads with faults");

    tcase_set_timeout(shape, 60);
    tcase_add_loop_test(shape, objects_of_every_size_read_back, 0, n_sizes);
    tcase_add_loop_test(shape, the_largest_objects_read_back, 0, 2);
    tcase_add_test(shape, arguments_out_of_range_are_refused);
    tcase_add_loop_test(shape, encrypted_objects_read_back_in_any_part, 0,
                        n_sizes);
    tcase_add_test(shape, nodes_have_nothing_that_can_be_read);
    tcase_add_test(shape, blocks_are_restored_without_a_key);
    tcase_add_test(shape, without_its_key_nothing_is_read);
    tcase_add_test(shape, random_ranges_match_healthy_and_degraded);
    tcase_add_test(shape, an_aligned_small_read_is_one_transfer);
    tcase_add_loop_test(shape, every_policy_survives_m_lost_nodes, 0,
                        n_policies);
    tcase_add_test(shape, a_writer_waits_for_the_table_of_its_class);
    suite_add_tcase(suite, shape);

    tcase_set_timeout(reads, 60);
    tcase_add_loop_test(reads, any_two_lost_nodes_of_six_do_no_harm, 0,
                        n_lossy);
    tcase_add_loop_test(reads, any_two_nodes_of_six_may_be_down, 0, n_lossy);
    tcase_add_test(reads, three_lost_nodes_end_in_eio_at_once);
    tcase_add_test(reads, a_flipped_bit_is_read_around);
    tcase_add_test(reads, more_damage_than_parity_is_eio_not_other_bytes);
    tcase_add_test(reads, reads_wait_for_nodes_that_come_back);
    tcase_add_test(reads,
                   a_hung_node_does_not_keep_a_read_from_trying_others_again);
    tcase_add_loop_test(reads, what_may_be_gone_is_not_waited_for, 0, 2);
    tcase_add_loop_test(reads, a_deleted_object_is_not_awaited_on_its_own_nodes,
                        0, 2);
    tcase_add_loop_test(reads, reads_with_too_many_nodes_away_end_in_time, 0,
                        2);
    tcase_add_loop_test(reads, a_hung_or_slow_node_is_hedged, 0, 2);
    tcase_add_test(reads, two_hung_nodes_are_hedged);
    tcase_add_test(reads, a_node_that_serves_other_streams_is_hedged_later);
    tcase_add_test(reads,
                   a_read_that_finds_too_little_goes_by_a_newer_placement);
    tcase_add_test(reads, a_block_is_found_although_its_new_node_is_down);
    tcase_add_test(reads, blocks_are_found_on_nodes_that_have_left_the_list);
    tcase_add_loop_test(reads, reads_are_right_with_any_two_bad_nodes, 0, 6);
    suite_add_tcase(suite, reads);

    return run_suite(suite);
}
