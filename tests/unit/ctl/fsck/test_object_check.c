/* What `gabion fsck` says of an object, over nodes in memory with faults. */
#include <errno.h>

#include <check.h>

#include "common/object/stripe.h"
#include "ctl/fsck/object_check.h"
#include "tests/lib/stored_object.h"
#include "tests/run_suite.h"

static struct object_check check;

static void setup(void)
{
    open_nodes();
    check = (struct object_check){ .io = block_fake_io(fake),
                                   .placement = placement };
}

static void setup_compressed(void)
{
    setup();
    object.unit |= OBJECT_COMPRESSED;
}

static void teardown(void)
{
    object_check_close(&check);
    close_nodes();
}

static void run(void)
{
    ck_assert_int_eq(object_check_run(&check, &object), 0);
}

/* ---------------------------------------------------------------- judgement */

static const struct {
    uint32_t good, away;
    enum data_state state;
} verdicts[] = {
    { 0x3f, 0, DATA_INTACT },         { 0x3f, 0x3f, DATA_INTACT },
    { 0x1f, 0x20, DATA_UNCHECKED },   { 0x1f, 0, DATA_DEGRADED },
    { 0x0f, 0x10, DATA_DEGRADED },    { 0x0f, 0, DATA_DEGRADED },
    { 0x07, 0x08, DATA_UNAVAILABLE }, { 0x07, 0x07, DATA_LOST },
    { 0x07, 0, DATA_LOST },           { 0, 0x3f, DATA_UNAVAILABLE },
};

START_TEST(any_k_blocks_are_enough)
{
    ck_assert_int_eq(
        object_check_classify(K, N, verdicts[_i].good, verdicts[_i].away),
        verdicts[_i].state);
}
END_TEST

/* ------------------------------------------------------------------ objects */

START_TEST(object_with_all_blocks_is_sound)
{
    put_object();
    run();
    ck_assert_int_eq(check.state, DATA_INTACT);
    ck_assert_uint_eq(check.n_damages, 0);
    ck_assert_uint_eq(check.n_bad, 0);
}
END_TEST

START_TEST(block_on_a_spare_is_as_good)
{
    block_fake_set_mode(fake, home(1), FAKE_DOWN);
    put_object();
    block_fake_set_mode(fake, home(1), FAKE_UP);
    run();
    ck_assert_int_eq(check.state, DATA_INTACT);
}
END_TEST

START_TEST(flipped_bit_is_found_with_its_place)
{
    const struct block_key key = { object.id, 1, 2 };

    put_object();
    ck_assert(block_fake_flip(fake, home(2), &key, 77777));
    run();
    ck_assert_int_eq(check.state, DATA_DEGRADED);
    ck_assert_uint_eq(check.n_missing, 1);
    ck_assert_uint_eq(check.n_bad, 1);
    ck_assert_uint_eq(check.bad[0].node, home(2));
    ck_assert_int_eq(block_key_compare(&check.bad[0].key, &key), 0);
    ck_assert_uint_eq(check.n_damages, 1);
    ck_assert_uint_eq(check.damages[0].from, STRIPE);
    ck_assert_uint_eq(check.damages[0].end, 2 * STRIPE);
}
END_TEST

START_TEST(more_than_m_lost_nodes_lose_the_object)
{
    put_object();
    for (uint32_t i = 0; i < M; i++) {
        block_fake_lose(fake, home(2 * i));
    }
    run();
    ck_assert_int_eq(check.state, DATA_DEGRADED);
    ck_assert_uint_eq(check.n_missing, M);
    block_fake_lose(fake, home(1));
    run();
    ck_assert_int_eq(check.state, DATA_LOST);
    ck_assert_uint_eq(check.n_damages, 1);
    ck_assert_uint_eq(check.damages[0].from, 0);
    ck_assert_uint_eq(check.damages[0].end, SIZE);
}
END_TEST

START_TEST(silent_nodes_lose_nothing)
{
    put_object();
    block_fake_set_mode(fake, home(0), FAKE_DOWN);
    run();
    ck_assert_int_eq(check.state, DATA_UNCHECKED);
    ck_assert_uint_eq(check.n_missing, 0);
    block_fake_set_mode(fake, home(1), FAKE_UNSEEN);
    block_fake_set_mode(fake, home(5), FAKE_DOWN);
    run();
    ck_assert_int_eq(check.state, DATA_UNAVAILABLE);
}
END_TEST

