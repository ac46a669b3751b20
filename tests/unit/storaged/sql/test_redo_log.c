/* The redo log on disks with various sector sizes, which are simulated. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "storaged/sql/redo_log.h"
#include "tests/run_suite.h"

constexpr int SALT = 77;
constexpr unsigned DATA_SIZE = 20000;

static char dir[32];
static char path[64];
static char log_name[80];
static char seal_name[80];
static uint32_t sector_size;
static bool is_reported; /* by statx(2) */
static unsigned n_misaligned;

int fake_statx(int fd,
               const char *name,
               int flags,
               unsigned mask,
               struct statx *ret_status) __asm__("__wrap_statx");
int checked_write(int fd,
                  const void *data,
                  size_t size,
                  uint64_t offset) __asm__("__wrap_fd_pwrite_all");
int real_write(int fd,
               const void *data,
               size_t size,
               uint64_t offset) __asm__("__real_fd_pwrite_all");

int fake_statx(int, const char *, int, unsigned mask, struct statx *ret_status)
{
    *ret_status = (struct statx){ .stx_mask = is_reported ? mask : 0,
                                  .stx_dio_mem_align = sector_size,
                                  .stx_dio_offset_align = sector_size };
    return 0;
}

int checked_write(int fd, const void *data, size_t size, uint64_t offset)
{
    int flags = fcntl(fd, F_GETFL);

    if ((flags & O_DSYNC) != 0 &&
        ((uintptr_t)data | size | offset) % sector_size != 0) {
        n_misaligned++;
        if ((flags & O_DIRECT) != 0) {
            return -EINVAL;
        }
    }
    return real_write(fd, data, size, offset);
}

static void set_up(void)
{
    (void)snprintf(dir, sizeof dir, "/var/tmp/gabion-redo.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/db", dir);
    (void)snprintf(log_name, sizeof log_name, "%s" REDO_LOG_SUFFIX, path);
    (void)snprintf(seal_name, sizeof seal_name, "%s" REDO_LOG_SEAL_SUFFIX,
                   path);
    sector_size = 16384;
    is_reported = true;
    n_misaligned = 0;
}

static void tear_down(void)
{
    (void)unlink(log_name);
    (void)unlink(seal_name);
    ck_assert_int_eq(rmdir(dir), 0);
}

/* Start the log over. Returns how many of the records fit. */
static int write_records(int n_max)
{
    static uint8_t data[DATA_SIZE];
    struct redo_log *log = nullptr;
    int n = 0;

    ck_assert_int_eq(redo_log_open(path, &log), 0);
    ck_assert(redo_log_is_in_place(log));
    redo_log_restart(log, SALT);
    while (n < n_max &&
           redo_log_add(log, memset(data, n + 1, sizeof data), sizeof data)) {
        ck_assert_int_eq(redo_log_commit(log), 0);
        n++;
    }
    redo_log_close(log);
    return n;
}

static int count_record(void *context, const uint8_t *data, size_t size)
{
    int *n = context;

    ++*n;
    ck_assert_uint_eq(size, DATA_SIZE);
    ck_assert_int_eq(data[size - 1], *n);
    return 0;
}

/* Returns the number of records, or the error. */
static int replay(void)
{
    int n = 0;
    int rc = redo_log_replay(path, SALT, count_record, &n);

    return rc != 0 ? rc : n;
}

static void erase_sector(off_t index)
{
    static const uint8_t zeros[16384];
    int fd = open(log_name, O_WRONLY);

    ck_assert_int_eq(pwrite(fd, zeros, sizeof zeros, index * sector_size),
                     sizeof zeros);
    (void)close(fd);
}

START_TEST(records_fill_whole_sectors)
{
    int n;

    sector_size = 1u << _i;
    n = write_records(1000);
    ck_assert_int_ge(n, 32);
    ck_assert_uint_eq(n_misaligned, 0);
    ck_assert_int_eq(replay(), n);
}
END_TEST

START_TEST(an_unreported_alignment_does_not_fail_writes)
{
    is_reported = false;
    ck_assert_int_eq(write_records(3), 3);
    ck_assert_int_eq(replay(), 3);
}
END_TEST

START_TEST(a_lost_sector_is_damage_only_if_it_was_acknowledged)
{
    ck_assert_int_eq(write_records(3), 3);
    erase_sector(4);
    ck_assert_int_eq(replay(), -EBADMSG);
    /* The third record is now a torn write of which the padding remains. */
    ck_assert_int_eq(write_records(2), 2);
    ck_assert_int_eq(replay(), 2);
}
END_TEST

START_TEST(a_file_that_ends_within_its_last_sector_is_extended)
{
    ck_assert_int_eq(write_records(1), 1);
    ck_assert_int_eq(truncate(log_name, REDO_LOG_SIZE - 4096), 0);
    ck_assert_int_eq(write_records(1), 1);
}
END_TEST

/* A directory can be opened and synced, but every read of it fails. */
START_TEST(a_failed_disk_is_not_damage)
{
    ck_assert_int_eq(write_records(1), 1);
    ck_assert_int_eq(unlink(log_name), 0);
    ck_assert_int_eq(symlink(dir, log_name), 0);
    ck_assert_int_eq(replay(), -EIO);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("redo_log");
    TCase *tcase = tcase_create("redo_log");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, records_fill_whole_sectors, 11, 17);
    tcase_add_test(tcase, an_unreported_alignment_does_not_fail_writes);
    tcase_add_test(tcase, a_lost_sector_is_damage_only_if_it_was_acknowledged);
    tcase_add_test(tcase, a_file_that_ends_within_its_last_sector_is_extended);
    tcase_add_test(tcase, a_failed_disk_is_not_damage);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
