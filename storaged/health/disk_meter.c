/* The counters are those of Documentation/block/stat.rst in Linux. The time in
 * probes also counts as busy, because I/O can hang above the device. */
#include "storaged/health/disk_meter.h"

#include <glob.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/mountpoint_line.h"
#include "common/fd_io.h"
#include "common/object/disk_class.h"

constexpr int SECTOR_SIZE = 512;
constexpr int PROBE_REQUESTS = 3; /* a write, a flush and a read */
constexpr int STACK_MAX = 8;      /* devices on top of each other */
constexpr int BACKLOG_MS_MAX = 10000;

/* The bytes that count as one request where only bytes are known. */
constexpr int GUESSED_READ_SIZE = 4096;
constexpr int GUESSED_WRITE_SIZE = 262144;

enum { /* in a device's "stat" */
    READS = 0,
    READ_SECTORS = 2,
    WRITES = 4,
    WRITE_SECTORS = 6,
    IO_TICKS = 9,
    DISCARDS = 11,
    N_FIELDS
};

enum {
    READ_BYTES = 4,
    WRITE_BYTES
}; /* in /proc/self/io */

/* Read the first numbers of a file. Those that it lacks are 0. */
static bool read_numbers(const char *dir,
                         const char *name,
                         double ret_numbers[N_FIELDS])
{
    char text[PATH_MAX + NAME_MAX];
    char path[sizeof text];
    char *next = text;

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    if (fd_read_file(path, text, sizeof text) < 0) {
        return false;
    }
    for (size_t i = 0; i < N_FIELDS; i++) {
        next += strcspn(next, "0123456789");
        ret_numbers[i] = (double)strtoull(next, &next, 10);
    }
    return true;
}

/* Replace a partition by its disk, and a volume by a device below it, whose
 * other work delays it too. Returns false if there is none. */
static bool descend(char device[PATH_MAX])
{
    char path[PATH_MAX + NAME_MAX];
    glob_t slaves = { 0 };
    bool is_found;

    (void)snprintf(path, sizeof path, "%s/partition", device);
    is_found = access(path, F_OK) == 0;
    (void)snprintf(path, sizeof path, "%s/%s", device,
                   is_found ? ".." : "slaves/*");
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only GLOB_TILDE is unsafe */
    is_found = glob(path, 0, nullptr, &slaves) == 0;
    if (is_found) {
        (void)snprintf(device, PATH_MAX, "%s", slaves.gl_pathv[0]);
    }
    globfree(&slaves);
    return is_found;
}

void disk_meter_init(struct disk_meter *meter, const char *dir)
{
    struct stat status;
    dev_t device = stat(dir, &status) == 0 ? status.st_dev : 0;

    memset(meter, 0, sizeof *meter);
    if (realpath(dir, meter->path) == nullptr) {
        (void)snprintf(meter->path, sizeof meter->path, "%s", dir);
    }
    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(meter->devices[i], PATH_MAX, "/sys/dev/block/%u:%u",
                       major(device), minor(device));
    }
    for (size_t i = 0; i < STACK_MAX && descend(meter->devices[1]); i++) {
    }
    (void)disk_meter_sample(meter, 0);
}

/* Btrfs gives its files device numbers of its own, so the device is the source
 * of the directory's mount. Returns 0 if that is no device, as for ZFS. */
static dev_t find_source(const char *dir)
{
    struct mountpoint_line mount;
    struct stat status;
    char path[PATH_MAX];

    return realpath(dir, path) != nullptr &&
                   mountpoint_find_around(path, &mount) == 0 &&
                   mount.source[0] == '/' && stat(mount.source, &status) == 0 &&
                   S_ISBLK(status.st_mode)
               ? status.st_rdev
               : 0;
}

