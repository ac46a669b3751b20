#include "ctl/disk/disk_units.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/local_path.h"
#include "cluster/identity/renewal.h"
#include "common/clock.h"
#include "ctl/host/host_copy.h"
#include "ctl/host/host_service.h"
#include "ctl/server/disk_steps.h"
#include "ctl/server/server_address.h"
#include "ctl/status/change_check.h"

/* ---------------------------------------------------------------- identity */

struct saving {
    const char *dir; /* borrowed */
    uint32_t node;
    struct errmsg why;
};

/* renewal.keep */
static int save_identity(void *context,
                         const struct key_request *key,
                         const char *certificates)
{
    struct saving *saving = context;

    return node_files_put_identity(saving->dir, saving->node, key, certificates,
                                   &saving->why);
}

/* Renewed certificates were on the old disk. The one in the configuration
 * serves while the authority is unreachable, unless it has expired. */
static int fetch_identity(const struct disk_machine *machine,
                          uint32_t node,
                          struct errmsg *msg)
{
    struct saving saving = { machine->setup.dir, node, { "" } };
    const struct renewal renewal = { .rpc = machine->view.call.rpc,
                                     .node = node,
                                     .keep = save_identity,
                                     .context = &saving };
    char path[NODE_FILES_PATH_SIZE];
    struct identity *identity = nullptr;
    int rc = renewal_request(&renewal, machine->view.call.map);

    if (rc == 0 || saving.why.text[0] != '\0') {
        *msg = saving.why;
        return rc;
    }
    if (node_files_identity(saving.dir, node, path, msg) == 0 &&
        identity_load(path, &identity, msg) == 0) {
        identity_unref(identity);
        return 0;
    }
    errmsg_set(msg,
               "no node has issued a certificate for node %" PRIu32
               ": start the node with authority.pem, usually node 1, and run "
               "this command again",
               node);
    return -EHOSTUNREACH;
}

/* -------------------------------------------------------------- the runner */

/* start() waits for a node itself, unless the owner is to start it. */
static int run_task(struct disk_steps *steps, struct errmsg *msg)
{
    struct disk_machine *machine = steps->context;
    int rc = machine->view.call.map == nullptr
                 ? disk_machine_connect(machine, msg)
                 : 0;

    if (rc != 0 || steps->plan.kind == TASK_AWAIT) {
        return rc;
    }
    steps->plan.deadline_ms = clock_mono_ms() + DISK_STEPS_WAIT_MS;
    server_tasks_run(steps->disks, &steps->plan);
    *msg = steps->plan.msg;
    return steps->plan.rc;
}

/* Otherwise the node serves until its restart, and may be the authority. */
static int stop(struct disk_steps *steps, struct errmsg *msg)
{
    return steps->plan.is_copied ? host_service_stop(steps->plan.node, msg) : 0;
}

/* The node's configuration decides, so it is written last. */
static int assign(struct disk_steps *steps, struct errmsg *msg)
{
    const struct disk_machine *machine = steps->context;
    struct server_disks *disks = steps->disks;
    const struct node_files_conf conf = {
        .id = steps->plan.node,
        .data = arena_strdup(&disks->arena, steps->new->path),
        .metadata = machine->setup.disks->metadata,
    };
    int rc = steps->old != nullptr
                 ? 0
                 : node_files_add_node(
                       disks->files, conf.id,
                       server_address_at(disks, steps->plan.port), msg);

    if (rc == 0 && !steps->plan.is_copied) {
        rc = fetch_identity(machine, conf.id, msg);
    }
    if (rc == 0) {
        rc = host_setup_assign(&machine->setup, conf.id, conf.data,
                               disks->metadata, msg);
    }
    if (rc == 0) {
        rc = steps->old != nullptr
                 ? node_files_set(disks->files, conf.id, "data", conf.data, msg)
                 : node_files_put_conf(disks->files, &conf, msg);
    }
    if (rc == 0 && steps->old != nullptr) {
        server_disks_release(disks, steps->old);
    }
    if (rc == 0) {
        steps->new->node = conf.id;
    }
    return rc;
}

static int restart_on_old(const struct disk_machine *machine,
                          const struct server_disk *old,
                          struct errmsg *msg)
{
    int rc = host_setup_assign(&machine->setup, old->node, old->path,
                               machine->disks.metadata, msg);

    return rc == 0 ? host_service_start(old->node, 1, msg) : rc;
}

static int start(struct disk_steps *steps,
                 struct server_disk *disk,
                 struct errmsg *msg)
{
    const struct disk_machine *machine = steps->context;

    if (disk != steps->new) {
        return restart_on_old(machine, disk, msg);
    }
    if (steps->plan.is_copied) {
        (void)fprintf(machine->setup.file,
                      "Node %" PRIu32 " now has all its data in %s, and must "
                      "not run on the old disk again.\n",
                      disk->node, disk->path);
    }
    disk->config = steps->disks->files;
    disk->state = host_setup_starts_services(&machine->setup) ? DISK_ACTIVE
                                                              : DISK_SUSPECT;
    return host_setup_join(&machine->setup, disk->node, 1, msg);
}

