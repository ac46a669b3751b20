/* The body of a notification: version 2.1 of the "Event message structure" in
 * the Amazon S3 User Guide. Pure. */
#pragma once

#include <stdint.h>

#include "common/memory/arena.h"
#include "proto/annotation.pb-c.h"

/* A change of an object. Pointers are borrowed, and NULL if unknown. */
struct object_event {
    Gabion__S3__EventType type;
    const char *path; /* "BUCKET/KEY" */
    uint64_t size;    /* of a created object */
    const char *etag; /* with its quotes */
    const char *version_id;
    const Gabion__S3__Cause *cause;
};

/* Pointers are borrowed. */
struct message {
    const struct object_event *event;
    const char *bucket;
    const char *key;
    const char *owner; /* of the bucket */
    const char *region;
    const char *rule_id;
    const char *host; /* of the mount or gateway that made the change, or "" */
    int64_t time_ns;
    uint64_t sequencer;
};

/* Return the JSON text, or NULL when out of memory. */
const char *message_format(struct arena *arena, const struct message *message);
