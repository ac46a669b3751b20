/* The cluster map records a realm in the entry of the client for which it was
 * created, also after that client has been removed. A volume is therefore
 * created for a client that gets no certificate and is removed at once. */
#include "cli/admin/volume.h"

#include <errno.h>
#include <string.h>

#include "cli/admin/client_change.h"
#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "common/random.h"
#include "common/text/path.h"
#include "proto/wire.h"

const struct cluster_restrictions *volume_find(const struct cluster_map *map,
                                               uint32_t number)
{
    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_restrictions *realm = &map->clients[i].confines;

        if (realm->number == number && ino_realm(realm->root) == number) {
            return realm;
        }
    }
    return nullptr;
}

bool volume_is_root(const struct cluster_map *map, uint64_t directory)
{
    const struct cluster_restrictions *realm =
        volume_find(map, ino_realm(directory));

    return directory == FILESYSTEM_ROOT ||
           (realm != nullptr && realm->root == directory);
}

/* Create an ordinary directory, unless that has been done concurrently. */
static int create_ancestor(struct light_client *light,
                           struct fs_name name,
                           uint64_t *ret_ino)
{
    static const struct bulk_owner root = { .mode = 0755 };
    uint32_t realm = ino_realm(name.parent);
    Gabion__Attr attr;
    int rc = light_client_mkdir(light, name, realm, &root, ret_ino);

    if (rc == -EEXIST &&
        light_client_look_up(light, name.parent, wire_text(name.name), &attr) ==
            0 &&
        S_ISDIR(attr.mode) && ino_realm(attr.ino) == realm) {
        *ret_ino = attr.ino;
        return 0;
    }
    return rc;
}

int volume_create_root(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       uint32_t realm,
                       const struct bulk_owner *owner,
                       struct tree_path *path,
                       struct errmsg *msg)
{
    struct light_client light = { .rpc = rpc, .map = map, .msg = msg };
    struct tree_path copy = *path;
    char *rest = copy.path + copy.directory_length + 1;
    int rc = 0;

    while (rc == 0 && rest != nullptr) {
        const struct fs_name name = { copy.directory, strsep(&rest, "/") };

        rc = rest != nullptr
                 ? create_ancestor(&light, name, &copy.directory)
                 : light_client_mkdir(&light, name, realm, owner, &path->ino);
    }
    light_client_close(&light);
    return rc;
}

int volume_register(const struct tree_call *call,
                    char *path,
                    uint64_t parent,
                    volume_root_cb *create,
                    void *context,
                    struct errmsg *msg)
{
    struct role client = { .id = random_id() | CLUSTER_CONFINED_BITS };
    Gabion__Confines confines;
    int rc;

    gabion__confines__init(&confines);
    confines.path = path;
    confines.above = ino_realm(parent);
    cluster_reuse_name_volume(client.id, client.name);
    rc = client_change(call->rpc, call->map, client, &confines, msg);
    if (rc != 0) {
        return rc;
    }
    rc = create(context, confines.number, &confines.root);
    if (rc == 0) {
        rc = client_change(call->rpc, call->map, client, &confines, msg);
    }
    if (client_remove(call->rpc, call->map, client.name, nullptr) != 0) {
        (void)fprintf(stderr,
                      "gabion: to clean up, run: gabion client remove %s\n",
                      client.name);
    }
    return rc;
}

/* All pointers are borrowed. */
struct creation {
    const struct tree_call *call;
    struct tree_path *path;
    struct bulk_owner owner;
    struct errmsg *msg;
};

static int create_at_path(void *context, uint32_t realm, uint64_t *ret_root)
{
    const struct creation *new = context;
    int rc = volume_create_root(new->call->rpc, new->call->map, realm,
                                &new->owner, new->path, new->msg);

    *ret_root = new->path->ino;
    return rc;
}

int volume_create(const struct tree_call *call,
                  struct tree_path *path,
                  uint32_t mode,
                  struct errmsg *msg)
{
    struct creation new = { call, path, { .mode = mode }, msg };

    return volume_register(call, path->path, path->directory, create_at_path,
                           &new, msg);
}

int volume_replace_root(const struct tree_call *call,
                        uint64_t old,
                        uint64_t root)
{
    Gabion__Confines confines;

    gabion__confines__init(&confines);
    confines.root = root;
    return client_change(call->rpc, call->map, (struct role){ .id = old },
                         &confines, nullptr);
}

void volume_remove_leftovers(const struct tree_call *call, const char *top)
{
    for (size_t i = 0; i < call->map->n_clients; i++) {
        const struct cluster_client_entry *client = &call->map->clients[i];
        char name[ROLE_NAME_SIZE];

        cluster_reuse_name_volume(client->id, name);
        if (!client->is_removed && strcmp(client->name, name) == 0 &&
            path_is_within(client->confines.path, top)) {
            (void)client_remove(call->rpc, call->map, name, nullptr);
        }
    }
}
