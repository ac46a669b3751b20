#include "ctl/identity/client.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/client_change.h"
#include "cli/admin/cluster_time.h"
#include "cli/admin/volume.h"
#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "common/log.h"
#include "common/rpc_address.h"
#include "common/terminal/path_print.h"
#include "ctl/cluster/create.h"
#include "ctl/setup/setup_identity.h"

int client_find(const struct cluster_map *map,
                const char *name,
                const struct cluster_client_entry **ret_client,
                struct errmsg *msg)
{
    *ret_client = cluster_map_find_client(map, name, false);
    if (*ret_client != nullptr) {
        return 0;
    }
    errmsg_set(msg, "client '%s' does not exist: see gabion client list", name);
    return -ENOENT;
}

/* ---------------------------------------------------------------- additions */

bool client_is_confined(const struct client_new *client)
{
    return client->path[0] != '\0' || client->is_read_only ||
           client->squash != GABION__SQUASH__SQUASH_NONE;
}

static int check_names(const char *path, struct errmsg *msg)
{
    for (; path != nullptr; path = strchr(path + 1, '/')) {
        if (strcspn(path + 1, "/") > NAME_LENGTH_MAX) {
            errmsg_set(msg, "a name in --path is longer than %u bytes",
                       NAME_LENGTH_MAX);
            return -ENAMETOOLONG;
        }
    }
    return 0;
}

/* Look up a client's directory, as far as its path exists. `*ret_place` is set
 * only on success. Errors: also -EEXIST it exists, but is not a volume */
static int find_directory(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const char *path,
                          struct tree_path *ret_place,
                          struct errmsg *msg)
{
    struct light_client light = { .rpc = rpc, .map = map, .msg = msg };
    struct tree_path place = { .ino = 0 };
    int rc = check_names(path, msg);

    if (rc == 0) {
        rc = tree_path_descend(&light, path, &place);
    }
    light_client_close(&light);
    if (place.ino != 0 && !S_ISDIR(place.type)) {
        const char *name = path + place.directory_length + 1;

        errmsg_set(msg, "'%.*s' in --path is not a directory",
                   (int)strcspn(name, "/"), name);
        return -ENOTDIR;
    }
    if (place.ino != 0 && ino_realm(place.ino) == ino_realm(place.parent)) {
        errmsg_set(msg,
                   "%s exists, but is not a volume: run gabion volume convert "
                   "on it first",
                   path);
        return -EEXIST;
    }
    if (rc == 0) {
        *ret_place = place;
    }
    return rc;
}

/* Register the client, then create its directory, which needs the number that
 * the cluster assigns. A crash in between leaves a client that cannot mount. If
 * `place` is zeroed, the client gets no directory. */
static int register_client(struct rpc_client *rpc,
                           const struct cluster_map *map,
                           const struct client_new *client,
                           const struct role *role,
                           struct tree_path *place,
                           struct errmsg *msg)
{
    Gabion__Confines confines;
    struct bulk_owner owner = { client->uid, client->gid, 0700 };
    struct role removal = *role;
    struct errmsg other;
    int rc;

    gabion__confines__init(&confines);
    confines.path = client->path;
    confines.root = place->ino;
    confines.above = ino_realm(place->parent);
    confines.read_only = client->is_read_only;
    confines.squash = client->squash;
    confines.owner_uid = client->has_owner ? client->uid : 0;
    confines.owner_gid = client->has_owner ? client->gid : 0;
    rc = client_change(rpc, map, *role,
                       client_is_confined(client) ? &confines : nullptr, msg);
    if (rc != 0 || place->parent == 0 || place->ino != 0) {
        return rc;
    }
    rc = volume_create_root(rpc, map, confines.number, &owner, place, msg);
    if (rc == 0) {
        confines.root = place->ino;
        rc = client_change(rpc, map, *role, &confines, msg);
    }
    if (rc == 0 && !client->has_owner && client->notices != nullptr) {
        (void)fprintf(client->notices,
                      "Created %s with mode 0700, so only root can use it.\n"
                      "To admit other users, run chown or chmod on a mount.\n",
                      client->path);
    }
    removal.id = 0;
    if (rc != 0 && client_change(rpc, map, removal, nullptr, &other) != 0) {
        log_warn("cannot undo a failed client add, run gabion client remove "
                 "client=%s",
                 role->name);
    }
    return rc;
}

