#include "ctl/disk/disk_server.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/fstab.h"
#include "cluster/calls/cluster_client.h"
#include "common/clock.h"
#include "common/config.h"
#include "ctl/disk/disk_change.h"
#include "ctl/host/host_control.h"
#include "ctl/host/host_mounts.h"
#include "ctl/server/server_files.h"

#define MAP_TIMEOUT_MS 4000

/* Sets `change->rpc` and `change->map`, which the caller releases. */
static bool connect_to(const struct local_server *server,
                       struct disk_change *change,
                       struct arena *arena)
{
    struct cluster_map *conf = NULL;
    struct errmsg why = { "" };
    int rc = cluster_map_load(
        arena_printf(arena, "%s/" SERVER_CONF, server->dir), &conf, &why);

    if (rc == 0) {
        rc =
            cluster_client_new(arena_printf(arena, "%s/admin.pem", server->dir),
                               &change->rpc, &why);
    }
    if (rc == 0) {
        const struct cluster_query query = { .nodes = conf->nodes,
                                             .n_seeds = conf->n_nodes,
                                             .cluster = conf->id,
                                             .deadline_ms = clock_mono_ms() +
                                                            MAP_TIMEOUT_MS };

        rc = cluster_client_get_map(change->rpc, &query, &change->map, &why);
    }
    cluster_map_unref(conf);
    return rc == 0;
}

/* Whether the server will accept the new disk. No copy may begin otherwise. */
static bool is_suitable(const struct local_server *server,
                        const char *path,
                        bool gets_copy)
{
    bool has_root = false;
    uint32_t node = 0;

    for (size_t i = 0; i < server->n_disks; i++) {
        const char *other = server->disks[i].path;

        has_root |= strcmp(server->disks[i].mount_point, "/") == 0;
        if (strcmp(other, path) != 0 &&
            host_disks_check_apart(other, path, NULL) != 0) {
            return false;
        }
    }
    if (host_disks_check_plain(path, NULL) != 0 ||
        fstab_check_mounted(path, NULL) != 0) {
        return false;
    }
    if (server_files_is_missing(path) &&
        (!gets_copy || server_files_make_dir(path, NULL) != 0)) {
        return !gets_copy;
    }
    return server_files_read_node(path, &node, NULL) == 0 && node == 0 &&
           (has_root || !server_files_is_on_root(path));
}

/* Describe the request for disk_change_check(). Returns false if the server
 * is going to refuse it, or has yet to find out which disk it concerns. */
static bool describe(const struct local_server *server,
                     const struct host_request *request,
                     struct disk_change *change,
                     struct arena *arena)
{
    const struct local_disk *old =
        request->node != 0 ? local_server_disk(server, request->node)
                           : local_server_disk_at(server, request->old_path);

    if (request->change != HOST_ADD && old == NULL) {
        return false;
    }
    change->node = request->change != HOST_ADD ? old->node : 0;
    if (request->change == HOST_DETACH) {
        change->kind = CHANGE_DETACH;
        return true;
    }
    change->kind = request->change == HOST_ADD ? CHANGE_MIRROR : CHANGE_REBUILD;
    change->new = request->change == HOST_ADD || request->new_path[0] != '\0'
                      ? request->new_path
                      : old->path;
    if (request->change == HOST_REPLACE &&
        strcmp(change->new, old->path) != 0) {
        change->old = arena_printf(arena, "%s/" SERVER_NODE_PREFIX "%" PRIu32,
                                   old->path, old->node);
        change->copy = arena_printf(arena, "%s/" HOST_INCOMING, change->new);
    }
    return is_suitable(server, change->new, change->old != NULL);
}

/* The server checks again what it must refuse, so this may skip its check. */
static int check(const struct tree_call *call,
                 const struct local_server *server,
                 struct host_request *request,
                 struct errmsg *msg)
{
    struct disk_change change = { .call = call };
    struct arena arena = { 0 };
    int rc = 0;

    if (describe(server, request, &change, &arena) &&
        connect_to(server, &change, &arena)) {
        rc = disk_change_check(&change, msg);
        if (change.kind == CHANGE_ADD && change_check_is_single(change.map)) {
            request->change |= HOST_FOR_SPACE;
        }
    }
    request->change |= tree_call_has(call, "space") ? HOST_FOR_SPACE : 0;
    request->change |= tree_call_has(call, "yes") ? HOST_FORCED : 0;
    cluster_map_unref(change.map);
    rpc_client_free(change.rpc);
    arena_close(&arena);
    return rc;
}

/* `old` and `new` may be NULL. */
static int request_change(const struct tree_call *call,
                          const struct local_server *server,
                          enum host_change change,
                          const char *old,
                          const char *new,
                          struct errmsg *msg)
{
    struct host_request request = { .change = change };
    struct arena arena = { 0 };
    uint64_t id;
    int rc;

    if (old != NULL && config_parse_uint(old, 1, UINT16_MAX, &id) == 0) {
        request.node = (uint32_t)id;
    } else if (old != NULL) {
        (void)snprintf(request.old_path, sizeof request.old_path, "%s",
                       host_mounts_canonical(old, &arena));
    }
    if (new != NULL) {
        (void)snprintf(request.new_path, sizeof request.new_path, "%s",
                       host_mounts_canonical(new, &arena));
    }
    arena_close(&arena);
    rc = check(call, server, &request, msg);
    if (rc == 0) {
        rc = host_control_call(server->dir, &request, msg);
    }
    if (rc == 0) {
        (void)fprintf(call->file, "%s\n", msg->text);
    }
    return rc;
}

int disk_server_change(const struct tree_call *call,
                       const struct local_server *server,
                       struct errmsg *msg)
{
    const struct host_disks *disks = call->request;
    int rc = 0;

    if (tree_call_has(call, "metadata") || tree_call_has(call, "no-start")) {
        errmsg_set(msg, "--metadata and --no-start do not apply to the disks "
                        "of gabion server");
        return -EINVAL;
    }
    if (!tree_call_is(call, "add")) {
        return request_change(
            call, server,
            tree_call_is(call, "detach") ? HOST_DETACH : HOST_REPLACE,
            call->operands[0], disks->n > 0 ? disks->data[0] : NULL, msg);
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        rc = request_change(call, server, HOST_ADD, NULL, disks->data[i], msg);
    }
    return rc;
}
