/* The journal, after a kill, after a power failure and at its bound. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/fd_io.h"
#include "common/mix64.h"
#include "tests/run_suite.h"

#include "client/ledger/journal_dir.h"
#include "client/ledger/ledger_changes.h"
#include "client/ledger/ledger_journal.h"
#include "client/ledger/spool.h"

constexpr size_t STRIPE_SIZE = (size_t)96 << 10;
constexpr size_t PIECE_SIZE = (size_t)64 << 10;
constexpr unsigned PAGE = 4096;
constexpr unsigned CHANGES_MAX = 2000;
constexpr int PATIENCE_MS = 60000;

static char folder[] = "/tmp/gabion-journal.XXXXXX";
static struct arena arena;
static int fd;
static struct ledger *ledger;

/* Change `i` is the piece of inode `i`. The odd ones are in stripes. */
static uint64_t numbers[CHANGES_MAX];
static size_t n_changes;
static size_t n_settled;

static void set_up(void)
{
    Gabion__SavedJournal about;

    memset(folder + strlen(folder) - 6, 'X', 6);
    ck_assert_ptr_nonnull(mkdtemp(folder));
    fd = memfd_create("ledger", MFD_CLOEXEC);
    ck_assert_int_eq(ledger_create(fd, &ledger), 0);
    ledger_require_journal(ledger);
    ck_assert(!ledger_may_promise(ledger));
    gabion__saved_journal__init(&about);
    ck_assert_int_eq(ledger_begin_journal(ledger, folder, &about), 0);
    ck_assert(ledger_may_promise(ledger));
    n_changes = n_settled = 0;
}

static void remove_journal(void *,
                           const char *path,
                           const struct journal_dir *,
                           int)
{
    journal_dir_remove(path);
}

static void tear_down(void)
{
    ledger_close(ledger);
    (void)close(fd);
    journal_dir_visit(folder, remove_journal, nullptr);
    ck_assert_int_eq(rmdir(folder), 0);
    arena_close(&arena);
}

static const char *journal_path(void)
{
    return arena_strdup(&arena, ledger_journal_about(ledger)->path);
}

/* ------------------------------------------------------------------ changes */

static void fill(uint8_t *bytes, size_t change)
{
    for (size_t at = 0; at < PIECE_SIZE; at += sizeof(uint64_t)) {
        uint64_t word = mix64(change * PIECE_SIZE + at + 1);

        memcpy(bytes + at, &word, sizeof word);
    }
}

static void add_changes(size_t n)
{
    static uint8_t own[PIECE_SIZE];

    for (; n > 0; n--, n_changes++) {
        Gabion__SavedPiece piece = GABION__SAVED_PIECE__INIT;
        struct ledger_record record = { .key = { LEDGER_PIECES, n_changes, 0 },
                                        .message = &piece.base };
        uint8_t *stripe = n_changes % 2 == 1
                              ? ledger_take_stripe(ledger, STRIPE_SIZE)
                              : nullptr;
        Gabion__SavedPlace place;

        ck_assert_uint_lt(n_changes, CHANGES_MAX);
        numbers[n_changes] = ledger_pin_new_change(ledger);
        piece.ino = n_changes;
        fill(stripe != nullptr ? stripe : own, n_changes);
        if (stripe != nullptr) {
            record.file = ledger_find_stripe(ledger, stripe);
            place = ledger_place_of(record.file, stripe, PIECE_SIZE);
            piece.place = &place;
        } else {
            piece.data = (ProtobufCBinaryData){ PIECE_SIZE, own };
        }
        ledger_put_all(ledger, &record, 1);
        if (stripe != nullptr) {
            ledger_release_stripe(ledger, stripe);
        }
    }
}

static void settle_up_to(size_t end)
{
    for (; n_settled < end; n_settled++) {
        ledger_erase(ledger, LEDGER_KEY(LEDGER_PIECES, n_settled, 0));
        ledger_unpin_change(ledger, numbers[n_settled]);
    }
}

