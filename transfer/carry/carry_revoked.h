/* Carries the revoked keys and removed users of S3
 * (cluster/map/cluster_revoked.h). The lists of both clusters only grow, so the
 * order and the age of streams do not matter. */
#pragma once

#include "cli/tree_command.h"
#include "common/crypto/access_key.h"
#include "proto/carried.pb-c.h"

/* The master secrets of the sender and of the receiver. */
struct carry_masters {
    struct access_key_master theirs, ours;
};

/* What the sender has revoked and `map` does not record yet, in the arena.
 * Without `masters`, the keys lack their pairs. Malformed entries are left out.
 */
Gabion__RemovedCopies *carry_revoked_find(const struct cluster_map *map,
                                          const Gabion__CarriedIdentities *all,
                                          const struct carry_masters *masters,
                                          struct arena *arena);

/* Take the keys of carry_revoked_find() from the users that have them, and then
 * record them and its users, which the caller has removed. `call->map` is as
 * for carry_identities_apply().
 * Errors, described in `msg`: those of s3_identity_save() */
MUST_CHECK int carry_revoked_apply(struct tree_call *call,
                                   Gabion__RemovedCopies *news,
                                   const struct carry_masters *masters,
                                   struct errmsg *msg);
