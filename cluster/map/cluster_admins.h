/* The identities of administrators and gateways in the cluster map; see
 * AdminIdentity in cluster.proto and docs/design/access-control.md. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/tls/certificate.h"

/* Enough for a revocation every day for 20 years. */
constexpr unsigned CLUSTER_ADMINS_MAX = 8192;

struct cluster_admin {
    char name[ROLE_NAME_SIZE];
    struct certificate certificate; /* zeroed: the entry revokes the name */
    bool is_revoked;
};

/* The entry of a certificate or, if `serial` is "", of a revoked name. NULL if
 * there is none. Borrowed from the map. */
const struct cluster_admin *cluster_admins_find(const struct cluster_map *map,
                                                const char *name,
                                                const char *serial);

/* Whether the certificate, which need not be listed, is revoked. */
bool cluster_admins_is_revoked(const struct cluster_map *map,
                               const char *name,
                               const char *serial);

/* The order of the entries, as for strcmp(). */
int cluster_admins_compare(const Gabion__AdminIdentity *a,
                           const Gabion__AdminIdentity *b);

/* Whether the name and the serial number, if any, are well-formed. */
bool cluster_admins_is_valid(const Gabion__AdminIdentity *entry);

/* The entry as a message, which borrows its strings. */
Gabion__AdminIdentity cluster_admins_message(struct cluster_admin *admin);

/* Insert a copy of `entry`, which is not listed yet. Errors: -ENOMEM */
MUST_CHECK int cluster_admins_insert(Gabion__ClusterMap *message,
                                     const Gabion__AdminIdentity *entry);

/* For validate_cluster_map(). Errors: -EINVAL, described in `msg` */
MUST_CHECK int cluster_admins_validate(const Gabion__ClusterMap *message,
                                       struct errmsg *msg);

/* For cluster_map_decode() and cluster_map_encode(). Errors: -ENOMEM */
MUST_CHECK int cluster_admins_decode(const Gabion__ClusterMap *message,
                                     struct cluster_map *map);
MUST_CHECK int cluster_admins_encode(const struct cluster_map *map,
                                     Gabion__ClusterMap *message);
