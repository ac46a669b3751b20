#include "storaged/replicas/metadata_bootstrap.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "storaged/join/replica_id.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/sql/meta_create.h"

char *metadata_log_path(const char *dir)
{
    char *path;

    return asprintf(&path, "%s/raft.db", dir) < 0 ? nullptr : path;
}

char *metadata_database_path(const char *dir, uint32_t shard)
{
    char *path;

    return asprintf(&path, "%s/shard-%" PRIu32 ".db", dir, shard) < 0 ? nullptr
                                                                      : path;
}

/* The members of a new group. */
static void list_members(const struct cluster_map *map,
                         const struct cluster_shard *shard,
                         struct raft_members *ret_members)
{
    ret_members->n = shard->n_replicas;
    for (size_t i = 0; i < shard->n_replicas; i++) {
        uint32_t node = shard->replicas[i];

        ret_members->member[i] = (struct raft_member){
            .id =
                replica_id(cluster_map_node(map, node)->incarnation, shard->id),
            .node = node,
            .role = MEMBER_VOTER,
        };
    }
}

/* Add the replica of the shard that lives on `node`, if there is one. */
static int bootstrap_replica(struct raft_log *log,
                             uint32_t node,
                             const struct cluster_map *map,
                             const struct cluster_shard *shard)
{
    struct raft_members members;
    struct raft_saved saved = { 0 };
    int rc = 0;

    list_members(map, shard, &members);
    for (size_t i = 0; i < members.n; i++) {
        if (members.member[i].node == node) {
            rc = raft_saved_bootstrap(members.member[i].id, &members, &saved);
            if (rc == 0) {
                rc = raft_log_add(log, shard->id, &saved);
            }
            raft_saved_close(&saved);
        }
    }
    return rc;
}

static int fill(const char *path,
                uint32_t node,
                const struct metadata_bootstrap_info *bootstrap,
                struct errmsg *msg)
{
    const struct cluster_map *map = bootstrap->map;
    size_t n_shards = bootstrap->joins ? 0 : map->n_shards;
    struct raft_log *log = nullptr;
    int rc = raft_log_create(path, map->id, msg);

    if (rc == 0) {
        rc = raft_log_open(path, map->id, &log, msg);
    }
    if (rc == 0) {
        rc = raft_log_begin(log);
    }
    for (size_t i = 0; i < n_shards && rc == 0; i++) {
        rc = bootstrap_replica(log, node, map, &map->shards[i]);
    }
    if (rc == 0) {
        rc = raft_log_commit(log);
    }
    raft_log_close(log);
    return rc;
}

int metadata_bootstrap(const char *dir,
                       uint32_t node,
                       const struct metadata_bootstrap_info *bootstrap,
                       struct errmsg *msg)
{
    char *path = metadata_log_path(dir);
    char *temporary = nullptr;
    int rc;

    if (path == nullptr || asprintf(&temporary, "%s.founding", path) < 0) {
        free(path);
        return -ENOMEM;
    }
    rc = access(path, F_OK) == 0 ? 0 : -errno;
    if (rc == -ENOENT) {
        meta_create_remove(temporary);
        rc = fill(temporary, node, bootstrap, msg);
        if (rc == 0) { /* closing the log has left no write-ahead log */
            rc = rename(temporary, path) == 0 ? fd_sync_parent(path) : -errno;
        }
        if (rc != 0 && msg->text[0] == '\0') {
            errmsg_set(msg, "cannot create %s: %s", path, err_text(rc));
        }
    } else if (rc != 0) {
        errmsg_set(msg, "cannot examine %s: %s", path, err_text(rc));
    }
    free(temporary);
    free(path);
    return rc;
}
