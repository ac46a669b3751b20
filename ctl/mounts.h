/* `gabion mounts`: listing and evicting mounts and S3 gateways. */
#pragma once

#include "common/err.h"
#include "ctl/invocation.h"

/* Errors: those of mount_list_fetch() */
MUST_CHECK int mounts_list(const struct invocation *invocation,
                           struct errmsg *msg);

/* Evict the mounts that the operands name by id or by host, and wait until
 * their sessions have ended. Errors, described in `msg`: -ENOENT an operand
 * names no mount; -E2BIG they name too many; -ETIMEDOUT the mounts are evicted,
 * but may still hold locks; those of mount_list_fetch() and
 * map_change_administer() */
MUST_CHECK int mounts_evict(const struct invocation *invocation,
                            struct errmsg *msg);
