/* The cluster service. It returns the cluster map,
 * either immediately or once a newer one exists, and the keys for encrypted
 * data. */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/state/data_keys.h"
#include "storaged/state/map_tracker.h"

struct cluster_service;

/* `maps` and `keys` are borrowed. Stop `maps` before the RPC server.
 * Errors: -ENOMEM */
MUST_CHECK int cluster_service_new(uint64_t cluster,
                                   struct map_tracker *maps,
                                   struct data_keys *keys,
                                   struct cluster_service **ret_service);

/* No request may be in progress. NULL is allowed. */
void cluster_service_free(struct cluster_service *service);

/* Add its RPCs, which borrow `service`, to those of a server. */
void cluster_service_bind(struct cluster_service *service,
                          struct rpc_bindings *bindings);
