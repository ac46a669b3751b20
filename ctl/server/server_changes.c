#include "ctl/server/server_changes.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "common/clock.h"
#include "ctl/host/host_copy.h"
#include "ctl/server/disk_steps.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_departure.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_history.h"
#include "ctl/server/server_keys.h"
#include "ctl/server/server_serial.h"
#include "ctl/server/server_state.h"
#include "ctl/server/server_successor.h"

/* A takeover cannot begin during a task. This is how long one may go on when a
 * failure has left at most two disks. */
constexpr int AFTER_FAILURE_MS = 10000;

struct wait {
    struct server_task *task; /* borrowed */
    size_t n_active;          /* at the start */
};

static size_t count_active(const struct server_disks *disks)
{
    size_t n = 0;

    for (size_t i = 0; i < disks->n; i++) {
        n += disks->list[i].state == DISK_ACTIVE;
    }
    return n;
}

/* server_step_fn; the context is a struct wait, or NULL. */
static int step(struct server_nodes *nodes, void *context)
{
    struct wait *wait = context;
    size_t n_active = count_active(&nodes->disks);

    if (wait != nullptr && n_active < MIN(wait->n_active, 3)) {
        wait->n_active = 0;
        wait->task->deadline_ms =
            MIN(wait->task->deadline_ms, clock_mono_ms() + AFTER_FAILURE_MS);
        return -ERESTART;
    }
    return server_nodes_have_failed(nodes) ? -ECHILD : server_nodes_poll(nodes);
}

static int run_task(struct server_nodes *nodes,
                    struct server_task *task,
                    struct errmsg *msg)
{
    if (server_nodes_have_failed(nodes)) {
        errmsg_set(msg, "no disk of the cluster works: mount one, or restart "
                        "the server on empty disks and restore a backup");
        return -ENOENT;
    }
    task->deadline_ms = clock_mono_ms() + DISK_STEPS_WAIT_MS;
    return server_nodes_run_task(
        nodes, task, step, &(struct wait){ task, count_active(&nodes->disks) },
        msg);
}

/* ------------------------------------------------------------ the new disk */

/* Make the empty disk at `path` OPEN. The caller releases `*ret_disk` after an
 * error, if it is set. */
static int open_new(struct server_nodes *nodes,
                    const char *path,
                    struct server_disk **ret_disk,
                    struct errmsg *msg)
{
    struct server_disks *disks = &nodes->disks;
    int rc = disk_steps_find_new(disks, path, ret_disk, msg);

    if (rc == 0) {
        /* The server may not have noticed yet that the old one is gone. */
        server_disks_release(disks, *ret_disk);
        server_nodes_sync(nodes);
    }
    if (rc == 0 && access(path, W_OK) != 0) {
        rc = server_files_describe(-errno, path, msg);
    }
    if (rc == 0) {
        rc = server_disks_scan(disks, *ret_disk, msg);
    }
    if (rc == 0 && (*ret_disk)->node != 0) {
        rc = server_files_describe(-ENOTEMPTY, path, msg);
    }
    return rc == 0 ? server_disks_check_volumes(disks, msg) : rc;
}

/* Errors: -EIO `disk` is left out; those of server_disks_activate() */
static int activate(struct server_nodes *nodes,
                    const struct server_disk *disk,
                    struct errmsg *msg)
{
    int rc = server_disks_activate(&nodes->disks, msg);

    server_nodes_sync(nodes);
    return rc == 0 && disk->state != DISK_ACTIVE ? -EIO : rc;
}

/* ------------------------------------------------------------ the old disk */

/* Stop a running node, and make its disk OPEN. */
static int reopen(struct server_nodes *nodes,
                  uint32_t node,
                  struct server_disk **ret_disk,
                  struct errmsg *msg)
{
    struct server_disk *disk = server_disks_find(&nodes->disks, node);
    int rc;

    if (disk == nullptr || disk->state != DISK_ACTIVE) {
        errmsg_set(msg, "node %" PRIu32 " is down too: bring it back first",
                   node);
        return -EBUSY;
    }
    server_nodes_stop(nodes, disk);
    rc = server_disks_scan(&nodes->disks, disk, msg);
    if (rc == 0 && disk->node != node) {
        server_disks_release(&nodes->disks, disk);
        rc = server_files_describe(-ENODEV, disk->path, msg);
    }
    *ret_disk = disk;
    return rc;
}

