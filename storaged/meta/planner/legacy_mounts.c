/* Finds the mounts and gateways that are too old for a change of the map. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "common/feature.h"
#include "storaged/meta/planner/planner_internal.h"

#define CALL_MS 1000

/* The room in a message for the names of mounts. */
#define NAMES_SIZE (sizeof(struct errmsg) - 150)

struct old_mounts {
    size_t n;
    char names[NAMES_SIZE]; /* as many as fit */
};

/* Mounts of release 0.1 send no report, and those up to 0.4.0 no level. */
static bool is_older(const Gabion__MountInfo *mount, uint32_t level)
{
    return mount->report == NULL || (level > FEATURE_LEVEL_WHOLE_FILES &&
                                     mount->report->feature_level < level);
}

static void add_name(struct old_mounts *old, const Gabion__MountInfo *mount)
{
    size_t length = strlen(old->names);
    size_t room = sizeof old->names - length;
    const char *location = mount->report != NULL ? mount->report->location : "";

    if (snprintf(old->names + length, room, "%s%s%s%s", length > 0 ? ", " : "",
                 mount->host, location[0] != '\0' ? ":" : "",
                 location) >= (int)room &&
        length > 0) {
        old->names[length] = '\0';
    }
    old->n++;
}

/* Errors: -EBUSY some mounts do not support `level`; -EAGAIN that is not known
 * yet, described in `msg` */
static int find_older(struct planner *planner,
                      const struct cluster_map *map,
                      uint32_t level,
                      struct old_mounts *ret_old,
                      struct errmsg *msg)
{
    Gabion__ListMountsReply *list;
    int rc = call_list_mounts(
        TO_LEADER(planner->job.host->rpc, map, .timeout_ms = CALL_MS),
        &LIST_MOUNTS_REQUEST(), &list);

    *ret_old = (struct old_mounts){ 0 };
    if (rc != 0) {
        errmsg_set(msg, "cannot list the mounts");
        return -EAGAIN;
    }
    for (size_t i = 0; i < list->n_mount; i++) {
        const Gabion__MountInfo *mount = list->mount[i];

        if (mount->evicted || !is_older(mount, level)) {
            continue;
        }
        if (mount->address[0] == '\0') {
            errmsg_set(msg, "the release of the mount on %s is not known yet",
                       mount->host);
            rc = -EAGAIN;
        } else {
            add_name(ret_old, mount);
        }
    }
    gabion__list_mounts_reply__free_unpacked(list, NULL);
    return ret_old->n > 0 ? -EBUSY : rc;
}

int legacy_mounts_check(struct planner *planner,
                        const struct cluster_map *map,
                        struct errmsg *msg)
{
    struct old_mounts old;
    int rc = find_older(planner, map, FEATURE_LEVEL_WHOLE_FILES, &old, msg);

    if (rc == -EBUSY) {
        errmsg_set(
            msg,
            "the mount on %s runs release 0.1, which cannot follow "
            "slots to other shards: unmount it until they have moved, or "
            "upgrade it ('gabion mounts' lists all mounts)",
            old.names);
    }
    return rc;
}

int legacy_mounts_check_automatic(struct planner *planner,
                                  const struct cluster_map *map,
                                  struct errmsg *msg)
{
    struct old_mounts old;
    int rc = find_older(planner, map, FEATURE_LEVEL_BALANCER, &old, msg);

    if (rc == -EBUSY) {
        errmsg_set(msg, "upgrade %zu of the mounts and gateways: %s", old.n,
                   old.names);
    }
    return rc;
}
