/* Mutated compressed stripes: `fuzz_compression SEED SECONDS`.
 *
 * A stripe that has not been changed must decode to its data. Any other must
 * decode or be refused, within buffers of exactly the stated sizes. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/object/compression.h"
#include "tests/fuzz/fuzz.h"

constexpr unsigned LENGTH_MAX = 4 * COMPRESSION_FRAME_SIZE;

/* The files of the corpus are stored forms of so many bytes, with k = 4. */
constexpr unsigned CORPUS_LENGTH = 70000;

/* A stripe as nodes return it. */
struct stripe {
    const uint8_t *stored; /* borrowed */
    uint32_t size;         /* of `stored` */
    uint32_t length;       /* of its data */
    uint32_t k;
};

static struct decompressor_pool pool;

/* A range of the stripe's blocks, in memory that ends where the range does. */
static uint8_t *fetch(const struct stripe *stripe, struct block_range range)
{
    uint8_t *bytes = calloc(range.length, 1);

    for (uint32_t i = 0;
         bytes != nullptr && i < range.length && range.start + i < stripe->size;
         i++) {
        bytes[i] = stripe->stored[range.start + i];
    }
    return bytes;
}

/* Errors: -ERANGE the table points beyond the blocks; -EBADMSG; -ENOMEM */
static int decode(const struct stripe *stripe,
                  struct block_range wanted,
                  uint8_t *target)
{
    struct frame_table table = {
        .length = stripe->length,
        .block_size = stripe_block_size(stripe->size, stripe->k),
    };
    struct block_range range = { 0, compression_head_size(stripe->length) };
    uint8_t *bytes = fetch(stripe, range);
    int rc = bytes != nullptr
                 ? compression_parse_table(bytes, stripe->k, &table)
                 : -ENOMEM;

    free(bytes);
    if (rc != 0) {
        return rc;
    }
    range = compression_locate(&table, wanted);
    if ((uint64_t)range.start + range.length >
        (uint64_t)stripe->k * table.block_size) {
        return -ERANGE;
    }
    bytes = fetch(stripe, range);
    rc = bytes != nullptr
             ? compression_decode(&pool, &table, wanted, bytes, target)
             : -ENOMEM;
    free(bytes);
    return rc;
}

/* `data` is what the stripe must decode to, or NULL if it may be damaged. */
static bool check(const struct stripe *stripe, const uint8_t *data)
{
    uint32_t start = fuzz_one_in(2) ? 0 : (uint32_t)fuzz_below(stripe->length);
    uint32_t rest = stripe->length - start;
    struct block_range wanted = { start, fuzz_one_in(2)
                                             ? rest
                                             : 1 + (uint32_t)fuzz_below(rest) };
    uint8_t *target = malloc(wanted.length);
    int rc = target != nullptr ? decode(stripe, wanted, target) : -ENOMEM;
    bool is_right = data != nullptr ? rc == 0 && memcmp(target, data + start,
                                                        wanted.length) == 0
                                    : rc == 0 || rc == -EBADMSG;

    free(target);
    return is_right || fuzz_fail("%u bytes at %u of %u: wrong result %d",
                                 wanted.length, start, stripe->length, rc);
}

/* Runs of bytes from alphabets of different sizes. */
static void fill(uint8_t *data, uint32_t length)
{
    static const size_t alphabets[] = { 1, 2, 16, 256 };

    for (uint32_t i = 0; i < length;) {
        size_t n_letters = alphabets[fuzz_below(4)];
        size_t end = i + 1 + fuzz_below(fuzz_one_in(2) ? 300 : length);

        while (i < end && i < length) {
            data[i++] = (uint8_t)fuzz_below(n_letters);
        }
    }
}

static bool run_round(void)
{
    static uint8_t data[LENGTH_MAX];
    static uint8_t stored[LENGTH_MAX];
    struct stripe stripe = {
        .stored = stored,
        .length = 1 + (uint32_t)fuzz_below(fuzz_one_in(4) ? LENGTH_MAX : 5000),
        .k = 1 + (uint32_t)fuzz_below(EC_K_MAX),
    };
    bool is_right;

    fill(data, stripe.length);
    if (compression_encode(data, stripe.length, stripe.k, stored,
                           &stripe.size) != 0) {
        return fuzz_fail("cannot compress %u bytes", stripe.length);
    }
    if (stripe.size == 0) {
        return true;
    }
    if (stripe_block_size(stripe.size, stripe.k) >=
        stripe_block_size(stripe.length, stripe.k)) {
        return fuzz_fail("the blocks of %u bytes do not shrink", stripe.length);
    }
    is_right = check(&stripe, data);
    for (unsigned i = 0; i < 4 && is_right && stripe.size > 0; i++) {
        stripe.size = (uint32_t)fuzz_mutate(stored, stripe.size, sizeof stored,
                                            fuzz_one_in(2) ? 40 : 0);
        is_right = check(&stripe, nullptr);
    }
    return is_right;
}

static bool replay(const struct fuzz_input *input)
{
    static uint8_t data[CORPUS_LENGTH];
    const struct stripe stripe = { input->data, (uint32_t)input->size,
                                   CORPUS_LENGTH, 4 };

    for (uint32_t i = 0; i < CORPUS_LENGTH; i++) {
        data[i] = (uint8_t)(i % 251);
    }
    return check(&stripe, input->is_sound ? data : nullptr);
}

static const struct fuzz_corpus corpora[] = {
    { "compression/*", replay },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    int status = fuzz_main(argc, argv, run_round, corpora);

    decompressor_pool_close(&pool);
    return status;
}
