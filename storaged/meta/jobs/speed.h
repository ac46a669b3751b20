/* Measures the recent throughput of a background job. Thread-safe, except for
 * speed_init() and speed_close(). */
#pragma once

#include <pthread.h>
#include <stdint.h>

/* The work done in one time interval. */
struct speed_stretch {
    int64_t begin_ms;
    uint64_t bytes;
    uint64_t objects;
};

struct speed {
    pthread_mutex_t lock; /* guards what follows */
    struct speed_stretch now;
    struct speed_stretch before;
};

void speed_init(struct speed *speed);
void speed_close(struct speed *speed);

/* Record that work starts after an idle period. */
void speed_begin(struct speed *speed);

/* Record work that has just completed. */
void speed_count(struct speed *speed, uint64_t bytes, uint64_t objects);

/* The recent rates. Both are 0 after a minute without any work. */
void speed_get(struct speed *speed,
               uint64_t *ret_bytes_per_s,
               uint64_t *ret_objects_per_hour);