static void warn_of_loopback(const struct cluster_map *map, FILE *notices)
{
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (!rpc_address_is_loopback(map->nodes[i].address)) {
            return;
        }
    }
    (void)fputs(
        "gabion: warning: the cluster listens only on loopback, so this "
        "file works only on this machine. For another one, start gabion "
        "server with --address, and then run gabion client renew\n",
        notices);
}

/* The identity file is written first, so that an interruption cannot leave a
 * client without one. */
int client_add(struct rpc_client *rpc,
               const struct cluster_map *map,
               const struct client_new *client,
               struct errmsg *msg)
{
    struct role role = { .kind = ROLE_CLIENT };
    struct tree_path place = { .ino = 0 };
    int rc = 0;

    (void)snprintf(role.name, sizeof role.name, "%s", client->name);
    role.id = client_choose_id(map, client_is_confined(client));
    if (client->path[0] != '\0') {
        rc = find_directory(rpc, map, client->path, &place, msg);
    }
    if (rc == 0 && place.ino != 0 && client->has_owner) {
        errmsg_set(
            msg,
            "%s already exists: omit --owner, and run chown on a mount instead",
            client->path);
        rc = -EEXIST;
    }
    if (rc == 0) {
        rc = create_identity(client->authority, &role, client->file, msg);
    }
    if (rc != 0) {
        return rc;
    }
    rc = setup_identity_add_hosts(client->file, map, msg);
    rc = rc != 0 ? rc : register_client(rpc, map, client, &role, &place, msg);
    if (rc != 0) {
        (void)unlink(client->file);
    } else if (client->notices != nullptr) {
        warn_of_loopback(map, client->notices);
    }
    return rc;
}

int client_add_without_identity(struct rpc_client *rpc,
                                const struct cluster_map *map,
                                const struct client_new *client,
                                struct errmsg *msg)
{
    struct role role = { .kind = ROLE_CLIENT };
    struct tree_path place = { .ino = 0 };

    (void)snprintf(role.name, sizeof role.name, "%s", client->name);
    role.id = client_choose_id(map, client_is_confined(client));
    if (client->path[0] != '\0') {
        int rc = find_directory(rpc, map, client->path, &place, msg);

        if (rc != 0 && rc != -EEXIST) {
            return rc;
        }
    }
    return register_client(rpc, map, client, &role, &place, msg);
}

int client_check_path(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      const char *path,
                      struct errmsg *msg)
{
    struct tree_path place;
    int rc = find_directory(rpc, map, path, &place, msg);

    return rc == -EEXIST ? 0 : rc;
}

int client_renew(const struct tree_call *call, struct errmsg *msg)
{
    const char *name = call->operands[0];
    struct role role = { .kind = ROLE_CLIENT };
    const struct cluster_client_entry *client;
    int rc = cluster_time_adopt(call->rpc, call->map, msg);

    if (rc == 0) {
        rc = client_find(call->map, name, &client, msg);
    }
    if (rc != 0) {
        return rc;
    }
    role.id = client->id;
    (void)snprintf(role.name, sizeof role.name, "%s", name);
    rc = create_identity(call->authority, &role, call->operands[1], msg);
    if (rc == 0) {
        rc = setup_identity_add_hosts(call->operands[1], call->map, msg);
    }
    if (rc == 0) {
        warn_of_loopback(call->map, stderr);
    }
    return rc;
}

/* ------------------------------------------------------------------- limits */

int client_limit(struct rpc_client *rpc,
                 const struct cluster_map *map,
                 const char *name,
                 const struct client_limits *wanted,
                 struct errmsg *msg)
{
    Gabion__ChangeLimits limits = GABION__CHANGE_LIMITS__INIT;
    struct role role = { .kind = ROLE_CLIENT };
    const struct cluster_client_entry *client;
    int rc = client_find(map, name, &client, msg);

