/* Which errors the manual allows, given the faults so far. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* Whether `call` may now fail with `rc`. `handle` is NULL for a call by name.
 */
bool error_is_allowed(const struct call *call,
                      const struct handle *handle,
                      int rc);

/* Whether a write may return a short count, because a later part has failed. */
bool error_may_be_hidden(const struct call *call, const struct handle *handle);

/* Count whether a call that ends now has met a fault, and whether any error of
 * it would be allowed. scripts/simulate prints that share. */
void errors_count_excusable(const struct call *call,
                            const struct handle *handle);
