#include "ctl/server/disk_steps.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "cli/fstab.h"
#include "ctl/host/host_control.h"
#include "ctl/host/host_copy.h"
#include "ctl/server/server_files.h"

/* ------------------------------------------------------------ the new disk */

/* The only node of a host may be a unit that is down. */
static int check_mounted(const struct server_disks *disks,
                         const struct server_disk *new,
                         struct errmsg *msg)
{
    bool has_others = !disks->has_units;

    if (!server_files_is_on_root(new->path)) {
        return 0;
    }
    for (size_t i = 0; i < disks->n; i++) {
        const struct server_disk *other = &disks->list[i];

        if (other != new && other->state == DISK_ACTIVE) {
            if (server_files_is_on_root(other->path)) {
                return 0;
            }
            has_others = true;
        }
    }
    errmsg_set(
        msg,
        "%s is on the root filesystem, unlike the other disks: mount its disk",
        new->path);
    return has_others ? -ENODEV : 0;
}

int disk_steps_find_new(struct server_disks *disks,
                        const char *path,
                        struct server_disk **ret_disk,
                        struct errmsg *msg)
{
    uint32_t node = 0;
    int rc = fstab_check_mounted(path, msg);

    if (rc == 0 && disks->metadata != nullptr) {
        rc = host_disks_check_apart(path, disks->metadata, msg);
    }
    if (rc == 0 && !disks->has_units && !server_files_is_missing(path)) {
        rc = server_files_read_node(path, &node, msg);
    }
    if (rc == 0 && node != 0) {
        errmsg_set(msg,
                   "%s is not empty, it has node %" PRIu32
                   ": mount the new disk there, or give its directory too",
                   path, node);
        rc = -ENOTEMPTY;
    }
    if (rc == 0) {
        rc = server_disks_get(disks, path, ret_disk, msg);
    }
    if (rc == 0) {
        rc = server_files_make_dir(path, msg);
    }
    return rc == 0 ? check_mounted(disks, *ret_disk, msg) : rc;
}

/* ------------------------------------------------------------- the changes */

static int run(struct disk_steps *steps,
               enum server_task_kind kind,
               struct errmsg *msg)
{
    steps->plan.kind = kind;
    return steps->runner->run_task(steps, msg);
}

/* The plan has a node only if an interrupted change has assigned the disk. */
static int add(struct disk_steps *steps, bool is_for_space, struct errmsg *msg)
{
    const struct server_task *plan = &steps->plan;
    bool mirrors =
        plan->node != 0 && server_tasks_has_mirror_wish(steps->disks);
    int rc = run(steps, TASK_ADD, msg);

    if (rc == 0 && plan->is_single) {
        mirrors = !is_for_space;
        rc = server_tasks_wish_mirror(steps->disks, mirrors, msg);
    }
    if (rc == 0) {
        rc = steps->runner->assign(steps, msg);
    }
    if (rc == 0) {
        rc = steps->runner->start(steps, steps->new, msg);
    }
    if (rc == 0) {
        rc = run(steps, mirrors ? TASK_MIRROR : TASK_AWAIT, msg);
    }
    if (rc == 0 && mirrors) {
        errmsg_set(
            msg,
            "Both disks get a copy of all data, and 'gabion status' "
            "shows when either may fail. Let mounts name its port %u too.",
            plan->port);
    } else if (rc == 0) {
        errmsg_set(msg, "'gabion rebalance' waits until it has its data.");
    }
    return rc;
}

/* Take the node from its old disk. One that is copied stays the node's until
 * the copy is complete, and serves again after a failure. */
static int switch_disk(struct disk_steps *steps,
                       bool is_forced,
                       struct errmsg *msg)
{
    const struct server_task *plan = &steps->plan;
    struct server_disk before = { .state = DISK_ABSENT };
    int rc;

    steps->old = server_disks_find(steps->disks, plan->node);
    before = steps->old != nullptr ? *steps->old : before;
    rc = steps->runner->stop(steps, msg);
    if (rc == 0 && plan->is_copied) {
        assert(steps->old != nullptr && steps->old != steps->new);
        rc = run(steps, TASK_COPY, msg);
    } else if (rc == 0 && before.state != DISK_ACTIVE && !is_forced) {
        rc = run(steps, TASK_CHECK_LOSS, msg);
    }
    if (rc == 0) {
        rc = steps->runner->assign(steps, msg);
    }
    if (rc != 0 && plan->is_copied && steps->old != nullptr) {
        (void)steps->runner->start(steps, steps->old, &(struct errmsg){ "" });
    }
    /* The rebuild of a unit is undone by mounting the old disk again. */
    if (rc == 0 && before.state == DISK_ACTIVE &&
        (plan->is_copied || !steps->disks->has_units)) {
        server_files_disown(steps->disks, &before);
    }
    return rc;
}

static int replace(struct disk_steps *steps, bool is_forced, struct errmsg *msg)
{
    struct server_disks *disks = steps->disks;
    struct server_task *plan = &steps->plan;
    const struct server_disk *old =
        plan->node != 0 ? server_disks_find(disks, plan->node) : nullptr;
    bool has_copy = host_copy_exists(server_files_copy(disks, steps->new));
    /* By a change that was then interrupted. */
    bool is_assigned = has_copy && old == steps->new;
    int rc = 0;

    assert(steps->new != nullptr);
    plan->keeps_blocks = plan->is_copied =
        is_assigned ||
        (has_copy && old != nullptr && old->state == DISK_ACTIVE);
    plan->successor = (size_t)(steps->new - disks->list);
    if (!is_assigned) {
        rc = run(steps, TASK_GIVE_UP, msg);
        rc = rc == 0 ? switch_disk(steps, is_forced, msg) : rc;
    }
    if (rc == 0) {
        rc = steps->runner->start(steps, steps->new, msg);
    }
    if (rc == 0) {
        rc = run(steps, plan->is_copied ? TASK_MEASURE : TASK_AWAIT, msg);
    }
    if (rc == 0) {
        errmsg_set(
            msg, "%s",
            plan->is_copied
                ? "It has all data of the old disk, which can be unmounted."
                : "'gabion repair' waits until it has its data.");
    }
    return rc;
}

int disk_steps_run(struct disk_steps *steps,
                   uint32_t change,
                   struct errmsg *msg)
{
    int rc = (change & HOST_CHANGE_MASK) == HOST_ADD
                 ? add(steps, (change & HOST_FOR_SPACE) != 0, msg)
                 : replace(steps, (change & HOST_FORCED) != 0, msg);

    if (rc == 0) {
        errmsg_set(msg, "%s is now node %" PRIu32 ". %s", steps->new->path,
                   steps->plan.node,
                   arena_strdup(&steps->disks->arena, msg->text));
    }
    return rc;
}
