/* A rollback gives a removed volume its old realm again if it can. The files
 * then share the snapshot's objects, and so fit into a full cluster. */
#include <errno.h>

#include "cli/admin/volume.h"
#include "cluster/meta/ino.h"

#include "client/api/fs_whole.h"
#include "client/bulk/bulk.h"
#include "transfer/apply/apply_impl.h"

/* Of fs_whole_lock(), plus the realm: "revive". */
constexpr uint64_t MUTEX_SLOT = 0x7265766976650000;

/* Errors: -EBUSY the directory has a name, or can return from the trash */
static int check_gone(struct meta_client *meta, uint64_t directory)
{
    bool is_in_trash = false;
    Gabion__Attr attr;
    int rc = bulk_is_in_trash(meta, directory, &is_in_trash);

    if (rc != 0 || is_in_trash) {
        return rc != 0 ? rc : -EBUSY;
    }
    rc = bulk_get_attr(meta, directory, &attr);
    if (rc == 0 && attr.nlink > 0) {
        return -EBUSY;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* A realm has one root, and stays in the realm around it. Errors: -EBUSY */
static int check_vacant(struct meta_client *meta,
                        const struct cluster_map *map,
                        uint32_t realm,
                        uint64_t parent,
                        uint64_t *ret_root)
{
    uint64_t root = 0;

    for (size_t i = 0; i < map->n_clients; i++) {
        if (ino_realm(map->clients[i].confines.root) != realm) {
            continue;
        }
        if (!map->clients[i].is_removed) {
            return -EBUSY;
        }
        root = map->clients[i].confines.root;
    }
    if (root == 0 || map->realm_parent[realm] != ino_realm(parent) ||
        cluster_map_is_mirrored(map, realm)) {
        return -EBUSY;
    }
    *ret_root = root;
    return check_gone(meta, root);
}

/* The map comes first, so that the realm is still vacant after an interruption.
 */
int apply_revive_volume(struct op_queue *creation,
                        uint64_t root,
                        uint64_t parent)
{
    struct client *client = creation->client;
    struct tree_call call = { .rpc = bulk_rpc(client) };
    struct fs_mutex *mutex = nullptr;
    uint64_t old = 0;
    int rc = fs_whole_lock(client, FILESYSTEM_ROOT,
                           MUTEX_SLOT + ino_realm(root), true, &mutex);

    fs_whole_refresh_map(client);
    call.map = fs_whole_map(client);
    if (rc == 0) {
        rc = check_vacant(bulk_meta(client), call.map, ino_realm(root), parent,
                          &old);
    }
    if (rc == 0) {
        rc = volume_replace_root(&call, old, root);
    }
    rc = op_queue_finish(creation, rc);
    cluster_map_unref(call.map);
    fs_whole_unlock(mutex);
    return rc;
}
