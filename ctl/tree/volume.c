/* The cluster map records a realm in the entry of the client for which it was
 * created, also after that client has been removed. A volume is therefore
 * created for a client that gets no certificate and is removed at once. Mounts
 * of all releases understand that. */
#include "ctl/tree/volume.h"

#include <errno.h>
#include <string.h>

#include "cli/admin/map_change.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_client.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "ctl/tree/tree_path.h"
#include "proto/services.pb-c.h"

/* clang-format off */
static const char help[] =
    "gabion volume create DIR\n"
    "gabion volume convert DIR [--abort] [--yes]\n"
    "gabion volume list [OPTIONS]\n"
    "\n"
    "A volume is a directory that behaves like a separate filesystem: mv into or out\n"
    "of it copies, and hard links cannot leave it. A snapshot keeps the old data of\n"
    "its directory's whole volume, so give trees with different schedules their own.\n"
    "The root and the directories of confined clients are volumes too.\n"
    TREE_PATHS
    "\n"
    "Commands:\n"
    "  create   create DIR, which must not exist, as a volume that root owns. rmdir\n"
    "           removes it\n"
    "  convert  make an existing DIR a volume, by copying it. It is read-only until\n"
    "           that is done. If the command is interrupted, run it again\n"
    "  list     list the volumes below the root\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "  --abort          convert: undo an interrupted conversion\n"
    "  --yes            convert: do not ask for confirmation\n"
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion volume create /mnt/gabion/scratch\n";
/* clang-format on */

static int change_client(const struct tree_call *call,
                         const Gabion__ChangeClientRequest *request,
                         struct errmsg *msg)
{
    struct leader_call leader = { .rpc = call->rpc,
                                  .map = call->map,
                                  RPC_CALL(rpc_cluster_change_client,
                                           request) };
    ProtobufCMessage *reply = NULL;
    int rc = map_change(&leader, &reply, msg);

    if (rc == 0) {
        request->confines->number =
            ((const Gabion__ChangeClientReply *)reply)->number;
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}

void volume_remove_leftovers(const struct tree_call *call, const char *top)
{
    for (size_t i = 0; i < call->map->n_clients; i++) {
        const struct cluster_client_entry *client = &call->map->clients[i];
        Gabion__ChangeClientRequest request;
        Gabion__Confines confines;
        char name[ROLE_NAME_SIZE];

        cluster_reuse_name_volume(client->id, name);
        if (!client->is_removed && strcmp(client->name, name) == 0 &&
            path_is_within(client->confines.path, top)) {
            gabion__confines__init(&confines);
            gabion__change_client_request__init(&request);
            request.cluster = call->map->id;
            request.name = name;
            request.confines = &confines;
            (void)change_client(call, &request, NULL);
        }
    }
}

int volume_replace_root(const struct tree_call *call,
                        uint64_t old,
                        uint64_t root)
{
    Gabion__ChangeClientRequest request;
    Gabion__Confines confines;

    gabion__confines__init(&confines);
    confines.root = root;
    gabion__change_client_request__init(&request);
    request.cluster = call->map->id;
    request.id = old;
    request.confines = &confines;
    return change_client(call, &request, NULL);
}

int volume_create_at(const struct tree_call *call,
                     char *path,
                     uint32_t mode,
                     struct realm_place *place,
                     struct errmsg *msg)
{
    const struct realm_owner root = { .mode = mode };
    Gabion__ChangeClientRequest request;
    Gabion__Confines confines;
    char name[ROLE_NAME_SIZE];
    int rc;

    gabion__confines__init(&confines);
    confines.path = path;
    confines.above = ino_realm(place->parent);
    gabion__change_client_request__init(&request);
    request.cluster = call->map->id;
    request.id = snapshot_new_id() | CLUSTER_CONFINED_BITS;
    request.name = name;
    request.confines = &confines;
    cluster_reuse_name_volume(request.id, name);
    rc = change_client(call, &request, msg);
    if (rc != 0) {
        return rc;
    }
    rc = realm_create(call->rpc, call->map, confines.number, &root, place, msg);
    if (rc == 0) {
        confines.root = place->ino;
        rc = change_client(call, &request, msg);
    }
    request.id = 0;
    if (change_client(call, &request, NULL) != 0) {
        (void)fprintf(stderr,
                      "gabion: to clean up, run: gabion client remove %s\n",
                      name);
    }
    return rc;
}

int volume_create(const struct tree_call *call,
                  struct tree_path *path,
                  struct errmsg *msg)
{
    struct realm_place place = { .parent = path->directory,
                                 .name =
                                     path->path + path->directory_length + 1 };
    int rc = volume_create_at(call, path->path, 0755, &place, msg);

    path->ino = place.ino;
    return rc;
}

static int run_create(const struct tree_call *call, struct errmsg *msg)
{
    struct tree_path path;
    int rc =
        tree_path_find(call->rpc, call->map, call->operands[0], &path, msg);

    if (rc == 0 && path.ino != 0) {
        errmsg_set(msg,
                   "%s already exists: gabion volume convert makes a directory "
                   "a volume",
                   path.path);
        return -EEXIST;
    }
    if (rc == 0) {
        rc = volume_create(call, &path, msg);
    }
    if (rc == 0 && call->json) {
        json_print(json_pack("{s:o}", "path", json_text(path.path)),
                   call->file);
    } else if (rc == 0) {
        (void)fputs("created the volume ", call->file);
        path_print(path.path, call->file);
        (void)fputc('\n', call->file);
    }
    return rc;
}

/* NULL if no directory was created with this number. */
static const struct cluster_restrictions *find_realm(
    const struct cluster_map *map,
    uint32_t number)
{
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_restrictions *realm = &map->clients[i].confines;

        if (realm->number == number && ino_realm(realm->root) == number) {
            return realm;
        }
    }
    return NULL;
}

bool volume_is_root(const struct cluster_map *map, uint64_t directory)
{
    const struct cluster_restrictions *realm =
        find_realm(map, ino_realm(directory));

    return directory == FILESYSTEM_ROOT ||
           (realm != NULL && realm->root == directory);
}

static int run_list(const struct tree_call *call, struct errmsg *msg)
{
    json_t *volumes = call->json ? json_array() : NULL;

    for (uint32_t number = 1; number <= MAP_CLIENTS_MAX; number++) {
        const struct cluster_restrictions *realm =
            find_realm(call->map, number);
        char path[PATH_MAX];
        int rc = realm != NULL ? tree_path_of(call->rpc, call->map, realm->root,
                                              realm->path, path, msg)
                               : -ENOENT;

        if (rc == 0 && call->json) {
            json_append(&volumes, json_pack("{s:o}", "path", json_text(path)));
        } else if (rc == 0) {
            path_print(path, call->file);
            (void)fputc('\n', call->file);
        } else if (rc != -ENOENT) {
            json_decref(volumes);
            return rc;
        }
    }
    if (call->json) {
        json_print(json_pack("{s:o}", "volumes", volumes), call->file);
    }
    return 0;
}

static const struct tree_command subcommands[] = {
    { "create", .required = { "the directory to create" }, .run = run_create },
    { "convert", .required = { "the directory" },
      .options = { "abort", "yes" } },
    { "list", .run = run_list },
    { 0 },
};

const struct tree_group volume_group = {
    .name = "volume",
    .summary =
        "create a directory whose snapshots are separate from all others",
    .help = help,
    .flags = TREE_ON_PATHS,
    .subcommands = subcommands,
};
