/* The S3 users of a stream, with their keys, policies and web identities.
 *
 * A stream has no secret key, because a read-only identity can send one. The
 * receiver copies the users only if its operator has given it the sender's
 * master secret, in the file that $GABION_S3_SECRETS names. It stores each pair
 * as an imported one, so both clusters keep their own master secrets. */
#pragma once

#include "cli/tree_command.h"
#include "proto/carried.pb-c.h"

/* The users of a map, in the arena. They borrow from the map. */
Gabion__CarriedIdentities *carry_identities_read(const struct cluster_map *map,
                                                 struct arena *arena);

/* Whether $GABION_S3_SECRETS names a file, and whether that has the secret of
 * the cluster that has sent `carried`. */
bool carry_identities_has_secrets(void);
bool carry_identities_has_secret(const Gabion__Carried *carried);

enum : unsigned {
    /* A stream gets no warning of a missing secret, because the last one of its
     * chain will. */
    CARRY_IS_QUIET = 1,
    /* Revocations need no secret, because the operator has chosen the sender.
     */
    CARRY_IS_TRUSTED = 2,
    CARRY_ONLY_REVOKES = 4,
};

/* Repeat the sender's revocations, and add and update the copies of its users.
 * Without its secret no user is copied, and its revocations count only if it is
 * trusted or has brought users before. Call this before carry_users_apply(),
 * because a removal drops the aliases of the user's name. A user that cannot be
 * copied gets a warning. `call->map` must be a reference of the caller's own,
 * and may be replaced.
 *
 * Errors, described in `msg`: -EINVAL the file of secrets is invalid; those of
 * text_file_read(), s3_master_prepare() and to_planner() */
MUST_CHECK int carry_identities_apply(struct tree_call *call,
                                      const Gabion__Carried *carried,
                                      unsigned flags,
                                      struct errmsg *msg);
