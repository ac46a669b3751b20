/* Passing the exclusive leases to another process, which has no local state
 * for them and soon returns them. The locks that were granted under any of
 * them count as covered (lease_locks.h). */
#pragma once

#include "client/lease/leases.h"
#include "client/ledger/saved.h"

/* `leases` may be NULL. Errors: -EAGAIN a lease is being taken or returned */
MUST_CHECK int leases_save(struct leases *leases,
                           struct arena *arena,
                           Gabion__SavedMount *saved);

/* Call after the locks have been loaded. */
void leases_load(struct leases *leases, const Gabion__SavedLease *saved);

/* Keep the buffered data of the saved files from other clients (W6). Call
 * before leases_load(). `leases` may be NULL. */
void leases_load_files(struct leases *leases, const Gabion__SavedMount *saved);

/* Set the result of leases_error_seq(). `leases` may be NULL. */
void leases_load_error_seq(struct leases *leases, uint64_t error_seq);
