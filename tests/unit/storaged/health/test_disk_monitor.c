/* What counts as a failed disk, and how long the node then stays down. */
#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "storaged/health/disk_monitor.h"
#include "storaged/health/restart.h"
#include "storaged/state/disk_probe.h"
#include "tests/run_suite.h"

static int n_failing_syncs;
static int sync_errno;

/* NOLINTBEGIN: the linker chooses these names */
int __wrap_fdatasync(int fd);
int __wrap_fdatasync(int)
{
    errno = sync_errno;
    return n_failing_syncs-- > 0 ? -1 : 0;
}
/* NOLINTEND */

static const struct {
    int n_failures;
    int error;
    int result;
} probes[] = {
    { 0, 0, 0 },        { 1, EIO, 0 },      { 100, EIO, -EIO },
    { 100, ENOSPC, 0 }, { 100, EDQUOT, 0 }, { 100, EROFS, -EROFS },
};

START_TEST(only_persistent_errors_fail_the_probe)
{
    char dir[] = "/tmp/gabion-test-probe-XXXXXX";
    struct disk_probe probe;

    ck_assert_ptr_nonnull(mkdtemp(dir));
    n_failing_syncs = probes[_i].n_failures;
    sync_errno = probes[_i].error;
    disk_probe_init(&probe);
    ck_assert_int_eq(disk_probe_run(&probe, dir), probes[_i].result);
    ck_assert_int_eq(rmdir(dir), 0); /* no file is left */
    disk_probe_close(&probe);
}
END_TEST

START_TEST(a_large_probe_returns_its_space)
{
    char dir[] = "/tmp/gabion-test-probe-XXXXXX";
    struct disk_probe probe;
    struct stat file;

    ck_assert_ptr_nonnull(mkdtemp(dir));
    n_failing_syncs = 0;
    disk_probe_init(&probe);
    probe.is_large = true;
    ck_assert_int_eq(disk_probe_run(&probe, dir), 0);
    ck_assert_int_eq(fstat(probe.fd, &file), 0);
    ck_assert_int_eq(file.st_size, 4096);
    disk_probe_close(&probe);
    ck_assert_int_eq(rmdir(dir), 0);
}
END_TEST

static sem_t entered;
static sem_t released;

static enum data_fault hang(void *, struct errmsg *)
{
    (void)sem_post(&entered);
    (void)sem_wait(&released);
    (void)sem_post(&released);
    return DATA_FAULT_NONE;
}

START_TEST(a_hanging_check_is_a_fault_after_the_timeout)
{
    const struct disk_monitor_config config = { hang, nullptr, 3000 };
    struct disk_monitor *monitor;
    struct errmsg msg = { "" };

    ck_assert_int_eq(sem_init(&entered, 0, 0), 0);
    ck_assert_int_eq(sem_init(&released, 0, 0), 0);
    ck_assert_int_eq(disk_monitor_new(&config, &monitor), 0);
    ck_assert_int_eq(sem_wait(&entered), 0);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(disk_monitor_poll(monitor, 1000, &msg),
                         DATA_FAULT_NONE);
    }
    ck_assert_int_eq(disk_monitor_poll(monitor, 1000, &msg),
                     DATA_FAULT_SPORADIC);
    ck_assert_int_eq(sem_post(&released), 0);
    disk_monitor_free(monitor);
}
END_TEST

START_TEST(a_disk_that_keeps_failing_stays_down_ever_longer)
{
    struct restart restart = { 0 };
    int64_t soon_ms;

    for (int i = 0; i < 11; i++) {
        restart = restart_plan(&restart, DATA_FAULT_SPORADIC,
                               restart.not_before_ms + 5000);
    }
    ck_assert_int_eq(restart.delay_ms, 1024000);
    soon_ms = restart.not_before_ms + 5000;
    ck_assert_int_eq(
        restart_plan(&restart, DATA_FAULT_DAMAGE, soon_ms).delay_ms, 1000);
    ck_assert_int_eq(
        restart_plan(&restart, DATA_FAULT_SPORADIC, soon_ms + 3600000).delay_ms,
        1000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("disk_monitor");
    TCase *tcase = tcase_create("disk_monitor");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, only_persistent_errors_fail_the_probe, 0,
                        sizeof probes / sizeof *probes);
    tcase_add_test(tcase, a_large_probe_returns_its_space);
    tcase_add_test(tcase, a_hanging_check_is_a_fault_after_the_timeout);
    tcase_add_test(tcase, a_disk_that_keeps_failing_stays_down_ever_longer);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
