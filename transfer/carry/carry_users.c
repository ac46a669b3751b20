#include "transfer/carry/carry_users.h"

#include <errno.h>

#include "cli/admin/map_change.h"
#include "cluster/map/cluster_aliases.h"
#include "cluster/map/cluster_revoked.h"

static void add(struct arena *arena,
                Gabion__Carried *carried,
                uint64_t id,
                const char *name)
{
    Gabion__UserAlias *user = ARENA_NEW(arena, Gabion__UserAlias, 1);

    gabion__user_alias__init(user);
    user->id = id;
    user->name = arena_strdup(arena, name);
    carried->user[carried->n_user++] = user;
}

/* The tree may itself have been received, so the aliases are passed on. */
void carry_users_read(const struct cluster_map *map,
                      struct arena *arena,
                      Gabion__Carried *carried)
{
    carried->user =
        ARENA_NEW(arena, Gabion__UserAlias *,
                  map->n_clients + map->n_forgotten + map->n_aliases + 1);
    for (size_t i = 0; i < map->n_forgotten; i++) {
        add(arena, carried, map->forgotten[i], "");
    }
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_client_entry *client = &map->clients[i];

        if (client->is_removed || client->s3.access_key[0] != '\0') {
            add(arena, carried, client->id,
                client->is_removed ? "" : client->name);
        }
    }
    for (size_t i = 0; i < map->n_aliases; i++) {
        add(arena, carried, map->aliases[i].id, map->aliases[i].name);
    }
}

static bool changes_map(const struct cluster_map *map,
                        const Gabion__UserAlias *user)
{
    return cluster_aliases_find(map, user->id) != nullptr
               ? user->name[0] == '\0'
               : user->name[0] != '\0' &&
                     cluster_map_client(map, user->id) == nullptr &&
                     !cluster_revoked_has_user(map->removed_copies, user->id);
}

int carry_users_apply(const struct tree_call *call,
                      const Gabion__Carried *carried,
                      const Gabion__Carried *later,
                      struct errmsg *msg)
{
    size_t n = carried->n_user + (later != nullptr ? later->n_user : 0);
    struct arena arena = { 0 };
    Gabion__UserAlias **users = ARENA_NEW(&arena, Gabion__UserAlias *, n + 1);
    bool has_change = false;
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        users[i] = i < carried->n_user ? carried->user[i]
                                       : later->user[i - carried->n_user];
        has_change |= changes_map(call->map, users[i]);
    }
    if (has_change) {
        rc = CALL_CHANGE_CLIENT(TO_PLANNER(call->rpc, call->map, msg), nullptr,
                                .alias = users, .n_alias = n);
    }
    arena_close(&arena);
    if (rc == -EUSERS) {
        (void)fprintf(stderr,
                      "gabion: warning: the owners of new S3 objects stay "
                      "unknown: a cluster records at most %u users of others\n",
                      CLUSTER_ALIASES_MAX);
        rc = 0;
    }
    return rc;
}
