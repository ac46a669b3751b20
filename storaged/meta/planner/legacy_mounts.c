/* Finds mounts of release 0.1, which keep slots from moving. */
#include <errno.h>

#include "cluster/calls/routes.h"
#include "storaged/meta/planner/planner_internal.h"

#define CALL_MS 1000

static int check_mount(const Gabion__MountInfo *mount, struct errmsg *msg)
{
    if (mount->report != NULL || mount->evicted) {
        return 0;
    }
    if (mount->address[0] == '\0') {
        errmsg_set(msg, "the release of the mount on %s is not known yet",
                   mount->host);
        return -EAGAIN;
    }
    errmsg_set(msg,
               "the mount on %s runs release 0.1, which cannot follow "
               "slots to other shards: unmount it until they have moved, or "
               "upgrade it ('gabion mounts' lists all mounts)",
               mount->host);
    return -EBUSY;
}

int legacy_mounts_check(struct planner *planner,
                        const struct cluster_map *map,
                        struct errmsg *msg)
{
    Gabion__ListMountsReply *list;
    int rc = call_list_mounts(
        TO_LEADER(planner->job.host->rpc, map, .timeout_ms = CALL_MS),
        &LIST_MOUNTS_REQUEST(), &list);

    if (rc != 0) {
        errmsg_set(msg, "cannot list the mounts");
        return -EAGAIN;
    }
    for (size_t i = 0; i < list->n_mount && rc != -EBUSY; i++) {
        int mount_rc = check_mount(list->mount[i], msg);

        rc = mount_rc != 0 ? mount_rc : rc;
    }
    gabion__list_mounts_reply__free_unpacked(list, NULL);
    return rc;
}
