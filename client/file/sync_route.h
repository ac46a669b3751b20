/* Whether a file's long synced writes go inline or into objects.
 *
 * Inline data takes one round trip instead of three, and no seek. But each
 * replica writes it three times, and it is packed later. Which is faster
 * depends on the disks and the network, so a file that keeps making such writes
 * tries both. The caller serializes the calls. */
#pragma once

#include <stdint.h>

#include "client/ledger/handover_marks.h"

/* Shorter writes are always faster inline. */
constexpr unsigned SYNC_ROUTE_LENGTH_MIN = 48u << 10;

/* Zero-initialize. */
struct sync_route {
    int64_t inline_ns HINT; /* the sum of the latest `n_inline` calls */
    unsigned n_inline HINT;
    /* How much time objects may still lose; 0: go inline. */
    int64_t credit_ns HINT;
    unsigned n_objects HINT; /* calls since then */
    unsigned n_failed HINT;  /* trials of objects, in a row */
};

static inline bool sync_route_uses_objects(const struct sync_route *route)
{
    return route->credit_ns > 0;
}

/* Record the time of an fsync on the current route, with any packing. */
void sync_route_note(struct sync_route *route, int64_t took_ns);
