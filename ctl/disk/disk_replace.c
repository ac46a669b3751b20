/* `gabion disk replace` on a machine whose nodes are services. The old disk is
 * copied or rebuilt, and an interrupted command can be repeated. */
#include "ctl/disk/disk_replace.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/node_files.h"
#include "common/config.h"
#include "ctl/disk/disk_change.h"
#include "ctl/disk/disk_machine.h"
#include "ctl/host/host_copy.h"
#include "ctl/host/host_service.h"
#include "ctl/node/host_setup.h"
#include "ctl/node/node.h"

/* The old disk may be gone, so its path is also compared as it is written. */
static bool names_node(const char *old, const struct node_files_conf *conf)
{
    char *real = realpath(old, NULL);
    size_t length = strlen(conf->data);
    uint64_t id;
    bool is_it = config_parse_uint(old, 1, UINT16_MAX, &id) == 0
                     ? id == conf->id
                     : (real != NULL && strcmp(real, conf->data) == 0) ||
                           (strncmp(old, conf->data, length) == 0 &&
                            old[length + strspn(old + length, "/")] == '\0');

    free(real);
    return is_it;
}

static const struct node_files_conf *find_old(
    const struct disk_machine *machine,
    const char *old,
    struct errmsg *msg)
{
    for (size_t i = 0; i < machine->nodes.n; i++) {
        if (names_node(old, &machine->nodes.confs[i])) {
            return &machine->nodes.confs[i];
        }
    }
    errmsg_set(msg,
               "'%s' is neither the id nor the data directory of a node in %s: "
               "run this command on the host that has the disk",
               old, machine->setup->dir);
    return NULL;
}

/* Whether an interrupted command has left a copy in the directory. */
static bool has_unused_copy(const struct disk_machine *machine,
                            const char *path)
{
    for (size_t i = 0; i < machine->nodes.n; i++) {
        if (names_node(path, &machine->nodes.confs[i])) {
            return false;
        }
    }
    return host_copy_exists(path);
}

/* Resolve and check the new directory, which may be the old path. */
static int check_new(const struct disk_machine *machine,
                     const struct node_files_conf *conf,
                     struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    struct host_disks *disks = setup->disks;
    int rc;

    if (disks->n > 0 && has_unused_copy(machine, disks->data[0])) {
        return host_disks_resolve(disks, stderr, msg);
    }
    if (disks->n > 0 && !names_node(disks->data[0], conf)) {
        return host_setup_check(setup, 0, 1, msg);
    }
    rc = disks->n == 0 ? host_disks_add(disks, conf->data, msg) : 0;
    if (rc == 0) {
        rc = host_disks_resolve(disks, stderr, msg);
    }
    return rc == 0 ? host_disks_check_empty(disks->data[0], msg) : rc;
}

static int check_member(const struct disk_machine *machine,
                        uint32_t id,
                        struct errmsg *msg)
{
    if (cluster_map_node(machine->map, id) == NULL) {
        errmsg_set(msg,
                   "node %" PRIu32
                   " has been removed from the cluster: disable "
                   "its service, delete its storaged-%" PRIu32 ".conf, and run "
                   "'gabion disk add'",
                   id, id);
        return -ENOENT;
    }
    return 0;
}

/* Renewed certificates were on the old disk. The one in the configuration
 * serves while the authority is unreachable, unless it has expired. */
static int refresh_identity(const struct disk_machine *machine,
                            uint32_t node,
                            struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    struct identity *identity = NULL;
    struct errmsg ignored;
    int rc = disk_machine_fetch_identity(machine, node, msg);

    if (rc == -EHOSTUNREACH &&
        node_files_identity(machine->setup->dir, node, path, &ignored) == 0 &&
        identity_load(path, &identity, &ignored) == 0) {
        rc = 0;
    }
    identity_unref(identity);
    return rc;
}

/* The node's next start uses the new directory. */
static int switch_directory(const struct host_setup *setup,
                            const struct node_files_conf *conf,
                            struct errmsg *msg)
{
    int rc = host_setup_assign(setup, conf->id, setup->disks->data[0],
                               conf->metadata, msg);

    return rc == 0 ? node_files_set(setup->dir, conf->id, "data",
                                    setup->disks->data[0], msg)
                   : rc;
}

static int restart_on_old(const struct host_setup *setup,
                          const struct node_files_conf *conf,
                          struct errmsg *msg)
{
    int rc =
        host_setup_assign(setup, conf->id, conf->data, conf->metadata, msg);

    return rc == 0 ? host_service_start(conf->id, 1, msg) : rc;
}

/* The steps after the node's configuration has named the copy. The copy is
 * released last, so that the command can be repeated until then. */
