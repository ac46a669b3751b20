/* How fast a keeper has been lately. Thread-safe, but for init and close. */
#pragma once

#include <pthread.h>
#include <stdint.h>

/* What has been done in a stretch of time. */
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

/* Work begins now, after a time without. */
void speed_begin(struct speed *speed);

/* So much has been done just now. */
void speed_count(struct speed *speed, uint64_t bytes, uint64_t objects);

/* Both are 0 when nothing has been done for a minute. */
void speed_get(struct speed *speed,
               uint64_t *ret_bytes_per_s,
               uint64_t *ret_objects_per_hour);