    if (rc != 0) {
        return rc;
    }
    role.id = client->id;
    (void)snprintf(role.name, sizeof role.name, "%s", name);
    limits.sets_ops = wanted->sets_ops;
    limits.ops = wanted->ops;
    limits.sets_bytes = wanted->sets_bytes;
    limits.bytes = wanted->bytes;
    return CALL_CHANGE_CLIENT(TO_PLANNER(rpc, map, msg), nullptr,
                              .name = role.name, .id = role.id,
                              .limits = &limits);
}

/* Print a size in the syntax of --bytes, such as "20M". */
static void print_size(uint64_t bytes, FILE *file)
{
    static const char units[] = "\0KMGT";
    size_t unit = 0;

    while (bytes % 1024 == 0 && unit < sizeof units - 2) {
        bytes /= 1024;
        unit++;
    }
    (void)fprintf(file, "%" PRIu64, bytes);
    if (unit > 0) {
        (void)fputc(units[unit], file);
    }
}

/* Print the limits that are set, each after a space. */
static void print_limits(const struct cluster_limits *limits, FILE *file)
{
    if (limits->ops != 0) {
        (void)fprintf(file, " ops=%" PRIu32, limits->ops);
    }
    if (limits->bytes != 0) {
        (void)fputs(" bytes=", file);
        print_size(limits->bytes, file);
    }
}

/* --------------------------------------------------------------------- list */

static const char *const squashes[] = {
    [GABION__SQUASH__SQUASH_NONE] = "none",
    [GABION__SQUASH__SQUASH_ROOT] = "root",
    [GABION__SQUASH__SQUASH_ALL] = "all",
};

void client_print_settings(const struct cluster_client_entry *client,
                           FILE *file)
{
    const struct cluster_restrictions *confines = &client->confines;

    if (confines->number != 0) {
        (void)fputc(' ', file);
        path_print(confines->path[0] != '\0' ? confines->path : "/", file);
        (void)fprintf(file, " %s squash=%s",
                      confines->is_read_only ? "ro" : "rw",
                      squashes[confines->squash]);
    }
    print_limits(&client->limits, file);
    (void)fputc('\n', file);
}

static void print_client(const struct cluster_client_entry *client, FILE *file)
{
    (void)fputs(client->name, file);
    client_print_settings(client, file);
}

json_t *client_json(const struct cluster_client_entry *client)
{
    const struct cluster_restrictions *confines = &client->confines;
    bool has_path = confines->number != 0 && confines->path[0] != '\0';
    json_t *object = json_object();

    json_put(&object, "name", json_text(client->name));
    json_put(&object, "path", json_text(has_path ? confines->path : "/"));
    json_put(&object, "mode", json_text(confines->is_read_only ? "ro" : "rw"));
    json_put(&object, "squash", json_text(squashes[confines->squash]));
    json_put(&object, "ops", json_uint(client->limits.ops));
    json_put(&object, "bytes", json_uint(client->limits.bytes));
    return object;
}

int client_list(const struct tree_call *call, struct errmsg *)
{
    json_t *clients = call->json ? json_array() : nullptr;

    for (size_t i = 0; i < call->map->n_clients; i++) {
        if (call->map->clients[i].is_removed) {
            continue;
        }
        if (call->json) {
            json_append(&clients, client_json(&call->map->clients[i]));
        } else {
            print_client(&call->map->clients[i], call->file);
        }
    }
    if (call->json) {
        json_print(json_pack("{s:o}", "clients", clients), call->file);
    }
    return 0;
}

int client_show(const struct tree_call *call, struct errmsg *msg)
{
    const struct cluster_client_entry *client;
    int rc = client_find(call->map, call->operands[0], &client, msg);

    if (rc == 0 && call->json) {
        json_print(client_json(client), call->file);
    } else if (rc == 0) {
        print_client(client, call->file);
    }
    return rc;
}
