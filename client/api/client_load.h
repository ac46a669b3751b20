/* The load of a client, which its front end counts and `gabion mounts` shows.
 */
#pragma once

#include <stdint.h>

#include "client/ledger/handover_marks.h"

/* Totals since the start. Zero-initialise it. */
struct client_load {
    uint64_t n_ops HINT; /* atomic, like the other members */
    uint64_t read_bytes HINT;
    uint64_t written_bytes HINT;
};

/* Count a request that has read and written this much file data. Thread-safe.
 */
static inline void client_load_add(struct client_load *load,
                                   uint64_t read_bytes,
                                   uint64_t written_bytes)
{
    (void)__atomic_fetch_add(&load->n_ops, 1, __ATOMIC_RELAXED);
    (void)__atomic_fetch_add(&load->read_bytes, read_bytes, __ATOMIC_RELAXED);
    (void)__atomic_fetch_add(&load->written_bytes, written_bytes,
                             __ATOMIC_RELAXED);
}
