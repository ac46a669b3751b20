#include "ctl/disk/disk_change.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "cli/local_path.h"
#include "common/config.h"
#include "ctl/disk/disk_units.h"
#include "ctl/host/host_control.h"
#include "ctl/host/host_copy.h"
#include "ctl/server/disk_steps.h"
#include "ctl/server/server_files.h"
#include "ctl/status/change_check.h"

/* The pointers are borrowed from the machine. */
struct disk_change {
    struct disk_machine machine;
    struct host_request request;
    struct server_disk *old; /* NULL: none, or only the server knows it */
    struct server_disk *new; /* NULL: none */
    const char *copy;        /* its directory for a copy of `old`, or NULL */
    enum change_kind kind;
};

/* --------------------------------------------------------------- the check */

/* The room for a node on the new disk; 0: not known. An earlier copy there is
 * going to be discarded, and is taken to be all that the disk has. */
static uint64_t measure(const struct disk_change *change)
{
    struct statvfs space;

    if (change->new == nullptr || statvfs(change->new->path, &space) != 0) {
        return 0;
    }
    if (change->copy != nullptr && host_copy_exists(change->copy)) {
        return (uint64_t)space.f_blocks * space.f_frsize;
    }
    return MAX((uint64_t)space.f_bavail * space.f_frsize, 1);
}

/* Only a node that the change stops and starts can be copied or mirrored. */
static bool runs_nodes(const struct disk_machine *machine)
{
    return !machine->disks.has_units ||
           host_setup_starts_services(&machine->setup);
}

static bool can_copy(const struct disk_change *change)
{
    const struct disk_machine *machine = &change->machine;
    const struct node_status *node =
        status_node(&machine->view.status, change->old->node);

    if (change->old == change->new || !runs_nodes(machine) ||
        tree_call_has(machine->call, "rebuild") || !node->up || node->is_new) {
        return false;
    }
    if (!host_copy_exists(change->copy) &&
        !host_copy_fits(change->new->path, node->used)) {
        (void)fprintf(
            stderr,
            "gabion: note: %s has too little room for a copy of the old disk\n",
            change->new->path);
        return false;
    }
    return true;
}

static bool can_mirror(const struct disk_change *change)
{
    const struct cluster_status *status = &change->machine.view.status;

    if ((change->request.change & HOST_FOR_SPACE) != 0 ||
        !change_check_is_single(status->map)) {
        return false;
    }
    if (measure(change) != 0 &&
        !host_copy_fits(change->new->path, status->nodes[0].used)) {
        (void)fprintf(stderr,
                      "gabion: note: %s is too small for a copy of all data\n",
                      change->new->path);
        return false;
    }
    return true;
}

static int check(struct disk_change *change,
                 enum change_kind kind,
                 struct errmsg *msg)
{
    const struct tree_call *call = change->machine.call;
    uint32_t node = change->old != nullptr ? change->old->node : 0;

    change->kind = kind;
    return change_check_run(&change->machine.view.status,
                            &(struct change){ kind, node, measure(change) },
                            tree_call_has(call, "yes") ||
                                tree_call_has(call, "space"),
                            call->file, msg);
}

/* After CHANGE_COPY, only the final pass (ctl/host/host_copy.h) is left. After
 * CHANGE_REBUILD, the new disk has no copy. */
static int check_replacement(struct disk_change *change, struct errmsg *msg)
{
    struct disk_machine *machine = &change->machine;
    const char *data = server_files_data(&machine->disks, change->old);
    int rc;

    change->copy = server_files_copy(&machine->disks, change->new);
    rc = check(change, can_copy(change) ? CHANGE_COPY : CHANGE_REBUILD, msg);
    if (rc == 0 && change->kind == CHANGE_COPY) {
        (void)fprintf(machine->call->file,
                      "Copying %s, which keeps serving. If this is "
                      "interrupted, run the command again.\n",
                      data);
        (void)fflush(machine->call->file);
        rc = host_copy_prepare(data, change->copy, msg);
        if (rc != -EREMOTEIO && rc != -ENOSPC) {
            return rc;
        }
        (void)fprintf(stderr,
                      "gabion: the disk cannot be copied, so its data must be "
                      "rebuilt: %s\n",
                      msg->text);
        rc = host_copy_discard(change->copy, msg);
        rc = rc == 0 ? disk_machine_connect(machine, msg) : rc;
        return rc == 0 ? check(change, CHANGE_REBUILD, msg) : rc;
    }
    return rc == 0 ? host_copy_discard(change->copy, msg) : rc;
}

