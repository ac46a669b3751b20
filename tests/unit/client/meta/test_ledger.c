/* The ledger, after the death of its writer and after damage. */
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "tests/run_suite.h"

#include "client/ledger/ledger.h"
#include "client/ledger/ledger_changes.h"

constexpr unsigned LARGE_SIZE = 1u << 20;

static int fd;
static struct ledger *ledger;
static struct arena arena;

static void set_up(void)
{
    fd = memfd_create("ledger", MFD_CLOEXEC);
    ck_assert_int_eq(ledger_create(fd, &ledger), 0);
}

static void tear_down(void)
{
    ledger_close(ledger);
    arena_close(&arena);
    (void)close(fd);
}

static const Gabion__SavedMount *reopen(void)
{
    ledger_close(ledger);
    arena_close(&arena);
    ck_assert_int_eq(ledger_open(fd, &ledger), 0);
    return ledger_read(ledger, &arena);
}

/* Store the value in three records at once. */
static void put_value(uint64_t value)
{
    Gabion__SavedAlias alias = GABION__SAVED_ALIAS__INIT;
    struct ledger_record records[LEDGER_PUT_MAX];

    alias.ino = value;
    for (size_t i = 0; i < LEDGER_PUT_MAX; i++) {
        records[i] = (struct ledger_record){ .key = { LEDGER_ALIASES, i, 0 },
                                             .message = &alias.base };
    }
    ledger_put_all(ledger, records, LEDGER_PUT_MAX);
}

static uint64_t get_value(const Gabion__SavedMount *saved)
{
    ck_assert_ptr_null(ledger_damage(ledger));
    ck_assert_uint_eq(saved->n_alias, LEDGER_PUT_MAX);
    ck_assert_uint_eq(saved->alias[0]->ino, saved->alias[1]->ino);
    ck_assert_uint_eq(saved->alias[0]->ino, saved->alias[2]->ino);
    return saved->alias[0]->ino;
}

[[noreturn]] static void count_until_killed(_Atomic uint64_t *acknowledged)
{
    for (;;) {
        put_value(*acknowledged + 1);
        ++*acknowledged;
    }
}