static int take_over(struct server_nodes *nodes,
                     const struct server_task *plan,
                     struct errmsg *msg)
{
    const char *history = nodes->disks.history;
    struct server_disk *witness = nullptr;
    struct server_disk *disk;
    struct errmsg why = { "" };
    int decided;
    int rc;

    if (plan->survivor == 0 || plan->has_taken_over) {
        return 0;
    }
    rc = plan->witness != 0 ? reopen(nodes, plan->witness, &witness, msg) : 0;
    if (rc == 0) {
        rc = reopen(nodes, plan->survivor, &disk, msg);
    }
    if (rc != 0) {
        if (witness != nullptr) {
            (void)activate(nodes, witness, &why);
        }
        return rc;
    }
    decided = server_history_begin_takeover(
        &nodes->disks, disk, witness, plan->kind == TASK_FIND_PARTNER, msg);
    /* Either may be the one that was receiving the metadata. */
    if (decided != 0 && witness != nullptr && nodes->disks.history == history &&
        server_history_begin_takeover(&nodes->disks, witness, disk,
                                      plan->kind == TASK_FIND_PARTNER,
                                      &why) == 0) {
        decided = 0;
    }
    /* After a refusal the node runs as before. */
    rc = activate(nodes, disk, decided == 0 ? msg : &why);
    return decided != 0 ? decided : rc;
}

/* Stop the node of `plan`, and let the other one of a pair do without it. */
static int give_up(struct server_nodes *nodes,
                   const struct server_task *plan,
                   struct errmsg *msg)
{
    struct server_disk *old = server_disks_find(&nodes->disks, plan->node);

    assert(plan->survivor != plan->node);
    if (old != nullptr) {
        server_nodes_stop(nodes, old);
    }
    return take_over(nodes, plan, msg);
}

/* `plan` has been checked. `msg` describes a success too. */
static int detach(struct server_nodes *nodes,
                  struct server_task *plan,
                  struct errmsg *msg)
{
    int rc;

    if (plan->survivor == 0 || plan->is_working) {
        errmsg_set(msg, "only a failed disk of a server with two needs to be "
                        "detached: see 'gabion status'");
        return -EINVAL;
    }
    rc = give_up(nodes, plan, msg);
    if (rc == 0) {
        plan->kind = TASK_DECLARE_DEAD;
        rc = run_task(nodes, plan, msg);
    }
    if (rc == 0) {
        errmsg_set(
            msg, "The server continues without node %" PRIu32 ". %s",
            plan->node,
            plan->lacks_data
                ? "Some files are missing on the remaining disk, and cannot be "
                  "read until "
                  "the other is back: keep it. 'gabion fsck' lists them."
            : plan->is_checked
                ? "All data has one copy until its disk is back or replaced."
                : "'gabion status' will show whether the remaining disk has "
                  "all files.");
    }
    return rc;
}

/* -------------------------------------------------------------- the runner */

/* The context of the steps. */
struct change {
    struct server_nodes *nodes; /* borrowed */
    struct server_departure departure;
    const char *keys; /* static: what the old disk has of them */
};

/* server_step_fn, while the only node may be stopped */
static int step_copying(struct server_nodes *nodes, void *)
{
    return server_nodes_poll(nodes);
}

static int run_plan(struct disk_steps *steps, struct errmsg *msg)
{
    struct server_nodes *nodes = ((struct change *)steps->context)->nodes;
    int rc;

    if (steps->plan.kind == TASK_COPY) {
        return server_nodes_run_task(nodes, &steps->plan, step_copying, nullptr,
                                     msg);
    }
    if (steps->plan.kind != TASK_CHECK_LOSS) {
        return run_task(nodes, &steps->plan, msg);
    }
    if (steps->old != nullptr) {
        server_nodes_withhold(nodes, steps->old, "it is being replaced");
    }
    rc = run_task(nodes, &steps->plan, msg);
    server_nodes_retry(nodes);
    return rc;
}

static int stop(struct disk_steps *steps, struct errmsg *msg)
{
    struct change *change = steps->context;

    change->departure = server_departure_plan(steps->disks, steps->plan.node);
    return steps->plan.is_copied
               ? reopen(change->nodes, steps->plan.node, &steps->old, msg)
               : give_up(change->nodes, &steps->plan, msg);
}

