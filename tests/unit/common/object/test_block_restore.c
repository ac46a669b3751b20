/* Blocks made again, over nodes in memory with faults. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/restore_stream.h"
#include "common/object/stripe.h"
#include "tests/lib/stored_object.h"
#include "tests/run_suite.h"

static uint8_t original[3][N][UNIT];
static struct buf *buf;
static struct restore_stream *stream;

/* A whole block, as the node has it. */
static int fetch(uint32_t node,
                 uint32_t stripe,
                 uint32_t index,
                 uint8_t *target);

static void setup(void)
{
    open_nodes();
    put_object();
    for (uint32_t i = 0; i < 3; i++) {
        for (uint32_t j = 0; j < N; j++) {
            ck_assert_int_eq(fetch(home(j), i, j, original[i][j]), 0);
        }
    }
    buf = buf_new(block_restore_buf_size(&object));
    ck_assert_int_eq(restore_stream_new(objio, &stream), 0);
}

static void teardown(void)
{
    restore_stream_free(stream);
    buf_unref(buf);
    close_nodes();
}

static void finished(struct block_op *op)
{
    *(bool *)op->context = true;
}

static int fetch(uint32_t node,
                 uint32_t stripe,
                 uint32_t index,
                 uint8_t *target)
{
    struct block_io *io = block_fake_io(fake);
    bool is_finished = false;
    struct block_op op = { .type = BLOCK_GET,
                           .node = node,
                           .key = { object.id, stripe, index },
                           .length = UNIT,
                           .target = target,
                           .deadline_ms = clock_mono_ms() + 60000,
                           .done = finished,
                           .context = &is_finished };

    io->start(io, io->queue(io), &op);
    while (!is_finished) {
        (void)io->wait(io, io->queue(io), op.deadline_ms);
    }
    return op.rc;
}

static int make(uint32_t stripe,
                uint32_t index,
                uint32_t source,
                size_t *ret_offset,
                uint32_t *ret_length)
{
    struct lost_block block = { &object, stripe, index, source };

    return block_restore(objio, &block, buf, ret_offset, ret_length);
}

static void add(uint32_t stripe, uint32_t index, uint32_t source)
{
    struct lost_block block = { &object, stripe, index, source };

    restore_stream_add(stream, &block, NULL);
}

static void check_oldest(uint32_t stripe, uint32_t index)
{
    uint32_t size = stripe_block_size(stripe_length(SIZE, K, UNIT, stripe), K);
    struct restored_block block;

    while (!restore_stream_wait(stream)) {
    }
    ck_assert_int_eq(restore_stream_get(stream, &block), 0);
    ck_assert_uint_eq(block.key.stripe, stripe);
    ck_assert_uint_eq(block.length, size);
    ck_assert_mem_eq(block.data, original[stripe][index], size);
    restore_stream_remove(stream);
}

static void check_restored(uint32_t stripe, uint32_t index, uint32_t source)
{
    add(stripe, index, source);
    check_oldest(stripe, index);
}

/* Both by the stream and by its slow path. */
static void check_rebuilt(uint32_t stripe, uint32_t index)
{
    uint32_t size = stripe_block_size(stripe_length(SIZE, K, UNIT, stripe), K);
    uint32_t length = 0;
    size_t offset = 0;

    check_restored(stripe, index, 0);
    memset(buf->data, 0xee, buf->size);
    ck_assert_int_eq(make(stripe, index, 0, &offset, &length), 0);
    ck_assert_uint_eq(length, size);
    ck_assert_uint_le(offset + length, buf->size);
    ck_assert_mem_eq(buf->data + offset, original[stripe][index], size);
}

START_TEST(a_source_that_lags_gets_one_read_at_a_time)
{
    block_fake_set_delay(fake, home(0), 600);
    check_restored(0, 1, 0);
    add(1, 1, 0);
    ck_assert(restore_stream_is_full(stream));
}
END_TEST

START_TEST(many_blocks_are_read_at_once_and_only_once)
{
    uint64_t expected;
    uint32_t n = 0;

    for (uint32_t i = 0; i < 64; i++) {
        check_restored(0, 0, 0);
    }
    expected = block_fake_started(fake, BLOCK_GET);
    for (; !restore_stream_is_full(stream); n++) {
        add(n % 3, n / 3 % N, 0);
        expected += K;
    }
    ck_assert_uint_ge(n, 16);
    ck_assert_uint_eq(block_fake_started(fake, BLOCK_GET), expected);
    for (uint32_t i = 0; i < n - 2; i++) { /* teardown() cancels the rest */
        check_oldest(i % 3, i / 3 % N);
    }
    ck_assert_uint_eq(block_fake_started(fake, BLOCK_GET), expected);
}
END_TEST

