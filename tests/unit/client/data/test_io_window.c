/* The size of the window on simulated links, in simulated time. */
#include <sys/param.h>

#include <check.h>

#include "tests/run_suite.h"

#include "client/data/io_window.h"

constexpr int64_t MS = 1000000;

static unsigned n_threads; /* the jobs that the window lets run */

typeof(thread_pool_resize) __wrap_thread_pool_resize;
void __wrap_thread_pool_resize(struct thread_pool *, unsigned n)
{
    n_threads = n;
}

/* A link carries one transfer at a time, and each then takes the delay. */
struct link {
    int64_t transfer_ns;
    int64_t delay_ns;
};

struct transfer {
    struct io_sample sample;
    int64_t end_ns;
};

static struct io_window *window;
static int64_t now_ns;
static int64_t link_free_ns;
static struct transfer transfers[IO_WINDOW_MAX]; /* a ring, oldest first */
static unsigned n_begun;
static unsigned n_ended;

static void setup(void)
{
    now_ns = link_free_ns = 0;
    n_begun = n_ended = 0;
    ck_assert_int_eq(io_window_new("test", 40, &window), 0);
}

static void teardown(void)
{
    io_window_free(window);
}

/* Keep the window full until `n` transfers have ended. */
static void stream(struct link link, unsigned n, bool is_full)
{
    while (n-- > 0) {
        struct transfer *transfer;

        while (n_begun - n_ended < n_threads) {
            transfer = &transfers[n_begun++ % IO_WINDOW_MAX];
            transfer->sample = io_window_begin(window, now_ns);
            link_free_ns = MAX(link_free_ns, now_ns) + link.transfer_ns;
            transfer->end_ns = link_free_ns + link.delay_ns;
        }
        transfer = &transfers[n_ended++ % IO_WINDOW_MAX];
        now_ns = MAX(now_ns, transfer->end_ns);
        io_window_end(window, &transfer->sample, is_full, now_ns);
    }
}

/* The window must fill the link, without a long queue. */
static void expect_fit(struct link link)
{
    int64_t product = (link.transfer_ns + link.delay_ns) / link.transfer_ns;

    ck_assert_int_ge(io_window_size(window), product);
    ck_assert_int_le(io_window_size(window), 2 * product + 2);
}

START_TEST(the_window_fits_the_link_soon_and_stays)
{
    static const int64_t delays_ms[] = { 0, 1, 10, 30 };
    const struct link link = { 2 * MS, delays_ms[_i] * MS };

    stream(link, 40, true);
    expect_fit(link);
    stream(link, 50000, true);
    expect_fit(link);
}
END_TEST

START_TEST(the_window_stops_at_its_limit)
{
    stream((struct link){ MS, 100 * MS }, 1000, true);
    ck_assert_uint_eq(io_window_size(window), 40);
}
END_TEST

START_TEST(the_window_follows_a_link_that_changes)
{
    static const struct link links[] = {
        { MS, MS }, { MS, 15 * MS }, { 15 * MS, 15 * MS }, { MS, 0 }
    };

    for (size_t i = 0; i < sizeof links / sizeof *links; i++) {
        stream(links[i], 30000, true);
        expect_fit(links[i]);
    }
}
END_TEST

START_TEST(short_and_failed_transfers_do_not_count)
{
    stream((struct link){ MS, 10 * MS }, 1000, false);
    ck_assert_uint_eq(io_window_size(window), IO_WINDOW_MIN);
}
END_TEST

START_TEST(transfers_that_wait_for_a_disk_leave_room_for_others)
{
    for (unsigned n_waiting = 1; n_waiting < 20; n_waiting++) {
        struct io_sample quick;

        (void)io_window_begin(window, now_ns);
        quick = io_window_begin(window, now_ns);
        now_ns += MS;
        io_window_end(window, &quick, true, now_ns);
        ck_assert_uint_gt(io_window_size(window), n_waiting + 1);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("io_window");
    TCase *tcase = tcase_create("io_window");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, the_window_fits_the_link_soon_and_stays, 0, 4);
    tcase_add_test(tcase, the_window_stops_at_its_limit);
    tcase_add_test(tcase, the_window_follows_a_link_that_changes);
    tcase_add_test(tcase, short_and_failed_transfers_do_not_count);
    tcase_add_test(tcase, transfers_that_wait_for_a_disk_leave_room_for_others);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
