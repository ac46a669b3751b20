#include "ctl/dashboard/s3_view.h"

#include <stdlib.h>
#include <string.h>

#include "cli/output/usage_text.h"
#include "cluster/map/cluster_s3.h"
#include "cluster/meta/ino.h"

constexpr int TIMEOUT_MS = 2000;
constexpr unsigned ROWS_MAX = 1000;

json_t *s3_view_users(const struct cluster_map *map)
{
    json_t *users = json_array();

    for (size_t i = 0; i < map->n_clients; i++) {
        const struct cluster_restrictions *confines = &map->clients[i].confines;
        bool has_path = confines->number != 0 && confines->path[0] != '\0';

        if (cluster_s3_is_user(&map->clients[i])) {
            json_append(&users,
                        json_pack("{s:o, s:o, s:s}", "name",
                                  json_text(map->clients[i].name), "path",
                                  json_text(has_path ? confines->path : "/"),
                                  "mode",
                                  confines->is_read_only ? "ro" : "rw"));
        }
    }
    return users;
}

static json_t *list_buckets(struct usage_client *client, uint64_t ino)
{
    struct usage_total *children = nullptr;
    size_t n = 0;
    int rc = usage_client_children(client, ino, ROWS_MAX, &children, &n);
    json_t *buckets = rc == 0 ? json_array() : nullptr;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (children[i].name[0] != '.') {
            json_append(&buckets, usage_directory_json(children[i].name,
                                                       children[i].used));
        }
    }
    free(children);
    return buckets;
}

json_t *s3_view_query_buckets(struct rpc_client *rpc,
                              const struct cluster_status *status)
{
    struct usage_client client = { .rpc = rpc,
                                   .map = status->map,
                                   .timeout_ms = TIMEOUT_MS };
    struct usage_total *children = nullptr;
    uint64_t ino = 0;
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < status->n_shards; i++) {
        if (status->shards[i].leader == nullptr) {
            return nullptr;
        }
        client.leaders[i] = status->shards[i].leader->node;
    }
    rc = usage_client_children(&client, FILESYSTEM_ROOT, ROWS_MAX, &children,
                               &n);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (strcmp(children[i].name, "buckets") == 0) {
            ino = children[i].ino;
        }
    }
    free(children);
    if (rc != 0 || (ino == 0 && n == ROWS_MAX)) {
        return nullptr;
    }
    return ino != 0 ? list_buckets(&client, ino) : json_array();
}