/* Wait until files that concern only settled changes can be used again. */
static void await_recycling(void)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    uint64_t settled = 0;

    while (settled <= numbers[n_settled - 2]) {
        struct journal_dir dir;

        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        if (journal_dir_open(journal_path(), &dir) == 0) {
            settled = dir.settled;
            journal_dir_close(&dir);
        }
        (void)poll(nullptr, 0, 10);
    }
}

/* The pieces must be intact and consecutive, and include all from `first` to
 * `end`. Returns the end of them. */
static size_t check_pieces(const Gabion__SavedMount *saved,
                           size_t first,
                           size_t end)
{
    static uint8_t expected[PIECE_SIZE];
    size_t next = saved->n_piece > 0 ? saved->piece[0]->ino : first;

    ck_assert(next <= first || first >= end);
    for (size_t i = 0; i < saved->n_piece; i++, next++) {
        ck_assert_uint_eq(saved->piece[i]->ino, next);
        ck_assert_uint_eq(saved->piece[i]->data.len, PIECE_SIZE);
        fill(expected, next);
        ck_assert(memcmp(saved->piece[i]->data.data, expected, PIECE_SIZE) ==
                  0);
    }
    ck_assert(next >= end || first >= end);
    return next;
}

static size_t check_replay(const char *path, size_t first, size_t end)
{
    int own_fd = memfd_create("replay", MFD_CLOEXEC);
    struct ledger *own;
    uint64_t settled;

    ck_assert_int_eq(ledger_create(own_fd, &own), 0);
    ck_assert_int_eq(ledger_claim_journal(own, path), 0);
    ck_assert_int_eq(ledger_load_journal(own, nullptr, &settled), 0);
    ck_assert(first == n_changes || settled <= numbers[first]);
    end = check_pieces(ledger_read(own, &arena), first, end);
    ledger_close(own);
    (void)close(own_fd);
    return end;
}

/* The process dies, and its successor opens the ledger. */
static void crash(void)
{
    ledger_close(ledger);
    ck_assert_int_eq(ledger_open(fd, &ledger), 0);
    for (size_t i = n_settled; i < n_changes; i++) {
        ledger_pin_change(ledger, numbers[i]);
    }
    ledger_end_loading(ledger);
}

static size_t kill_and_replay(size_t end)
{
    const char *path = journal_path();

    ledger_close(ledger);
    ledger = nullptr;
    return check_replay(path, n_settled, end);
}

/* ------------------------------------------------------------------ the disk
 */

