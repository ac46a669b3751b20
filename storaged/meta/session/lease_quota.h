/* One limit for the shared leases of all shards that this process leads.
 *
 * A shard may use whatever the others leave. At the limit it may still grow to
 * an equal part of it, so that idle shards cannot starve a busy one, and each
 * shard above its part must recall leases to grant more. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Let the leases occupy about `bytes`. The default is no limit. */
void lease_quota_set(uint64_t bytes);

/* Whether a shard that has `n_own` leases may grant another within `percent`
 * of the limit. */
bool lease_quota_allows(size_t n_own, unsigned percent);

/* A shard has granted a lease, or freed one, and now has `n_own`. */
void lease_quota_add(size_t n_own);
void lease_quota_remove(size_t n_own);
