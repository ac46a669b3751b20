/* The results that a simulated shard keeps for one session, for ops that are
 * sent again. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"

/* Starts as zeros. */
struct results_sim {
    uint64_t acked;
    struct kept_result *first; /* owned */
};

void results_sim_keep(struct results_sim *results,
                      uint64_t sequence,
                      const Gabion__OpResult *result);

/* A copy that grants no shared lease, for the caller to free; or NULL. */
Gabion__OpResult *results_sim_repeat(const struct results_sim *results,
                                     uint64_t sequence);

/* Frees the results up to that sequence. */
void results_sim_forget(struct results_sim *results, uint64_t acked);

/* Whether the op has a result without an error. */
bool results_sim_has_succeeded(const struct results_sim *results,
                               uint64_t sequence);
