#include "cli/admin/tree_path.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/local_path.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/feature.h"
#include "common/rpc/rpc_client_role.h"
#include "common/text/path.h"
#include "proto/wire.h"

#include "client/bulk/light_client.h"

constexpr int SOURCE_MS = 1000; /* to identify the cluster of a mount */
constexpr int NAME_FOUND = 1;   /* ends a listing */

/* The first `top_length` bytes of `path` lead to the directory `top`. */
static int descend_from(struct light_client *light,
                        uint64_t top,
                        size_t top_length,
                        const char *path,
                        struct tree_path *ret_found)
{
    char *name = ret_found->path + top_length + (path[top_length] == '/');
    int rc = 0;

    *ret_found = (struct tree_path){ .ino = top,
                                     .type = S_IFDIR,
                                     .directory = top,
                                     .directory_length = top_length };
    (void)snprintf(ret_found->path, sizeof ret_found->path, "%s", path);
    while (rc == 0 && ret_found->ino != 0 && *name != '\0') {
        size_t n = strcspn(name, "/");
        Gabion__Attr attr;

        if (ret_found->type != S_IFDIR) {
            errmsg_set(light->msg, "%.*s is not a directory",
                       (int)(name - ret_found->path - 1), path);
            return -ENOTDIR;
        }
        ret_found->parent = ret_found->directory;
        rc = light_client_look_up(light, ret_found->parent,
                                  (ProtobufCBinaryData){ n, (uint8_t *)name },
                                  &attr);
        ret_found->ino = attr.ino;
        ret_found->type = attr.mode & S_IFMT;
        if (ret_found->type == S_IFDIR) {
            ret_found->directory = ret_found->ino;
            ret_found->directory_length = (size_t)(name + n - ret_found->path);
        }
        name += n + (name[n] == '/');
    }
    return rc;
}

bool tree_path_is_client(struct rpc_client *rpc)
{
    struct role role;

    return rpc_client_role(rpc, &role) && role.kind == ROLE_CLIENT;
}

struct tree_top tree_path_top(struct rpc_client *rpc,
                              const struct cluster_map *map)
{
    struct role role;
    const struct cluster_client_entry *client =
        rpc_client_role(rpc, &role) && role.kind == ROLE_CLIENT
            ? cluster_map_client(map, role.id)
            : nullptr;

    return client != nullptr && client->confines.number != 0 &&
                   client->confines.path[0] != '\0'
               ? (struct tree_top){ client->confines.path,
                                    client->confines.root }
               : (struct tree_top){ "", FILESYSTEM_ROOT };
}

int tree_path_explain_refusal(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              const char *what,
                              int rc,
                              struct errmsg *msg)
{
    if (rc == -EACCES && map->feature_level < FEATURE_LEVEL_DORMANCY &&
        tree_path_is_client(rpc)) {
        errmsg_set(msg,
                   "a client can see %s only after all nodes are upgraded: "
                   "until then, use an administrator's identity",
                   what);
    }
    return rc;
}

/* A confined client cannot look up the ancestors of its directory. */
int tree_path_descend(struct light_client *light,
                      const char *path,
                      struct tree_path *ret_found)
{
    const struct tree_top top = tree_path_top(light->rpc, light->map);

    if (top.path[0] != '\0' && !path_is_within(path, top.path)) {
        errmsg_set(light->msg,
                   "this client is confined to %s, and cannot read %s",
                   top.path, path);
        return -EACCES;
    }
    return descend_from(light, top.ino, strlen(top.path), path, ret_found);
}

/* Whether the nodes in the source of a mount belong to another cluster. */
static bool is_other_cluster(const struct light_client *light,
                             const char *hosts)
{
    struct cluster_query query = { .cluster = light->map->id,
                                   .deadline_ms = clock_mono_ms() + SOURCE_MS };
    struct cluster_map *map = nullptr;
    struct errmsg ignored;
    char **seeds = nullptr;
    int rc = config_parse_addresses(hosts, &seeds, &query.n_seeds, &ignored);
    bool is_listed = false;

    for (size_t i = 0; i < query.n_seeds; i++) {
        for (size_t j = 0; j < light->map->n_nodes; j++) {
            is_listed |= strcmp(seeds[i], light->map->nodes[j].address) == 0;
        }
    }
    if (rc == 0 && !is_listed) {
        query.seeds = (const char *const *)seeds;
        rc = cluster_client_get_map(light->rpc, &query, &map, &ignored);
    }
    cluster_map_unref(map);
    for (size_t i = 0; i < query.n_seeds; i++) {
        free(seeds[i]);
    }
    free(seeds);
    return rc != 0;
}

/* The directory of a mount may have been renamed since it was mounted. */
static bool is_other_directory(const char *operand, uint64_t ino)
{
    struct stat st;

    return ino != 0 && stat(operand, &st) == 0 && S_ISDIR(st.st_mode) &&
           st.st_ino != ino && st.st_ino != ino_to_st_ino(ino);
}

static int find(struct rpc_client *rpc,
                const struct cluster_map *map,
                const char *operand,
                bool is_listed,
                struct tree_path *ret_path,
                struct errmsg *msg)
{
    const char *top = tree_path_top(rpc, map).path;
    struct light_client light = { .rpc = rpc, .map = map, .msg = msg };
    struct local_path local;
    int rc = local_path_translate(operand, &local, msg);

