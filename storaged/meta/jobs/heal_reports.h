/* The objects for which damage has just been reported. The healer repairs them
 * between two batches of its other work. They are marked too, so a round
 * repairs those that do not fit here. Not thread-safe. */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/meta/jobs/heal_work.h"
#include "storaged/meta/shard/shard.h"

/* A zeroed struct is empty. */
struct heal_reports {
    struct object_id ids[HEAL_BATCH]; /* ascending */
    size_t n;
};

/* Add the objects of an applied op, if it is a report of damage. */
void heal_reports_add(struct heal_reports *reports,
                      const Gabion__MarkObjects *op);

/* Make the objects that are still marked the batch of `work`.
 * Errors: those of shard_reader_take() and meta_read_listed_objects() */
MUST_CHECK int heal_reports_read(struct heal_reports *reports,
                                 struct shard *shard,
                                 struct heal_work *work);
