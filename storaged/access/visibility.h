/* What a caller may see in a reply that covers the whole filesystem. A client
 * that is confined to a directory sees only that directory's realm and the
 * realms in it. All other callers see everything. */
#pragma once

#include "cluster/map/cluster_map.h"

struct rpc_request;

/* A zeroed one hides nothing. */
struct visibility {
    bool is_confined;
    const struct cluster_map *map; /* borrowed */
    uint64_t root;                 /* of the client's directory; 0: none */
    const char *path;              /* borrowed from `map`: of that directory */
};

/* The result is valid for as long as `map`. */
struct visibility visibility_of(const struct rpc_request *rpc,
                                const struct cluster_map *map);

bool visibility_has(const struct visibility *visibility, uint64_t ino);