static int assign(struct disk_steps *steps, struct errmsg *msg)
{
    struct server_disks *disks = steps->disks;
    struct server_disk *new = steps->new;
    uint32_t node = steps->plan.node;
    const char *address = server_address_at(disks, steps->plan.port);
    int rc;

    /* The old disk has come back, or the arrival of another has admitted it. */
    if (steps->plan.is_copied ? steps->old->state != DISK_OPEN
                              : server_disks_find(disks, node) != nullptr) {
        errmsg_set(msg,
                   "the disks have changed meanwhile: run the command again");
        return -EAGAIN;
    }
    if (steps->plan.is_copied) {
        return server_successor_switch(disks, steps->old, new, address, msg);
    }
    rc = host_copy_remove(server_files_copy(disks, new), msg);
    if (rc == 0) {
        rc = server_files_remove(
            server_files_path(disks, new->path, SERVER_HISTORY), msg);
    }
    if (rc == 0) {
        rc = server_serial_assign(disks, new, node, false, msg);
    }
    if (rc == 0) {
        server_state_expect(disks, new, node);
        rc = server_disks_assign(disks, new, node, address, msg);
    }
    return rc;
}

static int start(struct disk_steps *steps,
                 struct server_disk *disk,
                 struct errmsg *msg)
{
    struct change *change = steps->context;
    int rc = disk == steps->new && steps->plan.is_copied
                 ? server_disks_scan(steps->disks, disk, msg)
                 : 0;

    if (rc == 0) {
        rc = activate(change->nodes, disk, msg);
    }
    if (rc == 0 && disk == steps->new) {
        change->keys = server_departure_run(change->nodes, &change->departure);
    }
    return rc;
}

/* ---------------------------------------------------------------- removals */

void server_changes_drop_removed(struct server_nodes *nodes,
                                 const struct server_task *task)
{
    for (size_t i = 0; i < task->n_removed; i++) {
        struct server_disk *disk =
            server_disks_find(&nodes->disks, task->removed[i]);
        const struct server_departure departure =
            server_departure_plan(&nodes->disks, task->removed[i]);

        if (disk != nullptr) {
            (void)fprintf(stderr, "note: %s is no longer part of the cluster\n",
                          disk->path);
            nodes->list[disk - nodes->disks.list].removed_node = disk->node;
            server_nodes_stop(nodes, disk);
        }
        if (departure.may_have_keys) {
            (void)fprintf(
                stderr, "note: node %" PRIu32 " has been removed.%s\n",
                departure.node, server_departure_run(nodes, &departure));
        }
        server_state_forget_node(&nodes->disks, task->removed[i]);
    }
    if (task->n_removed > 0) {
        server_keys_update(&nodes->disks);
    }
}

/* One attempt, because the next change brings another. */
void server_changes_follow_removals(struct server_nodes *nodes)
{
    struct server_task task = { .kind = TASK_FIND_REMOVED };

    if (nodes->disks.record->n_disks > 2 && !server_nodes_have_failed(nodes) &&
        server_nodes_run_task(nodes, &task, step, nullptr,
                              &(struct errmsg){ "" }) == 0) {
        server_changes_drop_removed(nodes, &task);
    }
}

int server_changes_continue_alone(struct server_nodes *nodes,
                                  struct errmsg *msg)
{
    struct server_task plan = { .kind = TASK_FIND_PARTNER,
                                .keeps_blocks = true };
    int rc = run_task(nodes, &plan, msg);

    if (rc == 0 && !server_state_may_survive(&nodes->disks, plan.survivor)) {
        return -EALREADY;
    }
    return rc == 0 ? detach(nodes, &plan, msg) : rc;
}

/* ---------------------------------------------------------------- requests */

/* Complete a request from the machine's record. `*ret_path` is that of the new
 * disk, or NULL. Errors: -ENOENT */
static int interpret(struct server_disks *disks,
                     const struct host_request *request,
                     uint32_t *ret_node,
                     const char **ret_path,
                     struct errmsg *msg)
{
    const struct local_disk *old =
        request->node != 0
            ? local_server_disk(disks->record, request->node)
            : local_server_disk_at(disks->record, request->old_path);

    if (old == nullptr && request->old_path[0] != '\0' &&
        !local_server_has_replaced(disks->record, request->old_path) &&
        server_disks_at(disks, request->old_path) == nullptr) {
        errmsg_set(msg, "%s is not a disk of the server: see 'gabion status'",
                   request->old_path);
        return -ENOENT;
    }
    *ret_node = old != nullptr ? old->node : request->node;
    if ((request->change & HOST_CHANGE_MASK) == HOST_DETACH) {
        *ret_path = nullptr;
    } else if (request->new_path[0] != '\0') {
        *ret_path = request->new_path;
    } else if (old != nullptr || request->old_path[0] != '\0') {
        *ret_path = old != nullptr ? old->path : request->old_path;
    } else {
        errmsg_set(msg,
                   "the path of node %" PRIu32
                   " is not known: give the directory of the new disk too",
                   request->node);
        return -ENOENT;
    }
    return 0;
}

