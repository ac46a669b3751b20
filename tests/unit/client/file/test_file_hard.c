/* Block I/O of a hard mount outlasts outages of many timeouts. */
#include <errno.h>
#include <pthread.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/file_fixture.h"
#include "tests/run_suite.h"

static void *end_outage(void *context)
{
    (void)usleep(4 * HARD_TIMEOUT_MS * 1000);
    file_fake_set_all(fake, FAKE_OK);
    return context;
}

static pthread_t begin_outage(enum file_fake_mode mode)
{
    pthread_t thread;

    file_fake_set_all(fake, mode);
    ck_assert_int_eq(pthread_create(&thread, nullptr, end_outage, nullptr), 0);
    return thread;
}

static const struct {
    size_t size;
    enum file_fake_mode mode;
    bool is_committed; /* before the outage */
} outages[] = {
    { (size_t)2 << 20, FAKE_GONE, false },
    { (size_t)2 << 20, FAKE_NOSYNC, false },
    { 30000, FAKE_NOSYNC, false },
    { (size_t)2 << 20, FAKE_NOSYNC, true },
};

START_TEST(fsync_waits_until_the_data_is_durable)
{
    struct file *file = open_file(INO);
    struct file *other;
    pthread_t thread;

    if (outages[_i].is_committed) {
        ck_assert_int_eq(write_at(file, 0, outages[_i].size), 0);
        ck_assert_int_eq(file_flush(file), 0);
    }
    thread = begin_outage(outages[_i].mode);
    if (!outages[_i].is_committed) {
        ck_assert_int_eq(write_at(file, 0, outages[_i].size), 0);
    }
    ck_assert_int_eq(file_fsync(file), 0);
    ck_assert_int_eq(pthread_join(thread, nullptr), 0);

    file_fake_restart_all(fake, true);
    other = open_in(file_fake_second_store(fake), INO);
    thread = begin_outage(FAKE_GONE);
    ck_assert(reads_back(other, 0, outages[_i].size));
    ck_assert_int_eq(pthread_join(thread, nullptr), 0);
    file_put(other);
    file_put(file);
}
END_TEST

static void *flush_overtaken(void *file)
{
    ck_assert_int_eq(file_flush(file), -EIO);
    return nullptr;
}

START_TEST(a_stat_does_not_wait_for_the_flush_of_overtaken_data)
{
    struct file *other = open_in(file_fake_second_store(fake), INO);
    struct file *file = open_file(INO);
    pthread_t thread;

    ck_assert_int_eq(write_at(file, 0, 30000), 0);
    file_set_late(file);
    ck_assert_int_eq(write_at(other, 0, 100), 0);
    ck_assert_int_eq(file_fsync(other), 0);
    file_put(open_file(INO));
    file_fake_set_timeout(fake, PATIENCE_MS);
    file_fake_set_all(fake, FAKE_GONE);
    ck_assert_int_eq(pthread_create(&thread, nullptr, flush_overtaken, file),
                     0);
    while (
        !file_store_is_stalled(file_fake_store(fake), clock_mono_ms() - 250)) {
        (void)usleep(1000);
    }
    ck_assert_int_eq(file_drop_overtaken(file, false), 0);
    ck_assert(file_may_be_overtaken(file));
    file_fake_set_all(fake, FAKE_OK);
    ck_assert_int_eq(pthread_join(thread, nullptr), 0);
    ck_assert(!file_may_be_overtaken(file));
    file_put(other);
    file_put(file);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("file_hard");
    TCase *tcase = new_case(suite, "hard", setup_hard);

    tcase_add_loop_test(tcase, fsync_waits_until_the_data_is_durable, 0,
                        (int)(sizeof outages / sizeof *outages));
    tcase_add_test(tcase, a_stat_does_not_wait_for_the_flush_of_overtaken_data);
    return run_suite(suite);
}
