/* Group commit: concurrent callers share one sync.
 *
 * A sync that started before a caller arrived does not cover that caller's
 * writes. The caller therefore waits for the next sync, which one of the
 * waiting threads runs for all. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

struct group_sync {
    int (*run)(void *context); /* does the sync: 0 or a negative errno */
    void *context;             /* borrowed, for run */
    pthread_mutex_t lock;      /* guards what follows */
    pthread_cond_t ended;      /* a sync has ended */
    bool running;              /* a sync is in progress */
    uint64_t n_begun;
    uint64_t n_ended;
    int rc; /* result of the last completed sync */
};

void group_sync_init(struct group_sync *group,
                     int (*run)(void *context),
                     void *context);
void group_sync_close(struct group_sync *group);

/* Wait for a `run` that starts after this call, and return its result. */
int group_sync_wait(struct group_sync *group);