static int is_file(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

/* Write about `percent` of the pages of a file back to the disk `to`. The
 * journal syncs `control` itself. */
static void write_file_back(const char *to,
                            const char *name,
                            unsigned percent,
                            unsigned *seed)
{
    int from_fd = open(arena_printf(&arena, "%s/%s", journal_path(), name),
                       O_RDONLY | O_CLOEXEC);
    int to_fd = open(arena_printf(&arena, "%s/%s", to, name),
                     O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    uint8_t page[PAGE];
    off_t at = 0;
    ssize_t n;

    for (; from_fd >= 0 && (n = pread(from_fd, page, PAGE, at)) > 0; at += n) {
        if ((unsigned)rand_r(seed) % 100 < percent) {
            ck_assert_int_eq(fd_pwrite_all(to_fd, page, (size_t)n, at), 0);
        }
    }
    ck_assert_int_eq(ftruncate(to_fd, at), 0);
    (void)close(from_fd);
    (void)close(to_fd);
}

static void write_back(const char *to, unsigned percent, unsigned seed)
{
    struct dirent **entries = nullptr;
    int n = scandir(journal_path(), &entries, is_file, alphasort);

    (void)mkdir(to, 0700);
    for (int i = 0; i < n; i++) {
        write_file_back(to, entries[i]->d_name, percent, &seed);
        free(entries[i]);
    }
    free(entries);
    write_file_back(to, "control", 100, &seed);
}

/* -------------------------------------------------------------------- tests */

START_TEST(a_kill_leaves_every_unsettled_change)
{
    add_changes(300);
    settle_up_to(200);
    await_recycling();
    add_changes(300);
    ck_assert_uint_eq(kill_and_replay(600), 600);
}
END_TEST

/* The second round overwrites the files of what was settled since the sync. */
START_TEST(a_power_failure_leaves_what_was_synced)
{
    static const unsigned percents[] = { 0, 50, 97, 99, 100 };
    const char *disk = arena_printf(&arena, "%s/disk", folder);

    add_changes(400);
    write_back(disk, 100, 0);
    add_changes(20);
    settle_up_to(270);
    await_recycling();
    add_changes(300);
    write_back(disk, percents[_i], (unsigned)_i);
    ck_assert_int_eq(check_replay(disk, n_settled, 400) == n_changes,
                     percents[_i] == 100);
}
END_TEST

START_TEST(a_successor_continues_the_journal)
{
    add_changes(150);
    settle_up_to(20);
    crash();
    ck_assert_ptr_null(ledger_damage(ledger));
    (void)check_pieces(ledger_read(ledger, &arena), 20, 150);
    ck_assert(ledger_may_promise(ledger));
    add_changes(10);
    crash();
    add_changes(10);
    ck_assert_uint_eq(kill_and_replay(170), 170);
}
END_TEST

START_TEST(a_successor_notices_missing_bytes)
{
    add_changes(2);
    journal_dir_remove(journal_path());
    crash();
    ck_assert_ptr_nonnull(ledger_damage(ledger));
}
END_TEST

/* A secret without a key stands for any record that cannot be stored. */
START_TEST(a_gap_stops_promises_until_it_is_settled)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    const struct ledger_record secret = { .key = { LEDGER_PIECES, 3, 0 },
                                          .is_secret = true };

    add_changes(3);
    numbers[n_changes++] = ledger_pin_new_change(ledger);
    ledger_put_all(ledger, &secret, 1);
    add_changes(3);
    if (_i == 1) {
        crash();
    }
    ck_assert(!ledger_may_promise(ledger));
    ck_assert_int_eq(ledger_sync_journal(ledger), -ENODATA);
    if (_i == 2) { /* nothing after the gap may be applied without it */
        ck_assert_uint_eq(kill_and_replay(3), 3);
        return;
    }
    settle_up_to(n_changes);
    while (!ledger_may_promise(ledger)) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)poll(nullptr, 0, 10);
    }
    add_changes(3);
    ck_assert_uint_eq(kill_and_replay(10), 10);
}
END_TEST

START_TEST(stripes_stay_within_the_bound)
{
    const size_t size = (size_t)64 << 20;
    size_t n = 0;

    while (ledger_take_stripe(ledger, size) != nullptr) {
        ck_assert_uint_lt(++n * size, SPOOL_SIZE_MAX);
    }
    ck_assert(ledger_is_crowded(ledger));
    add_changes(1);
    ck_assert(ledger_may_promise(ledger));
}
END_TEST

START_TEST(only_unsettled_changes_are_left)
{
    const char *path = journal_path();
    struct journal_dir dir;

    add_changes(4);
    settle_up_to(_i == 0 ? 4 : 3);
    ck_assert_int_eq(journal_dir_open(path, &dir), 0);
    ck_assert_int_eq(journal_dir_claim(&dir), -EBUSY);
    journal_dir_close(&dir);
    ck_assert_int_eq(ledger_end_journal(ledger), _i == 1);
    ck_assert_int_eq(access(path, F_OK) == 0, _i == 1);
    if (_i == 1) { /* the client now drops what it could not save */
        ledger_erase(ledger, LEDGER_KEY(LEDGER_PIECES, 3, 0));
        ledger_unpin_change(ledger, numbers[3]);
        ck_assert_uint_eq(kill_and_replay(4), 4);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("journal");
    TCase *tests = tcase_create("journal");

    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, a_kill_leaves_every_unsettled_change);
    tcase_add_loop_test(tests, a_power_failure_leaves_what_was_synced, 0, 5);
    tcase_add_test(tests, a_successor_continues_the_journal);
    tcase_add_test(tests, a_successor_notices_missing_bytes);
    tcase_add_loop_test(tests, a_gap_stops_promises_until_it_is_settled, 0, 3);
    tcase_add_test(tests, stripes_stay_within_the_bound);
    tcase_add_loop_test(tests, only_unsettled_changes_are_left, 0, 2);
    suite_add_tcase(suite, tests);
    return run_suite(suite);
}
