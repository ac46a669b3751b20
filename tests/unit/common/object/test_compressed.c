/* Compressed objects, over nodes in memory with faults. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/compression.h"
#include "common/object/restore_stream.h"
#include "tests/lib/objio_world.h"
#include "tests/run_suite.h"

constexpr uint64_t FRAME = (uint64_t)COMPRESSION_FRAME_SIZE;

#define COUNT(array) ((int)(sizeof(array) / sizeof(array)[0]))

static const struct objio_policy policies[] = {
    { 4, 2, UNIT, 5, false, true, 0, false, false },
    { 4, 2, UNIT, 5, true, true, 0, false, false },
    { 1, 2, UNIT, 2, false, true, 0, false, false },
    { 3, 2, 4096, 4, true, true, 0, false, false },
    { 16, 2, 1u << 20, 17, false, true, 0, false, false },
};

static const uint64_t sizes[] = { 1,         256,    257,
                                  600,       20000,  FRAME,
                                  FRAME + 1, STRIPE, 2 * STRIPE + 70000 };

static uint8_t block[1u << 20];

/* Lines that compress to about a quarter. */
static void fill_with_text(uint8_t *bytes, uint64_t length)
{
    char line[32];

    for (uint64_t i = 0; i < length; i++) {
        if (i % sizeof line == 0) {
            memset(line, ' ', sizeof line);
            (void)snprintf(line, sizeof line, "static int value_%u;",
                           (unsigned)(next_random() % 100000));
        }
        bytes[i] = (uint8_t)line[i % sizeof line];
    }
}

/* Store an object of text, with random bytes in `noise`. */
static void write_text(struct cluster *c,
                       uint64_t size,
                       struct block_range noise)
{
    uint64_t noise_end = noise.start + noise.length;

    begin_object(c, size);
    fill_with_text(c->bytes, noise.start);
    for (uint64_t i = noise.start; i < noise_end; i++) {
        c->bytes[i] = (uint8_t)(next_random() >> 32);
    }
    fill_with_text(c->bytes + noise_end, size - noise_end);
    put_all(c);
}

static const struct block_range no_noise = { 0, 0 };

static void set_done(struct block_op *op)
{
    *(bool *)op->context = true;
}

/* Read a whole block into `block`, and return its size. */
static uint32_t fetch(struct cluster *c, uint32_t stripe, uint32_t index)
{
    struct block_io *io = block_fake_io(c->fake);
    bool is_done = false;
    struct block_op op = { .type = BLOCK_GET,
                           .node = c->nodes[index],
                           .key = { c->info.id, stripe, index },
                           .length = sizeof block,
                           .target = block,
                           .deadline_ms = clock_mono_ms() + LONG_MS,
                           .done = set_done,
                           .context = &is_done };

    io->start(io, io->queue(io), &op);
    while (!is_done) {
        (void)io->wait(io, io->queue(io), op.deadline_ms);
    }
    ck_assert_int_eq(op.rc, 0);
    return op.result_length;
}

static void read_at_random(struct cluster *c)
{
    for (unsigned i = 0; i < 10; i++) {
        uint64_t offset = next_random() % c->info.size;
        uint64_t length = 1 + next_random() % (c->info.size - offset);

        ck_assert_int_eq(read_range(c, offset, length), 0);
        ck_assert_int_eq(read_range(c, offset, 1 + (length - 1) % 5000), 0);
    }
}

START_TEST(any_range_reads_back_with_and_without_two_nodes)
{
    const struct objio_policy *policy = &policies[_i];
    struct cluster *c = new_cluster(policy->k + policy->m, policy);

    for (int i = 0; i < 2 * COUNT(sizes); i++) {
        uint32_t size = (uint32_t)sizes[i / 2];

        write_text(c, size, (struct block_range){ size / 2, size / 3 });
        if (i % 2 == 1) {
            block_fake_lose(c->fake, c->nodes[0]);
            block_fake_lose(c->fake, c->nodes[2]);
        }
        read_at_random(c);
        expect_readable(c);
    }
    free_cluster(c);
}
END_TEST

