/* Measures how fast a node's disk works while it rebuilds blocks, for the
 * estimate of durability (cluster/health/durability.h).
 *
 * The blocks that it reads for other nodes meanwhile count too, because they
 * take the disk's time. So do short pauses between requests. A repair of a few
 * blocks does not count: it shows latency, and no rate. Not thread-safe. */
#pragma once

#include <stdint.h>

#include "storaged/block/block_store.h"

struct rebuild_work {
    uint64_t bytes;
    uint64_t ms;
};

/* Zero it. `total` may then be set to that of an earlier process. */
struct rebuild_meter {
    struct rebuild_work total; /* older work has less weight */
    struct rebuild_work run;   /* not yet in `total` */
    struct rebuild_work last;  /* the `end` of the last request */
};

/* Add a request that has rebuilt `written` bytes. `begin` and `end` have the
 * monotonic time, and the bytes read for other nodes so far. Requests may
 * overlap, and are added in the order of their ends. Returns whether `total`
 * has changed. */
bool rebuild_meter_add(struct rebuild_meter *meter,
                       struct rebuild_work begin,
                       struct rebuild_work end,
                       uint64_t written);

/* Keep a total in the store's index. An error only loses the measurement. */
void rebuild_meter_save(struct block_store *store, struct rebuild_work total);
struct rebuild_work rebuild_meter_load(struct block_store *store);
