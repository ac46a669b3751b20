/* Measures how long the disk of a directory is busy, and how much work it does.
 * The ratio, unlike a latency, does not grow with the load. No call blocks on
 * the disk, except disk_meter_init(). */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "storaged/health/pace_rules.h"

struct disk_meter {
    char path[PATH_MAX]; /* of the directory; constant */
    /* Set by the sampling thread: probes must also test the transfer rate. */
    _Atomic bool wants_large_probes;

    /* Private. The time in probes so far. During a probe, the time at which it
     * began has been subtracted, which makes the value negative. */
    _Atomic int64_t probing_ms;
    _Atomic uint64_t n_probes;
    _Atomic double tested;             /* for the next sample */
    struct disk_sample before_test[2]; /* the probing thread's: `devices` */

    /* Private, and the sampling thread's. */
    char devices[2][PATH_MAX]; /* in sysfs: the filesystem's, the physical */
    struct disk_totals {
        struct disk_sample devices[2];
        struct disk_sample probes;
        double process_ms; /* the work that this process has caused */
    } totals;
    double backlog_ms; /* of that work, what may still be in progress */
};

void disk_meter_init(struct disk_meter *meter, const char *dir);

/* The class of the directory's disk (common/object/disk_class.h). It is
 * DISK_CLASS_HDD unless the kernel reports that the disk does not rotate. May
 * block on the disk. */
uint32_t disk_meter_class(const char *dir);

/* One thread calls these around each disk_probe_run(). */
void disk_meter_begin_probe(struct disk_meter *meter, bool is_large);
void disk_meter_end_probe(struct disk_meter *meter, bool is_large);

/* What the disk has done in the `elapsed_ms` since the last call. For one
 * thread. */
struct disk_sample disk_meter_sample(struct disk_meter *meter,
                                     int64_t elapsed_ms);