/* block_io.is_up */
static bool is_not_first(struct block_io *io, uint32_t node)
{
    (void)io;
    return node != home(0);
}

START_TEST(a_slow_node_is_read_only_if_it_is_needed)
{
    uint64_t before = block_fake_started(fake, BLOCK_GET);

    block_fake_set_mode(fake, home(0), FAKE_HUNG);
    add(0, 1, 0);
    block_fake_io(fake)->is_up = is_not_first;
    check_oldest(0, 1);
    check_restored(1, 1, 0);
    check_restored(1, 0, home(0));
    ck_assert_uint_eq(block_fake_started(fake, BLOCK_GET) - before, 3 * K + 1);
    block_fake_set_mode(fake, home(0), FAKE_UP);
    block_fake_set_delay(fake, home(0), 300);
    block_fake_lose(fake, home(1));
    block_fake_lose(fake, home(2));
    check_restored(1, 1, 0);
}
END_TEST

START_TEST(blocks_are_searched_if_the_chosen_nodes_have_too_few)
{
    block_fake_lose(fake, home(0));
    block_fake_lose(fake, home(1));
    check_restored(1, 5, 0);
}
END_TEST

START_TEST(every_block_is_rebuilt_without_any_two_nodes)
{
    for (uint32_t a = 0; a < N; a++) {
        block_fake_set_mode(fake, home((uint32_t)_i), FAKE_DOWN);
        block_fake_set_mode(fake, home(a), FAKE_DOWN);
        for (uint32_t stripe = 0; stripe < 3; stripe++) {
            check_rebuilt(stripe, (uint32_t)_i);
            check_rebuilt(stripe, a);
        }
        block_fake_set_mode(fake, home(a), FAKE_UP);
    }
}
END_TEST

START_TEST(a_block_that_is_there_is_copied)
{
    uint64_t before = block_fake_started(fake, BLOCK_GET);

    check_restored(1, 5, home(5));
    ck_assert_uint_eq(block_fake_started(fake, BLOCK_GET), before + 1);
}
END_TEST

START_TEST(a_source_that_has_it_not_does_no_harm)
{
    struct block_key damaged = { object.id, 1, 2 };

    check_restored(1, 2, home(3));
    ck_assert(block_fake_flip(fake, home(2), &damaged, 12345));
    check_restored(1, 2, home(2));
    block_fake_set_mode(fake, home(4), FAKE_HUNG);
    check_restored(1, 3, home(3));
}
END_TEST

START_TEST(what_is_lost_is_not_made_up)
{
    uint32_t length;
    size_t offset;

    for (uint32_t i = 0; i < 3; i++) {
        block_fake_lose(fake, home(i));
    }
    ck_assert_int_eq(make(0, 1, 0, &offset, &length), -EIO);
    ck_assert_int_eq(make(0, 5, 0, &offset, &length), -EIO);
}
END_TEST

START_TEST(blocks_that_cannot_be_are_refused)
{
    uint32_t length;
    size_t offset;

    ck_assert_int_eq(make(3, 0, 0, &offset, &length), -EINVAL);
    ck_assert_int_eq(make(0, N, 0, &offset, &length), -EINVAL);
    object.k = 0;
    ck_assert_int_eq(make(0, 0, 0, &offset, &length), -EINVAL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("block_restore");
    TCase *tcase = tcase_create("block_restore");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 30);
    tcase_add_loop_test(tcase, every_block_is_rebuilt_without_any_two_nodes, 0,
                        (int)N);
    tcase_add_test(tcase, a_block_that_is_there_is_copied);
    tcase_add_test(tcase, a_source_that_has_it_not_does_no_harm);
    tcase_add_test(tcase, what_is_lost_is_not_made_up);
    tcase_add_test(tcase, blocks_that_cannot_be_are_refused);
    tcase_add_test(tcase, a_source_that_lags_gets_one_read_at_a_time);
    tcase_add_test(tcase, many_blocks_are_read_at_once_and_only_once);
    tcase_add_test(tcase, a_slow_node_is_read_only_if_it_is_needed);
    tcase_add_test(tcase, blocks_are_searched_if_the_chosen_nodes_have_too_few);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
