/* Who gets the memory of requests, and the file that holds the data of the
 * WRITEs that wait. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "fusefs/ops/request_budget.h"
#include "fusefs/ops/spill.h"
#include "tests/run_suite.h"

constexpr unsigned BUFFER = 1u << 20;
constexpr int N_FITTING = 3;
constexpr int STALL_MS = 20;

static struct request_budget *budget;
static struct request_share writes[N_FITTING];

/* Returns whether the WRITE has room. */
static bool read_write(struct request_share *share)
{
    request_budget_await_reading(budget, share, BUFFER);
    return request_budget_take_write(budget, share, BUFFER, true);
}

static void fill(void)
{
    ck_assert_int_eq(
        request_budget_new((uint64_t)4 * BUFFER, STALL_MS, &budget), 0);
    memset(writes, 0, sizeof writes);
    for (size_t i = 0; i < N_FITTING; i++) {
        ck_assert(read_write(&writes[i]));
    }
}

static void free_budget(void)
{
    request_budget_free(budget);
}

START_TEST(a_small_request_passes_stalled_writes)
{
    struct request_share small = { .size = 0 };
    int64_t began_ms = clock_mono_ms();

    request_budget_await_reading(budget, &small, BUFFER);
    ck_assert_int_ge(clock_mono_ms() - began_ms, STALL_MS);
    ck_assert(small.is_over);
    request_budget_take_small(budget, &small);
    ck_assert(request_budget_await_read(budget, &small, BUFFER, 0));
}
END_TEST

START_TEST(waiting_writes_get_their_room_in_order)
{
    struct request_share waiting[3] = { { .size = 0 } };

    for (size_t i = 0; i < 3; i++) {
        ck_assert(!read_write(&waiting[i]));
        request_budget_set_aside(budget, &waiting[i]);
    }
    ck_assert(!request_budget_await_write(budget, &waiting[0], BUFFER, 0));
    request_budget_return(budget, &writes[0]);
    ck_assert(!request_budget_await_write(budget, &waiting[2], BUFFER, 0));
    request_budget_return(budget, &waiting[0]); /* its caller is killed */
    ck_assert(request_budget_await_write(budget, &waiting[1], BUFFER, 0));
    ck_assert(!request_budget_await_write(budget, &waiting[2], BUFFER, 0));
    request_budget_return(budget, &waiting[1]);
    ck_assert(request_budget_await_write(budget, &waiting[2], BUFFER, 0));
}
END_TEST

START_TEST(direct_reads_have_a_limit)
{
    struct request_share reads[3] = { { .size = 0 } };

    for (size_t i = 0; i < 3; i++) {
        request_budget_await_reading(budget, &reads[i], BUFFER);
        request_budget_take_small(budget, &reads[i]);
        ck_assert(request_budget_await_read(budget, &reads[i], BUFFER, 0) ==
                  (i < 2));
    }
    request_budget_return(budget, &reads[0]);
    ck_assert(request_budget_await_read(budget, &reads[2], BUFFER, 0));
}
END_TEST

/* A spill_opener. `fd` gets the result, unless it has an error already. */
static int open_file(void *fd)
{
    if (*(int *)fd >= 0) {
        *(int *)fd = memfd_create("spill", MFD_CLOEXEC);
    }
    return *(int *)fd;
}

START_TEST(spilled_bytes_come_back_and_are_not_stored_as_plaintext)
{
    static const uint8_t zeros[100000];
    static uint8_t stored[2][sizeof zeros];
    struct spill *spill;
    uint64_t places[2];
    int fd = -ENOSPC;

    ck_assert_int_eq(spill_new(open_file, &fd, &spill), 0);
    ck_assert_int_eq(spill_put(spill, zeros, sizeof zeros, places), -ENOSPC);
    fd = 0;
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(spill_put(spill, zeros, sizeof zeros, &places[i]), 0);
        ck_assert_int_eq(pread(fd, stored[i], sizeof zeros, (off_t)places[i]),
                         sizeof zeros);
        ck_assert_ptr_null(memmem(stored[i], sizeof zeros, zeros, 16));
    }
    ck_assert_mem_ne(stored[0], stored[1], 16);
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(spill_get(spill, places[i], sizeof zeros, stored[i]),
                         0);
        ck_assert(memcmp(stored[i], zeros, sizeof zeros) == 0);
        spill_drop(spill, places[i], sizeof zeros);
    }
    ck_assert_int_eq(fcntl(fd, F_GETFD), -1);
    spill_free(spill);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("request_budget");
    TCase *tcase = tcase_create("request_budget");

    tcase_add_checked_fixture(tcase, fill, free_budget);
    tcase_add_test(tcase, a_small_request_passes_stalled_writes);
    tcase_add_test(tcase, waiting_writes_get_their_room_in_order);
    tcase_add_test(tcase, direct_reads_have_a_limit);
    tcase_add_test(tcase,
                   spilled_bytes_come_back_and_are_not_stored_as_plaintext);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
