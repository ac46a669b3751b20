/* The segments whose space may be reclaimable. A transaction queues the sealed
 * segments that it has changed, so that deletion and compaction need not search
 * all segments. The caller holds the index lock. */
#pragma once

#include "storaged/block/segment/segment.h"

enum reclaim_kind {
    RECLAIM_NONE,    /* not queued */
    RECLAIM_UNLINK,  /* it has no live block */
    RECLAIM_COMPACT, /* compaction has yet to consider it */
};

struct reclaim_queue {
    struct segment_queue to_unlink;  /* borrowed, oldest first */
    struct segment_queue to_compact; /* borrowed, oldest first */
};

void reclaim_queue_init(struct reclaim_queue *queue);

/* Put the segment on the list for `kind`, and take it off the other. */
void reclaim_queue_set(struct reclaim_queue *queue,
                       struct segment *segment,
                       enum reclaim_kind kind);