START_TEST(only_stripes_that_shrink_are_compressed)
{
    struct cluster *c = new_cluster(6, &policies[_i]);

    /* Stripe 1 is noise but for a thirtieth, and stripe 2 half noise. */
    write_text(c, 3 * STRIPE,
               (struct block_range){ STRIPE + STRIPE / 30, 3 * STRIPE / 2 });
    ck_assert_uint_lt(fetch(c, 0, 5), UNIT / 4);
    ck_assert_uint_eq(fetch(c, 1, 5), UNIT);
    ck_assert_uint_lt(fetch(c, 2, 5), 3 * UNIT / 4);
    expect_readable(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_small_read_fetches_the_table_once_and_then_one_frame)
{
    struct cluster *c = new_cluster(6, &policies[0]);
    uint64_t n_gets;

    write_text(c, STRIPE, no_noise);
    ck_assert_int_eq(read_range(c, 4096, 4096), 0);
    n_gets = block_fake_started(c->fake, BLOCK_GET);
    ck_assert_uint_eq(n_gets, 2);
    ck_assert_int_eq(read_range(c, STRIPE - 4096, 4096), 0);
    ck_assert_uint_eq(block_fake_started(c->fake, BLOCK_GET), n_gets + 1);
    free_cluster(c);
}
END_TEST

/* Equal ciphertexts would show that both stripes use one key stream. */
START_TEST(equal_stripes_are_encrypted_differently_and_repeatably)
{
    struct cluster *c = new_cluster(6, &policies[1]);
    static uint8_t first[UNIT];
    uint32_t size;

    begin_object(c, 2 * STRIPE);
    fill_with_text(c->bytes, STRIPE);
    memcpy(c->bytes + STRIPE, c->bytes, STRIPE);
    put_all(c);
    size = fetch(c, 0, 0);
    memcpy(first, block, size);
    ck_assert_uint_eq(fetch(c, 1, 0), size);
    for (uint32_t i = 0; i < size; i += 8) {
        ck_assert_mem_ne(first + i, block + i, 8);
    }
    block_fake_lose(c->fake, c->nodes[0]);
    ck_assert_int_eq(put_stripe(c, 0), 0);
    ck_assert_uint_eq(fetch(c, 0, 0), size);
    ck_assert(memcmp(first, block, size) == 0);
    free_cluster(c);
}
END_TEST

static void expect_restored(struct cluster *c,
                            struct objio *objio,
                            const struct lost_block *lost)
{
    struct buf *buf = buf_new(block_restore_buf_size(&c->info));
    uint32_t size = fetch(c, lost->stripe, lost->index);
    uint32_t node = c->nodes[lost->index];
    uint32_t length = 0;
    size_t offset = 0;
    struct restore_stream *stream;
    struct restored_block streamed;

    block_fake_set_mode(c->fake, node, lost->source != 0 ? FAKE_UP : FAKE_DOWN);
    ck_assert_int_eq(block_restore(objio, lost, buf, &offset, &length), 0);
    ck_assert_int_eq(restore_stream_new(objio, &stream), 0);
    restore_stream_add(stream, lost, nullptr);
    while (!restore_stream_wait(stream)) {
    }
    ck_assert_int_eq(restore_stream_get(stream, &streamed), 0);
    ck_assert_uint_eq(streamed.length, size);
    ck_assert(memcmp(streamed.data, block, size) == 0);
    restore_stream_free(stream);
    block_fake_set_mode(c->fake, node, FAKE_UP);
    ck_assert_uint_eq(length, size);
    ck_assert(memcmp(buf->data + offset, block, size) == 0);
    buf_unref(buf);
}

START_TEST(blocks_are_copied_and_rebuilt_without_a_key)
{
    struct cluster *c = new_cluster(6, &policies[1]);
    struct objio_config config = { .io = block_fake_io(c->fake),
                                   .placement = c->placement,
                                   .timeout_ms = LONG_MS };
    struct objio *keyless;

    ck_assert_int_eq(objio_new(&config, &keyless), 0);
    write_text(c, 2 * STRIPE + sizes[_i], (struct block_range){ 0, STRIPE });
    for (uint32_t i = 0; i < 3 * 6; i++) {
        struct lost_block lost = { &c->info, i / 6, i % 6, 0 };

        expect_restored(c, keyless, &lost);
        lost.source = c->nodes[lost.index];
        expect_restored(c, keyless, &lost);
    }
    objio_free(keyless);
    free_cluster(c);
}
END_TEST

/* The blocks have good checksums, as a faulty or hostile writer sends them. */
START_TEST(a_malformed_stripe_is_an_io_error)
{
    static const uint32_t offsets[] = { 0, 4, 7, 66, 68, 72, 1000 };
    struct cluster *c = new_cluster(6, &ec42);
    struct buf *buf = buf_new(objio_stripe_buf_size(&ec42));
    uint32_t length = 0;

    begin_object(c, STRIPE);
    fill_with_text(c->bytes, STRIPE);
    ck_assert_int_eq(
        compression_encode(c->bytes, STRIPE, 4, buf->data, &length), 0);
    buf->data[offsets[_i]] ^= 0x41;
    ck_assert_int_eq(object_writer_put(c->writer, 0, buf, length), 0);
    c->info.unit |= OBJECT_COMPRESSED;
    ck_assert_int_eq(read_range(c, 0, STRIPE), -EIO);
    buf_unref(buf);
    free_cluster(c);
}
END_TEST

START_TEST(blocks_of_an_impossible_size_are_an_io_error)
{
    struct cluster *c = new_cluster(6, &ec42);

    write_object(c, STRIPE);
    c->info.unit |= OBJECT_COMPRESSED;
    c->info.size = STRIPE / 2;
    ck_assert_int_eq(read_range(c, 0, 100), -EIO);
    free_cluster(c);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("compressed");
    TCase *tcase = tcase_create("compressed");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, any_range_reads_back_with_and_without_two_nodes,
                        0, COUNT(policies));
    tcase_add_loop_test(tcase, only_stripes_that_shrink_are_compressed, 0, 2);
    tcase_add_test(tcase,
                   a_small_read_fetches_the_table_once_and_then_one_frame);
    tcase_add_test(tcase,
                   equal_stripes_are_encrypted_differently_and_repeatably);
    tcase_add_loop_test(tcase, blocks_are_copied_and_rebuilt_without_a_key, 0,
                        5);
    tcase_add_loop_test(tcase, a_malformed_stripe_is_an_io_error, 0, 7);
    tcase_add_test(tcase, blocks_of_an_impossible_size_are_an_io_error);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
