#include "ctl/tree/tree_path.h"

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
#include "ctl/util/shard_call.h"
#include "proto/services.pb-c.h"

#define PAGE_ENTRIES 4096u
#define SOURCE_MS    1000 /* to identify the cluster of a mount */

/* All pointers are borrowed. */
struct walk {
    struct rpc_client *rpc;
    const struct cluster_map *map;
    struct errmsg *msg;
};

/* Set the inode and type of `found`. Errors: those of inode_call() */
static int look_up(const struct walk *walk,
                   uint64_t parent,
                   ProtobufCBinaryData name,
                   struct tree_path *found)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    const struct inode_spec spec = { parent,
                                     RPC_CALL(rpc_meta_lookup, &request) };
    ProtobufCMessage *reply = NULL;
    const Gabion__Attr *attr;
    int rc;

    request.parent = parent;
    request.name = name;
    found->ino = 0;
    found->type = 0;
    rc = inode_call(walk->rpc, walk->map, &spec, &reply, walk->msg);
    if (rc != 0) {
        return rc;
    }
    attr = ((const Gabion__AttrReply *)reply)->attr;
    if (attr != NULL) {
        found->ino = attr->ino;
        found->type = attr->mode & S_IFMT;
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    return found->ino != 0 ? 0 : -ENOENT;
}

/* `path` is absolute and normalized. */
static int descend(const struct walk *walk,
                   const char *path,
                   struct tree_path *ret_found)
{
    char *name = ret_found->path + 1;
    int rc = 0;

    *ret_found = (struct tree_path){ .ino = FILESYSTEM_ROOT,
                                     .type = S_IFDIR,
                                     .directory = FILESYSTEM_ROOT };
    (void)snprintf(ret_found->path, sizeof ret_found->path, "%s", path);
    while (rc == 0 && *name != '\0') {
        size_t n = strcspn(name, "/");

        if (ret_found->type != S_IFDIR) {
            errmsg_set(walk->msg, "%.*s is not a directory",
                       (int)(name - ret_found->path - 1), path);
            return -ENOTDIR;
        }
        rc = look_up(walk, ret_found->directory,
                     (ProtobufCBinaryData){ n, (uint8_t *)name }, ret_found);
        if (ret_found->type == S_IFDIR) {
            ret_found->directory = ret_found->ino;
            ret_found->directory_length = (size_t)(name + n - ret_found->path);
        }
        name += n + (name[n] == '/');
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Whether the nodes in the source of a mount belong to another cluster. */
static bool is_other_cluster(const struct walk *walk, const char *hosts)
{
    struct cluster_query query = { .cluster = walk->map->id,
                                   .deadline_ms = clock_mono_ms() + SOURCE_MS };
    struct cluster_map *map = NULL;
    struct errmsg ignored;
    char **seeds = NULL;
    int rc = config_parse_addresses(hosts, &seeds, &query.n_seeds, &ignored);
    bool is_listed = false;

    for (size_t i = 0; i < query.n_seeds; i++) {
        for (size_t j = 0; j < walk->map->n_nodes; j++) {
            is_listed |= strcmp(seeds[i], walk->map->nodes[j].address) == 0;
        }
    }
    if (rc == 0 && !is_listed) {
        query.seeds = (const char *const *)seeds;
        rc = cluster_client_get_map(walk->rpc, &query, &map, &ignored);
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

int tree_path_find(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   const char *operand,
                   struct tree_path *ret_path,
                   struct errmsg *msg)
{
    const struct walk walk = { rpc, map, msg };
    struct local_path local;
    int rc = local_path_translate(operand, &local, msg);

    if (rc == 0) {
        rc = descend(&walk, local.path, ret_path);
    }
    if (rc == 0 && local.hosts[0] != '\0' &&
        (is_other_cluster(&walk, local.hosts) ||
         (!S_ISLNK(ret_path->type) &&
          is_other_directory(operand, ret_path->ino)))) {
        errmsg_set(msg,
                   "%s is mounted from %s, and may not be %s of this cluster: "
                   "check --cluster, or give the path from the root of the "
                   "Gabion filesystem",
                   operand, local.hosts, local.path);
        rc = -EXDEV;
    }
    return rc;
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

/* Put the name that `ino` has in `parent` in front of `path`. */
static int prepend_name(const struct walk *walk,
                        uint64_t parent,
                        uint64_t ino,
                        char path[PATH_MAX])
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;
    const struct inode_spec spec = { parent,
                                     RPC_CALL(rpc_meta_read_dir, &request) };
    bool is_last = false;
    int rc = -ENOENT;

    request.ino = parent;
    request.limit = PAGE_ENTRIES;
    while (rc == -ENOENT && !is_last) {
        ProtobufCMessage *reply = NULL;
        const Gabion__ReadDirReply *page;

        rc = inode_call(walk->rpc, walk->map, &spec, &reply, walk->msg);
        if (rc != 0) {
            return rc;
        }
        page = (const Gabion__ReadDirReply *)reply;
        is_last = page->end || page->n_entry == 0;
        rc = -ENOENT;
        for (size_t i = 0; i < page->n_entry && rc == -ENOENT; i++) {
            request.after = page->entry[i]->cookie;
            if (page->entry[i]->ino == ino) {
                rc = prepend(path, page->entry[i]->name);
            }
        }
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    if (rc != 0) {
        errmsg_set(walk->msg, "%s", err_text(rc));
    }
    return rc;
}

int tree_path_of(struct rpc_client *rpc,
                 const struct cluster_map *map,
                 uint64_t directory,
                 const char *hint,
                 char ret_path[PATH_MAX],
                 struct errmsg *msg)
{
    const struct walk walk = { rpc, map, msg };
    uint8_t dots[] = "..";
    struct tree_path found;
    int rc = descend(&walk,
                     hint != NULL && directory != FILESYSTEM_ROOT ? hint : "/",
                     &found);

    if (rc == 0 && found.ino == directory) {
        memcpy(ret_path, found.path, PATH_MAX);
        return 0;
    }
    ret_path[0] = '\0';
    rc = rc == -ENOTDIR ? 0 : rc;
    for (; rc == 0 && directory != FILESYSTEM_ROOT; directory = found.ino) {
        rc =
            look_up(&walk, directory, (ProtobufCBinaryData){ 2, dots }, &found);
        if (rc == 0) {
            rc = prepend_name(&walk, found.ino, directory, ret_path);
        }
    }
    return rc;
}