static int start_on_copy(struct disk_machine *machine,
                         uint32_t node,
                         struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    const char *new = setup->disks->data[0];
    int rc;

    (void)fprintf(setup->file,
                  "Node %" PRIu32
                  " now has all its data in %s. The old disk is no longer\n"
                  "needed, and the node must not run on it again.\n",
                  node, new);
    rc = host_setup_join(setup, node, 1, msg);
    if (rc == 0 && machine->map == NULL) {
        rc = disk_machine_connect(machine, msg);
    }
    if (rc == 0) {
        rc = node_measure_again(machine->rpc, machine->map, node, msg);
    }
    return rc == 0 ? host_copy_release(new, msg) : rc;
}

/* Complete the copy. After a failure, the node runs on its old disk again. */
static int hand_over(struct disk_machine *machine,
                     const struct node_files_conf *conf,
                     struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    struct errmsg why = { "" };
    int rc = host_service_stop(conf->id, msg);

    if (rc == 0) {
        rc = host_copy_finish(conf->data, setup->disks->data[0], msg);
    }
    if (rc == 0) {
        rc = switch_directory(setup, conf, msg);
    }
    if (rc != 0) {
        return restart_on_old(setup, conf, &why) == 0 ? rc : -EIO;
    }
    if (host_copy_disown(conf->data, &why) != 0) {
        (void)fprintf(stderr, "gabion: warning: %s\n", why.text);
    }
    return start_on_copy(machine, conf->id, msg);
}

static int rebuild(const struct disk_machine *machine,
                   const struct node_files_conf *conf,
                   struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    int rc = refresh_identity(machine, conf->id, msg);

    if (rc == 0) {
        rc = switch_directory(setup, conf, msg);
    }
    if (rc == 0) {
        (void)fprintf(setup->file,
                      "Node %" PRIu32 " now has its data in %s. The cluster "
                      "rebuilds it\nin the background, and 'gabion repair' "
                      "waits for that.\n",
                      conf->id, setup->disks->data[0]);
        rc = host_setup_join(setup, conf->id, 1, msg);
    }
    return rc;
}

static int replace(struct disk_machine *machine,
                   const struct node_files_conf *conf,
                   struct errmsg *msg)
{
    const struct host_setup *setup = machine->setup;
    struct disk_change change = { .call = machine->call,
                                  .kind = CHANGE_REBUILD,
                                  .node = conf->id };
    int rc = check_new(machine, conf, msg);

    /* An interrupted command has stopped the node. If its disk has failed
     * since, the check finds it down. */
    if (rc == 0 && host_setup_starts_services(setup) &&
        host_copy_exists(setup->disks->data[0]) &&
        host_copy_is_stopped(conf->data)) {
        (void)!restart_on_old(setup, conf, &(struct errmsg){ "" });
    }
    if (rc == 0) {
        rc = disk_machine_connect(machine, msg);
    }
    if (rc == 0) {
        rc = check_member(machine, conf->id, msg);
    }
    if (rc != 0) {
        return rc;
    }
    change.rpc = machine->rpc;
    change.map = machine->map;
    change.new = change.copy = setup->disks->data[0];
    /* A copy can be completed only if this command can stop the node. */
    change.old =
        host_setup_starts_services(setup) && !names_node(change.new, conf)
            ? conf->data
            : NULL;
    rc = disk_change_check(&change, msg);
    if (rc != 0) {
        return rc;
    }
    return change.kind == CHANGE_COPY ? hand_over(machine, conf, msg)
                                      : rebuild(machine, conf, msg);
}

/* The node that an interrupted command has already switched to the copy, or
 * NULL. */
static const struct node_files_conf *find_switched(
    const struct disk_machine *machine)
{
    const struct host_disks *disks = machine->setup->disks;

    for (size_t i = 0; i < machine->nodes.n && disks->n > 0; i++) {
        if (names_node(disks->data[0], &machine->nodes.confs[i]) &&
            host_copy_exists(disks->data[0])) {
            return &machine->nodes.confs[i];
        }
    }
    return NULL;
}

int disk_replace(const struct tree_call *call,
                 const struct host_setup *setup,
                 struct errmsg *msg)
{
    struct disk_machine machine = { .call = call, .setup = setup };
    int rc = disk_machine_open(&machine, msg);
    const struct node_files_conf *conf =
        rc == 0 ? find_switched(&machine) : NULL;

    if (conf != NULL) {
        rc = start_on_copy(&machine, conf->id, msg);
    } else if (rc == 0) {
        conf = find_old(&machine, call->operands[0], msg);
        rc = conf != NULL ? replace(&machine, conf, msg) : -ENOENT;
    }
    disk_machine_close(&machine);
    return rc;
}
