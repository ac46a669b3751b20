/* Many small reads at once. */
#include <string.h>

#include <check.h>

#include "common/object/small_read.h"
#include "tests/lib/objio_world.h"
#include "tests/run_suite.h"

/* Each of the four data blocks has 32 reads, which make two RPCs. */
constexpr unsigned N_READS = 128;
constexpr unsigned LENGTH = 5000;

static struct cluster *make_object(bool is_encrypted)
{
    struct objio_policy policy = ec42;
    struct cluster *c;

    policy.is_encrypted = is_encrypted;
    c = new_cluster_with(6, &policy, LONG_MS, 0);
    write_object(c, STRIPE);
    return c;
}

/* Returns how many reads have succeeded. */
static unsigned read_all(struct cluster *c)
{
    static uint8_t data[N_READS][LENGTH];
    struct small_read reads[N_READS];
    unsigned n_done = 0;

    for (unsigned i = 0; i < N_READS; i++) {
        reads[i] = (struct small_read){ &c->info, i * (STRIPE / N_READS) + i,
                                        LENGTH, data[i], false };
    }
    small_read_all(c->objio, reads, N_READS);
    for (unsigned i = 0; i < N_READS; i++) {
        ck_assert(!reads[i].is_done ||
                  memcmp(data[i], c->bytes + reads[i].offset, LENGTH) == 0);
        n_done += reads[i].is_done;
    }
    return n_done;
}

START_TEST(sixteen_reads_share_an_rpc)
{
    struct cluster *c = make_object(_i == 1);

    ck_assert_uint_eq(read_all(c), N_READS);
    ck_assert_uint_eq(block_fake_started(c->fake, BLOCK_GET), 8);
    free_cluster(c);
}
END_TEST

START_TEST(damage_fails_only_its_read)
{
    struct cluster *c = make_object(false);
    const struct block_key key = { .object = c->info.id };

    ck_assert(block_fake_flip(c->fake, c->nodes[0], &key, (uint64_t)_i * UNIT));
    ck_assert_uint_eq(read_all(c), N_READS - 1);
    free_cluster(c);
}
END_TEST

START_TEST(an_unreachable_node_gets_at_most_one_rpc)
{
    struct cluster *c = make_object(false);

    block_fake_set_mode(c->fake, c->nodes[0], FAKE_DOWN);
    block_fake_set_mode(c->fake, c->nodes[1], FAKE_UNSEEN);
    ck_assert_uint_eq(read_all(c), N_READS / 2);
    ck_assert_uint_eq(block_fake_started(c->fake, BLOCK_GET), 5);
    free_cluster(c);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("small_read");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, sixteen_reads_share_an_rpc, 0, 2);
    tcase_add_loop_test(tcase, damage_fails_only_its_read, 0, 2);
    tcase_add_test(tcase, an_unreachable_node_gets_at_most_one_rpc);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
