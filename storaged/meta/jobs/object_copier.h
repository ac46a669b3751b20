/* Builds new objects from pieces of existing ones. All shards of a node share
 * one copier, which copies one stripe at a time to limit memory use and the
 * delay to clients. While the node serves clients, it keeps to compaction's
 * share of the time. Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "storaged/block/disk_scheduler.h"
#include "storaged/meta/jobs/move_admission.h"

struct object_copier;

struct object_copier_config {
    struct objio *objio;              /* borrowed */
    struct disk_scheduler *scheduler; /* borrowed */
};

/* Errors: -ENOMEM */
MUST_CHECK int object_copier_new(const struct object_copier_config *config,
                                 struct object_copier **ret_copier);

/* Make current and future copies fail with -ECANCELED. */
void object_copier_stop(struct object_copier *copier);
void object_copier_free(struct object_copier *copier); /* NULL is allowed */

/* Record that a client has changed metadata on this node, which the disk
 * scheduler does not see. Takes no lock. */
void object_copier_note_client(struct object_copier *copier);

/* The objio of its configuration, borrowed. */
struct objio *object_copier_objio(const struct object_copier *copier);

/* The figures for the admission of its copies, borrowed. */
struct move_figures *object_copier_figures(struct object_copier *copier);

/* A copy request. */
struct object_copy {
    const struct rewrite_plan *plan; /* borrowed: not empty */
    struct object_id id; /* of the new object; its key number is filled in */
    /* Borrowed, and has begun. NULL: a client waits for the copy, so it neither
     * queues nor sleeps. */
    struct move_admission *admission;
    bool can_wait; /* so it takes a much smaller share from clients */
    bool (*is_stopping)(void *context);
    void *context; /* borrowed, for is_stopping */
};

/* Concatenate the plan's pieces into the new object and make it durable.
 * Errors: -ECANCELED; -EIO a piece is temporarily or permanently unreadable, or
 * a key is missing; those of move_admission_take(), object_writer_put() and
 * object_writer_sync(), with -EHOSTUNREACH for -ERR_TOO_WIDE */
MUST_CHECK int object_copier_run(struct object_copier *copier,
                                 struct object_copy *copy,
                                 struct object_info *ret_info);
