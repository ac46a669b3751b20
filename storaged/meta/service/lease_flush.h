/* Makes the holders of a shard's exclusive leases send their deferred changes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "storaged/meta/service/lease_service.h"

/* With `rc` 0, the shard has all that mounts had promised at the start, except
 * for the `n` sessions in `late` (borrowed), which have not replied in time
 * or are dormant. It does not wait for a dormant one.
 * Errors: -EREMCHG this replica is not the leader; -ENOMEM; -EIO */
typedef void lease_flush_done(void *context,
                              int rc,
                              const uint64_t *late,
                              size_t n);

/* `done` is called once, on any thread, perhaps before this returns. */
void lease_flush_start(struct lease_service *service,
                       int64_t timeout_ms,
                       lease_flush_done *done,
                       void *context);
