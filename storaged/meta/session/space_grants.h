/* The disk space that a shard's leader has granted to mounts for the changes
 * that they defer (invariant W1 of docs/design/write-back.md).
 *
 * A grant limits how many bytes a mount may have deferred at a time. Each
 * heartbeat or Submit reply replaces it. The shard accepts granted ops even if
 * the disk has filled up meanwhile, so all grants together must fit into the
 * reserve. A new leader knows no grants, and honours those of the old one.
 *
 * The *backlog* is the space that admitted ops may still take, because they
 * reach the databases only at later commits and checkpoints.
 *
 * Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* The largest grant, and how long one counts without a renewal. */
constexpr uint64_t SPACE_GRANT_MAX = (uint64_t)256 << 20;
constexpr int SPACE_GRANT_MS = 15000;

/* An op stays in the backlog for one or two of these periods. */
constexpr int SPACE_BACKLOG_MS = 10000;

struct space_grants;

/* `reserve`: the bytes that other ops must leave free. Errors: -ENOMEM */
MUST_CHECK int space_grants_new(uint64_t reserve,
                                struct space_grants **ret_grants);
void space_grants_free(struct space_grants *grants); /* NULL is allowed */

/* Add admitted ops of this size to the backlog. */
void space_grants_admit(struct space_grants *grants,
                        uint64_t size,
                        int64_t now_ms);

/* The backlog with further ops of this size. The limits on the logs keep it
 * within the reserve. */
uint64_t space_grants_backlog(struct space_grants *grants,
                              uint64_t size,
                              int64_t now_ms);

/* Replace the session's grant, and return its size. `available` is the free
 * space above the reserve; 0 ends the grant. */
uint64_t space_grants_renew(struct space_grants *grants,
                            uint64_t session,
                            uint64_t available,
                            int64_t now_ms);
