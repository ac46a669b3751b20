/* Changes to the identities of administrators in the cluster map. Pure. */
#pragma once

#include "cluster/map/cluster_admins.h"
#include "common/err.h"

/* Apply an untrusted request, without changing the map's version. After an
 * error the caller must discard the map.
 *
 * Errors, described in `msg`: -EKEYREVOKED the certificate to add is revoked;
 * -ENOSPC the list is full; -EINVAL; -EALREADY nothing would change; -ENOMEM */
MUST_CHECK int identity_change_apply(Gabion__ClusterMap *map,
                                     const Gabion__ChangeIdentity *change,
                                     struct errmsg *msg);

/* Check that the administrator that requests a change is valid in `map`. Called
 * before and after the change, it keeps one working identity, even if two
 * revoke each other.
 *
 * Errors: -EPERM, described in `msg` */
MUST_CHECK int identity_change_check_caller(const Gabion__ClusterMap *map,
                                            const char *name,
                                            const char *serial,
                                            struct errmsg *msg);
