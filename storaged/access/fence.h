/* What a confined client (cluster.proto) may ask for. Its requests name inodes,
 * objects and sessions by numbers that tell whose they are (proto/ino.h,
 * common/object_id.h, proto/session_number.h), so that any node can judge them
 * by the cluster map alone: it reads no database and asks nobody. Pure. */
#pragma once

#include "common/err.h"
#include "proto/cluster_map.h"

struct fence {
    const struct cluster_map *map;           /* borrowed */
    const struct cluster_confines *confines; /* borrowed: of the client */
};

/* Check a request of a method that mounts call. Owners that the client is not
 * to give are replaced in it, and a new session becomes the client's. Errors:
 * -EACCES with the reason in `why` */
MUST_CHECK int fence_check(const struct fence *fence,
                           const ProtobufCMessage *request,
                           struct errmsg *why);
