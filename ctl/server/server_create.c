#include "ctl/server/server_create.h"

#include <errno.h>
#include <unistd.h>

#include "cli/fstab.h"
#include "cli/node_files.h"
#include "common/crypto/key_file.h"
#include "common/tls/authority.h"
#include "ctl/cluster/create.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_keys.h"
#include "ctl/server/server_state.h"
#include "ctl/server/server_welcome.h"

#define DEFAULT_ADDRESS "127.0.0.1:7700"

bool server_create_is_due(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        const char *config = server_files_config(disks, &disks->list[i]);
        uint32_t node;

        if (i == 0 && access(server_files_path(disks, config, SERVER_CREATING),
                             F_OK) == 0) {
            return true;
        }
        if (access(server_files_path(disks, config, SERVER_CONF), F_OK) == 0 ||
            (server_files_read_node(disks->list[i].path, &node, nullptr) == 0 &&
             node != 0)) {
            return false;
        }
    }
    return server_state_find_expected(disks) == nullptr;
}

static int check_dirs(const struct server_disks *disks, struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < disks->options->n_dirs; i++) {
        if (disks->options->dirs[i].use != SERVER_IGNORE) {
            errmsg_set(msg, "--add and --replace need the other disks of the "
                            "cluster: check that they are listed and mounted");
            return -ENOENT;
        }
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        rc = fstab_check_mounted(disks->list[i].path, msg);
        if (rc == 0 && disks->metadata != nullptr) {
            rc = host_disks_check_apart(disks->list[i].path, disks->metadata,
                                        msg);
        }
    }
    return rc == 0 ? server_disks_check_volumes(disks, msg) : rc;
}

static int create_secrets(struct server_disks *disks,
                          const char *config,
                          struct errmsg *msg)
{
    const struct role admin = { .kind = ROLE_ADMIN, .name = "root" };
    const char *keys = server_files_path(disks, config, NODE_FILES_KEYS);
    const char *authority = server_files_path(disks, config, "authority.pem");
    int rc = server_files_needs_creation(keys) ? key_file_create(keys, msg) : 0;

    if (rc == 0 && server_files_needs_creation(authority)) {
        rc = authority_create(authority, msg);
    }
    return rc == 0 ? server_files_issue(
                         disks, config, admin,
                         server_files_path(disks, config, "admin.pem"), msg)
                   : rc;
}

/* Write cluster.conf on the first disk, or load that of an earlier attempt. */
static int begin_cluster(struct server_disks *disks,
                         struct cluster_map **ret_conf,
                         struct errmsg *msg)
{
    const struct server_options *options = disks->options;
    const struct create_host host = {
        .address =
            options->address != nullptr ? options->address : DEFAULT_ADDRESS,
        .n_disks = (uint32_t)disks->n,
    };
    struct node_space spaces[HOST_DISKS_MAX];
    const struct create_plan plan = { &host, 1, options->policy, options->nines,
                                      spaces };
    const char *config = disks->list[0].config;
    const char *marker = server_files_path(disks, config, SERVER_CREATING);
    const char *path = server_files_path(disks, config, SERVER_CONF);
    int rc;

    if (!server_files_needs_creation(path)) {
        return cluster_map_load(path, ret_conf, msg);
    }
    rc = server_address_use(disks, host.address, msg);
    for (uint32_t i = 0; i < host.n_disks && rc == 0; i++) {
        spaces[i] = create_measure(disks->list[i].path);
        rc = server_address_check_port(
            disks, server_address_at(disks, rpc_address_port(host.address) + i),
            msg);
    }
    if (rc == -EADDRINUSE) {
        errmsg_set(msg, "%s: choose the nodes' ports with --address %s:PORT",
                   arena_strdup(&disks->arena, msg->text), disks->host);
    }
    if (rc == 0) {
        rc = server_files_make_dir(config, msg);
    }
    if (rc == 0) {
        rc = node_files_put(marker, "", msg);
    }
    if (rc == 0) {
        rc = create_conf(path, &plan, ret_conf, msg);
    }
    if (rc != 0) {
        (void)unlink(marker);
    }
    return rc;
}

static int assign_all(struct server_disks *disks,
                      const struct cluster_map *conf,
                      struct errmsg *msg)
{
    bool is_same = conf->n_nodes == disks->n;
    int rc = 0;

    for (size_t i = 0; i < disks->n && is_same; i++) {
        is_same = disks->list[i].node == 0 ||
                  disks->list[i].node == conf->nodes[i].id;
    }
    if (!is_same) {
        errmsg_set(msg,
                   "the creation of a cluster on %zu disks was interrupted: "
                   "list them as before",
                   conf->n_nodes);
        return -EINVAL;
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        if (disks->list[i].node == 0) {
            rc = server_disks_assign(disks, &disks->list[i], conf->nodes[i].id,
                                     conf->nodes[i].address, msg);
        }
    }
    return rc;
}

int server_create_run(struct server_disks *disks, struct errmsg *msg)
{
    const char *config = server_files_config(disks, &disks->list[0]);
    struct cluster_map *conf = nullptr;
    const char *secrets = nullptr;
    int rc = check_dirs(disks, msg);

    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        rc = server_files_make_dir(disks->list[i].path, msg);
        if (rc == 0) {
            rc = server_disks_scan(disks, &disks->list[i], msg);
        }
    }
    if (rc == 0) {
        rc = begin_cluster(disks, &conf, msg);
    }
    if (rc == 0) {
        disks->cluster = conf->id;
        rc = server_state_open(disks, msg);
    }
    if (rc == 0) {
        secrets = server_keys_plan(disks, conf);
        rc = create_secrets(disks, secrets, msg);
    }
    /* An earlier attempt may have been killed before it synced these. */
    if (rc == 0) {
        rc = server_files_sync(server_files_path(disks, config, SERVER_CONF),
                               msg);
    }
    if (rc == 0) {
        rc = server_files_sync(
            server_files_path(disks, secrets, NODE_FILES_KEYS), msg);
    }
    if (rc == 0) {
        rc = assign_all(disks, conf, msg);
    }
    if (rc == 0) {
        rc = server_files_remove(
            server_files_path(disks, config, SERVER_CREATING), msg);
    }
    if (rc == 0) {
        disks->is_new = true;
        server_welcome_print_created(disks, conf);
        server_state_forget_former(disks);
    }
    cluster_map_unref(conf);
    return rc;
}
