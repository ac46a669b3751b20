/* The body of a notification: version 2.1 of the "Event message structure" in
 * the Amazon S3 User Guide, and its form in a queue. Pure. */
#pragma once

#include <stdint.h>

#include "common/memory/arena.h"
#include "proto/annotation.pb-c.h"

#define MESSAGE_GAP "gabion:EventsLost"

/* A change of an object. Pointers are borrowed, and NULL if unknown. */
struct object_event {
    Gabion__S3__EventType type;
    const char *path; /* "BUCKET/KEY" */
    uint64_t size;    /* of a created object */
    const char *etag; /* with its quotes */
    const char *version_id;
    const Gabion__S3__Cause *cause;
    /* Not 0: the sender takes the size, ETag and version from this inode. */
    uint64_t file;
    bool is_versioned; /* with `file`: the bucket has versions */
};

/* Pointers are borrowed. */
struct message {
    const struct object_event *event; /* NULL: events may have been lost */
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

/* Return the bytes that a queue stores. */
const char *message_pack(struct arena *arena,
                         const struct message *message,
                         size_t *ret_size);

/* Copy the first packed message of `data` into the arena. Returns its size, or
 * 0 if it is damaged. */
size_t message_unpack(struct arena *arena,
                      const char *data,
                      size_t size,
                      struct message *ret_message);
