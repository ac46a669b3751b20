/* Passing the exclusive leases to another process, which has no local state
 * for them and soon returns them. Only leases of locks stay in use. */
#pragma once

#include "client/lease/leases.h"
#include "client/ledger/saved.h"

/* `leases` may be NULL. Errors: -EAGAIN a lease is being taken or returned */
MUST_CHECK int leases_save(struct leases *leases,
                           struct arena *arena,
                           Gabion__SavedMount *saved);

/* `has_locks`: this process grants the locks of the file. */
void leases_load(struct leases *leases,
                 const Gabion__SavedLease *saved,
                 bool has_locks);

/* Keep the buffered data of the saved files from other clients (W6). Call
 * before leases_load(). `leases` may be NULL. */
void leases_load_files(struct leases *leases, const Gabion__SavedMount *saved);

/* Set the result of leases_error_seq(). `leases` may be NULL. */
void leases_load_error_seq(struct leases *leases, uint64_t error_seq);
