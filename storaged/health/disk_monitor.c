#include "storaged/health/disk_monitor.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/thread/worker.h"

constexpr int CHECK_PERIOD_MS = 1000;

struct disk_monitor {
    struct disk_monitor_config config;
    struct worker worker;
    uint64_t progress;     /* atomic: odd while a check runs */
    enum data_fault fault; /* atomic */
    struct errmsg why;     /* constant once `fault` is set */
    uint64_t polled;       /* the poller's: `progress` at the last poll */
    int64_t stalled_ms;    /* the poller's: how long it has been the same */
};

/* worker_step */
static int64_t run_check(void *context)
{
    struct disk_monitor *monitor = context;
    enum data_fault fault;

    (void)__atomic_add_fetch(&monitor->progress, 1, __ATOMIC_RELAXED);
    fault = monitor->config.check(monitor->config.context, &monitor->why);
    __atomic_store_n(&monitor->fault, fault, __ATOMIC_RELEASE);
    (void)__atomic_add_fetch(&monitor->progress, 1, __ATOMIC_RELAXED);
    return fault == DATA_FAULT_NONE ? CHECK_PERIOD_MS : WORKER_NO_TIMER;
}

enum data_fault disk_monitor_poll(struct disk_monitor *monitor,
                                  int64_t period_ms,
                                  struct errmsg *msg)
{
    enum data_fault fault = __atomic_load_n(&monitor->fault, __ATOMIC_ACQUIRE);
    uint64_t progress = __atomic_load_n(&monitor->progress, __ATOMIC_RELAXED);
    int64_t timeout_ms = monitor->config.timeout_ms;

    if (fault != DATA_FAULT_NONE) {
        *msg = monitor->why;
        return fault;
    }
    monitor->stalled_ms = progress % 2 != 0 && progress == monitor->polled
                              ? monitor->stalled_ms + period_ms
                              : 0;
    monitor->polled = progress;
    if (timeout_ms == 0 || monitor->stalled_ms < timeout_ms) {
        return DATA_FAULT_NONE;
    }
    errmsg_set(msg, "I/O has not completed within disk_timeout, %" PRId64 " ms",
               timeout_ms);
    return DATA_FAULT_SPORADIC;
}

int disk_monitor_new(const struct disk_monitor_config *config,
                     struct disk_monitor **ret_monitor)
{
    struct disk_monitor *monitor = calloc(1, sizeof *monitor);
    int rc;

    if (monitor == nullptr) {
        return -ENOMEM;
    }
    monitor->config = *config;
    rc = worker_start_shared(&monitor->worker, "disk-monitor", run_check,
                             monitor, 0);
    if (rc != 0) {
        free(monitor);
        return rc;
    }
    *ret_monitor = monitor;
    return 0;
}

void disk_monitor_free(struct disk_monitor *monitor)
{
    if (monitor != nullptr) {
        worker_stop(&monitor->worker);
        free(monitor);
    }
}
