#include "cli/admin/client_change.h"

#include <stdio.h>

#include "cluster/map/cluster_reuse.h"
#include "common/random.h"

uint64_t client_choose_id(const struct cluster_map *map, bool is_confined)
{
    uint64_t id = 0;

    while (id == 0) {
        id = random_id() & ~CLUSTER_CONFINED_BITS;
    }
    return id |
           (is_confined ? CLUSTER_CONFINED_BITS : cluster_reuse_id_prefix(map));
}

int client_change(struct rpc_client *rpc,
                  const struct cluster_map *map,
                  struct role role,
                  Gabion__Confines *confines,
                  struct errmsg *msg)
{
    Gabion__ChangeClientReply *reply;
    int rc =
        CALL_CHANGE_CLIENT(TO_PLANNER(rpc, map, msg), &reply, .name = role.name,
                           .id = role.id, .confines = confines);

    if (rc == 0 && confines != nullptr) {
        confines->number = reply->number;
    }
    gabion__change_client_reply__free_unpacked(reply, nullptr);
    return rc;
}

int client_remove(struct rpc_client *rpc,
                  const struct cluster_map *map,
                  const char *name,
                  struct errmsg *msg)
{
    struct role role = { .kind = ROLE_CLIENT };

    (void)snprintf(role.name, sizeof role.name, "%s", name);
    return client_change(rpc, map, role, nullptr, msg);
}
