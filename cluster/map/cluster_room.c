#include "cluster/map/cluster_room.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/map/cluster_space.h"

constexpr int QUERY_MS = 500;

/* An object takes at most this part of the capacity, in whole steps of the
 * largest stripe, or else of an ordinary one. Its copy then fits into the part
 * of the reserve that is for compaction, even on full nodes. */
constexpr unsigned OBJECT_PART = 512;
constexpr uint64_t LARGE_STEP = UINT64_C(4) << 20;
constexpr uint64_t SMALL_STEP = UINT64_C(1) << 20;

static uint64_t choose_object_size(uint64_t total)
{
    uint64_t size = MIN(total / OBJECT_PART, OBJECT_SIZE_MAX);
    uint64_t step = size >= LARGE_STEP ? LARGE_STEP : SMALL_STEP;

    return MAX(size / step, 1) * step;
}

int cluster_room_query(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       const struct objio_policy *policy,
                       struct cluster_room *ret_room)
{
    struct cluster_space space = { 0 };
    struct cluster_room room = { 0 };
    int rc = cluster_space_query_within(rpc, map, QUERY_MS, &space);

    for (size_t i = 0; i < space.n; i++) {
        room.n_silent += !space.nodes[i].is_known;
    }
    if (rc == 0 && policy->disk_class != DISK_CLASS_ANY) {
        cluster_space_keep_class(&space, map, policy->disk_class);
    }
    if (rc == 0 && space.n > 0) { /* a class may have lost nodes */
        struct objio_policy code = { .k = MIN(policy->k, (uint32_t)space.n) };

        code.m = MIN(policy->m, (uint32_t)space.n - code.k);
        cluster_space_sum(&space, &code, &room.total, &room.available);
    }
    cluster_space_clear(&space);
    room.object_size = choose_object_size(room.total);
    *ret_room = room;
    return rc == 0 && room.total == 0 ? -ENODATA : rc;
}
