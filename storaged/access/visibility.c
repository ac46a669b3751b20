#include "storaged/access/visibility.h"

#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_server.h"

/* The client may have been removed since its request was admitted. */
struct visibility visibility_of(const struct rpc_request *rpc,
                                const struct cluster_map *map)
{
    struct visibility visibility = { .map = map, .path = "" };
    const struct cluster_client_entry *client;
    struct rpc_caller caller;

    if (rpc_request_caller(rpc, &caller) != 0 ||
        caller.role.kind != ROLE_CLIENT) {
        return visibility;
    }
    client = cluster_map_client(map, caller.role.id);
    if (client == nullptr || client->confines.number == 0) {
        visibility.is_confined = cluster_reuse_is_confined(caller.role.id) ||
                                 cluster_reuse_is_removed(map, caller.role.id);
    } else if (client->confines.path[0] != '\0') {
        visibility.is_confined = true;
        visibility.root = client->confines.root;
        visibility.path = client->confines.path;
    }
    return visibility;
}

bool visibility_has(const struct visibility *visibility, uint64_t ino)
{
    uint32_t own = ino_realm(visibility->root);

    return !visibility->is_confined ||
           (own != 0 &&
            cluster_map_is_within(visibility->map, ino_realm(ino), own));
}
