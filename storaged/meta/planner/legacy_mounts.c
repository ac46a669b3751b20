/* Finds mounts of release 0.1, which keep slots from moving. */
#include <errno.h>

#include "cluster/calls/leader_call.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"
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
    Gabion__ListMountsRequest request = GABION__LIST_MOUNTS_REQUEST__INIT;
    const struct leader_call call = {
        .rpc = planner->job.host->rpc,
        .map = map,
        RPC_CALL(rpc_meta_list_mounts, &request),
        .deadline_ms = clock_mono_ms() + CALL_MS,
    };
    const Gabion__ListMountsReply *list;
    ProtobufCMessage *reply;
    int rc;

    request.cluster = map->id;
    if (leader_call_run(&call, &reply) != 0) {
        errmsg_set(msg, "cannot list the mounts");
        return -EAGAIN;
    }
    list = (const Gabion__ListMountsReply *)reply;
    rc = list->error != 0 ? -EAGAIN : 0;
    for (size_t i = 0; i < list->n_mount && rc != -EBUSY; i++) {
        int mount_rc = check_mount(list->mount[i], msg);

        rc = mount_rc != 0 ? mount_rc : rc;
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    return rc;
}