int server_changes_apply(struct server_nodes *nodes,
                         const struct host_request *request,
                         struct errmsg *msg)
{
    static const struct disk_runner runner = { run_plan, stop, assign, start };
    struct change change = { .nodes = nodes, .keys = "" };
    struct disk_steps steps = { &runner, &change, &nodes->disks, nullptr,
                                .plan = { TASK_GIVE_UP,
                                          .keeps_blocks = true } };
    const char *path = nullptr;
    int rc;

    if (server_successor_resume(&nodes->disks) != nullptr) {
        server_nodes_retry(nodes);
    }
    server_changes_follow_removals(nodes);
    rc = interpret(&nodes->disks, request, &steps.plan.node, &path, msg);
    if (rc == 0 && path == nullptr) {
        rc = run_task(nodes, &steps.plan, msg);
        return rc == 0 ? detach(nodes, &steps.plan, msg) : rc;
    }
    if (rc == 0) {
        rc = open_new(nodes, path, &steps.new, msg);
    }
    if (rc == 0) {
        rc = disk_steps_run(&steps, request->change, msg);
    }
    if (change.keys[0] != '\0') {
        errmsg_set(msg, "%s%s%s", arena_strdup(&nodes->disks.arena, msg->text),
                   rc == 0 ? "" : ".", change.keys);
    }
    if (steps.new != nullptr &&steps.new->state == DISK_OPEN) {
        server_disks_release(&nodes->disks, steps.new);
    }
    return rc;
}

/* Hosts join at the lowest node unless they are given a port, so a start makes
 * that one the issuer, even if its disk is new. */
static int restore_issuer(struct server_nodes *nodes, struct errmsg *msg)
{
    struct server_disks *disks = &nodes->disks;
    uint32_t issuer = disks->issuer;
    bool has_lower = false;
    int rc = 0;

    for (uint32_t node = 1; node <= issuer && rc == 0; node++) {
        struct server_disk *disk = server_disks_find(disks, node);

        if (disk != nullptr && disk->state == DISK_ACTIVE &&
            (node < issuer || has_lower)) {
            has_lower = true;
            server_nodes_stop(nodes, disk);
            rc = server_disks_scan(disks, disk, msg);
        }
    }
    if (rc == 0 && has_lower) {
        rc = server_disks_activate(disks, msg);
        server_nodes_sync(nodes);
    }
    return rc;
}

int server_changes_apply_options(struct server_nodes *nodes, struct errmsg *msg)
{
    const struct server_options *options = nodes->disks.options;
    int rc = 0;

    for (size_t i = 0; i < options->n_dirs && rc == 0; i++) {
        const struct server_dir *dir = &options->dirs[i];
        struct host_request request = {
            .change =
                dir->use == SERVER_ADD
                    ? HOST_ADD |
                          (options->policy != nullptr ? HOST_FOR_SPACE : 0u)
                    : HOST_REPLACE | HOST_FORCED,
            .node = dir->replaced
        };
        uint32_t node;

        if (dir->use == SERVER_IGNORE) {
            continue;
        }
        (void)snprintf(request.new_path, sizeof request.new_path, "%s",
                       local_path_canonical(dir->path, &nodes->disks.arena));
        if (server_files_read_node(dir->path, &node, nullptr) == 0 &&
            node != 0) {
            (void)fprintf(stderr,
                          "note: %s has node %" PRIu32
                          ": from now on, list it without --add or --replace\n",
                          request.new_path, node);
        } else if (dir->replaced != 0 &&
                   server_disks_find(&nodes->disks, dir->replaced) != nullptr) {
            errmsg_set(msg,
                       "%s has no missing disk to replace: leave out the old "
                       "disk, or use --add",
                       request.new_path);
            rc = -ENOENT;
        } else {
            rc = server_changes_apply(nodes, &request, msg);
            if (rc == 0) {
                (void)puts(msg->text);
            }
        }
    }
    return rc == 0 ? restore_issuer(nodes, msg) : rc;
}