static int check_change(struct disk_change *change, struct errmsg *msg)
{
    struct host_request *request = &change->request;

    switch (request->change & HOST_CHANGE_MASK) {
    case HOST_DETACH:
        return check(change, CHANGE_DETACH, msg);
    case HOST_REPLACE:
        return check_replacement(change, msg);
    default:
        if (can_mirror(change)) {
            return check(change, CHANGE_MIRROR, msg);
        }
        if (change_check_is_single(change->machine.view.status.map)) {
            request->change |= HOST_FOR_SPACE;
        }
        return check(change, CHANGE_ADD, msg);
    }
}

/* ------------------------------------------------------------- the command */

static void name_old(struct disk_change *change, const char *operand)
{
    struct server_disks *disks = &change->machine.disks;
    struct host_request *request = &change->request;
    uint64_t id;

    if (config_parse_uint(operand, 1, UINT16_MAX, &id) == 0) {
        request->node = (uint32_t)id;
        change->old = server_disks_find(disks, request->node);
    } else {
        (void)snprintf(request->old_path, sizeof request->old_path, "%s",
                       local_path_canonical(operand, &disks->arena));
        change->old = server_disks_at(disks, request->old_path);
    }
}

/* `path` is that of the new disk, or NULL. A server checks again what it must
 * refuse, so it also gets a request that cannot be checked here. */
static int make(struct disk_change *change,
                const char *path,
                bool is_resumed,
                struct errmsg *msg)
{
    struct disk_machine *machine = &change->machine;
    struct server_disks *disks = &machine->disks;
    struct host_request *request = &change->request;
    bool adds = tree_call_is(machine->call, "add");
    bool is_checked = !is_resumed && machine->view.status.map != nullptr &&
                      (adds || change->old != nullptr);
    int rc = 0;

    if (path != nullptr) {
        (void)snprintf(request->new_path, sizeof request->new_path, "%s",
                       local_path_canonical(path, &disks->arena));
    }
    if (is_resumed) {
        change->new = server_disks_at(disks, request->new_path);
    } else if (is_checked && !tree_call_is(machine->call, "detach")) {
        rc = disk_steps_find_new(
            disks, path != nullptr ? request->new_path : change->old->path,
            &change->new, msg);
    }
    if (rc == 0 && is_checked) {
        rc = check_change(change, msg);
    }
    if (rc == 0 && disks->has_units) {
        rc = disk_units_apply(
            machine, request->change,
            (adds || is_resumed ? change->new : change->old)->node, change->new,
            msg);
    } else if (rc == 0) {
        rc = host_control_call(disks->files, request, msg);
    }
    if (rc == 0) {
        (void)fprintf(machine->call->file, "%s\n", msg->text);
    }
    return rc;
}

static uint32_t choose_change(const struct disk_machine *machine)
{
    const struct tree_call *call = machine->call;
    uint32_t change = tree_call_is(call, "add")       ? HOST_ADD
                      : tree_call_is(call, "replace") ? HOST_REPLACE
                                                      : HOST_DETACH;

    return change | (tree_call_has(call, "yes") ? HOST_FORCED : 0) |
           (tree_call_has(call, "space") || !runs_nodes(machine)
                ? HOST_FOR_SPACE
                : 0);
}

int disk_change_run(const struct tree_call *call, struct errmsg *msg)
{
    const struct host_disks *list = call->request;
    struct disk_change change = { 0 };
    struct disk_machine *machine = &change.machine;
    bool is_resumed = false;
    int rc = disk_machine_open(machine, call, msg);

    if (rc == 0 && !tree_call_is(call, "add")) {
        name_old(&change, call->operands[0]);
    }
    if (rc == 0 && machine->disks.has_units) {
        rc = disk_units_prepare(machine, change.old, &is_resumed, msg);
    }
    for (size_t i = 0; i < MAX(list->n, 1) && rc == 0; i++) {
        if (i > 0 || !machine->disks.has_units) {
            rc = disk_machine_connect(machine, msg);
        }
        if (rc == 0 || !machine->disks.has_units) {
            change.request.change = choose_change(machine);
            rc = make(&change, list->n > 0 ? list->data[i] : nullptr,
                      is_resumed && i == 0, msg);
        }
    }
    disk_machine_close(machine);
    return rc;
}
