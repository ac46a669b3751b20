#include "storaged/meta/session/lease_quota.h"

#include <stdatomic.h>

/* A lease with its hash bucket. */
constexpr unsigned LEASE_SIZE = 112;

static _Atomic uint64_t n_leases_max = UINT64_MAX;
static _Atomic uint64_t n_leases;
static _Atomic uint64_t n_shards; /* that have leases */

void lease_quota_set(uint64_t bytes)
{
    n_leases_max = bytes / LEASE_SIZE;
}

bool lease_quota_allows(size_t n_own, unsigned percent)
{
    uint64_t n_max = n_leases_max / 100 * percent;

    return n_leases < n_max || n_own * n_shards < n_max;
}

void lease_quota_add(size_t n_own)
{
    n_leases++;
    if (n_own == 1) {
        n_shards++;
    }
}

void lease_quota_remove(size_t n_own)
{
    n_leases--;
    if (n_own == 0) {
        n_shards--;
    }
}
