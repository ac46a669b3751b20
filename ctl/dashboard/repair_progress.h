/* How far a repair or a rebalance has come. Pure.
 *
 * A shard reports only the length of its queue, which shrinks by a whole batch
 * of objects at a time. A batch can take minutes. Meanwhile the progress is
 * estimated from the rate of restored bytes and the mean size of a block. */
#pragma once

#include <stdint.h>

#include "ctl/status/status.h"

/* All zero while nothing is being repaired. */
struct repair_progress {
    uint64_t n_objects;     /* queued and not lost */
    uint64_t n_objects_max; /* highest n_objects of this repair */
    double restored;        /* bytes, since n_objects last fell */
    double done;            /* estimated fraction, 0..1 */
    uint64_t left_s;        /* estimated; 0: not known */
};

/* Update `progress` with a status that is `seconds` newer than the last one. */
void repair_progress_update(struct repair_progress *progress,
                            const struct cluster_status *status,
                            double seconds);
