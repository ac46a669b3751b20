/* Runs a check that may hang on the disk once a second on a thread of its own,
 * and lets another thread, which never touches the disk, collect the result. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/health/data_watch.h"

struct disk_monitor;

struct disk_monitor_config {
    /* As data_watch_check(). Is not called again after a fault. */
    enum data_fault (*check)(void *context, struct errmsg *msg);
    void *context;      /* borrowed, for check */
    int64_t timeout_ms; /* a check that takes longer is a fault; 0: no limit */
};

/* Starts the thread. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int disk_monitor_new(const struct disk_monitor_config *config,
                                struct disk_monitor **ret_monitor);

/* Waits for a check in progress. NULL is allowed. */
void disk_monitor_free(struct disk_monitor *monitor);

/* The fault found so far, described in `msg`. One thread calls this every
 * `period_ms`. The timeout counts these periods rather than the clock, so that
 * a paused process does not blame its disk. Never blocks. */
enum data_fault disk_monitor_poll(struct disk_monitor *monitor,
                                  int64_t period_ms,
                                  struct errmsg *msg);