START_TEST(a_kill_leaves_all_records_of_a_put_or_none)
{
    _Atomic uint64_t *acknowledged =
        mmap(nullptr, sizeof *acknowledged, PROT_READ | PROT_WRITE,
             MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    for (unsigned i = 0; i < 100; i++) {
        uint64_t before = *acknowledged;
        pid_t child = fork();

        if (child == 0) {
            count_until_killed(acknowledged);
        }
        ck_assert_int_gt(child, 0);
        while (*acknowledged == before) {
            (void)usleep(100);
        }
        ck_assert(kill(child, SIGKILL) == 0 &&
                  waitpid(child, nullptr, 0) == child);
        ck_assert_uint_le(get_value(reopen()) - *acknowledged, 1);
    }
    (void)munmap(acknowledged, sizeof *acknowledged);
}
END_TEST

/* Loop index 0: one bit is flipped; 1: 64 bytes are zeroed. */
START_TEST(damage_is_reported_or_changes_nothing)
{
    uint8_t intact[1024];
    unsigned n_reported = 0;

    put_value(1);
    put_value(2); /* which leaves the first in free slots */
    ck_assert_int_eq(pread(fd, intact, sizeof intact, 0), sizeof intact);
    for (size_t at = 0; at < sizeof intact; at++) {
        unsigned first = _i == 0 ? intact[at] ^ 1u << at % 8 : 0;
        const uint8_t wrong[64] = { (uint8_t)first };
        const Gabion__SavedMount *saved;

        ck_assert_int_gt(pwrite(fd, intact, sizeof intact, 0), 0);
        ck_assert_int_gt(
            pwrite(fd, wrong, _i == 0 ? 1 : sizeof wrong, (off_t)at), 0);
        saved = reopen();
        n_reported += ledger_damage(ledger) != nullptr;
        ck_assert(ledger_damage(ledger) != nullptr || get_value(saved) == 2);
    }
    ck_assert_uint_gt(n_reported, 100);
}
END_TEST

START_TEST(a_buffer_survives_until_it_is_sealed)
{
    struct ledger_buffer *buffer = ledger_take_buffer(ledger, LARGE_SIZE);
    const Gabion__SavedMount *saved;

    buffer->bytes[LARGE_SIZE - 1] = 7;
    free(buffer); /* its description dies with the process */
    ck_assert_uint_eq(reopen()->n_request, 0);
    ledger_seal_buffer(ledger, ledger_inherit_buffer(ledger),
                       LEDGER_KEY(LEDGER_REQUESTS, 2, 0), LARGE_SIZE);
    saved = reopen();
    ck_assert_ptr_null(ledger_inherit_buffer(ledger));
    ck_assert_uint_eq(saved->n_request, 1);
    ck_assert_uint_eq(saved->request[0].data[LARGE_SIZE - 1], 7);
}
END_TEST

START_TEST(trimming_frees_memory_and_keeps_records)
{
    struct stat before;
    struct stat after;

    ledger_free_buffer(ledger,
                       ledger_take_buffer(ledger, (size_t)8 * LARGE_SIZE));
    put_value(3);
    ck_assert_int_eq(fstat(fd, &before), 0);
    ledger_trim(ledger);
    ck_assert_int_eq(fstat(fd, &after), 0);
    ck_assert_int_lt(after.st_blocks, before.st_blocks / 2);
    ck_assert_uint_eq(get_value(reopen()), 3);
}
END_TEST

START_TEST(records_of_changing_sizes_share_their_memory)
{
    static uint8_t bytes[LARGE_SIZE];
    const size_t batch_size = (size_t)16 << 20;
    struct stat file;

    for (size_t size = 64u << 10; size <= LARGE_SIZE; size += size / 4) {
        struct ledger_record record = { .key.table = LEDGER_REQUESTS,
                                        .bytes = bytes,
                                        .size = size };

        for (; record.key.minor < batch_size / size; record.key.minor++) {
            ledger_put_all(ledger, &record, 1);
        }
        ledger_erase_range(ledger, LEDGER_KEY(LEDGER_REQUESTS, 0, 0),
                           record.key.minor);
    }
    ck_assert_int_eq(fstat(fd, &file), 0);
    ck_assert_uint_lt((size_t)file.st_blocks * S_BLKSIZE, 6 * batch_size);
}
END_TEST

START_TEST(the_lowest_pin_bounds_the_settled_changes)
{
    uint64_t oldest = ledger_pin_new_change(ledger);
    uint64_t kept = ledger_pin_new_change(ledger);
    uint64_t last = 0;

    for (int i = 0; i < 1000; i++) {
        last = ledger_pin_new_change(ledger);
        ledger_unpin_change(ledger, last);
    }
    ledger_pin_change(ledger, oldest);
    ledger_unpin_change(ledger, oldest);
    ck_assert_uint_eq(ledger_settled(ledger), oldest);
    ledger_unpin_change(ledger, oldest);
    ck_assert_uint_eq(ledger_settled(ledger), kept);
    (void)reopen();
    ck_assert_uint_eq(ledger_settled(ledger), 0);
    ledger_pin_change(ledger, last);
    ledger_pin_change(ledger, kept);
    ledger_end_loading(ledger);
    ck_assert_uint_eq(ledger_settled(ledger), kept);
    ledger_unpin_change(ledger, kept);
    ledger_unpin_change(ledger, last);
    ck_assert_uint_eq(ledger_settled(ledger), last + 1);
    ck_assert_uint_eq(ledger_new_change(ledger), last + 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger");
    TCase *tests = tcase_create("ledger");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_kill_leaves_all_records_of_a_put_or_none);
    tcase_add_loop_test(tests, damage_is_reported_or_changes_nothing, 0, 2);
    tcase_add_test(tests, a_buffer_survives_until_it_is_sealed);
    tcase_add_test(tests, trimming_frees_memory_and_keeps_records);
    tcase_add_test(tests, records_of_changing_sizes_share_their_memory);
    tcase_add_test(tests, the_lowest_pin_bounds_the_settled_changes);
    suite_add_tcase(suite, tests);
    return run_suite(suite);
}