    if (rc == 0) {
        is_listed &= top[0] != '\0' && strcmp(local.path, "/") == 0;
        rc = tree_path_descend(&light, is_listed ? top : local.path, ret_path);
    }
    if (rc == 0 && local.hosts[0] != '\0' &&
        (is_other_cluster(&light, local.hosts) ||
         (!is_listed && !S_ISLNK(ret_path->type) &&
          is_other_directory(operand, ret_path->ino)))) {
        errmsg_set(msg,
                   "%s is mounted from %s, and may not be %s of this cluster: "
                   "check --cluster, or give the path from the root of the "
                   "Gabion filesystem",
                   operand, local.hosts, local.path);
        rc = -EXDEV;
    }
    light_client_close(&light);
    return rc;
}

int tree_path_find(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   const char *operand,
                   struct tree_path *ret_path,
                   struct errmsg *msg)
{
    return find(rpc, map, operand, false, ret_path, msg);
}

int tree_path_find_listed(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const char *operand,
                          struct tree_path *ret_path,
                          struct errmsg *msg)
{
    const struct tree_top top = tree_path_top(rpc, map);
    struct light_client light = { .rpc = rpc, .map = map, .msg = msg };

    return operand != nullptr
               ? find(rpc, map, operand, true, ret_path, msg)
               : descend_from(&light, top.ino, strlen(top.path),
                              top.path[0] != '\0' ? top.path : "/", ret_path);
}

int tree_path_resolve(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      const char *operand,
                      struct tree_path *ret_path,
                      struct errmsg *msg)
{
    int rc = tree_path_find(rpc, map, operand, ret_path, msg);

    if (rc == 0 && ret_path->ino == 0) {
        errmsg_set(msg, "%s does not exist in the Gabion filesystem",
                   ret_path->path);
        rc = -ENOENT;
    } else if (rc == 0 && ret_path->type != S_IFDIR) {
        errmsg_set(msg, "%s is not a directory", ret_path->path);
        rc = -ENOTDIR;
    }
    return rc;
}

/* --------------------------------------------------------- paths of inodes */

static int prepend(char path[PATH_MAX], ProtobufCBinaryData name)
{
    size_t size = strlen(path) + 1;

    if (size + name.len + 1 > PATH_MAX) {
        return -ENAMETOOLONG;
    }
    memmove(path + name.len + 1, path, size);
    path[0] = '/';
    memcpy(path + 1, name.data, name.len);
    return 0;
}

/* The search for the name of a directory in its parent. */
struct naming {
    uint64_t ino;
    char *path; /* borrowed: gets the name in front */
};

static int take_name(void *context, uint64_t, const Gabion__DirEntry *entry)
{
    struct naming *naming = context;

    if (entry->ino != naming->ino) {
        return 0;
    }
    return prepend(naming->path, entry->name) == 0 ? NAME_FOUND : -ENAMETOOLONG;
}

/* Prepend the name of the directory, and continue with its parent. */
static int ascend(struct light_client *light, struct naming *naming)
{
    Gabion__Attr parent;
    int rc = light_client_look_up(light, naming->ino, wire_text(".."), &parent);

    if (rc == 0 && parent.ino != 0) {
        rc = light_client_list(light, parent.ino, false, take_name, naming);
    }
    naming->ino = parent.ino;
    rc = rc == 0 ? -ENOENT : rc;
    if (rc == -ENOENT || rc == -ENAMETOOLONG) {
        errmsg_set(light->msg, "%s", err_text(rc));
    }
    return rc == NAME_FOUND ? 0 : rc;
}

int tree_path_of(struct rpc_client *rpc,
                 const struct cluster_map *map,
                 uint64_t directory,
                 const char *hint,
                 char ret_path[PATH_MAX],
                 struct errmsg *msg)
{
    struct light_client light = { .rpc = rpc, .map = map, .msg = msg };
    const struct tree_top top = tree_path_top(rpc, map);
    const char *top_path = top.path[0] != '\0' ? top.path : "/";
    bool has_hint = hint != nullptr && directory != top.ino &&
                    (top.path[0] == '\0' || path_is_within(hint, top.path));
    struct naming naming = { directory, ret_path };
    struct tree_path found;
    int rc = tree_path_descend(&light, has_hint ? hint : top_path, &found);

    if (rc == 0 && found.ino == directory) {
        memcpy(ret_path, found.path, PATH_MAX);
    } else {
        ret_path[0] = '\0';
        rc = rc == -ENOTDIR ? 0 : rc;
        while (rc == 0 && naming.ino != top.ino) {
            rc = ascend(&light, &naming);
        }
        if (rc == 0 && top.path[0] != '\0') {
            rc = prepend(ret_path, wire_text(top.path + 1));
        }
    }
    light_client_close(&light);
    return rc;
}

int tree_path_measure(const struct usage_client *client,
                      struct usage_total *total)
{
    struct light_client light = { .rpc = client->rpc, .map = client->map };
    struct usage_client routed = *client;
    int rc;

    do {
        routed.map = light.map;
        rc = usage_client_totals(&routed, total, 1);
    } while (light_client_follows(&light, rc));
    light_client_close(&light);
    return rc;
}
