#include "gateway/store/store.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_map.h"
#include "cluster/meta/ino.h"

#include "gateway/store/key.h"
#include "gateway/store/md5_cache.h"
#include "gateway/store/prefix_load.h"
#include "gateway/store/tree.h"

int store_new(struct client *client,
              const char *path,
              struct store **ret_store,
              struct errmsg *msg)
{
    struct store *store;
    size_t length;

    if (path[0] != '/' ||
        (path[1] != '\0' && key_defect(path + 1) != nullptr)) {
        errmsg_set(msg,
                   "the directory of the buckets must be an absolute path "
                   "without \".\", \"..\" or repeated slashes, not \"%s\"",
                   path);
        return -EINVAL;
    }
    length = strlen(path + 1);
    if (length > 0 && key_is_folder(path)) {
        length--;
    }
    store = calloc(1, sizeof(*store));
    if (store != nullptr) {
        store->client = client;
        store->path = strndup(path + 1, length);
        store->prefixes = prefix_load_new();
        store->md5s = md5_cache_new();
    }
    if (store == nullptr || store->path == nullptr ||
        store->prefixes == nullptr || store->md5s == nullptr) {
        store_free(store);
        errmsg_set(msg, "%s", err_text(-ENOMEM));
        return -ENOMEM;
    }
    *ret_store = store;
    return 0;
}

void store_free(struct store *store)
{
    if (store != nullptr) {
        md5_cache_free(store->md5s);
        prefix_load_free(store->prefixes);
        free(store->path);
        free(store);
    }
}

int store_find_root(const struct store *store, uint64_t *ret_ino)
{
    return fs_whole_walk(store->client, fs_root(store->client), store->path,
                         strlen(store->path), ret_ino);
}

int store_make_root(const struct store *store, uint64_t *ret_ino)
{
    struct tree tree = { store->client, fs_root(store->client) };
    struct fs_info root;
    int rc = store_find_root(store, ret_ino);

    if (rc != -ENOENT) {
        return rc;
    }
    rc = fs_whole_stat(store->client, tree.root, &root);
    if (rc == 0) {
        struct fs_properties properties = {
            .mode = TREE_DIRECTORY_MODE,
            .uid = root.uid,
            .gid = root.gid,
        };

        rc = tree_make(tree, store->path, strlen(store->path), &properties,
                       ret_ino);
    }
    fs_info_clear(&root);
    return rc;
}

bool store_is_mirrored(const struct store *store, uint64_t ino)
{
    struct cluster_map *map = fs_whole_map(store->client);
    bool is = cluster_map_is_mirrored(map, ino_realm(ino));

    cluster_map_unref(map);
    return is;
}

bool store_is_conflict(int rc)
{
    return rc == FS_CONDITION_FAILED || rc == -ENOENT || rc == -ESTALE;
}
