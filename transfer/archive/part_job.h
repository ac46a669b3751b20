/* Runs one request to a store in the background. A zeroed job is idle. */
#pragma once

#include <pthread.h>

#include "common/err.h"

struct part_job {
    int (*run)(void *context, struct errmsg *msg);
    void *context; /* borrowed */

    /* Private. */
    pthread_t thread;
    bool has_thread;
    int rc;
    struct errmsg msg;
};

/* Start an idle job. If no thread can be created, it runs in this call. */
void part_job_start(struct part_job *job);

/* Wait until the job is idle. Returns the result of its last run, with an error
 * described in `msg`, which may be NULL. */
int part_job_wait(struct part_job *job, struct errmsg *msg);
