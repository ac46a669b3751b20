/* The objects that a replica has most recently added or recorded as repaired.
 * Only their blocks can be at the end of a node's log, which is all that a
 * crash can lose (heal_verify.h). The list is in memory and begins when the
 * database is opened. Times are those of clock_mono_ms(). Thread-safe. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"

constexpr unsigned RECENT_OBJECTS_MAX = 8192;

struct recent_object {
    struct object_id id;
    int64_t ms;
};

struct recent_objects {
    pthread_mutex_t lock;          /* guards what follows */
    struct recent_object *entries; /* owned: a ring, once it is full */
    uint64_t n_added;
    int64_t complete_ms; /* no object since this time is missing */
};

void recent_objects_init(struct recent_objects *recent);
void recent_objects_close(struct recent_objects *recent);

void recent_objects_add(struct recent_objects *recent,
                        const struct object_id *id);

/* Return the objects since `since_ms` in ascending order, possibly with
 * duplicates. The caller frees `*ret_ids`.
 * Errors: -ERANGE the list does not reach back so far; -ENOMEM */
MUST_CHECK int recent_objects_list(struct recent_objects *recent,
                                   int64_t since_ms,
                                   struct object_id **ret_ids,
                                   size_t *ret_n);
