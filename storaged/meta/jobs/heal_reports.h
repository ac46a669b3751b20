/* A stack of objects for which damage has been reported. The healer interrupts
 * its other work for them. They are marked too, so a round repairs those that
 * do not fit here. Not thread-safe. */
#pragma once

#include "proto/metadata.pb-c.h"
#include "storaged/meta/jobs/heal_work.h"
#include "storaged/meta/shard/shard.h"

/* A zeroed struct is empty. */
struct heal_reports {
    struct object_id *ids; /* owned */
    size_t n;
};

/* Free the ids, which leaves the stack empty. */
void heal_reports_clear(struct heal_reports *reports);

/* Add an object. Returns false if it does not fit. */
bool heal_reports_push(struct heal_reports *reports,
                       const struct object_id *id);

/* Add the objects of the batch that lack blocks. */
void heal_reports_add_batch(struct heal_reports *reports,
                            const struct heal_work *work);

/* Remove up to HEAL_BATCH objects from a stack that is not empty, and make
 * those that are still marked the batch of `work`.
 * Errors: those of shard_reader_take() and meta_read_listed_objects() */
MUST_CHECK int heal_reports_pop(struct heal_reports *reports,
                                struct shard *shard,
                                struct heal_work *work);
