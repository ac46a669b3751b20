/* The reports of damage that the healer has not assessed yet.
 *
 * A report leaves the margin of a marked object unchanged, because the node
 * cannot know whether that already counts its block. After such a *renewal*,
 * the shard's margins are in doubt until the healer has located the object's
 * blocks.
 *
 * A node that does not reply to that query may be the one that has reported.
 * The margins still include its blocks, so it is *silent*, and does not count
 * as redundancy, until it has taken part in an assessment of all marked
 * objects.
 *
 * Thread-safe, but only one thread may assess, retry and discard. */
#pragma once

#include <pthread.h>

#include "storaged/meta/jobs/heal_reports.h"

struct heal_silent {
    uint32_t *nodes; /* owned */
    size_t n;
};

struct heal_inbox {
    pthread_mutex_t lock; /* guards what follows */
    struct heal_reports reports;
    uint64_t n_renewals; /* only grows */
    uint64_t n_assessed; /* of these */
    bool has_gaps;       /* `reports` may lack a renewal that is not assessed */
    struct heal_silent silent;
};

void heal_inbox_init(struct heal_inbox *inbox);
void heal_inbox_close(struct heal_inbox *inbox);

/* Add the objects of an applied op, if it is a report of damage. */
void heal_inbox_add(struct heal_inbox *inbox, const Gabion__MarkObjects *op);

/* Free the reports, as a follower does. Any doubt remains. */
void heal_inbox_discard(struct heal_inbox *inbox);

bool heal_inbox_has_reports(struct heal_inbox *inbox);
bool heal_inbox_has_doubts(struct heal_inbox *inbox);
bool heal_inbox_is_silent(struct heal_inbox *inbox, uint32_t node);

/* If a silent node has replied since, make the next assessment cover all marked
 * objects. After a round it is enough that the node is not in backoff, because
 * no marked object may need it any more. */
void heal_inbox_retry(struct heal_inbox *inbox,
                      struct heal_nodes *nodes,
                      bool has_round_ended);

/* Record the margins of the reported objects, and move these to `urgent`. If
 * renewals were discarded, this records the margins of all marked objects.
 * Errors: -ENOMEM; those of heal_reports_pop(), heal_work_locate() and
 *         shard_run_op() */
MUST_CHECK int heal_inbox_assess(struct heal_inbox *inbox,
                                 struct shard *shard,
                                 struct heal_work *work,
                                 struct heal_reports *urgent);
