/* Measures the recent throughput of a background job. Thread-safe, except for
 * rate_meter_init() and rate_meter_close(). */
#pragma once

#include <pthread.h>
#include <stdint.h>

/* The work done in one time interval. */
struct rate_interval {
    int64_t begin_ms;
    uint64_t bytes;
    uint64_t objects;
};

struct rate_meter {
    pthread_mutex_t lock; /* guards what follows */
    struct rate_interval now;
    struct rate_interval before;
};

void rate_meter_init(struct rate_meter *rate_meter);
void rate_meter_close(struct rate_meter *rate_meter);

/* Record that work starts after an idle period. */
void rate_meter_begin(struct rate_meter *rate_meter);

/* Record work that has just completed. */
void rate_meter_count(struct rate_meter *rate_meter,
                      uint64_t bytes,
                      uint64_t objects);

/* The recent rates. Both are 0 after a minute without any work. */
void rate_meter_get(struct rate_meter *rate_meter,
                    uint64_t *ret_bytes_per_s,
                    uint64_t *ret_objects_per_hour);