/* A volume rotates if any of its disks does. A partition has no queue. */
uint32_t disk_meter_class(const char *dir)
{
    struct stat status;
    dev_t device = stat(dir, &status) == 0 && major(status.st_dev) != 0
                       ? status.st_dev
                       : find_source(dir);
    char path[PATH_MAX];
    double n[N_FIELDS];

    (void)snprintf(path, sizeof path, "/sys/dev/block/%u:%u", major(device),
                   minor(device));
    return (read_numbers(path, "queue/rotational", n) ||
            read_numbers(path, "../queue/rotational", n)) &&
                   n[0] < 1
               ? DISK_CLASS_SSD
               : DISK_CLASS_HDD;
}

/* Update the totals of the devices. Returns false if there are no counters. */
static bool read_devices(const struct disk_meter *meter,
                         struct disk_sample totals[2])
{
    double n[N_FIELDS];
    size_t i = 0;

    for (; i < 2 && read_numbers(meter->devices[i], "stat", n); i++) {
        totals[i].busy_ms = n[IO_TICKS];
        totals[i].work_ms = pace_rules_work_ms(
            n[READS] + n[WRITES] + n[DISCARDS],
            (n[READ_SECTORS] + n[WRITE_SECTORS]) * SECTOR_SIZE);
    }
    return i > 0;
}

static void raise_to_growth(struct disk_sample *sample,
                            struct disk_sample before,
                            struct disk_sample after)
{
    sample->busy_ms = MAX(sample->busy_ms, after.busy_ms - before.busy_ms);
    sample->work_ms = MAX(sample->work_ms, after.work_ms - before.work_ms);
}

void disk_meter_begin_probe(struct disk_meter *meter, bool is_large)
{
    if (is_large) {
        (void)read_devices(meter, meter->before_test);
    }
    meter->probing_ms -= clock_mono_ms();
}

/* A disk without counters passes the test. */
void disk_meter_end_probe(struct disk_meter *meter, bool is_large)
{
    if (is_large) {
        struct disk_sample test = { 1, pace_rules_work_ms(PROBE_REQUESTS, 0),
                                    0 };
        struct disk_sample after[2] = { 0 };

        (void)read_devices(meter, after);
        for (size_t i = 0; i < 2; i++) {
            raise_to_growth(&test, meter->before_test[i], after[i]);
        }
        meter->tested = test.busy_ms / test.work_ms;
    }
    meter->probing_ms += clock_mono_ms();
    meter->n_probes++;
}

/* ZFS, Btrfs and network filesystems have no device with counters. Their work
 * is estimated, generously, from the bytes that this process has moved. */
static void update_totals(struct disk_meter *meter)
{
    struct disk_totals *totals = &meter->totals;
    int64_t probing_ms = meter->probing_ms;
    double n[N_FIELDS];

    totals->probes.busy_ms =
        (double)(probing_ms < 0 ? probing_ms + clock_mono_ms() : probing_ms);
    totals->probes.work_ms =
        pace_rules_work_ms((double)meter->n_probes * PROBE_REQUESTS, 0);
    if ((!read_devices(meter, totals->devices) ||
         totals->devices[0].work_ms <= 0) &&
        read_numbers("/proc/self", "io", n)) {
        totals->process_ms =
            pace_rules_work_ms(n[READ_BYTES] / GUESSED_READ_SIZE +
                                   n[WRITE_BYTES] / GUESSED_WRITE_SIZE,
                               0);
    }
}

struct disk_sample disk_meter_sample(struct disk_meter *meter,
                                     int64_t elapsed_ms)
{
    const struct disk_totals before = meter->totals;
    struct disk_sample sample = { .tested =
                                      atomic_exchange(&meter->tested, 0) };

    update_totals(meter);
    meter->backlog_ms += meter->totals.process_ms - before.process_ms;
    sample.work_ms = MIN(meter->backlog_ms, (double)elapsed_ms);
    meter->backlog_ms = MIN(meter->backlog_ms - sample.work_ms, BACKLOG_MS_MAX);
    raise_to_growth(&sample, before.probes, meter->totals.probes);
    for (size_t i = 0; i < 2; i++) {
        raise_to_growth(&sample, before.devices[i], meter->totals.devices[i]);
    }
    sample.busy_ms = MIN(sample.busy_ms, (double)elapsed_ms);
    return sample;
}
