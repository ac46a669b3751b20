/* How many stripes a mount has in flight when the nodes are far away. */
#include <stdlib.h>

#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

#include "client/data/io_window.h"

/* Long enough that the processor is not the limit, however slow it is. */
constexpr int DELAY_MS = 300;

constexpr unsigned N_STRIPES = 48;

/* The nodes keep nothing, and the content does not matter. */
static void start(uint64_t cache_size)
{
    static const struct objio_policy ec42 = {
        .k = 4, .m = 2, .unit = 256u * KIB, .min_write = 5
    };
    const struct file_fake_config config = { .policy = &ec42,
                                             .cache_size = cache_size,
                                             .discard = true,
                                             .writeback_ms = INT32_MAX };

    fake = file_fake_new(&config);
    bytes = calloc(1, MIB);
    buffer = malloc(MIB);
    ck_assert(bytes != nullptr && buffer != nullptr);
}

static void setup_large_cache(void)
{
    start(UINT64_C(256) << 20);
}

static void setup_small_cache(void)
{
    start(UINT64_C(32) << 20);
}

static void write_stripes(void)
{
    struct file *file = create_file(INO);

    for (uint64_t i = 0; i < N_STRIPES; i++) {
        ck_assert_int_eq(write_at(file, i * MIB, MIB), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    file_put(file);
}

START_TEST(the_write_window_opens)
{
    file_fake_set_delay(fake, DELAY_MS);
    write_stripes();
    ck_assert_uint_ge(counts_now().n_waiting_max, IO_WINDOW_MIN + 3);
}
END_TEST

START_TEST(the_read_window_opens)
{
    struct file *file;
    size_t got;

    write_stripes();
    file_fake_set_delay(fake, DELAY_MS);
    file = open_in(file_fake_second_store(fake), INO);
    for (uint64_t i = 0; i < N_STRIPES; i++) {
        ck_assert_int_eq(file_read(file, i * MIB, MIB, buffer, &got), 0);
    }
    ck_assert_uint_ge(counts_now().n_waiting_max, IO_WINDOW_MIN + 3);
    file_put(file);
}
END_TEST

/* Three eighths of the cache hold eight stripes with their parity. */
START_TEST(the_write_window_stays_within_the_cache)
{
    file_fake_set_delay(fake, DELAY_MS);
    write_stripes();
    ck_assert_uint_le(counts_now().n_waiting_max, 8);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_window");
    TCase *tcase = new_case(suite, "large", setup_large_cache);

    tcase_add_test(tcase, the_write_window_opens);
    tcase_add_test(tcase, the_read_window_opens);
    tcase = new_case(suite, "small", setup_small_cache);
    tcase_add_test(tcase, the_write_window_stays_within_the_cache);
    return run_suite(suite);
}
