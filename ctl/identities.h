/* `gabion identity list`, `add` and `revoke`: the identities of administrators
 * and gateways in the cluster map.
 *
 * Errors are described in `msg`. Each command can fail with -EOPNOTSUPP if the
 * feature level is too low, and with -EACCES if a client runs it. */
#pragma once

#include "common/err.h"
#include "ctl/invocation.h"

MUST_CHECK int identities_list(const struct invocation *invocation,
                               struct errmsg *msg);

/* List the identity in a file as valid. Errors: -EINVAL it is not an
 * administrator's; those of identity_load() and map_change_administer() */
MUST_CHECK int identities_add(const struct invocation *invocation,
                              struct errmsg *msg);

/* Revoke a name, a serial number or the identity in a file. Errors: -ENOENT it
 * is not listed; -EPERM the command uses it; those of identities_add() */
MUST_CHECK int identities_revoke(const struct invocation *invocation,
                                 struct errmsg *msg);

/* Add the new identity at `arguments->path`, if a cluster is known. A failure
 * is only a warning on standard error. */
void identities_try_add(const struct arguments *arguments);
