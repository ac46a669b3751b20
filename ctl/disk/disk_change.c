#include "ctl/disk/disk_change.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "ctl/host/host_copy.h"

/* The room for a node on the new disk; 0: not known. An earlier copy there is
 * going to be discarded, and is taken to be all that the disk has. */
static uint64_t measure(const struct disk_change *change)
{
    struct statvfs space;

    if (change->new == NULL || statvfs(change->new, &space) != 0) {
        return 0;
    }
    if (change->copy != NULL && host_copy_exists(change->copy)) {
        return (uint64_t)space.f_blocks * space.f_frsize;
    }
    return MAX((uint64_t)space.f_bavail * space.f_frsize, 1);
}

static bool can_copy(const struct disk_change *change,
                     const struct cluster_status *status)
{
    const struct node_status *node = status_node(status, change->node);

    if (change->old == NULL || tree_call_has(change->call, "rebuild") ||
        !node->up || node->is_new) {
        return false;
    }
    if (!host_copy_exists(change->copy) &&
        !host_copy_fits(change->new, node->used)) {
        (void)fprintf(
            stderr,
            "gabion: note: %s has too little room for a copy of the old disk\n",
            change->new);
        return false;
    }
    return true;
}

static bool can_mirror(const struct disk_change *change,
                       const struct cluster_status *status)
{
    if (tree_call_has(change->call, "space") ||
        !change_check_is_single(status->map)) {
        return false;
    }
    if (measure(change) != 0 &&
        !host_copy_fits(change->new, status->nodes[0].used)) {
        (void)fprintf(stderr,
                      "gabion: note: %s is too small for a copy of all data\n",
                      change->new);
        return false;
    }
    return true;
}

static int check(struct disk_change *change, bool may_copy, struct errmsg *msg)
{
    const struct tree_call *call = change->call;
    struct cluster_status status;
    int rc = change_check_collect(change->rpc, change->map, &status, msg);

    if (rc != 0) {
        return rc;
    }
    if (change->kind == CHANGE_REBUILD && may_copy &&
        can_copy(change, &status)) {
        change->kind = CHANGE_COPY;
    } else if (change->kind == CHANGE_MIRROR && !can_mirror(change, &status)) {
        change->kind = CHANGE_ADD;
    }
    rc = change_check_run(
        &status,
        &(struct change){ change->kind, change->node, measure(change) },
        tree_call_has(call, "yes") || tree_call_has(call, "space"), call->file,
        msg);
    status_clear(&status);
    return rc;
}

int disk_change_check(struct disk_change *change, struct errmsg *msg)
{
    int rc = check(change, true, msg);

    if (rc == 0 && change->kind == CHANGE_COPY) {
        (void)fprintf(change->call->file,
                      "Copying %s, which keeps serving. If this is "
                      "interrupted, run the command again.\n",
                      change->old);
        (void)fflush(change->call->file);
        rc = host_copy_prepare(change->old, change->copy, msg);
        if (rc != -EREMOTEIO && rc != -ENOSPC) {
            return rc;
        }
        (void)fprintf(stderr,
                      "gabion: the disk cannot be copied, so its data must be "
                      "rebuilt: %s\n",
                      msg->text);
        change->kind = CHANGE_REBUILD;
        rc = host_copy_discard(change->copy, msg);
        rc = rc == 0 ? check(change, false, msg) : rc;
    }
    return rc == 0 && change->copy != NULL
               ? host_copy_discard(change->copy, msg)
               : rc;
}
