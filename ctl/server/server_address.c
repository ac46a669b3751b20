#include "ctl/server/server_address.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"

int server_address_read(struct server_disks *disks,
                        const struct server_disk *disk,
                        char **ret_address,
                        struct errmsg *msg)
{
    const char *path = server_files_path(disks, disk->config, SERVER_CONF);
    const struct cluster_node *node;
    struct cluster_map *conf = nullptr;
    int rc = cluster_map_load(path, &conf, msg);

    if (rc != 0) {
        return rc;
    }
    node = cluster_map_node(conf, disk->node);
    if (disks->cluster != 0 && disks->cluster != conf->id) {
        errmsg_set(msg,
                   "%s belongs to another cluster than the disks before it",
                   disk->path);
        rc = -EEXIST;
    } else if (node == nullptr) {
        errmsg_set(msg, "%s has no node %" PRIu32, path, disk->node);
        rc = -ENOENT;
    } else {
        *ret_address = arena_strdup(&disks->arena, node->address);
    }
    disks->cluster = rc == -EEXIST ? disks->cluster : conf->id;
    cluster_map_unref(conf);
    return rc;
}

char *server_address_at(struct server_disks *disks, uint32_t port)
{
    return arena_printf(&disks->arena, "%s:%" PRIu32, disks->host, port);
}

static bool is_local(struct server_disks *disks, const char *address)
{
    char host[RPC_TARGET_SIZE_MAX];

    rpc_address_host(address, host);
    return rpc_address_is_loopback(address) ||
           rpc_address_diagnose(arena_printf(&disks->arena, "%s:0", host),
                                &(struct errmsg){ "" }) == -EIO;
}

int server_address_use(struct server_disks *disks,
                       const char *address,
                       struct errmsg *msg)
{
    rpc_address_host(address, disks->host);
    if (!is_local(disks, address) || strcmp(disks->host, "0.0.0.0") == 0 ||
        strcmp(disks->host, "[::]") == 0) {
        errmsg_set(msg,
                   "--address: %s is not a name or an address of this machine",
                   disks->host);
        return -EINVAL;
    }
    return 0;
}

/* A disk that was absent during a move still has the former address. The higher
 * the rank, the more likely an address is the current one. */
static int rank(struct server_disks *disks, const char *address)
{
    char host[RPC_TARGET_SIZE_MAX];

    rpc_address_host(address, host);
    if (disks->record != nullptr && strcmp(host, disks->record->host) == 0) {
        return 3;
    }
    if (rpc_address_is_loopback(address)) {
        return 0;
    }
    return is_local(disks, address) ? 2 : 1;
}

static int find_current(struct server_disks *disks,
                        const char **ret_address,
                        struct errmsg *msg)
{
    int rc = -ENOENT;

    for (size_t i = 0; i < disks->n && rc != -EEXIST; i++) {
        char *address = nullptr;

        if (disks->list[i].node != 0) {
            rc = server_address_read(disks, &disks->list[i], &address, msg);
        }
        if (address != nullptr &&
            (*ret_address == nullptr ||
             rank(disks, address) > rank(disks, *ret_address))) {
            *ret_address = address;
        }
    }
    return *ret_address != nullptr && rc != -EEXIST ? 0 : rc;
}

/* Nodes on other hosts could not reach these on loopback. */
static int check_alone(struct server_disks *disks,
                       const char *current,
                       struct errmsg *msg)
{
    struct cluster_map *map = nullptr;
    int rc = server_copies_read_saved(disks, nullptr, &map, msg);

    for (size_t i = 0; rc == 0 && i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (server_disks_find(disks, node->id) == nullptr &&
            local_server_disk(disks->record, node->id) == nullptr &&
            !rpc_address_is_loopback(node->address) &&
            rpc_address_host_key(node->address) !=
                rpc_address_host_key(current)) {
            errmsg_set(msg,
                       "--address: the cluster has a node at %s, and cannot "
                       "move to a loopback address",
                       node->address);
            rc = -EINVAL;
        }
    }
    cluster_map_unref(map);
    return rc;
}

int server_address_choose(struct server_disks *disks, struct errmsg *msg)
{
    const char *wanted = disks->options->address;
    const char *current = nullptr;
    int rc = find_current(disks, &current, msg);

    if (rc != 0) {
        return rc;
    }
    if (wanted != nullptr &&
        rpc_address_host_key(wanted) != rpc_address_host_key(current)) {
        rc = rpc_address_is_loopback(wanted) ? check_alone(disks, current, msg)
                                             : 0;
        return rc == 0 ? server_address_use(disks, wanted, msg) : rc;
    }
    rpc_address_host(current, disks->host);
    if (!is_local(disks, current)) {
        (void)fprintf(
            stderr,
            "warning: the nodes wait for %s to become a name or an address of "
            "this machine: if it has changed, restart with the new --address\n",
            disks->host);
    }
    return 0;
}

static bool has_port_of(const char *service, const char *address)
{
    return service != nullptr &&
           rpc_address_port(service) == rpc_address_port(address);
}

int server_address_check_port(const struct server_disks *disks,
                              const char *address,
                              struct errmsg *msg)
{
    bool is_s3 = has_port_of(disks->options->s3, address);

    if (is_s3 || has_port_of(disks->options->dashboard.listen, address)) {
        errmsg_set(msg, "a node and %s cannot both have port %u",
                   is_s3 ? "--s3" : "--dashboard", rpc_address_port(address));
        return -EADDRINUSE;
    }
    return rpc_address_diagnose(address, msg) == -EADDRINUSE ? -EADDRINUSE : 0;
}
