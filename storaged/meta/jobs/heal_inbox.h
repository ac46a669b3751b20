/* The reports of damage that the healer has not assessed yet.
 *
 * A report leaves the margin of a marked object unchanged, because the node
 * cannot know whether that already counts its block. After such a *renewal*,
 * the shard's margins are in doubt until the healer has located the object's
 * blocks.
 *
 * Thread-safe, but only one thread may assess and discard. */
#pragma once

#include <pthread.h>

#include "storaged/meta/jobs/heal_reports.h"

struct heal_inbox {
    pthread_mutex_t lock; /* guards what follows */
    struct heal_reports reports;
    uint64_t n_renewals; /* only grows */
    uint64_t n_assessed; /* of these */
    bool has_gaps;       /* `reports` may lack a renewal that is not assessed */
};

void heal_inbox_init(struct heal_inbox *inbox);
void heal_inbox_close(struct heal_inbox *inbox);

/* Add the objects of an applied op, if it is a report of damage. */
void heal_inbox_add(struct heal_inbox *inbox, const Gabion__MarkObjects *op);

/* Free the reports, as a follower does. Any doubt remains. */
void heal_inbox_discard(struct heal_inbox *inbox);

bool heal_inbox_has_reports(struct heal_inbox *inbox);
bool heal_inbox_has_doubts(struct heal_inbox *inbox);

/* Record the margins of the reported objects, and move these to `urgent`. If
 * renewals were discarded, this records the margins of all marked objects.
 * Errors: those of heal_reports_pop(), heal_work_locate() and shard_run_op() */
MUST_CHECK int heal_inbox_assess(struct heal_inbox *inbox,
                                 struct shard *shard,
                                 struct heal_work *work,
                                 struct heal_reports *urgent);