/* The marks of a copy and of a mirror go last, so that the command can be
 * repeated until then. */
int disk_units_apply(struct disk_machine *machine,
                     uint32_t change,
                     uint32_t node,
                     struct server_disk *new,
                     struct errmsg *msg)
{
    static const struct disk_runner runner = { run_task, stop, assign, start };
    struct disk_steps steps = { &runner, machine, &machine->disks, new,
                                .plan.node = node };
    int rc = disk_steps_run(&steps, change, msg);

    if (rc == 0 && steps.plan.kind == TASK_MIRROR) {
        return server_tasks_wish_mirror(steps.disks, false, msg);
    }
    return rc == 0 && steps.plan.is_copied ? host_copy_release(new->path, msg)
                                           : rc;
}

/* --------------------------------------------------------------- operands */

/* `first` is the disk that has the first directory already, or NULL. */
static int prepare_add(struct disk_machine *machine,
                       const struct server_disk *first,
                       bool *ret_is_resumed,
                       struct errmsg *msg)
{
    struct host_disks *list = machine->setup.disks;
    const char *last = machine->nodes.confs[machine->nodes.n - 1].metadata;
    const struct cluster_node *node;
    int rc = disk_machine_connect(machine, msg);

    if (rc != 0) {
        return rc;
    }
    if (list->metadata == nullptr && last != nullptr &&
        (list->metadata = strdup(last)) == nullptr) {
        return -ENOMEM;
    }
    node = first != nullptr
               ? cluster_map_node(machine->view.call.map, first->node)
               : nullptr;
    *ret_is_resumed =
        node != nullptr && (node->incarnation == 0 ||
                            (!change_check_is_single(machine->view.call.map) &&
                             server_tasks_has_mirror_wish(&machine->disks)));
    rc = host_setup_check(&machine->setup, *ret_is_resumed ? node->id : 0,
                          (uint32_t)list->n, msg);
    machine->disks.metadata = list->metadata;
    return rc;
}

/* The new directory is by default the old one, and may have an unused copy.
 * `new` is the disk that has it already, or NULL. */
static int prepare_replace(struct disk_machine *machine,
                           const struct server_disk *old,
                           const struct server_disk *new,
                           struct errmsg *msg)
{
    struct host_disks *list = machine->setup.disks;
    bool has_copy = list->n > 0 && host_copy_exists(list->data[0]);
    bool is_same = list->n == 0 || new == old;
    int rc = list->n == 0 ? host_disks_add(list, old->path, msg) : 0;

    machine->disks.metadata =
        node_files_find(&machine->nodes, old->node)->metadata;
    if (rc == 0) {
        rc = has_copy || is_same ? host_disks_resolve(list, stderr, msg)
                                 : host_setup_check(&machine->setup, 0, 1, msg);
    }
    if (rc == 0 && is_same) {
        rc = host_disks_check_empty(list->data[0], msg);
    }
    /* An interrupted command has stopped the node. If its disk has failed
     * since, the status shows it as down. */
    if (rc == 0 && has_copy && host_setup_starts_services(&machine->setup) &&
        host_copy_is_stopped(old->path)) {
        (void)restart_on_old(machine, old, msg);
    }
    if (rc == 0) {
        rc = disk_machine_connect(machine, msg);
    }
    if (rc == 0 &&
        cluster_map_node(machine->view.call.map, old->node) == nullptr) {
        errmsg_set(msg,
                   "node %" PRIu32 " has been removed from the cluster: "
                   "disable its service, delete its storaged-%" PRIu32
                   ".conf, and run 'gabion disk add'",
                   old->node, old->node);
        rc = -ENOENT;
    }
    return rc;
}

int disk_units_prepare(struct disk_machine *machine,
                       const struct server_disk *old,
                       bool *ret_is_resumed,
                       struct errmsg *msg)
{
    const struct host_disks *list = machine->setup.disks;
    struct server_disks *disks = &machine->disks;
    const struct server_disk *new =
        list->n > 0 ? server_disks_at(disks, local_path_canonical(
                                                 list->data[0], &disks->arena))
                    : nullptr;

    if (tree_call_is(machine->call, "add")) {
        return prepare_add(machine, new, ret_is_resumed, msg);
    }
    *ret_is_resumed = new != nullptr &&host_copy_exists(new->path);
    if (*ret_is_resumed) {
        return 0;
    }
    if (old == nullptr) {
        errmsg_set(msg,
                   "'%s' is neither the id nor the data directory of a node in "
                   "%s: run this command on the host that has the disk",
                   machine->call->operands[0], disks->files);
        return -ENOENT;
    }
    return prepare_replace(machine, old, new, msg);
}
