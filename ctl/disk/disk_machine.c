#include "ctl/disk/disk_machine.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <unistd.h>

#include "cli/local_cluster.h"
#include "cli/local_path.h"
#include "ctl/server/server_files.h"
#include "ctl/status/change_check.h"

static void list_disk(struct server_disks *disks,
                      uint32_t node,
                      const char *path)
{
    disks->list[disks->n++] = (struct server_disk){ .path = path,
                                                    .state = DISK_SUSPECT,
                                                    .lock = -1,
                                                    .config = disks->files,
                                                    .node = node };
}

/* A server makes one change at a time. For units, the lock does that. */
static int list_units(struct disk_machine *machine, struct errmsg *msg)
{
    struct server_disks *disks = &machine->disks;
    const struct node_files_list *nodes = &machine->nodes;
    int rc;

    disks->files = machine->setup.dir;
    disks->record_lock = open(disks->files, O_RDONLY | O_CLOEXEC);
    if (disks->record_lock >= 0 &&
        flock(disks->record_lock, LOCK_EX | LOCK_NB) != 0 &&
        errno == EWOULDBLOCK) {
        errmsg_set(msg, "another 'gabion disk' is running on this machine: "
                        "wait for it, or interrupt it and repeat it later");
        return -EBUSY;
    }
    rc = node_files_list(disks->files, &machine->nodes, msg);
    if (rc == 0 && nodes->n == 0) {
        errmsg_set(msg,
                   "%s has no storaged-ID.conf, so this machine has no node: "
                   "see 'gabion node add', or start gabion server as this user",
                   disks->files);
        rc = -ENOENT;
    } else if (rc == 0 && nodes->n > HOST_DISKS_MAX) {
        rc = server_files_describe(-E2BIG, disks->files, msg);
    }
    for (size_t i = 0; i < nodes->n && rc == 0; i++) {
        list_disk(disks, nodes->confs[i].id,
                  local_path_canonical(nodes->confs[i].data, &disks->arena));
    }
    return rc;
}

int disk_machine_open(struct disk_machine *machine,
                      const struct tree_call *call,
                      struct errmsg *msg)
{
    static const struct server_options no_options;
    struct server_disks *disks = &machine->disks;
    const struct local_server *server;
    int rc;

    *machine = (struct disk_machine){ .call = call, .view.disks = disks };
    disks->options = &no_options;
    disks->record_lock = disks->file_watch = -1;
    server =
        local_cluster_find_server(tree_call_option(call, "dir"), &disks->arena);
    disks->has_units = server == nullptr;
    if (disks->has_units && tree_call_is(call, "detach")) {
        errmsg_set(msg, "no gabion server of this user is running: start it, "
                        "even if it then waits for the disk");
        return -ENOENT;
    }
    if (disks->has_units) {
        rc = host_setup_parse(call, call->request, &machine->setup, msg);
        return rc == 0 ? list_units(machine, msg) : rc;
    }
    if (tree_call_has(call, "metadata") || tree_call_has(call, "no-start")) {
        errmsg_set(msg, "--metadata and --no-start do not apply to the disks "
                        "of gabion server");
        return -EINVAL;
    }
    disks->files = server->dir;
    for (size_t i = 0; i < server->n_disks; i++) {
        list_disk(disks, server->disks[i].node, server->disks[i].path);
    }
    return 0;
}

void disk_machine_close(struct disk_machine *machine)
{
    task_close(&machine->view);
    server_disks_close(&machine->disks);
    node_files_list_clear(&machine->nodes);
}

/* -------------------------------------------------------------- connecting */

/* Get the map with the `identity` of `node`, or with the server's if that is 0.
 */
static int connect_as(struct disk_machine *machine,
                      uint32_t node,
                      const char *identity,
                      struct errmsg *msg)
{
    const struct cluster_node *self;
    int rc;

    task_close(&machine->view);
    machine->disks.identity = identity;
    rc = task_open(&machine->view, msg);
    if (rc == 0) {
        rc = task_fetch_map(&machine->view, msg);
    }
    if (rc != 0 || node == 0) {
        return rc;
    }
    self = cluster_map_node(machine->view.call.map, node);
    if (self == nullptr) {
        errmsg_set(msg, "node %" PRIu32 " is no longer in the cluster", node);
        return -ENOENT;
    }
    rpc_address_host(self->address, machine->disks.host);
    return 0;
}

static bool is_refused(int rc)
{
    return rc != 0 && rc != -EHOSTUNREACH && rc != -ETIMEDOUT;
}

/* Try the configured identity of each node, and the renewed one on its disk. */
static int connect_as_unit(struct disk_machine *machine, struct errmsg *msg)
{
    struct server_disks *disks = &machine->disks;
    int rc = -ENOENT;

    for (size_t i = 0; i < machine->nodes.n && is_refused(rc); i++) {
        const struct node_files_conf *conf = &machine->nodes.confs[i];
        const char *renewed =
            server_files_path(disks, conf->data, "identity.pem");

        rc = connect_as(machine, conf->id,
                        arena_printf(&disks->arena, "%s/node-%" PRIu32 ".pem",
                                     disks->files, conf->id),
                        msg);
        if (is_refused(rc) && access(renewed, R_OK) == 0) {
            rc = connect_as(machine, conf->id, renewed, msg);
        }
    }
    return rc;
}

int disk_machine_connect(struct disk_machine *machine, struct errmsg *msg)
{
    struct task *view = &machine->view;
    int rc = machine->disks.has_units ? connect_as_unit(machine, msg)
                                      : connect_as(machine, 0, nullptr, msg);

    if (rc == 0) {
        rc = change_check_collect(view->call.rpc, view->call.map, &view->status,
                                  msg);
    }
    for (size_t i = 0; i < machine->disks.n && rc == 0; i++) {
        struct server_disk *disk = &machine->disks.list[i];

        if (disk->node != 0) {
            disk->state = status_node(&view->status, disk->node)->up
                              ? DISK_ACTIVE
                              : DISK_SUSPECT;
        }
    }
    return rc;
}
