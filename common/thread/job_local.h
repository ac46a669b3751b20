/* A variable with one value per thread, as with pthread_key_create(). A shared
 * worker counts as a thread of its own, although its steps run on different
 * threads: it keeps its value until it is stopped. Thread-safe. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "common/err.h"

LIST_HEAD(job_values, job_value);

/* All fields are private. */
struct job_local {
    pthread_key_t key;
    void (*release)(void *value);
    struct job_values values; /* owned: those of shared workers */
};

/* `release` is called with each value but NULL when its thread ends or its
 * worker is stopped. Errors: -ENOMEM */
MUST_CHECK int job_local_init(struct job_local *local,
                              void (*release)(void *value));

/* The values that remain are not released. */
void job_local_close(struct job_local *local);

/* The caller's value; NULL if it has set none. */
void *job_local_get(const struct job_local *local);

/* Set the caller's value, which must be NULL so far. Errors: -ENOMEM */
MUST_CHECK int job_local_set(struct job_local *local, void *value);

/* For shared workers: make the calling thread use `values` in place of its own.
 * NULL ends that. */
void job_local_adopt(struct job_values *values);

/* For shared workers: release the values, oldest first. */
void job_local_release_all(struct job_values *values);
