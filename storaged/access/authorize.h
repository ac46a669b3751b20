/* Authorizes the requests of a confined client (cluster.proto).
 *
 * Inode, object and session numbers encode their owner (cluster/meta/ino.h,
 * common/object_id.h, cluster/meta/session_number.h). Any node can therefore
 * authorize a request from the cluster map alone, without a database read or an
 * RPC. Pure. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_method.h"

struct authorizer {
    const struct cluster_map *map;               /* borrowed */
    const struct cluster_restrictions *confines; /* borrowed: of the client */
};

/* Authorize a request to `method`, which must be for mounts. Modifies the
 * request: file owners that the client may not assign are replaced, and a new
 * session is bound to the client. Errors: -EACCES with the reason in `why` */
MUST_CHECK int authorize_request(const struct authorizer *authorizer,
                                 const struct rpc_method *method,
                                 const ProtobufCMessage *request,
                                 struct errmsg *why);