START_TEST(silent_nodes_do_not_hide_damage)
{
    const struct block_key key = { object.id, 1, 2 };

    put_object();
    ck_assert(block_fake_flip(fake, home(2), &key, 5));
    block_fake_set_mode(fake, home(0), FAKE_DOWN);
    run();
    ck_assert_int_eq(check.state, DATA_DEGRADED);
    ck_assert_uint_eq(check.n_missing, 1);
}
END_TEST

/* A node that was away when its block was put anew has the old one: each
 * matches its checksums. */
START_TEST(blocks_that_do_not_fit_together_are_found)
{
    struct object_writer *writer;

    put_object();
    block_fake_lose(fake, home(5));
    for (uint32_t i = 0; i < NODES; i++) {
        block_fake_set_mode(fake, i + 1,
                            i + 1 == home(5) ? FAKE_UP : FAKE_FULL);
    }
    ck_assert_int_eq(object_writer_new(objio, &policy, &object.id, &writer), 0);
    for (uint32_t i = 0; i < 3; i++) {
        struct buf *buf = buf_new(objio_stripe_buf_size(&policy));
        uint32_t length = stripe_length(SIZE, K, UNIT, i);

        for (uint32_t j = 0; j < length; j++) {
            buf->data[j] = (uint8_t)(j * 3 + 1);
        }
        ck_assert_int_ne(object_writer_put(writer, i, buf, length), 0);
        buf_unref(buf);
    }
    object_writer_free(writer);
    for (uint32_t i = 0; i < NODES; i++) {
        block_fake_set_mode(fake, i + 1, FAKE_UP);
    }
    run();
    ck_assert_int_eq(check.state, DATA_PARITY_MISMATCH);
    /* The two full stripes then also differ in the size of that block. */
    ck_assert_uint_eq(check.n_bad, object_is_compressed(&object) ? 2 : 0);
}
END_TEST

/* A faulty writer has stored short blocks that hold no frames. */
START_TEST(malformed_compressed_stripe_is_lost)
{
    put_object();
    object.size += 1000;
    object.unit |= OBJECT_COMPRESSED;
    run();
    ck_assert_int_eq(check.state, DATA_LOST);
    ck_assert_uint_eq(check.n_bad, 0);
    ck_assert_uint_eq(check.n_damages, 1);
    ck_assert_uint_eq(check.damages[0].from, 2 * STRIPE);
}
END_TEST

START_TEST(impossible_object_is_refused)
{
    struct object_info bad = object;

    bad.k = 0;
    ck_assert_int_eq(object_check_run(&check, &bad), -EINVAL);
    bad = object;
    bad.m = EC_M_MAX + 1;
    ck_assert_int_eq(object_check_run(&check, &bad), -EINVAL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("object_check");
    TCase *tcase = tcase_create("object_check");
    TCase *compressed = tcase_create("compressed");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, any_k_blocks_are_enough, 0,
                        (int)(sizeof verdicts / sizeof *verdicts));
    tcase_add_test(tcase, object_with_all_blocks_is_sound);
    tcase_add_test(tcase, block_on_a_spare_is_as_good);
    tcase_add_test(tcase, flipped_bit_is_found_with_its_place);
    tcase_add_test(tcase, more_than_m_lost_nodes_lose_the_object);
    tcase_add_test(tcase, silent_nodes_lose_nothing);
    tcase_add_test(tcase, silent_nodes_do_not_hide_damage);
    tcase_add_test(tcase, blocks_that_do_not_fit_together_are_found);
    tcase_add_test(tcase, malformed_compressed_stripe_is_lost);
    tcase_add_test(tcase, impossible_object_is_refused);
    suite_add_tcase(suite, tcase);

    tcase_add_checked_fixture(compressed, setup_compressed, teardown);
    tcase_set_timeout(compressed, 60);
    tcase_add_test(compressed, object_with_all_blocks_is_sound);
    tcase_add_test(compressed, block_on_a_spare_is_as_good);
    tcase_add_test(compressed, flipped_bit_is_found_with_its_place);
    tcase_add_test(compressed, more_than_m_lost_nodes_lose_the_object);
    tcase_add_test(compressed, blocks_that_do_not_fit_together_are_found);
    suite_add_tcase(suite, compressed);
    return run_suite(suite);
}
