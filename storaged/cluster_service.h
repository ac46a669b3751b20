/* The cluster service, "/gabion.Cluster/...": tells who asks what the cluster
 * map is, at once or when there is a new one, and keys of encrypted data. */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/state/data_keys.h"
#include "storaged/state/map_keeper.h"

struct cluster_service;

/* `maps` and `keys` are borrowed; `maps` is stopped before the server. Errors:
 * -ENOMEM */
MUST_CHECK int cluster_service_new(uint64_t cluster,
                                   struct map_keeper *maps,
                                   struct data_keys *keys,
                                   struct cluster_service **ret_service);

/* No request may be under way. NULL is allowed. */
void cluster_service_free(struct cluster_service *service);

/* The methods, for rpc_server_new(); borrowed. */
const struct rpc_method *cluster_service_methods(
    struct cluster_service *service,
    size_t *ret_n);
