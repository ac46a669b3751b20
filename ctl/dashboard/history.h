/* What the dashboard remembers of earlier samples: the data of its charts, and
 * the recent events. The size of each part is bounded. Times are seconds since
 * the epoch.
 *
 * The parts are JSON arrays, oldest element first, in the form that the page
 * reads. An element that cannot be allocated is skipped. Not thread-safe. */
#pragma once

#include <stdint.h>

#include "cli/output/json.h"
#include "common/err.h"
#include "ctl/dashboard/sample.h"

constexpr int HISTORY_ACTIVITY_S = 900;
constexpr int64_t HISTORY_CAPACITY_S = INT64_C(30) * 86400;
constexpr unsigned HISTORY_CAPACITY_MAX = 512;
constexpr unsigned HISTORY_EVENTS_MAX = 200;

/* All members are owned. */
struct history {
    /* [time, bytes written/s, bytes read/s, commits/s, and the mean latency in
     * ms of each `enum latency_kind` or null], for HISTORY_ACTIVITY_S */
    json_t *activity;
    /* [time, used bytes, total bytes], for HISTORY_CAPACITY_S. The interval
     * grows with the time covered. */
    json_t *capacity;
    json_t *events; /* {time, severity, text} */
};

/* Errors: -ENOMEM. Release it with history_close(), even after an error. */
MUST_CHECK int history_init(struct history *history);
void history_close(struct history *history);

/* Add a sample to the charts. `before` is the previous sample, or NULL. */
void history_add_sample(struct history *history,
                        const struct sample *before,
                        const struct sample *now);

void history_add_event(struct history *history,
                       int64_t time_s,
                       enum severity severity,
                       const char *text);

/* The growth of the used space in bytes per day, by linear regression over the
 * last week. Returns false if the history covers less than an hour. */
bool history_get_growth(const struct history *history, double *ret_per_day);

/* Read the capacity and the events that history_save() has written. A file that
 * does not exist or is empty has none. `*ret_cluster` is the id of their
 * cluster, or 0.
 *
 * Errors, described in `msg`: those of open(2); -EBADMSG not a history file */
MUST_CHECK int history_read(struct history *history,
                            const char *path,
                            uint64_t *ret_cluster,
                            struct errmsg *msg);

/* Replace the file atomically. Errors, described in `msg`: those of
 * fd_replace_file(), -ENOMEM */
MUST_CHECK int history_save(const struct history *history,
                            const char *path,
                            uint64_t cluster,
                            struct errmsg *msg);
