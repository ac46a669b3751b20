/* What a long sequential write or read costs in RPCs and memory. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

/* The least that allows blocks of 1 MiB. Half of it is for reads. */
constexpr unsigned CACHE_MIB = 96;

static void start(bool discard)
{
    static const struct objio_policy ec42 = {
        .k = 4, .m = 2, .unit = 256u * KIB, .min_write = 5
    };
    const struct file_fake_config config = { .policy = &ec42,
                                             .cache_size =
                                                 (uint64_t)CACHE_MIB * MIB,
                                             .discard = discard,
                                             .writeback_ms = INT32_MAX };

    fake = file_fake_new(&config);
    bytes = calloc(1, MIB);
    buffer = malloc(MIB);
    ck_assert(bytes != nullptr && buffer != nullptr);
}

static void setup_keeping(void)
{
    start(false);
}

static void setup_discarding(void)
{
    start(true);
}

/* Write and commit. Returns the number of stripes. */
static uint64_t write_mib(struct file *file, uint64_t from, uint64_t to)
{
    uint64_t n_puts = counts_now().n_puts;

    for (uint64_t i = from; i < to; i++) {
        memset(bytes, (int)i, MIB);
        ck_assert_int_eq(write_at(file, i * MIB, MIB), 0);
    }
    ck_assert_int_eq(file_flush(file), 0);
    return (counts_now().n_puts - n_puts) / FAKE_FILE_NODES;
}

static void make_large_blocks(uint64_t n_mib)
{
    struct file *file = create_file(INO);

    file_expect_stream(file, n_mib * MIB);
    ck_assert_uint_eq(write_mib(file, 0, n_mib), n_mib / 4);
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
}

static void read_mib(uint64_t n_mib)
{
    struct file *file = open_in(file_fake_second_store(fake), INO);

    for (uint64_t i = 0; i < n_mib; i++) {
        memset(bytes, (int)i, MIB);
        ck_assert(reads_back(file, i * MIB, MIB));
    }
    file_put(file);
}

START_TEST(a_file_has_large_blocks_while_it_streams)
{
    struct file *file = create_file(INO);

    ck_assert_uint_eq(write_mib(file, 0, 72), 64 + 2);
    ck_assert_uint_eq(write_mib(file, 72, 76), 1);
    ck_assert_uint_eq(write_mib(file, 76, 80), 4);
    file_put(file);
}
END_TEST

/* Half of the write memory holds three large stripes. */
START_TEST(only_as_many_streams_get_large_blocks_as_memory_allows)
{
    struct file *files[4];

    for (unsigned i = 0; i < 4; i++) {
        files[i] = create_file(INO + i);
        file_expect_stream(files[i], UINT64_MAX);
        ck_assert_int_eq(i < 3 ? write_at(files[i], 0, MIB) : 0, 0);
    }
    ck_assert_uint_ge(write_mib(files[3], 0, 8), 8);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(file_flush(files[i]), 0);
        file_put(files[i]);
    }
    ck_assert_uint_eq(write_mib(files[3], 8, 16), 2);
    file_put(files[3]);
}
END_TEST

START_TEST(a_sync_serves_no_later_object)
{
    struct file *file = create_file(INO);

    for (unsigned i = 0; i < 3; i++) {
        (void)write_mib(file, i, i + 1);
    }
    ck_assert_uint_eq(counts_now().n_block_syncs,
                      UINT64_C(3) * FAKE_FILE_NODES);
    file_put(file);
    file_fake_restart_all(fake, true);
    read_mib(3);
}
END_TEST

/* Block by block, a stripe with a lost data block would take seven gets. */
START_TEST(a_degraded_stripe_is_fetched_once)
{
    make_large_blocks(16);
    file_fake_set_node(fake, (uint32_t)_i, FAKE_GONE);
    read_mib(16);
    ck_assert_uint_lt(counts_now().n_gets, 28);
}
END_TEST

START_TEST(only_a_file_that_fits_stays_in_the_cache)
{
    struct file_store *store = file_fake_second_store(fake);
    uint64_t n_mib = _i == 0 ? 8 : CACHE_MIB;
    uint64_t n_kept = _i == 0 ? n_mib : 1; /* the first is not read ahead */
    struct file_store_stats stats;
    int64_t until_ms;

    make_large_blocks(n_mib);
    read_mib(n_mib);
    until_ms = clock_mono_ms() + PATIENCE_MS;
    do { /* a queued job pins its chunk */
        (void)usleep(1000);
        file_store_get_stats(store, &stats);
    } while (stats.read_bytes / MIB > n_kept && clock_mono_ms() < until_ms);
    ck_assert_uint_eq(counts_now().n_gets, n_mib);
    ck_assert_uint_eq(stats.read_bytes / MIB, n_kept);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_stream");
    TCase *tcase = new_case(suite, "write", setup_discarding);

    tcase_add_test(tcase, a_file_has_large_blocks_while_it_streams);
    tcase_add_test(tcase,
                   only_as_many_streams_get_large_blocks_as_memory_allows);
    tcase = new_case(suite, "read", setup_keeping);
    tcase_add_test(tcase, a_sync_serves_no_later_object);
    tcase_add_loop_test(tcase, a_degraded_stripe_is_fetched_once, 1, 4);
    tcase_add_loop_test(tcase, only_a_file_that_fits_stays_in_the_cache, 0, 2);
    return run_suite(suite);
}
